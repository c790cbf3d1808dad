//! Estimates the counts of expired probes from hourly rollups.
//!
//! A rollup has no times. Each part of its hour, such as an outage or maintenance, therefore gets a
//! share of the results that equals its share of the hour. Failures go to the likeliest parts first.

use std::collections::BTreeMap;
use std::ops::Range;

use alerting::{Origin, apply_grade, has_led_to_regional_fault};
use model::{Failure, MonitorId, Outcome, Phase, Step};
use slo::{Counts, Criteria, Period, Probe, Witness, estimate};
use store::{History as _, Store as _, StoreError};
use verdict::{AccessHistory, Ms};
use window::{Counted, Distribution, Level, MissedReason, Rollup};

use super::Sources;
use super::periods::Periods;
use crate::status::summaries::Summary;

const HOUR_MS: Ms = 3_600_000;
/// The parts of an hour are measured to this many milliseconds.
const SAMPLE_STEP: usize = 20_000;

/// The time within an hour that has one period.
#[derive(Debug, Clone, Copy)]
struct Part {
    period: Period,
    /// Its first sample.
    at: Ms,
    samples: u64,
}

/// Equal results: their outcome, their duration in microseconds, and their number.
type Results = (Outcome, u64, u64);

/// Reads the rollups of one monitor, which may have been deleted.
#[derive(Debug)]
pub(super) struct Estimator<'a> {
    sources: &'a Sources,
    id: MonitorId,
    current: Summary,
    access: Option<AccessHistory>,
    periods: Periods,
}

impl<'a> Estimator<'a> {
    pub(super) fn new(sources: &'a Sources, monitor: &str) -> Result<Self, StoreError> {
        Ok(Self {
            sources,
            id: monitor.parse().map_err(StoreError::permanent)?,
            current: sources.summary(monitor),
            access: sources.access.read().get(monitor).cloned(),
            periods: Periods::default(),
        })
    }

    /// Returns the start and the counts of each region's hours within `time`, in seconds.
    pub(super) async fn hours(
        &mut self,
        criteria: Criteria,
        time: Range<u64>,
    ) -> Result<Vec<(u64, Counts)>, StoreError> {
        let store = &self.sources.store;
        let rollups = store
            .rollups(Level::Hour, &self.id, time.start, time.end)
            .await?;
        let slots = rollups
            .iter()
            .map(|(_, rollup)| rollup.results.values().sum::<u64>());
        let Some(max_slots) = slots.max() else {
            return Ok(Vec::new());
        };
        let interval = self.interval(max_slots).await?;

        let mut hours = Vec::new();
        for (key, rollup) in rollups {
            let parts = self.parts(&key.region, key.begin * 1000).await?;
            let mut counts = Counts::default();
            for (part, (outcome, duration_us, number)) in spread(results(&rollup, criteria), &parts)
            {
                let mut probe = Probe {
                    outcome,
                    duration_us,
                    witness: Witness::default(),
                    has_vote: true,
                    is_single_witness: false,
                    period: part.period,
                };
                apply_grade(self.access.as_ref(), &mut probe, part.at);
                estimate(criteria, &probe, number, interval, &mut counts);
            }
            hours.push((key.begin, counts));
        }
        Ok(hours)
    }

    /// Returns the monitor's present interval in seconds, because a rollup has none. That of a deleted
    /// monitor follows from the slots of its fullest hour.
    async fn interval(&self, max_slots: u64) -> Result<u64, StoreError> {
        let monitor = self.sources.store.monitor(&self.id).await?;
        let defined = monitor.map(|monitor| monitor.spec.interval.duration());
        let interval = self.sources.budgets.interval(&self.id).or(defined);
        let seconds = interval.map_or(3600 / max_slots.max(1), |interval| interval.as_secs());
        Ok(seconds.max(1))
    }

    /// Returns the parts of a region's hour, in the order in which they get failures.
    async fn parts(&mut self, region: &str, start: Ms) -> Result<Vec<Part>, StoreError> {
        let (sources, monitor) = (self.sources, self.id.as_str());
        let hour = start..start + HOUR_MS;
        let lockouts = self
            .access
            .as_ref()
            .map_or(&[][..], |access| &access.lockouts);
        let has_lockout = lockouts
            .iter()
            .any(|lockout| lockout.start < hour.end && start < lockout.end);
        let is_steady = self.periods.is_steady(sources, monitor, &hour).await? && !has_lockout;
        let step = if is_steady {
            HOUR_MS as usize
        } else {
            SAMPLE_STEP
        };

        let (agent, witness) = self.agent_in(region, start);
        let mut parts = BTreeMap::new();
        for at in hour.step_by(step) {
            let origin = Origin {
                agent: &agent,
                witness: &witness,
                at,
                received_at: at,
            };
            let mut period = self
                .periods
                .of(
                    sources,
                    monitor,
                    self.id.shard(),
                    &self.current,
                    origin,
                    false,
                )
                .await?;
            let transitions = self.periods.transitions(monitor).unwrap_or_default();
            if period == Period::Normal && has_led_to_regional_fault(transitions, origin) {
                period = Period::Regional;
            }
            let is_serving = !lockouts.iter().any(|lockout| lockout.contains(&at));
            let first = Part {
                period,
                at,
                samples: 0,
            };
            parts
                .entry((is_serving, rank(period)))
                .or_insert(first)
                .samples += 1;
        }
        Ok(parts.into_values().collect())
    }

    /// Returns the name and the domains of an agent in a region. A rollup has only the region, so the
    /// rest is taken from the verdict nearest to `at` that lists such an agent as failing.
    fn agent_in(&self, region: &str, at: Ms) -> (String, Witness) {
        let transitions = self
            .periods
            .transitions(self.id.as_str())
            .unwrap_or_default();
        let failing = transitions
            .iter()
            .flat_map(|transition| &transition.evidence.failing);
        let in_region = failing.filter(|vote| vote.region.eq_ignore_ascii_case(region));
        let vote = in_region.min_by_key(|vote| vote.began.abs_diff(at));
        let witness = Witness {
            region: region.to_ascii_lowercase(),
            provider: vote
                .map(|vote| vote.provider.to_ascii_lowercase())
                .unwrap_or_default(),
        };
        (
            vote.map(|vote| vote.agent.clone()).unwrap_or_default(),
            witness,
        )
    }
}

/// Returns a lower number for a period in which probes are likelier to fail.
const fn rank(period: Period) -> u8 {
    match period {
        Period::FalseAlarm => 0,
        Period::PagedOutage => 1,
        Period::Regional => 2,
        Period::MeshAnomaly => 3,
        Period::Maintenance => 4,
        Period::Normal => 5,
    }
}

/// Returns the results of a rollup, failures first. Skipped slots belong to its timeouts, if any.
fn results(rollup: &Rollup, criteria: Criteria) -> Vec<Results> {
    let overrun = rollup.results.get(&Counted::Missed(MissedReason::Overrun));
    let mut skipped = overrun.copied().unwrap_or(0);
    let (mut results, mut successes) = (Vec::new(), 0);
    for (&category, &number) in &rollup.results {
        match category {
            Counted::Ok | Counted::Degraded => successes += number,
            Counted::Failed(reason) => {
                let caused = if reason.is_timeout() {
                    std::mem::take(&mut skipped)
                } else {
                    0
                };
                let failure = Failure {
                    step: Step::Initialize,
                    phase: Phase::Wait,
                    reason,
                };
                results.push((Outcome::Failed(failure), 0, number + caused));
            }
            Counted::Inconclusive(reason) => {
                results.push((Outcome::Inconclusive { reason }, 0, number))
            }
            Counted::Missed(_) => {}
        }
    }

    let limit_us = criteria
        .latency_ms
        .map_or(u64::MAX, |limit| limit.saturating_mul(1000));
    let slow = count_above(&rollup.duration, limit_us).min(successes);
    results.push((Outcome::Ok, 0, successes - slow));
    results.push((Outcome::Ok, u64::MAX, slow));
    results
}

/// Returns the number of latencies above a limit, by a binary search over their ranks.
fn count_above(latencies: &Distribution, limit_us: u64) -> u64 {
    let total = latencies.count();
    let (mut low, mut high) = (0, total);
    while low < high {
        let middle = low.midpoint(high);
        if latencies.quantile((middle as f64 + 0.5) / total as f64) > Some(limit_us) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    total - low
}

/// Divides the results among the parts, both in their order.
fn spread(mut results: Vec<Results>, parts: &[Part]) -> Vec<(Part, Results)> {
    let total: u64 = results.iter().map(|(_, _, number)| number).sum();
    let all_samples: u64 = parts.iter().map(|part| part.samples).sum();
    let (mut spread, mut samples, mut assigned) = (Vec::new(), 0, 0);
    for part in parts {
        samples += part.samples;
        let due = (total * samples).div_ceil(all_samples);
        for (outcome, duration_us, left) in &mut results {
            let number = (due - assigned).min(*left);
            if number > 0 {
                *left -= number;
                assigned += number;
                spread.push((*part, (outcome.clone(), *duration_us, number)));
            }
        }
    }
    spread
}
