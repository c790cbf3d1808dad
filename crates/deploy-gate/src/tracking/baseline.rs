//! Chooses the probes with which a gate compares its release.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use api_types::gate_evidence::Decision;
use model::Outcome;
use model::internal::WidgetReport;

use super::{History, UsualRefusals, Watch, unix_ms};
use crate::{MIN_BASELINE_PROBES, Ms};

/// Length of the baseline before a deploy.
const BASELINE_LENGTH: Ms = 3 * 3_600_000;

/// A scheduled probe from before a gate.
#[derive(Debug)]
pub struct PastProbe<'a> {
    /// Name of the agent.
    pub agent: &'a str,
    /// When the probe started.
    pub started: Ms,
    /// The result.
    pub outcome: &'a Outcome,
    /// The duration.
    pub took: Duration,
    /// When the agent's latest check of the widgets began, and its report.
    pub widgets: Option<(Ms, WidgetReport)>,
}

/// Collects a gate's baseline. Pass it the probes of each [`Self::next_range`].
#[derive(Debug)]
pub struct BaselineReader {
    unread: Vec<Range<Ms>>,
    timed_from: Ms,
    /// The times of the gates that rolled back. Their many probes would raise the p95.
    skipped: Vec<RangeInclusive<Ms>>,
    refusals: UsualRefusals,
    durations: BTreeMap<String, Vec<Duration>>,
}

impl BaselineReader {
    /// Starts the baseline of `watch` from the monitor with this history.
    #[must_use]
    pub fn new(history: &History, watch: &Watch) -> Self {
        let gates = history.gates.iter();
        let skipped = gates
            .filter(|gate| gate.decision == Decision::Rollback)
            .filter_map(|gate| Some(unix_ms(gate.started_at)..=unix_ms(gate.decided_at?)));

        let refusals = UsualRefusals::new(history);
        let recent = watch.deployed_ms.saturating_sub(BASELINE_LENGTH)..watch.deployed_ms;
        let end = refusals.baseline_end(watch.deployed_ms);
        let earlier = end.saturating_sub(BASELINE_LENGTH)..end.min(recent.start);
        let mut unread = vec![recent.clone(), earlier];
        unread.retain(|range| !range.is_empty());

        Self {
            unread,
            timed_from: recent.start,
            skipped: skipped.collect(),
            refusals,
            durations: BTreeMap::new(),
        }
    }

    /// Returns the next time whose probes the baseline needs.
    pub fn next_range(&mut self) -> Option<Range<Ms>> {
        self.unread.pop()
    }

    /// Records a probe. Pass each agent's probes in order.
    pub fn handle_probe(&mut self, probe: PastProbe<'_>) {
        self.refusals.add(probe.agent, probe.started, probe.outcome);
        if let Some((began, report)) = probe.widgets {
            self.refusals.add_widgets(probe.started, began, &report);
        }

        let mut skipped = self.skipped.iter();
        if matches!(probe.outcome, Outcome::Ok | Outcome::Degraded { .. })
            && probe.started >= self.timed_from
            && !skipped.any(|period| period.contains(&probe.started))
        {
            let durations = self.durations.entry(probe.agent.to_owned()).or_default();
            durations.push(probe.took);
        }
    }

    /// Passes the baseline to its gate.
    pub fn finish(self, watch: &mut Watch) {
        let mut p95s = BTreeMap::new();
        for (agent, mut durations) in self.durations {
            if durations.len() as u64 >= MIN_BASELINE_PROBES {
                durations.sort_unstable();
                p95s.insert(agent, durations[(durations.len() * 95).div_ceil(100) - 1]);
            }
        }
        watch.set_baseline(p95s, &self.refusals);
    }
}
