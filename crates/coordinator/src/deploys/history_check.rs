//! Evaluates the `history` condition: a monitor's availability in every region over a window.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use api_types::gate_evidence::ConditionState;
use model::monitor::HistoryCheckSpec;
use model::{Monitor, MonitorId};
use store::{History as _, Store as _, StoreError};
use window::{Counted, Level};

use super::Deploys;
use crate::base::clock::duration_ms;
use crate::fleet::regions::RegionFilter;
use crate::history::probes;

const MINUTE_MS: u64 = 60_000;
/// Longest period that is read from raw evidence alone, in milliseconds.
const MAX_RAW_MS: u64 = 30 * MINUTE_MS;
/// How long a result normally takes to arrive, at most, in milliseconds.
const UPLOAD_DELAY_MS: u64 = 10_000;
/// The share of the window that may lie in gaps, in percent. It allows for restarts of agents.
const MAX_GAP_PERCENT: u64 = 5;

/// The probes of one region that succeeded or failed, by time in milliseconds.
#[derive(Debug, Default)]
struct Timeline(BTreeMap<u64, Counts>);

#[derive(Debug, Default, Clone, Copy)]
struct Counts {
    up: u64,
    all: u64,
}

impl Timeline {
    fn add(&mut self, at_ms: u64, result: Counted, count: u64) {
        if let Some(is_up) = result.is_up() {
            let counts = self.0.entry(at_ms).or_default();
            counts.all += count;
            counts.up += if is_up { count } else { 0 };
        }
    }

    /// Returns the probes in `window`, or why they do not cover it. A time without probes is a gap
    /// if it is longer than `max_pause_ms`.
    fn covering(&self, window: &Range<u64>, max_pause_ms: u64) -> Result<Counts, &'static str> {
        let (mut total, mut gaps_ms) = (Counts::default(), 0);
        let before = self.0.range(..window.start).next_back();
        let mut previous = before.map_or(window.start, |(at_ms, _)| *at_ms);
        let end = (&window.end, &Counts::default());
        for (at_ms, counts) in self.0.range(window.clone()).chain([end]) {
            if at_ms - previous > max_pause_ms {
                gaps_ms += at_ms - previous.max(window.start);
            }
            previous = *at_ms;
            total.up += counts.up;
            total.all += counts.all;
        }
        if total.all == 0 {
            Err("has no results")
        } else if before.is_none() {
            Err("has no results from the start of the window")
        } else if gaps_ms * 100 > (window.end - window.start) * MAX_GAP_PERCENT {
            Err("has gaps in more than 5% of the window")
        } else {
            Ok(total)
        }
    }
}

impl Deploys {
    /// Checks the window that ends at `end_ms`. Returns the state, and its evidence as a phrase.
    pub(super) async fn check_history(
        &self,
        monitor: &MonitorId,
        check: &HistoryCheckSpec,
        end_ms: u64,
    ) -> Result<(ConditionState, String), StoreError> {
        let Some(monitor) = self.store.monitor(monitor).await? else {
            return Ok((ConditionState::NoData, format!("{monitor} was deleted")));
        };
        let window = end_ms.saturating_sub(duration_ms(check.window.duration()))..end_ms;
        let interval = self.assigner.budgets.interval(&monitor.id);
        let mut max_pause_ms = 3 * interval.map_or(MINUTE_MS, duration_ms) + UPLOAD_DELAY_MS;
        let mut from_ms = window.start.saturating_sub(max_pause_ms);
        let mut regions: BTreeMap<String, Timeline> = BTreeMap::new();
        if end_ms - from_ms > MAX_RAW_MS || from_ms < self.rollups.evidence_cutoff() {
            let Some(as_of_ms) = self.rollups.as_of_ms() else {
                let detail = "the history is not loaded yet".to_owned();
                return Ok((ConditionState::NoData, detail));
            };
            max_pause_ms += MINUTE_MS;
            let from = Level::Minute.begin(from_ms / 1000);
            let settled_ms = as_of_ms.saturating_sub(MINUTE_MS).min(end_ms);
            let to = Level::Minute.begin(settled_ms / 1000).max(from);
            let rollups = self.store.rollups(Level::Minute, &monitor.id, from, to);
            for (key, rollup) in rollups.await? {
                let timeline = regions.entry(key.region).or_default();
                // Dating a minute at its end never overstates how far back the results reach.
                for (result, count) in &rollup.results {
                    timeline.add(key.begin * 1000 + MINUTE_MS - 1, *result, *count);
                }
            }
            from_ms = to * 1000;
        }
        let add = |probe: probes::StoredProbe<'_>| {
            let timeline = regions.entry(probe.from.region.clone()).or_default();
            timeline.add(probe.at_ms, Counted::of(&probe.outcome), 1);
        };
        probes::read(&self.store, &monitor.id, from_ms..end_ms, add).await?;
        let witnesses = self.assigner.assignments.witnesses(&monitor.id);
        self.keep_current_regions(&monitor, witnesses, &mut regions);
        let (state, detail) = judge(&regions, &window, max_pause_ms, check.availability);
        let detail = format!("{} over {}: {detail}", monitor.id, check.window);
        Ok((state, detail))
    }

    /// Removes the regions that no longer have an agent for the monitor, and adds those that should
    /// have results.
    fn keep_current_regions(
        &self,
        monitor: &Monitor,
        witnesses: Vec<verdict::Witness>,
        regions: &mut BTreeMap<String, Timeline>,
    ) {
        let members = self.assigner.assignments.members();
        let selected = members.selected_by(&monitor.spec);
        let enrolled: BTreeSet<&str> = selected.map(|agent| agent.region.as_str()).collect();
        regions.retain(|region, _| enrolled.contains(region.as_str()));
        let assigned = witnesses.into_iter().map(|agent| agent.region);
        let filter = RegionFilter::new(&monitor.spec.regions);
        for region in assigned.chain(filter.named().iter().cloned()) {
            regions.entry(region).or_default();
        }
    }
}

/// Fails if a region with enough data is below `required` percent, even if another lacks data.
#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
fn judge(
    regions: &BTreeMap<String, Timeline>,
    window: &Range<u64>,
    max_pause_ms: u64,
    required: f64,
) -> (ConditionState, String) {
    let (mut shares, mut missing) = (Vec::new(), None);
    for (region, timeline) in regions {
        match timeline.covering(window, max_pause_ms) {
            Ok(counts) => {
                shares.push((100.0 * counts.up as f64 / counts.all as f64, region, counts))
            }
            Err(problem) => missing = missing.or(Some(format!("region {region} {problem}"))),
        }
    }
    let lowest = shares.into_iter().min_by(|a, b| a.0.total_cmp(&b.0));
    let Some((percent, region, Counts { up, all })) = lowest else {
        let detail = missing.unwrap_or_else(|| "no agent probes the monitor".to_owned());
        return (ConditionState::NoData, detail);
    };
    // Rounding down keeps a failing value from being shown as the required one.
    let shown = (percent * 1000.0 + 1e-6).floor() / 1000.0;
    let detail = format!(
        "the lowest availability is {shown}% in region {region} ({up} of {all} probes, required \
         {required}%)"
    );
    if percent < required - 1e-9 {
        return (ConditionState::Failing, detail);
    }
    missing.map_or((ConditionState::Passing, detail), |missing| {
        (ConditionState::NoData, missing)
    })
}

#[cfg(test)]
mod tests {
    use ConditionState::{Failing, NoData, Passing};
    use model::Reason;

    use super::*;

    /// One probe in each of `minutes`. The first `failures` of them from minute 100 on fail.
    fn probes(minutes: impl IntoIterator<Item = u64>, failures: u64) -> Timeline {
        let mut timeline = Timeline::default();
        for minute in minutes {
            let result = if (100..100 + failures).contains(&minute) {
                Counted::Failed(Reason::TcpRefused)
            } else {
                Counted::Ok
            };
            timeline.add(minute * MINUTE_MS, result, 1);
        }
        timeline
    }

    #[test]
    fn every_region_must_cover_the_window_and_reach_the_availability() {
        let window = 10 * MINUTE_MS..1010 * MINUTE_MS;
        let mut missed = Timeline::default();
        for minute in 0..1010 {
            let result = Counted::Missed(window::MissedReason::Absent);
            missed.add(minute * MINUTE_MS, result, 1);
        }
        for (case, us, expected) in [
            ("exactly 99.9%", probes(0..1010, 1), Passing),
            ("99.8% in one region", probes(0..1010, 2), Failing),
            ("a restart", probes((0..500).chain(540..1010), 0), Passing),
            ("a long gap", probes((0..500).chain(560..1010), 0), NoData),
            ("a late start", probes(11..1010, 0), NoData),
            ("a late start with failures", probes(11..1010, 9), NoData),
            ("an early end", probes(0..900, 0), NoData),
            ("no results", Timeline::default(), NoData),
            ("only missed probes", missed, NoData),
        ] {
            let regions = [("eu".to_owned(), probes(0..1010, 0)), ("us".to_owned(), us)];
            let (state, detail) = judge(&regions.into(), &window, 3 * MINUTE_MS, 99.9);
            assert_eq!(state, expected, "{case}: {detail}");
            assert!(state == Passing || detail.contains("region us"), "{detail}");
        }
        assert_eq!(judge(&BTreeMap::new(), &window, 0, 99.9).0, NoData);
    }
}
