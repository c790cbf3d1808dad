//! The probe durations of the last hour, from which the API computes percentiles. A probe that
//! did not succeed counts only towards the gauges of the phases that it completed.

use std::array::from_fn;
use std::collections::VecDeque;
use std::num::NonZeroU16;
use std::time::{Duration, Instant};

use api_types::ByPhase;
use window::Fold;

/// The period that percentiles cover.
const WINDOW: Duration = Duration::from_secs(3600);
/// Samples expire in slices of this length. A slice starts with its first sample.
const SLICE: Duration = Duration::from_secs(60);
/// The period that [`PhaseStatistic::Median`] covers.
const MEDIAN_WINDOW: Duration = Duration::from_secs(300);
/// Number of significant bits that a [`Fold`] keeps of each value.
const SIGNIFICANT_BITS: u32 = 10;

/// Percentiles of the probe duration over at most the last hour.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Percentiles {
    pub(crate) p50_us: u64,
    pub(crate) p90_us: u64,
    pub(crate) p95_us: u64,
    pub(crate) p99_us: u64,
    pub(crate) samples: u64,
    /// The period that the samples cover.
    pub(crate) window: Duration,
    /// The same four percentiles of each phase.
    pub(crate) phases_us: ByPhase<[u64; 4]>,
}

/// What a gauge reports about the duration of a phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PhaseStatistic {
    /// The median of five minutes.
    Median,
    /// The 95th percentile of an hour. Five minutes have too few probes for it.
    P95,
}

/// A duration in two bytes: the significant bits of its microseconds, and above them their shift.
#[derive(Debug, Clone, Copy)]
struct ShortDuration(NonZeroU16);

impl ShortDuration {
    fn new(us: u64) -> Self {
        let shift = (u64::BITS - us.leading_zeros()).saturating_sub(SIGNIFICANT_BITS);
        let bits = u64::from(shift) << SIGNIFICANT_BITS | us >> shift;
        let bits = u16::try_from(bits).unwrap_or(u16::MAX);
        Self(NonZeroU16::new(bits).unwrap_or(NonZeroU16::MIN))
    }

    fn us(self) -> u64 {
        let bits = self.0.get() & ((1 << SIGNIFICANT_BITS) - 1);
        u64::from(bits) << (self.0.get() >> SIGNIFICANT_BITS)
    }
}

/// One probe in 16 bytes.
#[derive(Debug, Clone, Copy)]
struct Sample {
    /// The start of its slice in microseconds. The value wraps after 71 minutes, which is longer
    /// than [`WINDOW`].
    slice: u32,
    /// `None` if the probe did not succeed.
    total: Option<ShortDuration>,
    phases: ByPhase<ShortDuration>,
}

impl Sample {
    /// Returns how long before the slice `newest` this sample's slice started.
    fn age(self, newest: u32) -> Duration {
        Duration::from_micros(newest.wrapping_sub(self.slice).into())
    }
}

/// The durations of the last hour in one region.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The samples, ordered by slice.
    samples: VecDeque<Sample>,
    /// The start of the last sample's slice.
    newest: Option<Instant>,
}

fn wrapped_us(duration: Duration) -> u32 {
    u32::try_from(duration.as_micros() & u128::from(u32::MAX)).unwrap_or_default()
}

impl Recent {
    /// Adds the duration and phases of a successful probe that started at `observed`.
    pub(super) fn add(&mut self, us: u64, phases: ByPhase<u64>, observed: Instant) {
        self.insert(Some(us), phases, observed);
    }

    /// Adds the connection phases of an unsuccessful probe. Its network and server time would cover
    /// only a part of the usual requests.
    pub(super) fn add_failure(&mut self, phases: ByPhase<u64>, observed: Instant) {
        let [dns, connect, tls, _, _] = phases;
        self.insert(None, [dns, connect, tls, None, None], observed);
    }

    fn insert(&mut self, total_us: Option<u64>, phases: ByPhase<u64>, observed: Instant) {
        let start = *self.newest.get_or_insert(observed);
        let newest = self.samples.back().map_or(0, |sample| sample.slice);
        let (position, slice) = match observed.checked_duration_since(start) {
            Some(ahead) if ahead < SLICE => (self.samples.len(), newest),
            Some(ahead) => {
                let is_expired = |oldest: &mut Sample| oldest.age(newest) + ahead > WINDOW;
                while self.samples.pop_front_if(is_expired).is_some() {}
                // Advance by whole microseconds, so that rounding errors do not add up.
                let rest = Duration::from_nanos((ahead.subsec_nanos() % 1000).into());
                self.newest = observed.checked_sub(rest);
                (self.samples.len(), newest.wrapping_add(wrapped_us(ahead)))
            }
            // A probe that was uploaded late belongs to the slice in which it ran.
            None => {
                let age = start - observed;
                if age > WINDOW {
                    return;
                }
                let position = self.samples.partition_point(|it| it.age(newest) >= age);
                let before = position.checked_sub(1).map(|before| self.samples[before]);
                let covering = before.filter(|before| before.age(newest) < age + SLICE);
                let own = newest.wrapping_sub(wrapped_us(age));
                (position, covering.map_or(own, |it| it.slice))
            }
        };
        if self.samples.len() == self.samples.capacity() {
            // Grow slowly, because the length stops changing after an hour.
            self.samples.reserve_exact((self.samples.len() / 8).max(8));
        }
        let sample = Sample {
            slice,
            total: total_us.map(ShortDuration::new),
            phases: phases.map(|us| us.map(ShortDuration::new)),
        };
        self.samples.insert(position, sample);
    }

    /// Returns the percentiles of the successful probes in the hour before `now`, or `None` if
    /// there are none.
    pub(super) fn percentiles(&self, now: Instant) -> Option<Percentiles> {
        let (start, newest) = (self.newest?, self.samples.back()?.slice);
        let age = |it: &Sample| (now + it.age(newest)).saturating_duration_since(start);
        let first = self.samples.partition_point(|it| age(it) > WINDOW);
        let oldest = self
            .samples
            .range(first..)
            .find(|sample| sample.total.is_some())?;

        let quantiles = |all: &Fold| {
            let [p50, p90, p95, p99] = [0.5, 0.9, 0.95, 0.99].map(|rank| all.quantile(rank));
            Some([p50?, p90?, p95?, p99?])
        };
        let total = self.histogram(first, |sample| sample.total);
        let of_successes =
            |phase: usize| self.histogram(first, |sample| sample.total.and(sample.phases[phase]));
        let [p50_us, p90_us, p95_us, p99_us] = quantiles(&total)?;
        Some(Percentiles {
            p50_us,
            p90_us,
            p95_us,
            p99_us,
            samples: total.count(),
            window: age(oldest),
            phases_us: from_fn(|phase| quantiles(&of_successes(phase))),
        })
    }

    /// Returns a statistic of each phase in microseconds.
    pub(super) fn phases(&self, statistic: PhaseStatistic) -> ByPhase<u64> {
        from_fn(|phase| self.phase(phase, statistic))
    }

    /// Like [`Self::phases`], but only for the phases that a failure among the `latest` probes completed.
    pub(super) fn phases_of_failures(
        &self,
        statistic: PhaseStatistic,
        latest: usize,
    ) -> ByPhase<u64> {
        from_fn(|phase| {
            let mut samples = self.samples.iter().rev().take(latest);
            samples.find(|sample| sample.total.is_none() && sample.phases[phase].is_some())?;
            self.phase(phase, statistic)
        })
    }

    /// Returns a statistic of one phase. Its period ends with the latest probe that succeeded or
    /// completed the phase, so that one failing agent does not hide the phases of another.
    fn phase(&self, phase: usize, statistic: PhaseStatistic) -> Option<u64> {
        let (window, rank) = match statistic {
            PhaseStatistic::Median => (MEDIAN_WINDOW, 0.5),
            PhaseStatistic::P95 => (WINDOW, 0.95),
        };
        let mut samples = self.samples.iter();
        let last = samples.rfind(|sample| sample.total.or(sample.phases[phase]).is_some())?;

        let newest = self.samples.back()?.slice;
        let max_age = last.age(newest) + window;
        let first = self
            .samples
            .partition_point(|sample| sample.age(newest) >= max_age);
        self.histogram(first, |sample| sample.phases[phase])
            .quantile(rank)
    }

    /// Collects one duration of each sample from the position `first` on.
    fn histogram(&self, first: usize, select: impl Fn(&Sample) -> Option<ShortDuration>) -> Fold {
        let mut all = Fold::default();
        for duration in self.samples.range(first..).filter_map(select) {
            all.add_value(duration.us(), 1);
        }
        all
    }

    #[cfg(test)]
    pub(super) fn heap_bytes(&self) -> usize {
        self.samples.capacity() * size_of::<Sample>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phases_cover_the_hour_and_their_medians_the_last_five_minutes() {
        let start = tokio::time::Instant::now().into_std();
        let mut recent = Recent::default();
        for minute in 1..=100 {
            let (at, us) = (start + SLICE * minute, u64::from(minute));
            let tls = (minute < 40).then_some(9);
            recent.add(500, [None, Some(us), tls, None, Some(0)], at);
            // An older agent in the same region.
            recent.add(500, [None; 5], at);
        }
        let hour = recent.percentiles(start + SLICE * 101).unwrap();
        assert_eq!(hour.samples, 120);
        assert_eq!(
            hour.phases_us,
            [None, Some([70, 94, 97, 100]), None, None, Some([1; 4])]
        );
        assert_eq!(
            recent.phases(PhaseStatistic::Median),
            [None, Some(98), None, None, Some(1)]
        );
        assert_eq!(
            recent.phases(PhaseStatistic::P95),
            [None, Some(97), None, None, Some(1)]
        );
    }

    #[test]
    fn phases_take_at_most_700_bytes_for_each_agent_at_the_default_interval() {
        let start = tokio::time::Instant::now().into_std();
        for agents in 1..=8 {
            let mut recent = Recent::default();
            for probe in 0..180 * agents {
                recent.add(500, [Some(100); 5], start + SLICE * probe / agents);
            }
            // The slice and the total take six bytes.
            let bytes = recent.heap_bytes() - 6 * recent.samples.capacity();
            assert!(bytes <= 700 * agents as usize, "{agents}: {bytes}");
        }
    }

    /// The reference holds one histogram for each slice. Some probes are late, and some gaps are
    /// longer than the range of a sample's time.
    #[test]
    fn percentiles_equal_those_of_one_histogram_per_slice() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut now = tokio::time::Instant::now().into_std() + 2 * WINDOW;
        let mut recent = Recent::default();
        let mut slices: Vec<(Instant, Fold)> = Vec::new();
        for step in 0..2000 {
            let gap = if step % 500 == 499 { 4400 } else { 0 };
            now += Duration::from_secs(gap + random.u64(..90));
            let late = if step % 7 == 0 { random.u64(..4000) } else { 0 };
            let observed = now.checked_sub(Duration::from_secs(late)).unwrap();
            let us = 1 + (random.u64(..600_000_000) >> random.u32(..24));
            recent.add(us, [None; 5], observed);

            let at = slices.partition_point(|(start, _)| *start <= observed);
            if at > 0 && observed - slices[at - 1].0 < SLICE {
                slices[at - 1].1.add_value(us, 1);
            } else {
                slices.insert(at, (observed, Fold::default()));
                slices[at].1.add_value(us, 1);
            }
            let newest = slices.last().unwrap().0;
            slices.retain(|(start, _)| newest - *start <= WINDOW);
            let current = || slices.iter().filter(|(start, _)| now - *start <= WINDOW);
            let mut all = Fold::default();
            current().for_each(|(_, fold)| all.merge(fold));
            let expected = current().next().map(|(oldest, _)| Percentiles {
                p50_us: all.quantile(0.5).unwrap(),
                p90_us: all.quantile(0.9).unwrap(),
                p95_us: all.quantile(0.95).unwrap(),
                p99_us: all.quantile(0.99).unwrap(),
                samples: all.count(),
                window: now - *oldest,
                phases_us: [None; 5],
            });
            assert_eq!(recent.percentiles(now), expected, "step {step}");
        }
    }
}
