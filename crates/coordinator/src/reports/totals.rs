//! Reads a monitor's rollups over any period.

use std::collections::BTreeMap;
use std::ops::Range;

use model::MonitorId;
use store::{DynStore, History as _, StoreError};
use verdict::Ms;
use window::{Level, Rollup};

use crate::history::retention::Retention;
use crate::history::rollups::Rollups;

/// The rollups that cover a period, as ranges in seconds since the Unix epoch.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cover(Vec<(Level, Range<u64>)>);

/// The rollups of one minute, hour or day.
pub(super) struct Bucket {
    pub(super) period: Range<Ms>,
    /// By region, without their phases.
    pub(super) regions: BTreeMap<String, Rollup>,
}

impl Cover {
    /// `cuts` are sorted times that no rollup should span, if shorter ones remain.
    pub(super) fn of(period: &Range<Ms>, cuts: &[Ms], rollups: &Rollups, now: Ms) -> Self {
        Self::new(
            period.start / 1000..period.end.div_ceil(1000),
            cuts,
            &rollups.retention,
            rollups.complete_until(),
            now / 1000,
        )
    }

    /// Uses the longest rollups that fit and are `settled`. Widens an end whose short ones have expired.
    fn new(period: Range<u64>, cuts: &[Ms], retention: &Retention, settled: u64, now: u64) -> Self {
        let finest = |at: u64| {
            Level::ALL
                .into_iter()
                .find(|level| at >= retention.oldest(*level, now))
                .unwrap_or(Level::Day)
        };

        let mut parts: Vec<(Level, Range<u64>)> = Vec::new();
        let mut at = finest(period.start).begin(period.start);
        while at < period.end {
            let next_cut = cuts.get(cuts.partition_point(|cut| cut / 1000 <= at));
            let limit = next_cut.map_or(period.end, |cut| period.end.min(cut / 1000));
            let fits =
                |level: &Level| level.begin(at) == at && at + level.seconds() <= limit.min(settled);
            let level = Level::ALL
                .into_iter()
                .rfind(fits)
                .unwrap_or(Level::Minute)
                .max(finest(at));
            let end = at + level.seconds();
            match parts.last_mut() {
                Some((last, range)) if *last == level => range.end = end,
                Some(_) | None => parts.push((level, at..end)),
            }
            at = end;
        }
        Self(parts)
    }

    /// Returns the time that the rollups cover.
    pub(super) fn period(&self) -> Option<Range<Ms>> {
        Some(self.0.first()?.1.start * 1000..self.0.last()?.1.end * 1000)
    }

    /// Returns the buckets that begin at or after `visible_from`, oldest first.
    pub(super) async fn read(
        &self,
        store: &DynStore,
        monitor: &MonitorId,
        visible_from: Ms,
    ) -> Result<Vec<Bucket>, StoreError> {
        let mut buckets = BTreeMap::new();
        for (level, range) in &self.0 {
            for (key, mut rollup) in store
                .rollups(*level, monitor, range.start, range.end)
                .await?
            {
                rollup.phases.clear();
                let bucket = buckets.entry(key.begin * 1000).or_insert_with(|| Bucket {
                    period: key.begin * 1000..(key.begin + level.seconds()) * 1000,
                    regions: BTreeMap::new(),
                });
                let region = bucket.regions.entry(key.region.to_ascii_lowercase());
                region.or_default().merge(&rollup);
            }
            // The embedded store never suspends the task.
            tokio::task::yield_now().await;
        }
        Ok(buckets.split_off(&visible_from).into_values().collect())
    }
}

/// Returns each region's total.
pub(super) fn by_region(buckets: &[Bucket]) -> BTreeMap<String, Rollup> {
    let mut totals = BTreeMap::<String, Rollup>::new();
    for (region, rollup) in buckets.iter().flat_map(|bucket| &bucket.regions) {
        totals.entry(region.clone()).or_default().merge(rollup);
    }
    totals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_use_the_shortest_rollups_that_remain() {
        const HOUR: u64 = 3600;
        const DAY: u64 = 24 * HOUR;
        let now = 1000 * DAY + 5 * HOUR + 600;

        assert_eq!(
            Cover::new(
                now - 30 * DAY..now,
                &[],
                &Retention::DEFAULT,
                1000 * DAY + 4 * HOUR,
                now
            )
            .0,
            [
                (Level::Hour, 970 * DAY + 5 * HOUR..971 * DAY),
                (Level::Day, 971 * DAY..1000 * DAY),
                (Level::Hour, 1000 * DAY..1000 * DAY + 4 * HOUR),
                (Level::Minute, 1000 * DAY + 4 * HOUR..now),
            ]
        );
        assert_eq!(
            Cover::new(DAY + 60..DAY + 120, &[], &Retention::DEFAULT, now, now).0,
            [(Level::Day, DAY..2 * DAY)]
        );
    }

    #[test]
    fn a_cut_is_covered_by_the_shortest_rollups() {
        const DAY: u64 = 86_400;
        let (start, now) = (999 * DAY, 1000 * DAY);
        let cuts = [(start + 3700) * 1000];
        assert_eq!(
            Cover::new(start..now, &cuts, &Retention::DEFAULT, now, now).0,
            [
                (Level::Hour, start..start + 3600),
                (Level::Minute, start + 3600..start + 7200),
                (Level::Hour, start + 7200..now),
            ]
        );
    }
}
