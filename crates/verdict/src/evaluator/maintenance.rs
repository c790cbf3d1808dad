//! Rule 0: maintenance. It hides failures, but not the end of a fault that began before it.

use model::verdict::Verdict;

use super::Evaluator;
use super::decide::Finding;
use super::tally::Tally;
use crate::transition::Transition;

/// The reason of the verdict `maintenance` while such a fault is repaired.
pub(crate) const RECOVERED: &str = "recovered";

/// Successes in a row, over all agents, that end a fault in which some probes succeeded anyway.
const STEADY_SUCCESSES: u32 = 24;

/// What would show that the fault from before the maintenance is repaired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Repair {
    NoFault,
    OneSuccessEach,
    SteadySuccesses,
}

impl Repair {
    /// Returns the state after a transition.
    pub(super) fn after(self, change: &Transition) -> Self {
        if change.verdict == Verdict::Maintenance {
            // A second one without a reason ends a repair that has not lasted.
            self.with_relapses(change.previous == change.verdict && change.reason.is_none())
        } else if change.verdict == Verdict::Up {
            Self::NoFault
        } else {
            Self::OneSuccessEach.with_relapses(change.evidence.rule.starts_with('3'))
        }
    }

    pub(super) fn with_relapses(self, has_any: bool) -> Self {
        if has_any && self != Self::NoFault {
            Self::SteadySuccesses
        } else {
            self
        }
    }
}

impl Evaluator {
    pub(super) fn maintenance(&self, tally: &Tally) -> Finding {
        let finding = Finding::new(Verdict::Maintenance, "0");
        let has_succeeded = self.set_of(|index| {
            let mut votes = self.ballots.votes(index).iter();
            votes.all(|it| it.observation.is_ok() && it.began() >= self.standing.since)
        });
        let healthy = has_succeeded & !tally.slow & !tally.levels[0].noticeable;
        let run = |(index, _)| {
            self.ballots
                .votes(index)
                .iter()
                .map(|it| u32::from(it.oks))
                .min()
        };
        let is_proven = match self.repair {
            Repair::NoFault => false,
            Repair::OneSuccessEach => true,
            Repair::SteadySuccesses => {
                self.panel.members(healthy).filter_map(run).sum::<u32>() >= STEADY_SUCCESSES
            }
        };
        let is_repaired = is_proven
            && self.standing.verdict == Verdict::Maintenance
            && tally.eligible != 0
            && tally.eligible & !healthy == 0;
        if is_repaired {
            finding.with_reason(RECOVERED)
        } else {
            finding
        }
    }
}
