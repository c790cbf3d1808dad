//! Converts the times in the evaluators' output to the wall clock's, and back.

use verdict::evaluator::CurrentVerdict;
use verdict::{Evidence, Ms, Transition};

use crate::base::clock::MonotonicClock;

fn convert_evidence(evidence: &mut Evidence, convert: impl Fn(Ms) -> Ms) {
    let votes = evidence.failing.iter_mut().map(|vote| &mut vote.began);
    let group = evidence.group.iter_mut().map(|group| &mut group.since);
    votes.chain(group).for_each(|at| *at = convert(*at));
}

fn convert_transition(it: &mut Transition, convert: impl Fn(Ms) -> Ms) {
    (it.at, it.since) = (convert(it.at), convert(it.since));
    convert_evidence(&mut it.evidence, convert);
}

impl MonotonicClock {
    /// Prepares an evaluator's transition for the store.
    pub(super) fn export_transition(&self, transition: &mut Transition) {
        convert_transition(transition, |at| self.wall(at));
    }

    /// Prepares an evaluator's verdict for readers.
    pub(super) fn export_verdict(&self, verdict: &mut CurrentVerdict) {
        verdict.since = self.wall(verdict.since);
        convert_evidence(&mut verdict.evidence, |at| self.wall(at));
    }

    /// Prepares stored transitions for an evaluator whose time is `now`. One that was stored before
    /// the wall clock was set back must not lie in the future.
    pub(super) fn import_transitions(&self, stored: &[Transition], now: Ms) -> Vec<Transition> {
        let mut past = stored.to_vec();
        for transition in &mut past {
            convert_transition(transition, |at| self.monotonic(at).min(now));
        }
        past
    }
}
