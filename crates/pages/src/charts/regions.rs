//! The chart of latency by region.

use std::collections::{BTreeMap, BTreeSet};

use api_types::Time;
use api_types::history::History;

use super::latency::is_drawn;
use super::{Chart, Percentile, TimeAxis};
use crate::format::Number as _;

/// The class of each line. They differ in colour and in their dashes.
const CLASSES: [&str; 6] = ["r0", "r1", "r2", "r3", "r4", "r5"];

/// The history of one region.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RegionHistory {
    /// Name of the region.
    pub region: String,
    /// By the start of each interval: the charted duration in milliseconds if any probe succeeded,
    /// and the number of failed probes.
    pub points: BTreeMap<Time, (Option<f64>, u64)>,
}

impl RegionHistory {
    pub(crate) fn highest(&self) -> f64 {
        let medians = self.points.values().filter_map(|point| point.0);
        medians.fold(0.0, f64::max)
    }

    /// Returns the class and history of the regions that are drawn, by name. If there are too many,
    /// it selects those with the most failures, and then the slowest.
    pub(crate) fn drawn(all: &[Self]) -> Vec<(&'static str, &Self)> {
        let failed = |it: &Self| it.points.values().map(|point| point.1).sum::<u64>();
        let mut regions: Vec<_> = all.iter().collect();
        regions
            .sort_by(|a, b| (failed(b).cmp(&failed(a))).then(b.highest().total_cmp(&a.highest())));
        regions.truncate(CLASSES.len());
        regions.sort_by_key(|it| &it.region);
        CLASSES.into_iter().zip(regions).collect()
    }
}

impl Chart {
    /// Draws the median of each region. Returns `None` if there is none.
    pub(crate) fn by_region(
        title: &'static str,
        history: &History,
        all: &[RegionHistory],
    ) -> Option<Self> {
        let has_values = all.iter().any(|region| region.highest() > 0.0);
        has_values.then(|| Self::region_lines(title.to_owned(), history, all))
    }

    /// Draws a percentile of each region, and the share of failed probes. Returns `None` if there
    /// are no results.
    pub(crate) fn latency(
        percentile: Percentile,
        history: &History,
        all: &[RegionHistory],
    ) -> Option<Self> {
        history.points.first()?;
        let title = format!("Latency by region ({percentile}) and failed probes over time");
        let mut chart = Self::region_lines(title, history, all);
        chart.add_failures(history);
        Some(chart)
    }

    fn region_lines(title: String, history: &History, all: &[RegionHistory]) -> Self {
        let regions = RegionHistory::drawn(all);
        let highest = regions.iter().map(|it| it.1.highest()).fold(0.0, f64::max);
        let highest = if highest > 0.0 { highest } else { 100.0 };
        let axis = TimeAxis::new(history.from, history.to);
        let width = history.step_seconds as f64 / axis.seconds as f64;
        let x = |at: Time| axis.position(at) + width / 2.0;
        let names = regions.iter().map(|it| it.1.region.clone());
        let mut chart = Self {
            title: title.into(),
            axis,
            is_short: true,
            columns: names.collect(),
            has_events: true,
            ..Self::default()
        };
        let y = chart.scale(0.0, highest, |ms| ms.ms());
        for (class, region) in &regions {
            let points = region
                .points
                .iter()
                .filter(|(at, _)| is_drawn(history, **at));
            let points = points.map(|(at, (median, _))| (x(*at), median.map(&y)));
            chart.add_line(class, &points.collect::<Vec<_>>(), false);
        }
        let times = regions.iter().flat_map(|it| it.1.points.keys());
        for at in times.collect::<BTreeSet<_>>() {
            let cells = regions.iter().map(|it| match it.1.points.get(at) {
                None | Some((None, 0)) => String::new(),
                Some((median, 0)) => median.ms(),
                Some((None, failed)) => format!("{} failed", failed.grouped()),
                Some((median, failed)) => format!("{}, {} failed", median.ms(), failed.grouped()),
            });
            chart.add_row(x(*at), *at, cells.collect());
        }
        chart
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_and_slow_regions_are_drawn_first() {
        let regions = (0..9).map(|index| RegionHistory {
            region: format!("r{index}"),
            points: [(
                Time::default(),
                (Some(f64::from(index)), u64::from(index == 1)),
            )]
            .into(),
        });
        let regions: Vec<_> = regions.collect();
        let drawn = RegionHistory::drawn(&regions).into_iter();
        let names: Vec<_> = drawn.map(|it| &*it.1.region).collect();
        assert_eq!(names, ["r1", "r4", "r5", "r6", "r7", "r8"]);
    }
}
