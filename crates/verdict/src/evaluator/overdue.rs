//! Reads a monitor's evidence clock, for the page about missing evidence.

use model::verdict::Verdict;

use super::Evaluator;
use crate::Ms;
use crate::labels::{RuleId, VerdictCause};
use crate::types::PROTOCOL;

/// How many lifetimes of a vote the first results may take to become a verdict.
const DECISION_LIFETIMES: Ms = 2;

/// A route must be missing for this long to page. That is two or more probes at any interval.
const ROUTE_TOLERANCE: Ms = 50_000;

/// Returns the lifetime of a result if the last usable one has expired, or if the results allow no verdict.
#[must_use]
pub fn overdue_evidence(evaluator: &Evaluator) -> Option<Ms> {
    let Evaluator {
        current, witnesses, ..
    } = evaluator;
    let (ttl, now) = (evaluator.policy.ttl(), evaluator.timer.evaluated_at);
    // A strict monitor with a single witness gets a warning about its settings instead.
    let is_by_design =
        current.cause() == Some(VerdictCause::TooFewWitnesses) && witnesses.panel.usual() > 0;
    let is_deciding = (current.cause() == Some(VerdictCause::NoEvidence)
        || current.evidence.is_by(RuleId::WeakOutagePending))
        && now < current.since + DECISION_LIFETIMES * ttl;
    let is_undecided = current.verdict == Verdict::Unknown && !is_by_design && !is_deciding;
    (is_undecided || witnesses.has_evidence_expired(ttl, now)).then_some(ttl)
}

/// Returns since when the server has failed repeatedly without serving any agent. Returns `None`
/// once those failures have been declared an outage, which pages by itself.
#[must_use]
pub fn unserved_since(evaluator: &Evaluator) -> Option<Ms> {
    if evaluator
        .unrecovered
        .is_some_and(|outage| outage.level == PROTOCOL)
    {
        return None;
    }
    evaluator.memory.unserved.since()
}

/// Returns whether a healthy agent lost its route to the server when the evidence ended. The server may
/// have taken that route with it, as a container does.
#[must_use]
pub fn has_lost_route(evaluator: &Evaluator) -> bool {
    let (ballots, ttl) = (&evaluator.results.ballots, evaluator.policy.ttl());
    let is_lasting_and_new = |(first, latest): (Ms, Ms)| {
        latest >= first + ROUTE_TOLERANCE && evaluator.witnesses.evidence_at <= Some(first + ttl)
    };
    let lost = ballots.set_of(|index| ballots[index].route_lost().is_some_and(is_lasting_and_new));
    !lost.is_subset(evaluator.witnesses.last_faulty())
}

/// Returns whether the agents' address policies have blocked every probe that the monitor has had.
#[must_use]
pub fn was_never_allowed(evaluator: &Evaluator) -> bool {
    evaluator.memory.block.was_never_allowed()
}

/// Returns whether a limit of the probe, such as TLS renegotiation, has kept the monitor from ever working.
#[must_use]
pub const fn was_never_supported(evaluator: &Evaluator) -> bool {
    evaluator.memory.block.was_never_supported()
}
