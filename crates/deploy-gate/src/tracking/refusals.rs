//! Measures how often a monitor's probes were refused, or found a broken era, login or widget, before a deploy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api_types::gate_evidence::Decision;
use model::internal::WidgetReport;
use model::{CheckId, Outcome};

use super::harms::harmful_checks;
use super::history::History;
use super::queue::QueuedResult;
use super::unix_ms;
use super::widgets::UsualWidgets;
use crate::statistics::Count;
use crate::{MIN_BASELINE_PROBES, Ms};

/// The minutes that show whether an era was already broken. A rollout can precede its marker by a few.
const ERA_MINUTES: usize = 10;
/// A release that has run for this long is the usual one, even if no gate promoted it.
const MAX_SKIPPED: Ms = 86_400_000;

/// An agent that is refused more often in a row is blocked. That is a fault, and excuses nothing.
const MAX_SCATTERED_RUN: u64 = 4;
/// The same holds for a larger share of refusals.
const MAX_USUAL_SHARE: f64 = 0.55;

/// Counts the refusals among the probes before a deploy.
#[derive(Debug, Clone, Default)]
pub struct UsualRefusals {
    /// When releases ran that no gate promoted. A second attempt must not inherit their refusals.
    skipped: Vec<Range<Ms>>,
    count: Count,
    /// The refusals of each agent since its last other result. They are counted when the run ends.
    runs: BTreeMap<String, u64>,
    /// For the latest minutes with probes, their number, and their failed checks that show a harm.
    harms: BTreeMap<Ms, (usize, Vec<CheckId>)>,
    pub(super) widgets: UsualWidgets,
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
            ..Self::default()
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
    pub fn add(&mut self, agent: &str, started: Ms, outcome: &Outcome) {
        if let Some(result) = QueuedResult::of(outcome, std::time::Duration::ZERO)
            && !self.skipped.iter().any(|period| period.contains(&started))
        {
            if matches!(result, QueuedResult::Uncounted) {
                *self.runs.entry(agent.to_owned()).or_default() += 1;
            } else {
                let refused = self
                    .runs
                    .remove(agent)
                    .filter(|it| *it <= MAX_SCATTERED_RUN)
                    .unwrap_or(0);
                self.count.bad += refused;
                self.count.probes += refused + 1;
            }
            let (probes, checks) = self.harms.entry(started / 60_000).or_default();
            *probes += 1;
            checks.extend(harmful_checks(outcome));
            if self.harms.len() > ERA_MINUTES {
                self.harms.pop_first();
            }
        }
    }

    /// Counts the report on widgets in a probe that started at `started`, before the deploy.
    /// Its check `began` earlier.
    pub fn add_widgets(&mut self, started: Ms, began: Ms, report: &WidgetReport) {
        if !self.skipped.iter().any(|period| period.contains(&started)) {
            self.widgets.add(started, began, report);
        }
    }

    /// Returns the checks that showed a harm in most of the latest probes.
    pub(super) fn harmful_checks(&self) -> BTreeSet<CheckId> {
        let probes: usize = self.harms.values().map(|it| it.0).sum();
        let failed = || self.harms.values().flat_map(|it| &it.1);
        let mut checks = BTreeSet::from_iter(failed().copied());
        checks.retain(|check| 2 * failed().filter(|it| *it == check).count() > probes);
        checks
    }

    /// Returns the share of refusals, or 0 if there are too few probes to excuse any.
    pub(super) fn share(&self) -> f64 {
        if self.count.probes < MIN_BASELINE_PROBES || self.count.share() > MAX_USUAL_SHARE {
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
            checks: vec![CheckId::EraAnswered],
        };
        for (minutes, expected) in [(2, false), (6, true)] {
            let mut usual = UsualRefusals::default();
            for minute in 0..180 {
                usual.add(
                    "eu",
                    minute * 60_000,
                    if minute + minutes < 180 {
                        &Outcome::Ok
                    } else {
                        &broken
                    },
                );
            }
            assert_eq!(
                usual.harmful_checks().contains(&CheckId::EraAnswered),
                expected
            );
        }
    }
}
