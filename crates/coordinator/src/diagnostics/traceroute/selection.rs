//! Decides whether a transition warrants a traceroute, and which agents run it.

use model::verdict::Verdict;
use model::{Class, Reason};
use verdict::transition::Said;
use verdict::{Evidence, Transition, is_path_finding};

use super::SelectedAgent;
use crate::fleet::connections::Identity;

/// Returns whether a network problem could explain a transition: some agents cannot reach a target
/// that others can, their path is slow or lossy, or an outage looks like a broken network path.
pub(crate) fn may_be_network_problem(change: &Transition) -> bool {
    let begins = change.previous != change.verdict;
    let mut failing = change.evidence.failing.iter();
    match change.verdict {
        Verdict::Regional | Verdict::Partial => begins && failing.any(may_be_network_failure),
        Verdict::Outage => begins && failing.any(|vote| vote.reason.is_some_and(is_no_response)),
        // It can follow another kind of `degraded`, so the previous verdict does not matter.
        Verdict::Degraded => is_path_finding(&change.evidence),
        Verdict::Up
        | Verdict::AuthWalled
        | Verdict::RateLimited
        | Verdict::Unknown
        | Verdict::Maintenance => false,
    }
}

/// Returns whether the network could cause a failure. A rejection by the server shows that the path
/// works.
fn may_be_network_failure(vote: &Said) -> bool {
    let reason = vote.reason;
    reason.is_some_and(|reason| reason.class() == Class::Network || reason.is_timeout())
}

/// Returns whether the failure means that the target did not respond at all.
const fn is_no_response(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::TcpTimeout | Reason::TcpUnreachable | Reason::TlsTimeout
    )
}

/// Returns whether an agent's probes connect and then time out, while another agent succeeds.
pub(super) fn is_stalled(evidence: &Evidence, agent: &str) -> bool {
    use Reason::{HttpTimeoutBody, HttpTimeoutHeaders, McpSseStalled, TlsTimeout};
    let vote = evidence.failing.iter().find(|vote| vote.agent == agent);
    let reason = vote.and_then(|vote| vote.reason);
    matches!(
        reason,
        Some(TlsTimeout | HttpTimeoutHeaders | HttpTimeoutBody | McpSseStalled)
    ) && evidence.ok.iter().any(|other| other != agent)
}

/// Selects a failing agent, and a second agent that is as independent of it as possible. The second
/// agent is one that reaches the target, or another failing one if there is none.
///
/// Ties go to the first capable agent in the evidence, which is in registry order, so the selection
/// is deterministic.
pub(super) fn pair(
    evidence: &Evidence,
    capable: impl Fn(&str) -> Option<Identity>,
) -> Option<Vec<SelectedAgent>> {
    let failing = evidence
        .failing
        .iter()
        .filter(|vote| is_path_finding(evidence) || may_be_network_failure(vote));
    // The probes of an agent on a slow path succeed too.
    let is_affected = |agent: &str| evidence.failing.iter().any(|vote| vote.agent == agent);
    let reaching = evidence.ok.iter().filter(|agent| !is_affected(agent));
    pair_of(failing.map(|vote| &vote.agent), reaching, capable)
}

/// Like [`pair`], for the names of the agents on each side.
pub(super) fn pair_of<'a>(
    failing: impl Iterator<Item = &'a String>,
    reaching: impl Iterator<Item = &'a String>,
    capable: impl Fn(&str) -> Option<Identity>,
) -> Option<Vec<SelectedAgent>> {
    let mut failing = failing.filter_map(|agent| capable(agent));
    let first = failing.next()?;
    let shared = |other: &Identity| {
        usize::from(other.region == first.region) + usize::from(other.provider == first.provider)
    };
    let reaching = reaching.filter_map(|agent| capable(agent));
    let other = match reaching.min_by_key(shared) {
        Some(other) => Some((other, false)),
        None => failing.min_by_key(shared).map(|other| (other, true)),
    };
    let mut selected = vec![(first, true)];
    selected.extend(other);
    Some(selected)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(agent: &str) -> Identity {
        let (region, provider) = agent.split_once('-').unwrap();
        Identity {
            agent: agent.to_owned(),
            region: region.to_owned(),
            provider: provider.to_owned(),
            is_private: false,
        }
    }

    fn failing_vote(agent: &str, reason: Reason) -> Said {
        let identity = identity(agent);
        Said {
            agent: identity.agent,
            region: identity.region,
            provider: identity.provider,
            step: None,
            reason: Some(reason),
            began: 0,
            in_a_row: 2,
        }
    }

    fn evidence(failing: &[&str], ok: &[&str]) -> Evidence {
        let failing = failing
            .iter()
            .map(|agent| failing_vote(agent, Reason::TlsTimeout));
        Evidence {
            failing: failing.collect(),
            ok: ok.iter().copied().map(str::to_owned).collect(),
            ..Evidence::default()
        }
    }

    #[test]
    fn selects_a_failing_agent_and_the_most_independent_other_agent() {
        // Failing agents, succeeding agents, agents that cannot trace, expected selection.
        type Row<'a> = (&'a [&'a str], &'a [&'a str], &'a [&'a str], &'a [&'a str]);
        let table: [Row<'_>; 7] = [
            (
                &["eu-a"],
                &["us-a", "eu-b", "us-b", "ap-c"],
                &[],
                &["eu-a", "us-b"],
            ),
            (
                &["eu-a"],
                &["us-a", "eu-b", "us-b", "ap-c"],
                &["us-b"],
                &["eu-a", "ap-c"],
            ),
            (&["eu-a"], &["us-a", "eu-b"], &[], &["eu-a", "us-a"]),
            (&["eu-a", "eu-b"], &["us-a"], &["eu-a"], &["eu-b", "us-a"]),
            // In an outage, both selected agents are failing.
            (&["eu-a", "eu-b", "us-b"], &[], &[], &["eu-a", "us-b"]),
            (&["eu-a"], &[], &[], &["eu-a"]),
            (&["eu-a"], &["us-a"], &["eu-a"], &[]),
        ];
        for (failing, ok, unable, expected) in table {
            let capable = |agent: &str| (!unable.contains(&agent)).then(|| identity(agent));
            let selected = pair(&evidence(failing, ok), capable).unwrap_or_default();
            let names: Vec<&str> = selected
                .iter()
                .map(|(identity, _)| identity.agent.as_str())
                .collect();
            assert_eq!(names, expected);
            for (identity, is_failing) in &selected {
                assert_eq!(*is_failing, failing.contains(&identity.agent.as_str()));
            }
        }
    }

    #[test]
    fn selects_an_agent_on_a_slow_path_although_it_has_no_error() {
        let mut slow = evidence(&["eu-a"], &["eu-a", "us-b"]);
        (slow.rule, slow.failing[0].reason) = ("5c".to_owned(), None);
        let selected = pair(&slow, |agent| Some(identity(agent))).unwrap();
        let names: Vec<_> = selected.iter().map(|(it, _)| it.agent.as_str()).collect();
        assert_eq!(names, ["eu-a", "us-b"]);
    }

    #[test]
    fn traces_only_transitions_that_the_network_could_explain() {
        let table = [
            (Verdict::Up, Verdict::Regional, Reason::TlsTimeout, true),
            (
                Verdict::Up,
                Verdict::Partial,
                Reason::HttpTimeoutHeaders,
                true,
            ),
            (Verdict::Outage, Verdict::Regional, Reason::TcpTimeout, true),
            // The verdict is the same and only its scope changed.
            (
                Verdict::Regional,
                Verdict::Regional,
                Reason::TcpTimeout,
                false,
            ),
            // The server itself rejects the agents.
            (Verdict::Up, Verdict::Regional, Reason::Forbidden, false),
            (Verdict::Up, Verdict::Outage, Reason::TcpTimeout, true),
            (Verdict::Up, Verdict::Outage, Reason::TcpRefused, false),
            (Verdict::Up, Verdict::Outage, Reason::Server5xx, false),
            (Verdict::Regional, Verdict::Up, Reason::TcpTimeout, false),
        ];
        for (previous, verdict, reason, expected) in table {
            let change = Transition {
                at: 0,
                since: 0,
                previous,
                verdict,
                scope: None,
                reason: None,
                flags: Vec::new(),
                why: String::new(),
                page: false,
                evidence: Evidence {
                    failing: vec![failing_vote("eu-a", reason)],
                    ..Evidence::default()
                },
                place: None,
            };
            assert_eq!(
                may_be_network_problem(&change),
                expected,
                "{previous} {verdict} {reason}"
            );
        }
    }

    #[test]
    fn a_stall_is_a_timeout_after_connecting_while_another_agent_succeeds() {
        for (reason, expected) in [
            (Reason::TlsTimeout, true),
            (Reason::HttpTimeoutHeaders, true),
            (Reason::HttpTimeoutBody, true),
            (Reason::McpSseStalled, true),
            (Reason::DnsTimeout, false),
            (Reason::TcpTimeout, false),
            (Reason::TlsHandshake, false),
        ] {
            let mut evidence = evidence(&["ap-c", "eu-a"], &["us-b"]);
            evidence.failing[1].reason = Some(reason);
            assert_eq!(is_stalled(&evidence, "eu-a"), expected, "{reason}");
            evidence.ok.clear();
            assert!(!is_stalled(&evidence, "eu-a"), "{reason}");
        }
    }
}
