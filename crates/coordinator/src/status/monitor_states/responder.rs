//! Identifies the server that responded to a probe. The target controls these values, so they are
//! escaped and truncated here even if the agent has already done so. Free text from them is never
//! used as a metric label.

use std::net::IpAddr;
use std::sync::Arc;

use model::instance::MAX_NAME;
use model::report::{Cryptography, Edge, ServerInfo};
use model::{Class, Outcome, Reason, Transport};
use rpc::v1;

/// Maximum length in bytes of an instance name that is passed to an evaluator.
const MAX_INSTANCE_BYTES: usize = 64;
/// Maximum length of an edge's point of presence, which is usually a three-letter airport code.
const MAX_POP_CHARS: usize = 32;

/// The server, instance and CDN edge that responded to a probe.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Responder {
    pub(crate) server: Option<ServerInfo>,
    pub(crate) instance: Option<String>,
    pub(crate) edge: Option<Edge>,
    /// The IP address. It identifies the edge if the point of presence is unknown.
    pub(crate) address: Option<IpAddr>,
    pub(crate) transport: Option<Transport>,
    /// The earliest expiry among the certificates that a client depends on.
    pub(crate) certificate_expires_at: Option<jiff::Timestamp>,
    /// The lifetime of that certificate in seconds, if it is short.
    pub(crate) certificate_lifetime: Option<u32>,
    pub(crate) cryptography: Option<Cryptography>,
}

impl Responder {
    pub(super) fn in_record(record: &v1::ProbeOutcome) -> Option<Self> {
        let responder = Self::of(record.answerer.as_ref()?);
        Some(Self {
            certificate_lifetime: record.certificate_lifetime_seconds,
            ..responder
        })
    }

    /// Parses an agent's report. An edge provider that this version does not know is ignored.
    pub(super) fn of(sent: &v1::Answerer) -> Self {
        let text = |text: &str| model::text::line(text, MAX_NAME);
        let given = |one: &str| (!one.is_empty()).then(|| text(one));
        let is_named = !sent.server_name.is_empty() || !sent.server_version.is_empty();
        let provider = sent.edge_provider.parse().ok();
        Self {
            server: is_named.then(|| ServerInfo {
                name: text(&sent.server_name),
                version: text(&sent.server_version),
            }),
            instance: given(&sent.instance),
            edge: provider.map(|provider| Edge {
                provider,
                pop: given(&sent.edge_pop),
                id: given(&sent.edge_id),
            }),
            certificate_lifetime: None,
            cryptography: cryptography(sent),
            address: sent.address.parse().ok(),
            transport: sent.transport.parse().ok(),
            certificate_expires_at: (sent.certificate_ends_at != 0)
                .then(|| jiff::Timestamp::from_second(sent.certificate_ends_at).ok())
                .flatten(),
        }
    }

    /// Fills in missing values from the previous probe. For example, a probe whose connection is
    /// refused sees no certificate.
    pub(super) fn inherit(mut new: Arc<Self>, known: &Self) -> Arc<Self> {
        let transport = new.transport.or(known.transport);
        let expires_at = new.certificate_expires_at.or(known.certificate_expires_at);
        if new.cryptography.is_none() && known.cryptography.is_some() {
            Arc::make_mut(&mut new).cryptography = known.cryptography;
        }
        if (transport, expires_at) != (new.transport, new.certificate_expires_at) {
            let new = Arc::make_mut(&mut new);
            if new.certificate_expires_at.is_none() {
                new.certificate_lifetime = known.certificate_lifetime;
            }
            (new.transport, new.certificate_expires_at) = (transport, expires_at);
        }
        new
    }

    /// Identifies the edge by its point of presence, or otherwise by its address. A probe that got
    /// no response is not identified by address. The evaluator then uses the agent's previous edge.
    pub(super) fn edge_name(&self, outcome: &Outcome) -> Option<String> {
        let location = self.edge.as_ref().and_then(|edge| {
            let pop = model::text::line(edge.pop.as_ref()?, MAX_POP_CHARS);
            Some(format!("{} {pop}", edge.provider))
        });
        let address = self.address.filter(|_| is_answered(outcome));
        location.or_else(|| address.map(|ip| ip.to_string()))
    }

    /// Returns the name of the instance that responded. The address is not a substitute, because a
    /// load balancer also responds for instances that are down.
    pub(super) fn instance_name(&self) -> Option<String> {
        self.instance.as_deref().map(truncate_start)
    }
}

/// Returns `None` without a completed handshake, or for an algorithm that this version does not know.
fn cryptography(sent: &v1::Answerer) -> Option<Cryptography> {
    if sent.certificate_key.is_empty() {
        return None;
    }
    Some(Cryptography {
        key_exchange: sent.key_exchange.parse().ok(),
        key: sent.certificate_key.parse().ok()?,
        signature: sent.certificate_signature.parse().ok()?,
    })
}

/// Returns `true` if the target sent an HTTP response, in which an edge could have named itself.
fn is_answered(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok | Outcome::Degraded { .. } => true,
        Outcome::Inconclusive { .. } => false,
        Outcome::Failed(failure) => {
            let is_cut = matches!(
                failure.reason,
                Reason::HttpTimeoutHeaders | Reason::HttpTimeoutBody | Reason::HttpConnClosed
            );
            !is_cut && !matches!(failure.class(), Class::Network | Class::Ours)
        }
    }
}

/// Truncates a long name at the start, because the names of replicas differ at the end.
fn truncate_start(name: &str) -> String {
    if name.len() <= MAX_INSTANCE_BYTES {
        return name.to_owned();
    }
    let from = name.len() + '…'.len_utf8() - MAX_INSTANCE_BYTES;
    format!("…{}", &name[name.ceil_char_boundary(from)..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Failure, Phase, Step};

    #[test]
    fn edge_is_named_only_if_it_is_known() {
        let answered = |pop: &str, address: &str| {
            Responder::of(&v1::Answerer {
                edge_provider: if pop.is_empty() { "" } else { "cloudflare" }.into(),
                edge_pop: pop.into(),
                address: address.into(),
                ..Default::default()
            })
        };
        let because = |reason| {
            Outcome::of_failure(Failure {
                step: Step::Discover,
                phase: Phase::Wait,
                reason,
            })
        };
        let (failed, broken) = (because(Reason::TlsTimeout), because(Reason::Upstream5xx));
        let table = [
            ("FRA", "", &Outcome::Ok, Some("cloudflare FRA")),
            ("FRA", "", &failed, Some("cloudflare FRA")),
            ("", "192.0.2.1", &Outcome::Ok, Some("192.0.2.1")),
            // This could be the address of a CDN whose responses name a point of presence.
            ("", "192.0.2.1", &failed, None),
            ("", "192.0.2.1", &broken, Some("192.0.2.1")),
            ("", "", &Outcome::Ok, None),
            ("", "edge\n1", &Outcome::Ok, None),
        ];
        for (pop, address, outcome, expected) in table {
            let edge = answered(pop, address).edge_name(outcome);
            assert_eq!(edge.as_deref(), expected, "{pop} {address} {outcome:?}");
        }
    }

    #[test]
    fn long_instance_names_keep_their_end() {
        let name_of = |instance: &str| {
            let sent = v1::Answerer {
                instance: instance.into(),
                address: "192.0.2.1".into(),
                ..Default::default()
            };
            Responder::of(&sent).instance_name()
        };
        assert_eq!(name_of("pod-1").as_deref(), Some("pod-1"));
        assert_eq!(name_of(""), None);
        let long = name_of(&format!("{}-x2x4z", "ü".repeat(50))).unwrap();
        assert!(
            long.ends_with("ü-x2x4z") && long.len() <= MAX_INSTANCE_BYTES,
            "{long}"
        );
    }

    #[test]
    fn text_from_the_target_is_escaped_and_truncated() {
        let sent = v1::Answerer {
            edge_provider: "cloudflare".into(),
            edge_pop: "FRA\u{1b}[2J".into(),
            instance: "x".repeat(10_000),
            server_name: "docs\u{202e}".into(),
            ..Default::default()
        };
        let read = Responder::of(&sent);
        let pop = read.edge.unwrap().pop.unwrap();
        assert!(pop.starts_with("FRA") && !pop.contains('\u{1b}'), "{pop}");
        let cut = format!("{}…", "x".repeat(MAX_NAME));
        assert_eq!(read.instance.unwrap(), cut);
        assert!(!read.server.unwrap().name.contains('\u{202e}'));
        let unknown = v1::Answerer {
            edge_provider: "elsewhere".into(),
            ..Default::default()
        };
        assert_eq!(Responder::of(&unknown), Responder::default());
    }
}
