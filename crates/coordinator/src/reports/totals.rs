//! Merges a monitor's rollups over any period.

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

impl Cover {
    pub(super) fn of(period: &Range<Ms>, rollups: &Rollups, now: Ms) -> Self {
        Self::new(
            period.start / 1000..period.end.div_ceil(1000),
            &rollups.retention,
            rollups.complete_until(),
            now / 1000,
        )
    }

    /// Uses the longest rollups that fit and are `settled`. Widens an end whose short ones have expired.
    fn new(period: Range<u64>, retention: &Retention, settled: u64, now: u64) -> Self {
        let finest = |at: u64| {
            Level::ALL
                .into_iter()
                .find(|level| at >= retention.oldest(*level, now))
                .unwrap_or(Level::Day)
        };

        let mut parts: Vec<(Level, Range<u64>)> = Vec::new();
        let mut at = finest(period.start).begin(period.start);
        while at < period.end {
            let fits = |level: &Level| {
                level.begin(at) == at && at + level.seconds() <= period.end.min(settled)
            };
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

    /// Returns each region's total, without its phases.
    pub(super) async fn read(
        &self,
        store: &DynStore,
        monitor: &MonitorId,
    ) -> Result<BTreeMap<String, Rollup>, StoreError> {
        let mut totals = BTreeMap::<String, Rollup>::new();
        for (level, range) in &self.0 {
            for (key, mut rollup) in store
                .rollups(*level, monitor, range.start, range.end)
                .await?
            {
                rollup.phases.clear();
                totals
                    .entry(key.region.to_ascii_lowercase())
                    .or_default()
                    .merge(&rollup);
            }
            // The embedded store never suspends the task.
            tokio::task::yield_now().await;
        }
        Ok(totals)
    }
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
            Cover::new(DAY + 60..DAY + 120, &Retention::DEFAULT, now, now).0,
            [(Level::Day, DAY..2 * DAY)]
        );
    }
}
