//! Locates a failure by comparing a public monitor with its *twin*, which probes the same server
//! from inside its network.

use model::verdict::{Side, Verdict};
use model::{Class, Reason, RegionState};
use serde::{Deserialize, Serialize};

use crate::evaluator::{CurrentVerdict, RegionView};

/// The state of the server as seen from one side.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sight {
    /// The server responds.
    Well,
    /// The server fails, with the reason if it is known.
    Fails(Option<Reason>),
    /// The state is unknown, or only some network paths fail, which shows nothing about the
    /// server.
    Unclear,
}

fn reason(name: Option<&str>) -> Option<Reason> {
    name?.parse().ok()
}

impl Sight {
    /// Derives the external state from the public monitor's verdict and reason.
    #[must_use]
    pub fn outside(verdict: Verdict, why: Option<&str>) -> Self {
        match verdict {
            Verdict::Up | Verdict::Degraded => Self::Well,
            Verdict::Outage | Verdict::Partial | Verdict::AuthWalled => Self::Fails(reason(why)),
            Verdict::Regional | Verdict::RateLimited | Verdict::Unknown | Verdict::Maintenance => {
                Self::Unclear
            }
        }
    }

    /// Derives the internal state from the twin. A twin often has only one agent, whose verdict
    /// comes later than that of a quorum or not at all. The region states are therefore used if
    /// the verdict is `unknown`, or if it does not reflect yet that every region fails.
    #[must_use]
    pub fn inside(standing: &CurrentVerdict, regions: &[RegionView]) -> Self {
        let is_in = |state| regions.iter().any(|region| region.state == state);
        let fails = is_in(RegionState::Failing) && !is_in(RegionState::Ok);
        match standing.verdict {
            Verdict::Unknown => {}
            Verdict::Up | Verdict::Degraded if fails => {}
            Verdict::Regional => return Self::Well,
            Verdict::Up
            | Verdict::Degraded
            | Verdict::Partial
            | Verdict::Outage
            | Verdict::AuthWalled
            | Verdict::RateLimited
            | Verdict::Maintenance => {
                return Self::outside(standing.verdict, standing.reason.as_deref());
            }
        }
        let known = regions
            .iter()
            .filter(|region| region.state != RegionState::Unknown);
        let sights = known.map(|region| match region.state {
            // A refusal is a response.
            RegionState::Ok | RegionState::Blocked => Self::Well,
            RegionState::Degraded if region.reason.is_none() => Self::Well,
            RegionState::Failing => Self::Fails(reason(region.reason)),
            RegionState::Degraded | RegionState::Unknown => Self::Unclear,
        });
        let is_healthy = |sight: &Self| *sight == Self::Well;
        let sights: Vec<Self> = sights.collect();
        let one = sights.iter().find(|sight| is_healthy(sight));
        one.or(sights.first()).copied().unwrap_or(Self::Unclear)
    }
}

/// Returns which side fails and, if one does, a clause to append to the verdict's explanation.
/// `twin` is the name of the internal monitor.
#[must_use]
pub fn compare(twin: &str, outside: Sight, inside: Sight) -> (Side, Option<String>) {
    let describe_twin = |reason: Option<Reason>| match reason {
        Some(reason) => format!("{twin}: {reason}"),
        None => twin.to_owned(),
    };
    match (outside, inside) {
        (Sight::Unclear, _) | (_, Sight::Unclear) => (Side::Unknown, None),
        (Sight::Well, Sight::Well) => (Side::Neither, None),
        (Sight::Fails(why), Sight::Well) => {
            let endpoint_hint = why.map_or("its public endpoint fails", endpoint_hint);
            let text = format!("the server responds internally ({twin}), but {endpoint_hint}");
            (Side::Entry, Some(text))
        }
        (Sight::Fails(_), Sight::Fails(why)) => {
            let text = format!(
                "internal probes fail too ({}), so the fault is in the server itself",
                describe_twin(why)
            );
            (Side::Server, Some(text))
        }
        (Sight::Well, Sight::Fails(why)) => {
            let text = format!(
                "internal probes fail ({}), but the server is reachable from outside",
                describe_twin(why)
            );
            (Side::Inside, Some(text))
        }
    }
}

/// Describes how the public endpoint fails and what to check.
fn endpoint_hint(why: Reason) -> &'static str {
    use Reason::{
        DnsNoData, DnsNxdomain, DnsServfail, DnsTimeout, TcpRefused, TcpReset, TcpTimeout,
        TcpUnreachable,
    };
    if matches!(why, DnsNxdomain | DnsNoData | DnsTimeout | DnsServfail) {
        return "its public name does not resolve: check the DNS records and name servers";
    }
    if matches!(why, TcpRefused | TcpTimeout | TcpReset | TcpUnreachable) {
        return "its public endpoint does not accept connections: check the load balancer and firewall";
    }
    match why.class() {
        // The remaining network errors are TLS errors.
        Class::Network => "TLS fails at its public endpoint: check the ingress and certificate",
        Class::Http => {
            "HTTP fails at its public endpoint: check the ingress and its route to the server"
        }
        Class::Protocol | Class::Contract => {
            "its public endpoint violates the protocol: check for a proxy that alters responses"
        }
        Class::Tool => "tool calls fail from outside: check for a proxy that alters them",
        Class::Refused => "its public endpoint rejects clients: check the gateway and credential",
        Class::Ours => "its public endpoint fails",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Evidence;

    fn standing(verdict: Verdict, reason: Option<&str>) -> CurrentVerdict {
        CurrentVerdict {
            verdict,
            scope: None,
            reason: reason.map(str::to_owned),
            flags: Vec::new(),
            since: 0,
            evidence: Evidence::default(),
        }
    }

    #[test]
    fn external_failure_reason_selects_the_hint() {
        let table = [
            (Reason::DnsNxdomain, "DNS records"),
            (Reason::DnsTimeout, "DNS records"),
            (Reason::TcpRefused, "load balancer"),
            (Reason::TcpTimeout, "load balancer"),
            (
                Reason::TlsCertExpired,
                "TLS fails at its public endpoint: check the ingress and certificate",
            ),
            (
                Reason::TlsTimeout,
                "TLS fails at its public endpoint: check the ingress and certificate",
            ),
            (
                Reason::Upstream5xx,
                "the ingress and its route to the server",
            ),
            (
                Reason::HttpTimeoutHeaders,
                "the ingress and its route to the server",
            ),
            (Reason::McpSseStalled, "a proxy that alters responses"),
            (Reason::ToolError, "tool calls fail from outside"),
            (Reason::AuthTokenRejected, "gateway and credential"),
        ];
        for (reason, expected) in table {
            let outside = Sight::outside(Verdict::Outage, Some(reason.as_str()));
            assert_eq!(outside, Sight::Fails(Some(reason)));
            let (side, text) = compare("docs-internal", outside, Sight::Well);
            let text = text.unwrap();
            assert_eq!(side, Side::Entry);
            assert!(
                text.starts_with("the server responds internally (docs-internal), but "),
                "{text}"
            );
            assert!(text.contains(expected), "{reason}: {text}");
        }
    }

    #[test]
    fn comparison_identifies_the_failing_side() {
        let fails = Sight::Fails(Some(Reason::Server5xx));
        let table = [
            (Sight::Well, Sight::Well, Side::Neither, None),
            (
                fails,
                fails,
                Side::Server,
                Some("internal probes fail too (in: server_5xx)"),
            ),
            (
                Sight::Well,
                fails,
                Side::Inside,
                Some("internal probes fail (in: server_5xx)"),
            ),
            (fails, Sight::Unclear, Side::Unknown, None),
            (Sight::Unclear, fails, Side::Unknown, None),
        ];
        for (outside, inside, expected, begins) in table {
            let (side, text) = compare("in", outside, inside);
            assert_eq!(side, expected);
            assert_eq!(text.is_some(), begins.is_some());
            assert!(
                text.unwrap_or_default()
                    .starts_with(begins.unwrap_or_default())
            );
        }
    }

    /// One private agent is too few for a verdict, but enough for the comparison.
    #[test]
    fn one_internal_agent_is_sufficient() {
        let region = |state, reason| RegionView {
            region: "vpc".to_owned(),
            state,
            reason,
            since: None,
        };
        let few = standing(Verdict::Unknown, Some("too_few_witnesses"));
        let refused = Some("tcp_refused");
        let table = [
            (vec![region(RegionState::Ok, None)], Sight::Well),
            (
                vec![region(RegionState::Failing, refused)],
                Sight::Fails(Some(Reason::TcpRefused)),
            ),
            (
                vec![
                    region(RegionState::Failing, refused),
                    region(RegionState::Ok, None),
                ],
                Sight::Well,
            ),
            // A single failure is not conclusive.
            (vec![region(RegionState::Degraded, refused)], Sight::Unclear),
            (
                vec![region(RegionState::Unknown, Some("stale"))],
                Sight::Unclear,
            ),
            (vec![], Sight::Unclear),
        ];
        for (regions, expected) in table {
            assert_eq!(Sight::inside(&few, &regions), expected, "{regions:?}");
        }
        let out = standing(Verdict::Outage, refused);
        assert_eq!(
            Sight::inside(&out, &[]),
            Sight::Fails(Some(Reason::TcpRefused))
        );
        let maintenance = standing(Verdict::Maintenance, None);
        assert_eq!(Sight::inside(&maintenance, &[]), Sight::Unclear);
    }
}
