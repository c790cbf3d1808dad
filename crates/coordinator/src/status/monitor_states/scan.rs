//! Reads all monitors without blocking evidence ingestion.
//!
//! One mutex protects the state of all monitors. A reader holds it only while it copies one small
//! batch, and processes the copies without it. Each monitor's copy is consistent, but two monitors
//! may be copied at slightly different times.

use std::sync::Arc;
use std::time::Instant;

use model::RegionState;
use model::verdict::{Flag, Verdict};
use parking_lot::MutexGuard;
use verdict::{Mesh, Ms, current_place, finding_list, lacks_quorum};

use super::{MonitorEntry, MonitorStates, Region};
use crate::base::sync::BATCH_SIZE;
use crate::status::monitor_rows::{MonitorRow, Part, Row, Size, ToolsRow, VerdictRow, pairs};

/// A copy of one region of a monitor.
#[cfg(any(test, feature = "simulation"))]
#[derive(Debug)]
pub(crate) struct RegionRow {
    #[cfg(test)]
    pub(crate) monitor: Arc<str>,
    pub(crate) counters: Region,
}

impl MonitorStates {
    /// Returns the result of `copy` for every monitor, in name order. `copy` runs under the lock,
    /// so it must be quick. The lock is not held between calls to the iterator.
    pub(super) fn scan<T>(
        &self,
        copy: impl Fn(&str, &MonitorEntry, &Mesh) -> T,
    ) -> impl Iterator<Item = T> {
        let mut last: Option<Arc<str>> = None;
        let next_batch = move || {
            let state = self.lock();
            let batch = state.monitors.after(last.as_deref()).take(BATCH_SIZE);
            last = Some(Arc::clone(batch.clone().last()?.0));
            let copies = batch.map(|(name, entry)| copy(name, entry, &state.mesh));
            let copies: Vec<T> = copies.collect();
            // After a plain unlock, this thread could take the lock again before a waiting writer.
            MutexGuard::unlock_fair(state);
            Some(copies)
        };
        std::iter::from_fn(next_batch).flatten()
    }

    /// Returns one part of every monitor, in name order.
    pub(crate) fn rows(
        &self,
        part: Part,
        now: Instant,
    ) -> Box<dyn Iterator<Item = MonitorRow> + '_> {
        let at = self.clock.ms(now);
        Box::new(self.scan(move |name, entry, mesh| entry.row(name, part, mesh, at)))
    }

    /// Calls `visit` for every region of every monitor, ordered by monitor and then by region.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn for_each_region(&self, _now: Instant, mut visit: impl FnMut(&RegionRow)) {
        let rows = self.scan(|_, entry, _| {
            let rows = entry.regions.values().map(|region| RegionRow {
                #[cfg(test)]
                monitor: Arc::clone(&entry.name),
                counters: region.clone_for_metrics(),
            });
            rows.collect::<Vec<_>>()
        });
        rows.flatten().for_each(|row| visit(&row));
    }
}

impl MonitorEntry {
    fn row(&self, name: &str, part: Part, mesh: &Mesh, at: Ms) -> MonitorRow {
        let mut row = MonitorRow {
            name: name.to_owned(),
            ..MonitorRow::default()
        };
        if part == Part::Verdict {
            row.verdict = Some(self.verdict_row());
            row.size = self.regions.values().fold(Size::default(), Size::with);
            row.size.findings = self
                .contract
                .reviews
                .iter()
                .map(|it| it.findings.len())
                .sum();
        } else if part == Part::Labels {
            row.labels = pairs(self.labels.iter());
        } else if part == Part::Tools {
            row.tools = self.contract.tools_summary().map(|summary| ToolsRow {
                tools: summary.tools.into_iter().collect(),
                changes: summary.changes,
                drift: summary.drift,
                reviews: self.contract.reviews.to_vec(),
            });
        } else {
            let needs_states = matches!(part, Part::States | Part::RecentPhases(_));
            let views = needs_states.then(|| self.evaluator.regions(mesh, at));
            let copy = |name: &str, region: &Region| {
                let view = views.iter().flatten().find(|view| *view.region == *name);
                let state = view.map_or(RegionState::Unknown, |view| view.state);
                Row::of(name, state, region, &[part])
            };
            row.regions = self
                .regions
                .iter()
                .map(|(name, region)| copy(name, region))
                .collect();
        }
        row
    }

    fn verdict_row(&self) -> VerdictRow {
        let standing = self.evaluator.standing();
        let is_outage = standing.verdict == Verdict::Outage;
        let is_weak =
            || lacks_quorum(&standing.evidence) || standing.flags.contains(&Flag::WeaklyAttested);
        let list = finding_list(&self.evaluator);
        let findings = list.into_iter().flat_map(|list| &list.open);
        VerdictRow {
            verdict: standing.verdict,
            is_paused: self.is_paused,
            is_tool_outage: is_outage && standing.evidence.level > 0,
            is_weak_outage: is_outage && is_weak(),
            reason: standing.reason.clone(),
            place: current_place(&self.evaluator),
            network_findings: findings
                .map(|finding| (finding.symptom, finding.place.clone()))
                .collect(),
            suspecting: self
                .evaluator
                .suspicion()
                .map(|suspicion| suspicion.failing),
            failing_share: self.evaluator.failing_share().map(|share| share.ratio()),
            independent: self.evaluator.panel().usual(),
            quorum: self.evaluator.quorum(),
        }
    }
}
