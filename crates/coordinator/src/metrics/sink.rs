//! The interface between the metric families and the formats in which they are written.

use verdict::Ms;
use window::{Buckets, fine_rows};

use super::{MetricsDetail, Result};
use crate::status::monitor_states::{Exemplars, ProbeCounter};

/// The exemplar label with a probe's start time. An evidence query from that time returns the probe
/// first.
pub(super) const PROBE_AT: &str = "probe_at";

pub(super) type Labels<'a> = &'a [(&'a str, &'a str)];

/// The OpenMetrics type of a family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Counter,
    Gauge,
    Histogram,
    Info,
}

/// The bounds of a classic histogram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bounds {
    /// The coarse bounds within [`FEW_BOUNDS_SECONDS`].
    Few,
    /// [`Buckets::BOUNDS_SECONDS`].
    Coarse,
    /// The coarse bounds, and eight more for each doubling.
    Fine,
}

/// A metric family.
#[derive(Debug, Clone, Copy)]
pub(super) struct Family {
    /// The smallest level that contains the family.
    pub(super) level: MetricsDetail,
    pub(super) kind: Kind,
    /// The name without `_total` or `_info`.
    pub(super) name: &'static str,
    pub(super) help: &'static str,
}

impl Family {
    /// Returns the name with the suffix that its type requires.
    pub(super) fn series_name(&self) -> String {
        let suffix = match self.kind {
            Kind::Counter => "_total",
            Kind::Info => "_info",
            Kind::Gauge | Kind::Histogram => "",
        };
        [self.name, suffix].concat()
    }
}

/// Receives the families of one scrape or push, each as one uninterrupted run of series.
pub(super) trait Sink {
    /// Sets when the following counters of the coordinator itself were 0.
    fn set_start(&mut self, _started: Ms) {}

    /// Starts the family to which the following series belong.
    fn begin(&mut self, family: &Family) -> Result;

    /// Writes a gauge, an info series or a counter without an exemplar.
    fn integer(&mut self, labels: Labels<'_>, value: i64) -> Result;

    /// Writes a gauge or a counter without an exemplar.
    fn float(&mut self, labels: Labels<'_>, value: f64) -> Result;

    /// Writes a counter. Its `since` is 0 if its start time is unknown.
    fn counter(&mut self, labels: Labels<'_>, counter: &ProbeCounter) -> Result;

    /// Writes a histogram. One that has `exemplars` always has classic buckets to carry them.
    fn histogram(
        &mut self,
        labels: Labels<'_>,
        latencies: &Buckets,
        bounds: Bounds,
        since: Ms,
        exemplars: Option<&Exemplars>,
    ) -> Result;

    /// Writes a histogram that has only classic buckets, each with its bound and cumulative count.
    fn classic(&mut self, labels: Labels<'_>, sum: f64, buckets: &[(f64, u64)]) -> Result;

    /// Writes everything that is still buffered, and ends the output.
    fn finish(&mut self) -> Result;
}

impl dyn Sink + '_ {
    /// Starts a family that does not grow with the number of monitors.
    pub(super) fn family(&mut self, kind: Kind, name: &'static str, help: &'static str) -> Result {
        let level = MetricsDetail::Minimal;
        self.begin(&Family {
            level,
            kind,
            name,
            help,
        })
    }

    /// Like [`Sink::integer`], for any type of number.
    pub(super) fn count(&mut self, labels: Labels<'_>, value: impl TryInto<i64>) -> Result {
        self.integer(labels, value.try_into().unwrap_or(i64::MAX))
    }
}

/// The durations that a probe of a remote server usually has.
const FEW_BOUNDS_SECONDS: std::ops::RangeInclusive<f64> = 0.05..=30.0;

/// A probe that a counter or a bucket has counted.
#[derive(Debug, Clone, Copy)]
pub(super) struct Exemplar {
    /// 1 for a counter, and the probe's duration in seconds for a bucket.
    pub(super) value: f64,
    pub(super) began: Ms,
}

impl Exemplar {
    /// Returns the latest probe of a counter.
    pub(super) fn of(counter: &ProbeCounter) -> Option<Self> {
        counter.last.map(|began| Self { value: 1.0, began })
    }
}

/// Returns the upper bound, cumulative count and latest probe of each classic bucket. Counts arrive
/// up to five minutes after the probes, and a bucket has no exemplar while it has no count.
#[expect(clippy::cast_precision_loss, reason = "a metric")]
pub(super) fn classic_buckets(
    latencies: &Buckets,
    bounds: Bounds,
    exemplars: Option<&Exemplars>,
) -> impl Iterator<Item = (f64, u64, Option<Exemplar>)> {
    let (mut below, mut previous) = (0, 0.0);
    let rows = match bounds {
        Bounds::Few | Bounds::Coarse => latencies.rows(),
        Bounds::Fine => fine_rows(latencies),
    };
    let buckets = rows.into_iter().map(move |(bound, count)| {
        let lower = std::mem::replace(&mut previous, bound);
        // Exemplars are stored by coarse bucket, and each belongs to one fine bucket.
        let at = Buckets::BOUNDS_SECONDS.partition_point(|coarse| *coarse < bound);
        below += count;
        let exemplars = exemplars.filter(|_| count > 0);
        let probe = exemplars.and_then(|all| all.for_bucket(at));
        let exemplar = probe.map(|probe| Exemplar {
            value: probe.us as f64 / 1e6,
            began: probe.started_at,
        });
        let exemplar = exemplar.filter(|it| lower < it.value && it.value <= bound);
        (bound, below, exemplar)
    });
    // The counts are cumulative, so the remaining buckets include those that are left out.
    buckets.filter(move |(bound, ..)| {
        bounds != Bounds::Few || FEW_BOUNDS_SECONDS.contains(bound) || bound.is_infinite()
    })
}
