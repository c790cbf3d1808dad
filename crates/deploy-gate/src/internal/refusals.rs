//! Measures how often a monitor's probes were refused, or found a broken era or login, before a deploy.

use std::collections::BTreeMap;
use std::ops::Range;

use api_types::gate_evidence::Decision;
use model::Outcome;

use super::history::History;
use super::queue::{QueuedResult, has_partial_fault};
use super::unix_ms;
use crate::statistics::Count;
use crate::{MIN_BASELINE_PROBES, Ms};

/// The minutes that show whether an era was already broken. A rollout can precede its marker by a few.
const ERA_MINUTES: usize = 10;
/// A release that has run for this long is the usual one, even if no gate promoted it.
const MAX_SKIPPED: Ms = 86_400_000;

/// Counts the refusals among the probes before a deploy.
#[derive(Debug, Clone, Default)]
pub struct UsualRefusals {
    /// When releases ran that no gate promoted. A second attempt must not inherit their refusals.
    skipped: Vec<Range<Ms>>,
    count: Count,
    /// For the latest minutes with probes, those that found a broken era or login less those that did not.
    partial_fault: BTreeMap<Ms, i64>,
}

impl UsualRefusals {
    /// Starts a count for the monitor with this history.
    #[must_use]
    pub fn new(history: &History) -> Self {
        let promoted = history
            .gates
            .iter()
            .filter(|it| it.decision == Decision::Promote);
        let promoted: Vec<Ms> = promoted.map(|it| unix_ms(it.started_at)).collect();
        let others = history
            .gates
            .iter()
            .filter(|it| it.decision != Decision::Promote);
        let skipped = others.map(|gate| {
            let start = unix_ms(
                history
                    .deploy(gate.deploy)
                    .map_or(gate.started_at, |it| it.at),
            );
            let end = promoted.iter().copied().filter(|at| *at >= start).min();
            start..end.unwrap_or(Ms::MAX).min(start + MAX_SKIPPED)
        });
        Self {
            skipped: skipped.collect(),
            count: Count::default(),
            partial_fault: BTreeMap::new(),
        }
    }

    /// Returns when the baseline of a deploy ends: before the releases that led up to it without a
    /// promotion. Otherwise one undecided gate would leave the next without a baseline.
    #[must_use]
    pub fn baseline_end(&self, deployed: Ms) -> Ms {
        let mut end = deployed;
        while let Some(period) = self
            .skipped
            .iter()
            .find(|it| it.start < end && end <= it.end)
        {
            end = period.start;
        }
        end
    }

    /// Counts a probe that started at `started`, before the deploy.
    pub fn add(&mut self, started: Ms, outcome: &Outcome) {
        if let Some(result) = QueuedResult::of(outcome, std::time::Duration::ZERO)
            && !self.skipped.iter().any(|period| period.contains(&started))
        {
            self.count.add(matches!(result, QueuedResult::Uncounted));
            *self.partial_fault.entry(started / 60_000).or_default() +=
                if has_partial_fault(outcome) { 1 } else { -1 };
            if self.partial_fault.len() > ERA_MINUTES {
                self.partial_fault.pop_first();
            }
        }
    }

    /// Returns whether most of the latest probes found a broken era or login.
    pub(super) fn had_partial_fault(&self) -> bool {
        self.partial_fault.values().sum::<i64>() > 0
    }

    /// Returns the share of refusals, or 0 if there are too few probes to excuse any.
    pub(super) fn share(&self) -> f64 {
        if self.count.probes < MIN_BASELINE_PROBES {
            0.0
        } else {
            self.count.share()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn era_was_broken_if_it_failed_for_longer_than_a_rollout() {
        let broken = Outcome::Degraded {
            checks: vec![model::CheckId::EraAnswered],
        };
        for (minutes, expected) in [(2, false), (6, true)] {
            let mut usual = UsualRefusals::default();
            for minute in 0..180 {
                usual.add(
                    minute * 60_000,
                    if minute + minutes < 180 {
                        &Outcome::Ok
                    } else {
                        &broken
                    },
                );
            }
            assert_eq!(usual.had_partial_fault(), expected);
        }
    }
}
