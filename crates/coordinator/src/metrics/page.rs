//! Writes the series of monitors.
//!
//! The exposition formats require the series of a family to be adjacent. Each family therefore
//! makes its own pass over the monitors and copies only the values that it needs, a few monitors at
//! a time. Verdicts are the exception: they are copied once, because alerts join their families.

use api_types::REGION_PHASES;
use window::{Buckets, fine_bounds_us};

use super::series_limits::Budget;
use super::sink::{Bounds, Family, Sink};
use super::{Histograms, LatencyBuckets, MetricsDetail, Result};
use crate::status::monitor_rows::{MonitorRow, Part, Row, Size, VerdictRow};
use crate::status::monitor_states::{PhaseStatistic, STATES};

/// Series in a classic histogram: one for each bound, plus `+Inf`, the sum and the count.
const CLASSIC_SERIES: usize = Buckets::BOUNDS_SECONDS.len() + 3;
/// The cost of a native histogram. It is one series, but as large as several.
const NATIVE_SERIES: usize = 4;
/// The series of a region apart from its counters: states, tools, certificate and duration.
const SERIES_PER_REGION: usize = STATES.len() + 2 + CLASSIC_SERIES;
/// An upper estimate of the series that a monitor has regardless of its regions: verdict, load,
/// tools, credential and protocol.
const SERIES_PER_MONITOR: usize = 74;
/// The same estimate at the standard level.
const STANDARD_SERIES_PER_MONITOR: usize = 26;
/// The phase medians of a region.
const MEDIAN_SERIES: usize = REGION_PHASES.len();
/// A scrape has fine buckets if it then needs at most the series limit divided by this.
const FINE_LIMIT_DIVISOR: u64 = 10;
/// Keeps a scrape with fine buckets below 16 MiB, beyond which some scrapers reject all of it.
const MAX_FINE_SERIES: u64 = 100_000;

/// Returns one part of every monitor, in name order.
pub(super) type Source<'a> = &'a dyn Fn(Part) -> Box<dyn Iterator<Item = MonitorRow> + 'a>;

/// The monitors of one scrape or push, and the level at which each is exported.
pub(super) struct Page<'a> {
    source: Source<'a>,
    pub(super) detail: MetricsDetail,
    /// The exported monitors, in name order.
    pub(super) verdicts: Vec<(String, VerdictRow)>,
    /// Determines which monitors are exported at `detail`.
    budget: Budget,
    /// Determines which monitors have phase histograms.
    pub(super) phase_budget: Budget,
    /// Determines which monitors have phase medians. They get only the series that `budget` leaves,
    /// so that they never displace those of an alert.
    pub(super) median_budget: Budget,
    /// Determines which monitors have the phases' p95. They get only the series that the medians leave.
    pub(super) p95_budget: Budget,
    /// The bounds for whole probes. All monitors have the same, because queries sum them by `le`.
    pub(super) bounds: Bounds,
}

impl<'a> Page<'a> {
    /// Copies the verdicts, and applies the limit of `max_series`. The limit never removes a series
    /// from the minimal level, of which a monitor has a fixed maximum.
    pub(super) fn new(
        source: Source<'a>,
        detail: MetricsDetail,
        histograms: Histograms,
        max_series: u64,
        buckets: LatencyBuckets,
    ) -> Self {
        let is_full = detail == MetricsDetail::Full;
        let mut page = Self {
            source,
            detail,
            verdicts: Vec::new(),
            budget: Budget::new(if is_full { max_series / 2 } else { max_series }),
            phase_budget: Budget::new(max_series / 2),
            median_budget: Budget::new(0),
            p95_budget: Budget::new(0),
            bounds: Bounds::Coarse,
        };
        let series_per_phase = match histograms {
            Histograms::Native => NATIVE_SERIES,
            Histograms::Classic | Histograms::Both => CLASSIC_SERIES,
        };
        let fine_series = fine_bounds_us().len() - Buckets::BOUNDS_SECONDS.len();
        let (mut total, mut medians) = (0, Vec::new());
        for row in source(Part::Verdict) {
            total += cost(row.size, detail) + row.size.regions * (MEDIAN_SERIES + fine_series);
            let fits = page.budget.take(&row.name, cost(row.size, detail));
            if is_full {
                let phases = if fits { row.size.phases } else { 0 };
                page.phase_budget.take(&row.name, phases * series_per_phase);
                total += phases * series_per_phase;
            }
            if fits && detail != MetricsDetail::Minimal && row.verdict.is_some() {
                medians.push(row.size.regions * MEDIAN_SERIES);
            }
            page.verdicts.extend(row.verdict.map(|it| (row.name, it)));
        }

        let names = page.verdicts.iter().map(|(name, _)| name.as_str());
        let gauges = names.zip(medians);
        page.median_budget = page.budget.remainder_after(gauges.clone());
        page.p95_budget = page.median_budget.remainder_after(gauges);

        // Pushed series are queued on disk, and their receiver can take native histograms instead.
        // `total` omits the p95 gauges, so that they cost no scrape its fine buckets.
        let has_room = histograms != Histograms::Both
            && total as u64 <= MAX_FINE_SERIES.min(max_series / FINE_LIMIT_DIVISOR);
        page.bounds = match buckets {
            LatencyBuckets::Auto if has_room => Bounds::Fine,
            LatencyBuckets::Auto | LatencyBuckets::Coarse => Bounds::Coarse,
            LatencyBuckets::Few => Bounds::Few,
        };
        page
    }

    /// Returns the number of monitors that lack series because of the limit, by what they lack.
    pub(super) fn unexported(&self) -> Vec<(&'static str, usize)> {
        // Rules that were written for earlier releases may select `all`.
        let mut counts = vec![("all", 0), ("non_paging", self.budget.omitted())];
        if self.detail != MetricsDetail::Minimal {
            let without_gauges = self.median_budget.omitted().max(self.p95_budget.omitted());
            counts.push(("phases", self.phase_budget.omitted().max(without_gauges)));
        }
        counts
    }

    /// Returns `true` if a monitor is exported at `level` or at a larger one.
    pub(super) fn reaches(&self, monitor: &str, level: MetricsDetail) -> bool {
        level == MetricsDetail::Minimal || (level <= self.detail && self.budget.has(monitor))
    }

    /// Returns the verdict of an exported monitor.
    pub(super) fn verdict(&self, monitor: &str) -> Option<&VerdictRow> {
        let found = self
            .verdicts
            .binary_search_by(|(name, _)| name.as_str().cmp(monitor));
        found.ok().map(|at| &self.verdicts[at].1)
    }

    /// Starts a family and calls `write` for its series, unless the page's level omits the family.
    pub(super) fn family(
        &self,
        out: &mut dyn Sink,
        family: &Family,
        write: impl FnOnce(&mut dyn Sink) -> Result,
    ) -> Result {
        if family.level > self.detail {
            return Ok(());
        }
        out.begin(family)?;
        write(out)
    }

    /// Returns one part of the monitors that are exported at `level`, including paused ones.
    pub(super) fn rows(
        &self,
        part: Part,
        level: MetricsDetail,
    ) -> impl Iterator<Item = MonitorRow> {
        (self.source)(part).take_while(move |row| self.reaches(&row.name, level))
    }

    /// Like [`Self::rows`], but omits paused monitors, so that no alert rule matches them.
    pub(super) fn active_rows(
        &self,
        part: Part,
        level: MetricsDetail,
    ) -> impl Iterator<Item = MonitorRow> {
        let rows = self.rows(part, level);
        rows.filter(|row| self.verdict(&row.name).is_some_and(|it| !it.is_paused))
    }

    /// Writes a family by calling `write` for each monitor that is not paused.
    pub(super) fn each_monitor(
        &self,
        out: &mut dyn Sink,
        family: &Family,
        part: Part,
        write: impl Fn(&mut dyn Sink, &MonitorRow) -> Result,
    ) -> Result {
        self.family(out, family, |out| {
            let mut rows = self.active_rows(part, family.level);
            rows.try_for_each(|row| write(out, &row))
        })
    }

    /// Like [`Self::each_monitor`], but calls `write` with the labels and values of each region.
    pub(super) fn each_region(
        &self,
        out: &mut dyn Sink,
        family: &Family,
        part: Part,
        write: impl Fn(&mut dyn Sink, [(&str, &str); 2], &Row) -> Result,
    ) -> Result {
        self.each_monitor(out, family, part, |out, monitor| {
            let mut rows = monitor.regions.iter();
            rows.try_for_each(|row| write(out, region_labels(monitor, row), row))
        })
    }

    /// Writes the families of the data plane.
    pub(super) fn write(&self, out: &mut dyn Sink) -> Result {
        self.monitors(out)?;
        self.verdicts(out)?;
        self.results(out)?;
        self.other_counters(out)?;
        self.region_states(out)?;
        self.contracts(out)?;
        self.protocols(out)?;
        self.phase_gauges(out, PhaseStatistic::Median)?;
        self.phase_gauges(out, PhaseStatistic::P95)?;
        self.latencies(out)
    }
}

pub(super) fn region_labels<'a>(monitor: &'a MonitorRow, row: &'a Row) -> [(&'a str, &'a str); 2] {
    [("monitor", &monitor.name), ("region", &row.region)]
}

/// Returns the number of series that a monitor is charged, apart from its phase histograms.
const fn cost(size: Size, detail: MetricsDetail) -> usize {
    let variable = size.regions * SERIES_PER_REGION + size.results + size.findings;
    match detail {
        MetricsDetail::Minimal => 0,
        MetricsDetail::Standard => STANDARD_SERIES_PER_MONITOR + variable,
        MetricsDetail::Full => SERIES_PER_MONITOR + variable + size.other_counters,
    }
}
