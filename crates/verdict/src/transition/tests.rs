//! Checks the explanation of every kind of verdict, and the examples in `docs/reference/verdicts.md`.

use super::*;
use crate::evaluator::CurrentVerdict;

const DOCS: &str = include_str!("../../../../docs/reference/verdicts.md");

/// Builds a verdict in which `failing` fail, out of agents that form four independent agents.
fn example(verdict: Verdict, scope: &str, reason: &str, failing: &[&str]) -> CurrentVerdict {
    let known: Option<Reason> = reason.parse().ok();
    let fails = |agent: &&str| Said {
        agent: (*agent).to_owned(),
        region: String::new(),
        provider: String::new(),
        step: Some(Step::Initialize),
        reason: known,
        began: 0,
        in_a_row: 3,
    };
    let independent_failing = u32::try_from(failing.len()).unwrap().min(4);
    CurrentVerdict {
        verdict,
        scope: (!scope.is_empty()).then(|| scope.to_owned()),
        reason: Some(reason.to_owned()),
        flags: Vec::new(),
        since: 0,
        evidence: Evidence {
            quorum: 3,
            about: if scope.starts_with("tool ") {
                scope
            } else {
                "protocol"
            }
            .to_owned(),
            independent: 4,
            independent_eligible: 4,
            independent_failing,
            independent_ok: 4 - independent_failing,
            failing: failing.iter().map(fails).collect(),
            ..Evidence::default()
        },
    }
}

/// Returns `standing` with `change` applied.
fn with(mut standing: CurrentVerdict, change: impl Fn(&mut CurrentVerdict)) -> CurrentVerdict {
    change(&mut standing);
    standing
}

const EU: [&str; 2] = ["eu-a", "eu-b"];
const QUORUM: [&str; 4] = ["eu-a", "us-b", "ap-c", "sa-d"];

#[expect(clippy::too_many_lines, reason = "a table")]
fn sentences() -> Vec<(CurrentVerdict, &'static str)> {
    use Verdict::{
        AuthWalled, Degraded, Maintenance, Outage, Partial, RateLimited, Regional, Unknown, Up,
    };
    let about_lookup =
        |standing: &mut CurrentVerdict| standing.evidence.about = "tool lookup".to_owned();
    let flapping = |rule: &'static str| {
        with(example(Degraded, "", "flapping", &[]), |standing| {
            standing.evidence.rule = rule.to_owned();
            standing.evidence.rhythm_ms = Some(240_000);
        })
    };
    vec![
        (
            example(Up, "", "", &[]),
            "4 independent agents can reach the target",
        ),
        (
            example(Up, "", "", &QUORUM),
            "The target was up until recently, but no agent has a current success. The next probes will decide",
        ),
        (
            example(Outage, "protocol", "tcp_refused", &QUORUM),
            "The target is failing for 4 independent agents (connection refused)",
        ),
        (
            example(Outage, "tool lookup", "server_5xx", &QUORUM),
            "Tool `lookup` is failing for 4 independent agents (HTTP 5xx from the server on initialize), but the protocol works",
        ),
        (
            example(Outage, "protocol", "tcp_refused", &QUORUM[..1]),
            "The target is still failing for 1 independent agent (connection refused). The outage ends when at least 2 agents succeed and outnumber those that fail",
        ),
        (
            with(
                example(Outage, "protocol", "tcp_refused", &QUORUM),
                |standing| {
                    standing.evidence.group = Some(Group {
                        hosting: "example.com".to_owned(),
                        failing: 5,
                        targets: 6,
                        since: 0,
                    });
                },
            ),
            "The target is failing for 4 independent agents (connection refused). 5 of 6 targets at example.com are failing together",
        ),
        (
            example(Regional, "region:eu", "tls_timeout", &EU),
            "The target is failing for eu-a, eu-b (TLS handshake timed out), but 2 independent agents can reach it. Likely cause: region eu. An outage requires confirmation by 3 independent agents",
        ),
        (
            with(
                example(Regional, "region:eu", "server_5xx", &EU),
                about_lookup,
            ),
            "Tool `lookup` is failing for eu-a, eu-b (HTTP 5xx from the server on initialize), but 2 independent agents can reach it. Likely cause: region eu. An outage requires confirmation by 3 independent agents",
        ),
        (
            example(
                Partial,
                "",
                "tcp_timeout",
                &["a", "b", "c", "d", "e", "f", "g", "h"],
            ),
            "The target is failing for a, b, c, d, e, f and 2 more (connection timed out), and no other agent is known to reach it. No small set of regions or providers explains this. An outage requires confirmation by 3 independent agents",
        ),
        (
            example(Partial, "edge:192.0.2.7", "server_5xx", &EU),
            "Requests served by edge:192.0.2.7 are failing for eu-a, eu-b (HTTP 5xx from the server on initialize), but 2 independent agents can reach the target through other edges",
        ),
        (
            example(Partial, "instance:web-3", "server_5xx", &QUORUM),
            "Every request served by instance:web-3 fails (HTTP 5xx from the server on initialize), while other instances work. Users see intermittent failures",
        ),
        (
            example(AuthWalled, "protocol", "forbidden", &QUORUM),
            "The target is denying access to 4 independent agents (access forbidden on initialize)",
        ),
        (
            example(AuthWalled, "tool lookup", "forbidden", &QUORUM),
            "The target is denying access to 4 independent agents on calls to `lookup` (access forbidden on initialize)",
        ),
        (
            with(
                example(AuthWalled, "protocol", "auth_token_rejected", &QUORUM),
                |standing| {
                    standing.flags = vec![Flag::CredentialRefused];
                },
            ),
            "The monitor's credential used to work but is now rejected for 4 independent agents (credential rejected on initialize)",
        ),
        (
            example(RateLimited, "protocol", "rate_limited", &QUORUM),
            "The target is rate-limiting 4 independent agents (rate limit reached on initialize)",
        ),
        (
            example(Degraded, "protocol", "server_5xx", &QUORUM),
            "Some probes fail (HTTP 5xx from the server on initialize) and others succeed",
        ),
        (
            example(Degraded, "", "latency", &[]),
            "The target is slower than usual for at least half of the agents",
        ),
        (
            example(Degraded, "docs 1.4.0 + docs 1.5.0", "mixed_rollout", &[]),
            "Several server versions have been responding for longer than a normal rollout takes: docs 1.4.0 + docs 1.5.0",
        ),
        (
            example(Degraded, "", "checks", &[]),
            "The target responds, but fails checks that affect users",
        ),
        (
            flapping("3"),
            "The target is flapping: it fails about every 240 s, and recovers each time before an outage is declared",
        ),
        (
            flapping("3b"),
            "The target is flapping: it fails about every 240 s, and some of the failures are outages",
        ),
        (
            example(Unknown, "", "no_evidence", &[]),
            "Waiting for results from at least 2 independent agents",
        ),
        (
            with(example(Unknown, "", "too_few_witnesses", &[]), |standing| {
                standing.evidence.independent = 1;
            }),
            "This monitor cannot alert: its agents count as 1 independent agent, and a verdict needs 2. Add an agent in another region and at another provider",
        ),
        (
            with(example(Unknown, "", "witnesses_silent", &[]), |standing| {
                standing.evidence.independent_eligible = 1;
                standing.evidence.abstaining = vec![Abstains {
                    agent: "eu-a".to_owned(),
                    why: "silent".to_owned(),
                }];
            }),
            "Too few independent agents can vote (1 of 4). Waiting for eu-a (silent)",
        ),
        (
            with(example(Unknown, "", "too_few_to_tell", &EU), |standing| {
                standing.evidence.independent_eligible = 2;
            }),
            "The target is failing for every agent that can vote, but they count as only 2 independent agents and an outage requires 3",
        ),
        (
            with(
                example(Unknown, "protocol", "weakly_attested", &QUORUM),
                |standing| {
                    for agent in &mut standing.evidence.failing {
                        agent.reason = Some(Reason::TcpRefused);
                    }
                },
            ),
            "The target is failing for 4 independent agents (connection refused), but their self-tests cannot rule out their own networks. Give each agent at least 3 canaries, or set `accept_weak`",
        ),
        (
            example(Unknown, "", "mesh_anomaly", &[]),
            "The target's state is unknown: the agents' canaries and at least half of all targets, at several hosting providers, failed at the same time. Check the agents' network",
        ),
        (
            example(Maintenance, "", "", &[]),
            "The monitor is in maintenance",
        ),
    ]
}

fn weak_sentences() -> Vec<(CurrentVerdict, &'static str)> {
    let single = |verdict, reason, rule: &str, independent| {
        let mut standing = example(verdict, "protocol", reason, &EU[..1]);
        let evidence = &mut standing.evidence;
        (evidence.rule, evidence.independent) = (rule.to_owned(), independent);
        (evidence.independent_eligible, evidence.independent_ok) = (1, 1);
        evidence.abstaining = vec![Abstains {
            agent: "us-b".to_owned(),
            why: "silent".to_owned(),
        }];
        standing
    };
    let without_canaries = example(Verdict::Outage, "protocol", "tcp_refused", &QUORUM[..2]);
    vec![
        (
            single(Verdict::Up, "", "6", 1),
            "1 independent agent can reach the target. This is weak evidence, because the monitor has only 1 independent agent. An agent at a second provider, in another region, would show whether a failure is the target's or only that of one network path",
        ),
        (
            single(Verdict::Outage, "tcp_refused", "1b", 2),
            "The target keeps failing for eu-a (connection refused). This is weak evidence, because only 1 of 2 independent agents reports. A working agent at a second provider would show whether a failure is the target's or only that of one network path. Waiting for us-b (silent)",
        ),
        (
            with(without_canaries, |standing| {
                (standing.flags, standing.evidence.quorum) = (vec![Flag::WeaklyAttested], 2);
            }),
            "The target is failing for 2 independent agents (connection refused). This is weak evidence, because the agents' self-tests cannot rule out their own networks. Give each agent at least 3 canaries",
        ),
        (
            single(Verdict::Unknown, "too_few_to_tell", "2d", 2),
            "The target is failing for eu-a, and no other agent confirms or contradicts this. It becomes an outage if the failures continue",
        ),
        (
            single(Verdict::Unknown, "no_evidence", "", 1),
            "Waiting for results from the monitor's agents",
        ),
    ]
}

#[test]
fn every_verdict_has_an_explanation() {
    let cases = [sentences(), weak_sentences()].concat();
    for (standing, expected) in &cases {
        assert_eq!(sentence(standing), *expected);
    }
    for verdict in Verdict::ALL {
        let is_covered = cases
            .iter()
            .any(|(standing, _)| standing.verdict == *verdict);
        assert!(is_covered, "{verdict}");
    }
}

#[test]
fn documented_examples_are_real_explanations() {
    let cases = [sentences(), weak_sentences()].concat();
    let rows = cases
        .iter()
        .map(|(standing, _)| format!("| `{}` | {} |", standing.verdict, sentence(standing)));
    let rows = Vec::from_iter(rows);

    let (_, section) = DOCS.split_once("## Explanations").unwrap();
    let examples = Vec::from_iter(section.lines().filter(|line| line.starts_with("| `")));
    assert!(!examples.is_empty());
    for example in examples {
        assert!(rows.iter().any(|row| row == example), "{example}");
    }
}

#[test]
fn share_replaces_the_count_of_witnesses() {
    let share = Share {
        failures: 11,
        probes: 37,
        step: Step::Initialize,
        reason: Reason::Server5xx,
        http_status: Some(500),
    };
    let standing = example(Verdict::Degraded, "protocol", "server_5xx", &QUORUM);
    let expected =
        "About 30% of probes fail with HTTP 500 from the server on initialize (11 of the last 37)";
    assert_eq!(sentence_with_share(&standing, Some(&share)), expected);
}

/// Every value that the API can return must be in the manual.
#[test]
fn every_verdict_flag_and_fault_is_documented() {
    use model::verdict::Fault;
    let values = Verdict::ALL.iter().map(|value| value.as_str());
    let values = values.chain(Flag::ALL.iter().map(|value| value.as_str()));
    let values = values.chain(Fault::ALL.iter().map(|value| value.as_str()));
    for value in values {
        assert!(
            DOCS.contains(&format!("| `{value}` |")),
            "docs/reference/verdicts.md has no row for `{value}`"
        );
    }
}

#[test]
fn error_from_the_server_is_not_blamed_on_missing_canaries() {
    for (reason, is_weak) in [
        ("server_5xx", false),
        ("tool_error", false),
        ("http_timeout_headers", true),
    ] {
        let mut outage = example(Verdict::Outage, "protocol", reason, &QUORUM[..2]);
        outage.flags = vec![Flag::WeaklyAttested];
        assert_eq!(sentence(&outage).contains("canaries"), is_weak, "{reason}");
    }
}

#[test]
fn late_successes_do_not_become_the_likely_cause() {
    let mut regional = example(Verdict::Regional, "region:eu", "tls_timeout", &EU);
    let entries = ["reached_by:us-a", "reached_by:us-b", "region:eu"];
    regional.evidence.explanations = Vec::from(entries.map(str::to_owned)).into();

    let why = sentence(&regional);
    assert!(why.contains("Likely cause: region eu."), "{why}");
}
