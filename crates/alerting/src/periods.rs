//! Decides what a monitor's verdict means for a probe in an SLO.

use assessment::internal::{Assessment, Cause, Grade, Impact};
use model::verdict::Verdict;
use model::{Failure, Outcome, Phase, Reason, Step};
use slo::{Period, Probe, Witness};
use verdict::internal::AccessHistory;
use verdict::{Ms, Transition};

/// Failures belong to an outage for at most this long before it was declared.
pub const MAX_LEAD_IN: Ms = 600_000;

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
    let mut soon = later
        .iter()
        .rev()
        .take_while(|it| it.at - origin.at <= MAX_LEAD_IN);
    let leads_to_outage = soon.any(|next| {
        next.verdict == Verdict::Outage && next.at - origin.at <= lead_in(&next.evidence)
    });
    match period {
        None | Some(Period::Normal) if leads_to_outage => Period::PagedOutage,
        None => Period::Normal,
        Some(period) => period,
    }
}

/// Makes a probe count by its [`Grade`]. One without evidence keeps its outcome, by which the SLO names
/// the exclusion.
pub fn apply_grade(history: Option<&AccessHistory>, probe: &mut Probe, at: Ms) {
    match Grade::of(&probe.outcome, probe.has_vote, history, at) {
        _ if probe.period == Period::Maintenance => {}
        Grade::Good => probe.outcome = Outcome::Ok,
        Grade::Bad => {
            probe.outcome = Outcome::Failed(Failure {
                step: Step::Initialize,
                phase: Phase::Wait,
                reason: Reason::Client4xx,
            });
            if history.is_some_and(|it| it.is_locked_out(at)) {
                probe.period = Period::PagedOutage;
            }
        }
        Grade::NoEvidence => {}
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
    let it = Assessment::of_verdict(transition.verdict, transition.reason.as_deref(), None, true);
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
}
