//! Decides what a monitor's verdict means for a probe in an SLO.

use assessment::{Assessment, Cause, Grade, Impact, first_failure};
use model::verdict::Verdict;
use model::{Failure, Outcome, Phase, Reason, Step};
use slo::{Period, Probe, Witness};
use verdict::{AccessHistory, Ms, Transition};

/// Failures belong to an outage for at most this long before it was declared.
pub const MAX_LEAD_IN: Ms = 600_000;

/// The evaluator and the stored evidence can date the same probe differently by up to this much.
const DATING_ERROR: Ms = 1000;

/// The agent and the times of a probe.
#[derive(Debug, Clone, Copy)]
pub struct Origin<'a> {
    /// The agent's name.
    pub agent: &'a str,
    /// Its region and provider.
    pub witness: &'a Witness,
    /// When the probe started.
    pub at: Ms,
    /// When its result arrived.
    pub received_at: Ms,
}

/// Returns how long before a verdict the failures that led to it may have started.
#[must_use]
pub const fn lead_in(evidence: &verdict::Evidence) -> Ms {
    evidence.span_ms.saturating_add(evidence.ttl_ms)
}

/// Returns whether a failure `at` belongs to the outage that a monitor has had `since` some time.
#[must_use]
pub fn has_led_to_outage(at: Ms, verdict: Verdict, since: Ms, lead_in: Ms) -> bool {
    verdict == Verdict::Outage && at.saturating_add(lead_in) >= since
}

/// Returns the period of a probe from the monitor's transitions, which are newest first, and the
/// start of its present verdict.
#[must_use]
pub fn period(transitions: &[Transition], since: Ms, origin: Origin<'_>) -> Period {
    // Evidence outlives the transitions of a deleted monitor of the same name. Its failures may
    // have paged already, and must not page again when an SLO is created.
    let first_verdict_at = transitions.last().map_or(since, |oldest| oldest.at);
    if origin.received_at < first_verdict_at {
        return Period::PagedOutage;
    }
    let (later, earlier) =
        transitions.split_at(transitions.partition_point(|it| it.at > origin.at));
    let period = earlier.first().map(|current| during(current, origin));
    match period {
        None | Some(Period::Normal) if leads_to_outage(later, origin.at) => Period::PagedOutage,
        None => Period::Normal,
        Some(period) => period,
    }
}

/// Returns whether a failure is one of those that led to a regional fault of its own agent, and not
/// to an outage. The transitions are newest first.
#[must_use]
pub fn has_led_to_regional_fault(transitions: &[Transition], origin: Origin<'_>) -> bool {
    let (later, earlier) =
        transitions.split_at(transitions.partition_point(|it| it.at > origin.at));
    let period = earlier.first().map(|current| during(current, origin));
    if period.is_some_and(|period| period != Period::Normal) || leads_to_outage(later, origin.at) {
        return false;
    }

    let mut episode = soon(later, origin.at).take_while(|next| !ends_episode(next));
    let fault = episode.find(|next| during(next, origin) == Period::Regional);
    fault.is_some_and(|fault| origin.at.saturating_add(DATING_ERROR) >= start_of_scope(fault))
}

/// Returns those of the `later` transitions that a failure `at` can have led to, oldest first.
fn soon(later: &[Transition], at: Ms) -> impl Iterator<Item = &Transition> {
    let oldest_first = later.iter().rev();
    oldest_first.take_while(move |next| next.at.saturating_sub(at) <= MAX_LEAD_IN)
}

fn leads_to_outage(later: &[Transition], at: Ms) -> bool {
    soon(later, at)
        .any(|next| has_led_to_outage(at, next.verdict, next.at, lead_in(&next.evidence)))
}

/// Returns whether no failure before a transition can belong to a regional fault after it.
fn ends_episode(transition: &Transition) -> bool {
    let was_failing = matches!(transition.previous, Verdict::Regional | Verdict::Partial);
    let is_recovery = was_failing && transition.verdict == Verdict::Up;
    is_recovery || matches!(transition.verdict, Verdict::Outage | Verdict::Maintenance)
}

/// Returns when the agents that a regional transition adds to the scope began to fail.
fn start_of_scope(fault: &Transition) -> Ms {
    let first = first_failure(fault);
    if fault.previous == fault.verdict {
        // The first failure may be that of an agent in the previous scope.
        first.max(fault.at.saturating_sub(fault.evidence.ttl_ms))
    } else {
        first
    }
}

/// Makes a probe count by its [`Grade`]. Outside a lockout, a failure keeps its reason, by which the SLO
/// names the exclusion and recognises the server's own error.
pub fn apply_grade(history: Option<&AccessHistory>, probe: &mut Probe, at: Ms) {
    match Grade::of(&probe.outcome, probe.has_vote, history, at) {
        _ if matches!(probe.period, Period::Maintenance | Period::FalseAlarm) => {}
        Grade::Good => probe.outcome = Outcome::Ok,
        // A locked-out user is refused, whatever the probe itself got.
        Grade::Bad if history.is_some_and(|it| it.is_locked_out(at)) => {
            probe.outcome = Outcome::Failed(Failure {
                step: Step::Initialize,
                phase: Phase::Wait,
                reason: Reason::Client4xx,
            });
            probe.period = Period::PagedOutage;
        }
        Grade::Bad | Grade::NoEvidence => {}
    }
}

/// Returns the period of a probe that started while `transition` was the latest.
fn during(transition: &Transition, origin: Origin<'_>) -> Period {
    let is_in_scope = || {
        let mut failing = transition.evidence.failing.iter();
        let scope = transition.scope.as_deref().unwrap_or_default();
        // A scope such as `edge:fra` does not name its agents, but the evidence does.
        slo::is_in_scope(scope, origin.witness) || failing.any(|it| it.agent == origin.agent)
    };
    let it = Assessment::of_labels(transition);
    let is_regional = transition.verdict == Verdict::Regional || it.cause == Cause::AgentsBlocked;
    match (it.impact, it.cause) {
        (Impact::Maintenance, _) => Period::Maintenance,
        (Impact::AllUsers, _) => Period::PagedOutage,
        (_, Cause::MeshAnomaly) => Period::MeshAnomaly,
        _ if is_regional && is_in_scope() => Period::Regional,
        _ => Period::Normal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transition(at: Ms, verdict: Verdict, detail: &str) -> Transition {
        Transition {
            at,
            since: at,
            previous: Verdict::Up,
            verdict,
            scope: Some(detail.to_owned()),
            reason: Some(detail.to_owned()),
            flags: Vec::new(),
            why: String::new(),
            page: verdict == Verdict::Outage,
            evidence: verdict::Evidence {
                span_ms: 10,
                ttl_ms: 20,
                ..verdict::Evidence::default()
            },
            place: None,
        }
    }

    #[test]
    fn a_probe_gets_the_verdict_at_its_start_or_the_outage_that_it_leads_to() {
        let transitions = [
            transition(600, Verdict::Up, ""),
            transition(500, Verdict::Outage, "protocol"),
            transition(400, Verdict::Regional, "region:us"),
            transition(300, Verdict::Regional, "region:eu"),
            transition(200, Verdict::Unknown, "mesh_anomaly"),
            transition(100, Verdict::Maintenance, ""),
        ];
        let witness = &Witness {
            region: "eu".to_owned(),
            provider: "a".to_owned(),
        };
        for (at, expected) in [
            (99, Period::Normal),
            (100, Period::Maintenance),
            (250, Period::MeshAnomaly),
            (399, Period::Regional),
            (469, Period::Normal),
            (470, Period::PagedOutage),
            (599, Period::PagedOutage),
            (600, Period::Normal),
        ] {
            let agent = "eu-a";
            let origin = Origin {
                agent,
                witness,
                at,
                received_at: at + 1,
            };
            assert_eq!(period(&transitions, 600, origin), expected, "{at}");
        }
    }

    const SECOND: Ms = 1000;

    /// Returns a verdict about `scope` at `at`, whose failures began at `first`. Both are in seconds.
    fn fault(verdict: Verdict, scope: &str, first: Ms, at: Ms) -> Transition {
        let mut fault = transition(at * SECOND, verdict, scope);
        fault.evidence.ttl_ms = 30 * SECOND;
        fault.evidence.span_ms = (at - first) * SECOND;
        fault.evidence.failing = vec![verdict::transition::Said {
            agent: "another".to_owned(),
            region: String::new(),
            provider: String::new(),
            step: None,
            reason: None,
            began: at * SECOND,
            in_a_row: 2,
        }];
        fault
    }

    /// Returns whether a failure in `region` at a second is excluded. `history` is oldest first.
    fn is_excluded(history: &[Transition], region: &str, second: Ms) -> bool {
        let mut transitions = vec![transition(0, Verdict::Up, "")];
        for mut next in history.iter().cloned() {
            next.previous = transitions[0].verdict;
            transitions.insert(0, next);
        }

        let witness = &Witness {
            region: region.to_owned(),
            provider: "a".to_owned(),
        };
        let origin = Origin {
            agent: region,
            witness,
            at: second * SECOND,
            received_at: second * SECOND,
        };
        has_led_to_regional_fault(&transitions, origin)
    }

    #[test]
    fn a_regional_fault_starts_at_its_first_failure_and_only_in_its_scope() {
        let history = [fault(Verdict::Regional, "region:eu", 100, 120)];

        let excluded = [90, 100, 110].map(|second| is_excluded(&history, "eu", second));
        assert_eq!(excluded, [false, true, true]);
        assert!(!is_excluded(&history, "us", 110));
    }

    #[test]
    fn the_first_failures_count_if_they_also_lead_to_an_outage() {
        let regional = fault(Verdict::Regional, "region:eu", 100, 120);
        for (outage_start, expected) in [(100, false), (290, true)] {
            let outage = fault(Verdict::Outage, "protocol", outage_start, 300);
            let history = [regional.clone(), outage];
            assert_eq!(is_excluded(&history, "eu", 100), expected);
        }
    }

    #[test]
    fn a_regional_fault_does_not_reach_into_an_earlier_episode() {
        for earlier in [Verdict::Outage, Verdict::Partial] {
            let history = [
                fault(earlier, "protocol", 50, 60),
                transition(80 * SECOND, Verdict::Up, ""),
                fault(Verdict::Regional, "region:eu", 10, 120),
            ];

            let excluded = [10, 50, 70, 100].map(|second| is_excluded(&history, "eu", second));
            assert_eq!(excluded, [false, false, false, true], "{earlier:?}");
        }
    }

    #[test]
    fn a_wider_scope_does_not_inherit_the_first_failure() {
        let history = [
            fault(Verdict::Regional, "region:eu", 100, 120),
            fault(Verdict::Regional, "region:eu + region:us", 100, 400),
        ];

        let excluded = [200, 380].map(|second| is_excluded(&history, "us", second));
        assert_eq!(excluded, [false, true]);
    }

    #[test]
    fn absurd_evidence_excludes_at_most_the_longest_lead_in() {
        let mut endless = fault(Verdict::Regional, "region:eu", 0, 1000);
        endless.evidence.span_ms = Ms::MAX;
        endless.evidence.ttl_ms = Ms::MAX;
        let history = [endless];
        let excluded = [399, 400].map(|second| is_excluded(&history, "eu", second));
        assert_eq!(excluded, [false, true]);

        let without_scope = fault(Verdict::Regional, "", 100, 120);
        let without_failures = transition(120 * SECOND, Verdict::Regional, "region:eu");
        let in_the_far_future = transition(Ms::MAX, Verdict::Regional, "region:eu");
        for absurd in [without_scope, without_failures, in_the_far_future] {
            assert!(!is_excluded(&[absurd], "eu", 110));
        }
    }
}
