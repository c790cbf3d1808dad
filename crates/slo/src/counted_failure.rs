//! Moves a failure that was already counted to the regional exclusions, and back.

use serde::{Deserialize, Serialize};

use crate::counts::BadMonitors;
use crate::probe::Timing;
use crate::{BucketKey, Counts, Level, Probe, Series, Witness};

/// What one failed probe has added to a [`Series`]. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedFailure {
    /// When the probe started, in seconds since the Unix epoch.
    at: u64,
    region: String,
    provider: String,
    slots: u64,
    /// In seconds. Releases up to 0.10.0 do not store it.
    interval: Option<u64>,
    may_alert: bool,
    is_excluded: bool,
    /// The server's own error is only excluded from alerts. Releases up to 0.10.0 do not store this.
    #[serde(default)]
    is_own_error: bool,
}

impl CountedFailure {
    /// Describes a probe that [`count`](crate::count) has counted as failed.
    #[must_use]
    pub fn new(probe: &Probe, timing: Timing) -> Self {
        Self {
            at: timing.at,
            region: probe.witness.region.clone(),
            provider: probe.witness.provider.clone(),
            slots: timing.slots(probe),
            interval: Some(timing.interval),
            may_alert: timing.may_alert(probe),
            is_excluded: false,
            is_own_error: probe.has_own_error(),
        }
    }

    /// Returns the failure domains of the probe's agent.
    #[must_use]
    pub fn witness(&self) -> Witness {
        Witness {
            region: self.region.clone(),
            provider: self.provider.clone(),
        }
    }

    /// Excludes the failure, or counts it again. Returns the keys of the buckets that changed.
    pub fn set_excluded(
        &mut self,
        is_excluded: bool,
        monitor: &str,
        series: &mut Series,
    ) -> Vec<BucketKey> {
        let mut changed = Vec::new();
        if self.is_excluded == is_excluded {
            return changed;
        }

        self.is_excluded = is_excluded;
        for level in Level::ALL {
            let key = (level, level.start(self.at));
            if let Some(bucket) = series.bucket_mut(key) {
                self.shift(monitor, level, bucket);
                changed.push(key);
            }
        }
        changed
    }

    /// Applies a change of `is_excluded` to one bucket.
    fn shift(&self, monitor: &str, level: Level, bucket: &mut Counts) {
        let sign = if self.is_excluded { -1 } else { 1 };
        let shifted = |count: u64, slots: u64| {
            if self.is_excluded {
                count.saturating_sub(slots)
            } else {
                count.saturating_add(slots)
            }
        };

        if self.is_own_error {
            let silenced = -sign * i64::from(self.may_alert);
            bucket.paged = bucket.paged.saturating_add_signed(silenced);
            bucket.paged_bad = bucket.paged_bad.saturating_add_signed(silenced);
        } else {
            let without_alert = self.slots.saturating_sub(self.may_alert.into());
            let mean_interval = bucket.weights.total() / bucket.total().max(1);
            let weight = self.slots * self.interval.unwrap_or(mean_interval);
            bucket.weights.bad = shifted(bucket.weights.bad, weight);
            bucket.failed = shifted(bucket.failed, self.slots);
            bucket.paged = shifted(bucket.paged, without_alert);
            bucket.paged_bad = shifted(bucket.paged_bad, without_alert);
            bucket.excluded.regional = bucket.excluded.regional.saturating_add_signed(-sign);
        }

        if self.may_alert && level != Level::Day {
            let mut monitors = BadMonitors::default();
            monitors.add(monitor, sign);
            bucket.by_monitor.merge(&monitors);
            bucket.by_witness.add(&self.region, &self.provider, sign);
        }
    }
}
