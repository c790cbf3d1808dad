//! The facts about a failed or degraded probe that explanations and incidents use.

use std::net::{IpAddr, SocketAddr};

use api_types::member_facts::AddressChange;
use model::text;
use rpc::v1;
use serde::{Deserialize, Serialize};

use super::monitor_states::address_report::ip;

const MAX_ID_CHARS: usize = 64;
const MAX_FINDING_CHARS: usize = 200;
/// Maximum number of addresses on each side of a change in DNS.
pub(super) const MAX_CHANGED_ADDRESSES: usize = 4;

/// What a probe found, in addition to its outcome.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProbeFacts {
    /// The status of the failing response, if it is a redirect or an error.
    pub(super) http_status: Option<u16>,
    pub(super) failing_check: Option<FailingCheck>,
    /// A replica of 0.10.0 does not send this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) failure: Option<api_types::failures::FailureParts>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) failed_address: Option<IpAddr>,
    /// Why a failed connection could not leave the agent's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) local_finding: Option<String>,
    /// Whether the agent's host has lost the route on which the server last responded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_lost_route: bool,
    /// The change in DNS with which the agent's failures began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) address_change: Option<AddressChange>,
}

/// Returns the address that a failed probe connected to, or tried to.
pub(super) fn failed_address(record: &v1::ProbeOutcome) -> Option<IpAddr> {
    if record.kind() != v1::OutcomeKind::Failed {
        return None;
    }
    let timed = record.timing.as_ref().and_then(|it| ip(&it.address));
    let text = &record.detail.as_ref()?.address;
    let named = text
        .parse()
        .or(text.parse::<SocketAddr>().map(|it| it.ip()));
    Some(timed.or(named.ok())?.to_canonical())
}

fn local_finding(record: &v1::ProbeOutcome) -> Option<String> {
    let finding = &record.host.as_ref()?.local_finding;
    let is_shown = record.kind() == v1::OutcomeKind::Failed && !finding.is_empty();
    is_shown.then(|| text::line(finding, MAX_FINDING_CHARS))
}

fn address_change(record: &v1::ProbeOutcome) -> Option<AddressChange> {
    let change = record.host.as_ref()?.address_change.as_ref()?;
    let [former, present] = [&change.former, &change.present].map(|all| {
        let listed = all.iter().take(MAX_CHANGED_ADDRESSES);
        Vec::from_iter(listed.filter_map(|bytes| ip(bytes)))
    });

    let is_shown =
        record.kind() == v1::OutcomeKind::Failed && !former.is_empty() && !present.is_empty();
    is_shown.then(|| AddressChange::new(former, present))
}

impl ProbeFacts {
    /// Reads an agent's record. Returns `None` if it has none of the facts.
    pub(super) fn of(record: &v1::ProbeOutcome) -> Option<Box<Self>> {
        let status = u16::try_from(record.detail.as_ref()?.http_status).ok();
        let facts = Self {
            http_status: status.filter(|status| (300..600).contains(status)),
            failing_check: FailingCheck::of(record),
            failure: super::failures::shown_parts(record, 200),
            failed_address: failed_address(record),
            local_finding: local_finding(record),
            address_change: address_change(record),
            has_lost_route: (record.host.as_ref())
                .is_some_and(|host| host.previous_route() == v1::PreviousRoute::Lost),
        };
        (facts != Self::default()).then(|| Box::new(facts))
    }
}

/// The check that degrades a monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailingCheck {
    /// `None` if the finding names the affected users or clients, and so needs no introduction.
    pub(super) id: Option<String>,
    pub(super) finding: String,
}

impl FailingCheck {
    fn of(record: &v1::ProbeOutcome) -> Option<Self> {
        if record.kind() != v1::OutcomeKind::Degraded {
            return None;
        }
        let check = record.failing_check.as_ref()?;
        if check.finding.is_empty() {
            None
        } else if check.names_clients {
            Some(Self::explained(&check.finding))
        } else {
            Some(Self::named(&check.id, &check.finding))
        }
    }

    /// Escapes and limits a finding that is shown after its check's ID.
    pub(super) fn named(id: &str, finding: &str) -> Self {
        Self {
            id: Some(text::line(id, MAX_ID_CHARS)),
            ..Self::explained(finding)
        }
    }

    /// Escapes and limits a finding that is shown alone.
    pub(super) fn explained(finding: &str) -> Self {
        Self {
            id: None,
            finding: text::line(finding, MAX_FINDING_CHARS),
        }
    }

    /// Describes the failure with its finding.
    pub(crate) fn sentence(&self) -> String {
        match &self.id {
            Some(id) => format!("The check {id} fails: {}", self.finding),
            None => self.finding.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: v1::OutcomeKind, text: &str, http_status: u32) -> v1::ProbeOutcome {
        v1::ProbeOutcome {
            kind: kind.into(),
            detail: Some(v1::OutcomeDetail {
                text: text.to_owned(),
                http_status,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn http_status_does_not_depend_on_the_summary() {
        for text in ["ping failed in wait: server_5xx: 501", "Reworded", ""] {
            for (status, expected) in [(500, Some(500)), (200, None), (0, None), (66_036, None)] {
                let facts = ProbeFacts::of(&record(v1::OutcomeKind::Failed, text, status));
                assert_eq!(facts.and_then(|facts| facts.http_status), expected);
            }
        }
    }

    #[test]
    fn the_failing_check_does_not_depend_on_the_summary() {
        for (id, names_clients, sentence) in [
            ("tools.schema", false, "The check tools.schema fails: a: b"),
            ("era.answered", true, "a: b"),
        ] {
            let mut reworded = record(v1::OutcomeKind::Degraded, "Impaired (3 ms); see below", 0);
            reworded.failing_check = Some(v1::FailingCheck {
                id: id.to_owned(),
                finding: "a: b".to_owned(),
                names_clients,
            });
            assert_eq!(FailingCheck::of(&reworded).unwrap().sentence(), sentence);
            reworded.failing_check = Some(v1::FailingCheck::default());
            assert_eq!(ProbeFacts::of(&reworded), None);
        }
    }

    #[test]
    fn an_untrusted_check_is_escaped_and_limited() {
        let hostile = "\u{1b}[2J\n".repeat(500);
        let sentence = FailingCheck::named(&hostile, &hostile).sentence();
        assert!(!sentence.contains(char::is_control));
        assert!(sentence.len() < 1000, "{sentence}");
    }
}
