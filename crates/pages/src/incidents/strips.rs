//! Each region's probes around an incident.

use api_types::Time;
use api_types::history::History;

use crate::charts::{Chart, RegionHistory};
use crate::format::Number as _;
use crate::state::Tone;

/// The number of bars in a strip, at most.
const MAX_BARS: i64 = 60;

/// The history of one monitor around an incident.
#[derive(Debug, Clone, Copy)]
pub struct Surroundings<'a> {
    /// The history of all regions.
    pub history: &'a History,
    /// That of each region.
    pub regions: &'a [RegionHistory],
}

/// One period of one region.
pub(crate) struct Bar {
    /// `None` if there is no result.
    pub(crate) tone: Option<Tone>,
    pub(crate) title: String,
}

pub(crate) struct Strip<'a> {
    pub(crate) region: &'a str,
    pub(crate) bars: Vec<Bar>,
    pub(crate) summary: String,
}

impl Surroundings<'_> {
    /// Returns the length of a bar, which is a whole number of steps.
    pub(crate) fn bar_seconds(&self) -> u64 {
        let length = self
            .history
            .to
            .0
            .duration_since(self.history.from.0)
            .as_secs();
        let step = self.history.step_seconds.max(1);
        length
            .unsigned_abs()
            .div_ceil(step * MAX_BARS.unsigned_abs())
            .max(1)
            * step
    }

    pub(crate) fn strips(&self) -> Vec<Strip<'_>> {
        let (from, to) = (
            self.history.from.0.as_second(),
            self.history.to.0.as_second(),
        );
        let length = self.bar_seconds().cast_signed();
        let starts = || {
            (0..MAX_BARS)
                .map(|index| from + index * length)
                .take_while(|start| *start < to)
        };

        let strips = self.regions.iter().map(|region| {
            let failed: u64 = region.points.values().map(|(_, failed)| failed).sum();
            Strip {
                region: &region.region,
                bars: starts()
                    .map(|start| bar(region, start, start + length))
                    .collect(),
                summary: if failed == 0 {
                    "none failed".to_owned()
                } else {
                    format!("{} failed", failed.grouped())
                },
            }
        });
        strips.collect()
    }

    pub(crate) fn latency_chart(&self) -> Option<Chart> {
        Chart::by_region(
            "Median latency by region around the incident",
            self.history,
            self.regions,
        )
    }
}

fn bar(region: &RegionHistory, start: i64, end: i64) -> Bar {
    let [start, end] =
        [start, end].map(|seconds| Time::from_unix_ms(seconds.unsigned_abs() * 1000));
    let points = || region.points.range(start..end).map(|(_, point)| point);
    let failed: u64 = points().map(|(_, failed)| failed).sum();
    let has_success = points().any(|(median, _)| median.is_some());

    let (tone, words) = match (has_success, failed) {
        (false, 0) => (None, "no result".to_owned()),
        (true, 0) => (Some(Tone::Up), "OK".to_owned()),
        (true, _) => (Some(Tone::Degraded), format!("{failed} failed")),
        (false, _) => (Some(Tone::Down), "all failed".to_owned()),
    };
    Bar {
        tone,
        title: format!("{}: {words}", start.0.strftime("%b %-d, %H:%M UTC")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_tells_whether_none_some_or_all_of_its_probes_failed() {
        let points = [(0, (Some(9.0), 0)), (60, (Some(9.0), 1)), (120, (None, 4))];
        let region = RegionHistory {
            region: "eu".into(),
            points: points
                .map(|(second, point)| (Time::from_unix_ms(second * 1000), point))
                .into(),
        };

        assert_eq!(
            [0, 60, 120, 180].map(|start| bar(&region, start, start + 60).tone),
            [Some(Tone::Up), Some(Tone::Degraded), Some(Tone::Down), None]
        );
    }
}
