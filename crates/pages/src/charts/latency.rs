//! The heatmap of all regions, and the bars of failed probes.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::history::{History, HistorySummary};

use super::{Chart, Tick, TimeAxis, rectangle};
use crate::format::{Number as _, ratio};

const MAX_HEATMAP_ROWS: i32 = 20;
const MAX_HEATMAP_COLUMNS: u64 = 60;
const SHADES: f64 = 8.0;
/// Height of the bar for an interval in which all probes failed, as a share of the chart's height.
const FAILURE_HEIGHT: f64 = 0.25;

/// The probe durations of one interval of a [`History`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram {
    /// Start of the interval.
    pub at: Time,
    /// The midpoint in microseconds and the count of each bucket, in ascending order.
    pub buckets: Vec<(u64, u64)>,
}

impl Histogram {
    /// Returns the sum of several histograms.
    pub(crate) fn merged(parts: &[Self]) -> Self {
        let mut buckets = BTreeMap::new();
        for (us, count) in parts.iter().flat_map(|part| &part.buckets) {
            *buckets.entry(*us).or_insert(0) += count;
        }
        Self {
            at: Time::default(),
            buckets: buckets.into_iter().collect(),
        }
    }

    /// Returns the nearest-rank percentile in milliseconds, or `None` if the histogram is empty.
    pub(crate) fn percentile(&self, percent: u64) -> Option<f64> {
        let total: u64 = self.buckets.iter().map(|bucket| bucket.1).sum();
        let (rank, mut seen) = ((total * percent).div_ceil(100).max(1), 0);
        let found = self.buckets.iter().find(|(_, count)| {
            seen += count;
            seen >= rank
        });
        found.map(|(us, _)| *us as f64 / 1000.0)
    }
}

fn failed(summary: &HistorySummary) -> u64 {
    let failures = summary
        .results
        .iter()
        .filter(|count| count.outcome == "failed");
    failures.map(|count| count.count).sum()
}

/// Returns whether a line has the point that starts at `at`. One that is still incomplete can lack the
/// slow regions and look like a recovery, so it is drawn only if it is the first.
pub(super) fn is_drawn(history: &History, at: Time) -> bool {
    let end = at.0.as_second() + history.step_seconds.cast_signed();
    history.as_of.is_none_or(|as_of| end <= as_of.0.as_second())
        || history.points.first().is_some_and(|first| first.at == at)
}

impl Chart {
    /// Draws the share of failed probes as bars.
    pub(super) fn add_failures(&mut self, history: &History) {
        let width = history.step_seconds as f64 / self.axis.seconds as f64;
        for point in &history.points {
            let results = point.summary.results.iter();
            let probes = results.filter(|count| count.outcome != "missed");
            let share = ratio(
                failed(&point.summary),
                probes.map(|count| count.count).sum(),
            );

            if let Some(share) = share.filter(|share| *share > 0.0) {
                let x = self.axis.position(point.at);
                let height = (share * FAILURE_HEIGHT).max(0.025);
                self.failures += &rectangle(x + width * 0.2, 1.0 - height, width * 0.6, height);
            }
        }
    }

    /// Draws p50, p95 and p99 of all regions. `y` maps milliseconds to their distance from the top.
    fn add_percentiles(
        &mut self,
        history: &History,
        histograms: &[Histogram],
        y: impl Fn(f64) -> f64,
    ) {
        let (axis, half) = (self.axis, history.step_seconds as f64 / 2.0);
        for (class, percent) in [("p99", 99), ("p95", 95), ("p50", 50)] {
            let drawn = histograms
                .iter()
                .filter(|histogram| is_drawn(history, histogram.at));
            let points = drawn.map(|histogram| {
                let x = axis.position(histogram.at) + half / axis.seconds as f64;
                (x, histogram.percentile(percent).map(&y))
            });
            self.add_line(class, &Vec::from_iter(points), false);
        }
    }

    /// Draws how many probes took how long, and their percentiles, on a logarithmic scale. Returns
    /// `None` if no probe succeeded.
    pub(crate) fn heatmap(history: &History, histograms: &[Histogram]) -> Option<Self> {
        let bands = || {
            histograms
                .iter()
                .flat_map(|h| &h.buckets)
                .map(|(us, _)| band(*us))
        };
        let (lowest, highest) = (bands().min()?, bands().max()?);
        let stride = (highest - lowest) / MAX_HEATMAP_ROWS + 1;
        let rows = ((highest - lowest) / stride + 1).max(8);
        let edge = |row: i32| band_start_us(lowest + row * stride).us();

        let axis = TimeAxis::new(history.from, history.to);
        let step = history.step_seconds.max(1);
        let step = (axis.seconds.unsigned_abs() / step)
            .div_ceil(MAX_HEATMAP_COLUMNS)
            .max(1)
            * step;
        let mut columns = BTreeMap::new();
        for histogram in histograms {
            let index = (histogram.at.0.as_second() - axis.from).unsigned_abs() / step;
            let (_, counts) = columns
                .entry(index)
                .or_insert((histogram.at, vec![0; rows as usize]));
            for (us, count) in &histogram.buckets {
                counts[((band(*us) - lowest) / stride) as usize] += count;
            }
        }

        let ends = [lowest, lowest + rows * stride].map(|band| band_start_us(band) / 1000.0);
        let y = |ms: f64| (1.0 - (ms / ends[0]).ln() / (ends[1] / ends[0]).ln()).clamp(0.0, 1.0);
        let tick = |ms: f64| Tick {
            at: y(ms),
            label: ms.ms(),
            is_minor: false,
        };
        let mut chart = Self {
            title: "Number of probes by latency over time".into(),
            axis,
            is_short: true,
            y_ticks: round_values(ends).into_iter().map(tick).collect(),
            columns: (0..rows)
                .rev()
                .map(|row| format!("{} – {}", edge(row), edge(row + 1)))
                .collect(),
            ..Self::default()
        };
        chart.add_cells(&columns, step as f64 / axis.seconds as f64);
        chart.add_percentiles(history, histograms, y);
        Some(chart)
    }

    /// Adds the cells of a heatmap. Each column has its index, its start and its counts from the
    /// bottom up.
    fn add_cells(&mut self, columns: &BTreeMap<u64, (Time, Vec<u64>)>, width: f64) {
        let most = columns.values().flat_map(|(_, counts)| counts).max();
        let most = most.copied().unwrap_or(1) as f64;
        let mut shades = BTreeMap::<u32, String>::new();
        for (index, (at, counts)) in columns {
            let (x, height) = (*index as f64 * width, 1.0 / counts.len() as f64);
            for (row, count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
                // The square root makes rare slow probes visible beside the common ones.
                let shade = ((*count as f64 / most).sqrt() * SHADES).ceil() as u32;
                let y = 1.0 - (row + 1) as f64 * height;
                *shades.entry(shade).or_default() += &rectangle(x, y, width * 0.88, height * 0.9);
            }
            let cell = |count: &u64| {
                Some(*count)
                    .filter(|count| *count > 0)
                    .map(|count| count.grouped())
            };
            let cells = counts
                .iter()
                .rev()
                .map(|count| cell(count).unwrap_or_default());
            self.add_row(x + width / 2.0, *at, cells.collect());
        }
        let opacity = |(shade, path)| (f64::from(shade) / SHADES, path);
        self.shades = shades.into_iter().map(opacity).collect();
    }
}

/// Returns at most six round values between two positive ends, for a logarithmic axis.
fn round_values([low, high]: [f64; 2]) -> Vec<f64> {
    const FINEST_FIRST: [&[f64]; 4] = [
        &[1.0, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0],
        &[1.0, 2.0, 5.0],
        &[1.0, 3.0],
        &[1.0],
    ];
    let candidates = FINEST_FIRST.map(|steps| {
        let powers = (-3..7).map(|exponent| 10_f64.powi(exponent));
        let values = powers.flat_map(|power| steps.iter().map(move |step| step * power));
        Vec::from_iter(values.filter(|value| (low..=high).contains(value)))
    });

    let [.., coarsest] = candidates.clone();
    candidates
        .into_iter()
        .find(|values| values.len() <= 6)
        .unwrap_or(coarsest)
}

/// The R20 preferred numbers (ISO 3), which divide a decade evenly at round values.
const DECADE: [f64; 20] = [
    1.0, 1.12, 1.25, 1.4, 1.6, 1.8, 2.0, 2.24, 2.5, 2.8, 3.15, 3.55, 4.0, 4.5, 5.0, 5.6, 6.3, 7.1,
    8.0, 9.0,
];

/// Returns the index of the latency band that contains a duration.
fn band(us: u64) -> i32 {
    let decade = us.max(1).ilog10() as i32;
    let leading = us.max(1) as f64 / 10_f64.powi(decade);
    decade * 20
        + DECADE
            .iter()
            .rposition(|start| *start <= leading)
            .unwrap_or(0) as i32
}

fn band_start_us(band: i32) -> f64 {
    DECADE[(band % 20) as usize] * 10_f64.powi(band / 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let buckets = vec![(10_000, 50), (20_000, 45), (30_000, 4), (900_000, 1)];
        let histogram = Histogram {
            at: Time::default(),
            buckets,
        };
        let found = [50, 51, 95, 99, 100].map(|percent| histogram.percentile(percent).unwrap());
        assert_eq!(found, [10.0, 20.0, 20.0, 30.0, 900.0]);
        assert_eq!(Histogram::default().percentile(50), None);
    }

    #[test]
    fn each_duration_is_within_its_band() {
        for us in [1, 9, 10, 124, 125, 999, 1000, 212_000, 299_999_999] {
            let range = band_start_us(band(us))..band_start_us(band(us) + 1);
            assert!(range.contains(&(us as f64)), "{us} is not in {range:?}");
        }
    }
}
