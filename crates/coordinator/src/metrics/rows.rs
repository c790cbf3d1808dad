//! Copies the regions of monitors for a scrape, up to the series limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use model::RegionState;
use verdict::Ms;
use window::Buckets;

use super::Histograms;
use super::series_limits::{Budget, MonitorSeries, SeriesLimits};
use crate::status::monitor_states::{
    Exemplars, MonitorStates, ProbeCounter, RegionRow, STATES, ServerProtocol, SmallMap,
};

/// Series in a classic histogram: one for each bound, plus `+Inf`, the sum and the count.
const CLASSIC_SERIES: u64 = Buckets::BOUNDS_SECONDS.len() as u64 + 3;
/// The cost of a native histogram. It is one series, but as large as several.
const NATIVE_SERIES: u64 = 4;
/// An upper estimate of the series that a monitor has regardless of its regions: verdict, load,
/// tools, credential and protocol.
const SERIES_PER_MONITOR: u64 = 70;

/// A monitor's name and labels.
pub(super) type Labelled = (String, BTreeMap<String, String>);

/// The exported values of one region of a monitor.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) monitor: String,
    pub(super) region: String,
    pub(super) state: RegionState,
    /// When counting started.
    pub(super) since: Ms,
    pub(super) results: Vec<(&'static str, &'static str, ProbeCounter)>,
    pub(super) confirmations: Vec<(&'static str, &'static str, ProbeCounter)>,
    pub(super) missed: Vec<(&'static str, u64)>,
    pub(super) duration: Buckets,
    pub(super) exemplars: Exemplars,
    pub(super) phases: Vec<(String, String, Buckets)>,
    pub(super) protocols: BTreeSet<ServerProtocol>,
    pub(super) certificate_expires_at: Option<jiff::Timestamp>,
}

impl Row {
    pub(super) fn of(row: &RegionRow, has_phases: bool) -> Self {
        let region = &row.counters;
        let results = |results: &SmallMap<(&'static str, &'static str), ProbeCounter>| {
            results.iter().map(|((o, r), n)| (*o, *r, *n)).collect()
        };
        let phases = region.phases().iter().filter(|_| has_phases);
        let phase = |((step, phase), buckets): (&(model::Step, model::Phase), &Buckets)| {
            (step.to_string(), phase.to_string(), buckets.clone())
        };
        // Without a current result from the region, the certificate may have been renewed unseen.
        let is_known = row.state != RegionState::Unknown;
        Self {
            monitor: row.monitor.clone(),
            region: row.region.clone(),
            state: row.state,
            since: region.created_at(),
            results: results(region.results()),
            confirmations: results(region.confirmations()),
            missed: region.missed().iter().map(|(why, n)| (*why, *n)).collect(),
            duration: region.duration().clone(),
            exemplars: region.exemplars().clone(),
            phases: phases.map(phase).collect(),
            protocols: region.protocols(),
            certificate_expires_at: region.certificate_expires_at().filter(|_| is_known),
        }
    }
}

/// The monitors and regions that fit within the series limit.
pub(super) struct Rows {
    pub(super) rows: Vec<Row>,
    pub(super) monitors: Vec<Labelled>,
    /// Determines which monitors are exported.
    pub(super) budget: Budget,
    /// Numbers of monitors whose series are omitted entirely, or whose phase series are omitted.
    pub(super) unexported: [(&'static str, usize); 2],
}

impl Rows {
    /// Copies the current values from `states`.
    pub(super) fn of(
        states: &MonitorStates,
        limits: &SeriesLimits,
        now: Instant,
        histograms: Histograms,
    ) -> Self {
        let mut monitors = states.labels();
        let mut budget = limits.budget();
        let mut phase_budget = limits.budget();
        let names = monitors.iter().map(|(monitor, _)| monitor.as_str());
        let mut monitor_series = MonitorSeries::new(names, SERIES_PER_MONITOR);
        let series_per_phase = match histograms {
            Histograms::Native => NATIVE_SERIES,
            Histograms::Classic | Histograms::Both => CLASSIC_SERIES,
        };
        let mut rows = Vec::new();
        for row in states.regions(now) {
            monitor_series.take_to(&row.monitor, &mut budget);
            let region = &row.counters;
            let series = region.results().len() + region.confirmations().len();
            let series = series + region.missed().len() + STATES.len() + 2;
            if !budget.take(&row.monitor, series as u64 + CLASSIC_SERIES) {
                // No later monitor fits either, so the rest need not be copied.
                break;
            }
            let phase_series = region.phases().len() as u64 * series_per_phase;
            rows.push(Row::of(&row, phase_budget.take(&row.monitor, phase_series)));
        }
        monitor_series.take_all(&mut budget);
        // A monitor is exported completely or not at all.
        rows.retain(|row: &Row| budget.has(&row.monitor));
        for row in &mut rows {
            if !phase_budget.has(&row.monitor) {
                row.phases.clear();
            }
        }
        let without = |budget: &Budget| {
            let without = monitors.iter().filter(|(monitor, _)| !budget.has(monitor));
            without.count()
        };
        let unexported = [
            ("all", without(&budget)),
            ("phases", without(&phase_budget)),
        ];
        monitors.retain(|(monitor, _)| budget.has(monitor));
        Self {
            rows,
            monitors,
            budget,
            unexported,
        }
    }
}
