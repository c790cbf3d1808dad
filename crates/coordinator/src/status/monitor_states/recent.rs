//! The probe durations of the last hour, from which the API computes percentiles.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use window::Fold;

/// The period that percentiles cover.
const WINDOW: Duration = Duration::from_secs(3600);
/// Samples expire in slices of this length. A slice starts with its first sample.
const SLICE: Duration = Duration::from_secs(60);
/// Number of significant bits that a [`Fold`] keeps of each value.
const SIGNIFICANT_BITS: u32 = 10;

/// Percentiles of the probe duration over at most the last hour.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Percentiles {
    pub(crate) p50_us: u64,
    pub(crate) p95_us: u64,
    pub(crate) p99_us: u64,
    pub(crate) samples: u64,
    /// The period that the samples cover.
    pub(crate) window: Duration,
}

/// One duration in six bytes.
#[derive(Debug, Clone, Copy)]
struct Sample {
    /// The start of its slice in microseconds. The value wraps after 71 minutes, which is longer
    /// than [`WINDOW`].
    slice: [u8; 4],
    /// The significant bits of the duration in microseconds, and above them their shift.
    duration: u16,
}

impl Sample {
    fn new(slice: u32, us: u64) -> Self {
        let shift = (u64::BITS - us.leading_zeros()).saturating_sub(SIGNIFICANT_BITS);
        let duration = u64::from(shift) << SIGNIFICANT_BITS | us >> shift;
        Self {
            slice: slice.to_ne_bytes(),
            duration: u16::try_from(duration).unwrap_or(u16::MAX),
        }
    }

    fn us(self) -> u64 {
        let bits = self.duration & ((1 << SIGNIFICANT_BITS) - 1);
        u64::from(bits) << (self.duration >> SIGNIFICANT_BITS)
    }

    const fn slice(self) -> u32 {
        u32::from_ne_bytes(self.slice)
    }

    /// Returns how long before the slice `newest` this sample's slice started.
    fn age(self, newest: u32) -> Duration {
        Duration::from_micros(newest.wrapping_sub(self.slice()).into())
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
    /// Adds the duration of a probe that started at `observed`.
    pub(super) fn add(&mut self, us: u64, observed: Instant) {
        let start = *self.newest.get_or_insert(observed);
        let newest = self.samples.back().map_or(0, |sample| sample.slice());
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
                (position, covering.map_or(own, Sample::slice))
            }
        };
        if self.samples.len() == self.samples.capacity() {
            // Grow slowly, because the length stops changing after an hour.
            self.samples.reserve_exact((self.samples.len() / 8).max(8));
        }
        self.samples.insert(position, Sample::new(slice, us));
    }

    /// Returns the percentiles of the hour before `now`, or `None` if it has no samples.
    pub(super) fn percentiles(&self, now: Instant) -> Option<Percentiles> {
        let (start, newest) = (self.newest?, self.samples.back()?.slice());
        let mut all = Fold::default();
        let mut window = None;
        for sample in &self.samples {
            let age = (now + sample.age(newest)).saturating_duration_since(start);
            if age <= WINDOW {
                window.get_or_insert(age);
                all.add_value(sample.us(), 1);
            }
        }
        Some(Percentiles {
            p50_us: all.quantile(0.5)?,
            p95_us: all.quantile(0.95)?,
            p99_us: all.quantile(0.99)?,
            samples: all.count(),
            window: window?,
        })
    }

    #[cfg(test)]
    pub(super) fn heap_bytes(&self) -> usize {
        self.samples.capacity() * size_of::<Sample>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            recent.add(us, observed);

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
                p95_us: all.quantile(0.95).unwrap(),
                p99_us: all.quantile(0.99).unwrap(),
                samples: all.count(),
                window: now - *oldest,
            });
            assert_eq!(recent.percentiles(now), expected, "step {step}");
        }
    }
}
