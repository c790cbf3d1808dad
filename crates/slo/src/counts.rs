//! The probe counters of one period.

use std::collections::BTreeMap;

use api_types::slos::SloExclusions;
use serde::{Deserialize, Serialize};

/// The failure domains of an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Witness {
    /// The agent's region, in lower case.
    pub region: String,
    /// The agent's provider, in lower case.
    pub provider: String,
}

/// The number of bad probes outside outages, by region and then by provider. A negative number
/// withdraws probes that were added earlier. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BadProbes(BTreeMap<String, BTreeMap<String, i64>>);

impl BadProbes {
    pub(crate) fn add(&mut self, region: &str, provider: &str, count: i64) {
        let providers = self.0.entry(region.to_owned()).or_default();
        *providers.entry(provider.to_owned()).or_default() += count;
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for (region, providers) in &other.0 {
            for (provider, count) in providers {
                self.add(region, provider, *count);
            }
        }
    }

    /// Returns the number of probes that remain without the region or provider that has the most.
    /// It is above 0 exactly if two of the agents differ in both region and provider.
    pub(crate) fn without_worst_domain(&self) -> u64 {
        let mut by_provider = BTreeMap::<&str, i64>::new();
        for (provider, count) in self.0.values().flatten() {
            *by_provider.entry(provider).or_default() += count;
        }
        let total: i64 = by_provider.values().sum();
        let by_region = self.0.values().map(|region| region.values().sum());
        let worst = by_region.chain(by_provider.into_values()).max();
        u64::try_from(total - worst.unwrap_or(0)).unwrap_or(0)
    }
}

/// Maximum number of monitors in one bucket. Further monitors count only in the totals.
const MAX_MONITORS: usize = 512;

/// The number of bad probes outside outages, by monitor. A negative number withdraws probes that
/// were added earlier. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BadMonitors(BTreeMap<String, i64>);

impl BadMonitors {
    pub(crate) fn add(&mut self, monitor: &str, count: i64) {
        let sum = self.0.entry(monitor.to_owned()).or_default();
        *sum += count;
        if *sum == 0 {
            self.0.remove(monitor);
        }
    }

    /// Adds new counts to those of a bucket.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (monitor, count) in &other.0 {
            if self.0.contains_key(monitor) || (*count > 0 && self.0.len() < MAX_MONITORS) {
                self.add(monitor, *count);
            }
        }
    }

    /// Returns the number of a monitor's bad probes, if it has any.
    pub(crate) fn get(&self, monitor: &str) -> Option<u64> {
        u64::try_from(*self.0.get(monitor)?).ok()
    }

    /// Returns the monitors that have bad probes, with their number.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        let all = self.0.iter();
        all.filter_map(|(monitor, count)| Some((monitor.as_str(), u64::try_from(*count).ok()?)))
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The summed intervals of the good and the bad probes, in seconds. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Weights {
    pub(crate) good: u64,
    pub(crate) bad: u64,
}

impl Weights {
    pub(crate) const fn total(self) -> u64 {
        self.good + self.bad
    }
}

/// The probes of one period. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    pub(crate) good: u64,
    pub(crate) failed: u64,
    pub(crate) slow: u64,
    /// Releases up to 0.10.0 do not store them. See [`Series::weigh`](crate::Series::weigh).
    pub(crate) weights: Weights,
    pub(crate) excluded: SloExclusions,
    /// The counted slots that cause no alert, such as those of an outage, and the bad ones among them.
    pub(crate) paged: u64,
    pub(crate) paged_bad: u64,
    pub(crate) by_witness: BadProbes,
    #[serde(skip_serializing_if = "BadMonitors::is_empty")]
    pub(crate) by_monitor: BadMonitors,
    /// Whether a monitor with only one independent agent had a bad probe.
    pub(crate) has_single_witness: bool,
    /// When the monitors' next counted probe is overdue. It is 0 in buckets from release 0.2.0.
    pub(crate) fresh_until: u64,
    /// The time that the counted probes stand for, in minutes. It is 0 in buckets from release 0.2.0.
    pub(crate) measured: u64,
    /// In the bucket of an hour, one bit for each measured minute.
    pub(crate) measured_minutes: u64,
    /// Like `measured`, for the probes of maintenance and false alarms. A bucket leaves out the
    /// minutes that are also measured.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) annotated: u64,
    /// In the bucket of an hour, one bit for each minute with such a probe.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) annotated_minutes: u64,
    /// Whether any of the counts come from rollups.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_estimated: bool,
    /// The slots that excluded probes caused to be skipped.
    #[serde(skip)]
    pub(crate) excluded_skips: u64,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Counts {
    /// Returns the number of probes that failed or were slow.
    #[must_use]
    pub const fn bad(&self) -> u64 {
        self.failed + self.slow
    }

    pub(crate) const fn total(&self) -> u64 {
        self.good + self.bad()
    }

    pub(crate) const fn lacks_weights(&self) -> bool {
        self.total() > 0 && self.weights.total() == 0
    }

    /// Returns the bad and the counted probes outside outages.
    pub(crate) const fn beside_outages(&self) -> (u64, u64) {
        (
            self.bad().saturating_sub(self.paged_bad),
            self.total().saturating_sub(self.paged),
        )
    }

    /// Adds the counts of another period, except for those by witness and by monitor and for the
    /// measured time.
    pub(crate) const fn add_totals(&mut self, other: &Self) {
        self.good += other.good;
        self.failed += other.failed;
        self.slow += other.slow;
        self.weights.good += other.weights.good;
        self.weights.bad += other.weights.bad;
        self.excluded.maintenance += other.excluded.maintenance;
        self.excluded.inconclusive += other.excluded.inconclusive;
        self.excluded.blocked += other.excluded.blocked;
        self.excluded.no_vote += other.excluded.no_vote;
        self.excluded.mesh_anomaly += other.excluded.mesh_anomaly;
        self.excluded.regional += other.excluded.regional;
        self.excluded.false_alarm += other.excluded.false_alarm;
        self.excluded_skips += other.excluded_skips;
        self.is_estimated |= other.is_estimated;
        self.paged += other.paged;
        self.paged_bad += other.paged_bad;
        self.has_single_witness |= other.has_single_witness;
        if other.fresh_until > self.fresh_until {
            self.fresh_until = other.fresh_until;
        }
    }
}
