//! Learns the usual latency. It works on logarithms, because latencies vary by factors.
//!
//! An average of the recent probes shows a sudden rise, but follows a gradual one such as that of a
//! memory leak. An average of several days shows that.

use std::num::NonZeroU8;

use serde::{Deserialize, Serialize};

use super::{Measurement, Parts, to_f32};
use crate::Ms;

/// Probes stored during the warm-up. The first average is the median of these and the next one.
pub(super) const WARMUP_SAMPLES: usize = 3;
/// The averages start as the mean of this many probes.
const SETTLING_SAMPLES: u8 = 16;
/// The time constant of the recent average and the spread. A count of probes would hide a rise that takes minutes.
const RECENT_TIME: Ms = 30 * 60_000;
/// Limits of a probe's weight in them. [`Fixed`] would round smaller steps away.
const MIN_WEIGHT: f32 = 0.005;
const MAX_WEIGHT: f32 = 0.03;
/// Time constants with which the long average rises and falls.
const RISE_TIME: Ms = 72 * 3_600_000;
const FALL_TIME: Ms = 12 * 3_600_000;

const MIN_SPREAD: f32 = 0.18;
/// A probe is slow if it exceeds the recent average by this many spreads, within the next two limits.
const SLOW_SPREADS: f32 = 2.5;
/// The logarithms of 1.75 and 3.
const MIN_MARGIN: f32 = 0.56;
const MAX_MARGIN: f32 = 1.1;
/// The logarithm of 2.25. A probe is also slow this far above the long average, if the recent one has risen too.
const GRADUAL_MARGIN: f32 = 0.81;
/// The rise of the recent average that this takes, which jitter does not explain.
const FOLLOWED: f32 = 0.3;
/// The share of those margins that keeps a slowdown going, so that the state does not oscillate.
const STILL_SLOW: f32 = 0.7;
/// Smaller increases are ignored, whatever the factor, because users do not notice them.
const MIN_NOTICEABLE_MS: f32 = 250.0;
/// A rise was gradual if the recent average has followed it this far above the long one.
const GRADUAL_RISE: f32 = 0.15;

/// A number from 0 to 16 in two bytes.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Fixed(u16);

impl Fixed {
    const ONE: f32 = 4096.0;

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates"
    )]
    pub(super) fn new(value: f32) -> Self {
        Self((value * Self::ONE).round() as u16)
    }

    fn get(self) -> f32 {
        f32::from(self.0) / Self::ONE
    }
}

#[derive(Debug, Clone)]
pub(super) enum Usual {
    WarmingUp {
        samples: [Fixed; WARMUP_SAMPLES],
        count: u8,
    },
    Known(Averages),
}

/// `long`, `recent` and `spread` describe the logarithm of the latency.
#[derive(Debug, Clone)]
pub(super) struct Averages {
    pub(super) long: f32,
    pub(super) recent: Fixed,
    pub(super) spread: Fixed,
    /// Number of probes in the averages, up to [`SETTLING_SAMPLES`].
    pub(super) settled: NonZeroU8,
    pub(super) parts: Parts,
}

impl Default for Usual {
    fn default() -> Self {
        Self::WarmingUp {
            samples: Default::default(),
            count: 0,
        }
    }
}

impl Usual {
    const fn averages(&self) -> Option<&Averages> {
        match self {
            Self::WarmingUp { .. } => None,
            Self::Known(averages) => Some(averages),
        }
    }

    /// Returns the lower average in milliseconds, because the recent one may have followed a rise.
    pub(super) fn ms(&self) -> Option<f32> {
        let averages = self.averages()?;
        Some(averages.long.min(averages.recent.get()).exp())
    }

    pub(super) fn parts(&self) -> Parts {
        self.averages()
            .map(|averages| averages.parts)
            .unwrap_or_default()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.averages()
            .is_some_and(|averages| averages.settled.get() >= SETTLING_SAMPLES)
    }

    /// Returns whether the latency has risen gradually.
    pub(super) fn has_crept(&self) -> bool {
        self.averages()
            .is_some_and(|averages| averages.recent.get() - averages.long > GRADUAL_RISE)
    }

    /// Returns whether a probe is slow. `is_slow` says that a slowdown is going on.
    pub(super) fn is_exceeded_by(&self, took: f32, is_slow: bool) -> bool {
        let Some(averages) = self.averages().filter(|_| took > MIN_NOTICEABLE_MS) else {
            return false;
        };
        let share = if is_slow { STILL_SLOW } else { 1.0 };
        let exceeds = |average: f32, margin: f32| {
            took.ln() - average >= share * margin && took - average.exp() >= MIN_NOTICEABLE_MS
        };

        let (long, recent) = (averages.long, averages.recent.get());
        let margin = (SLOW_SPREADS * averages.spread.get()).clamp(MIN_MARGIN, MAX_MARGIN);
        let has_followed = recent - long >= FOLLOWED;
        exceeds(recent, margin) || has_followed && exceeds(long, GRADUAL_MARGIN)
    }

    /// Adds a probe that followed the previous one by `interval`.
    pub(super) fn learn(&mut self, probe: Measurement, interval: Ms) {
        let took = to_f32(probe.took).ln();
        match self {
            Self::WarmingUp { samples, count } if usize::from(*count) < WARMUP_SAMPLES => {
                samples[usize::from(*count)] = Fixed::new(took);
                *count += 1;
            }
            Self::WarmingUp { samples, count } => {
                let [first, second, third] = samples.map(Fixed::get);
                let mut all = [first, second, third, took];
                all.sort_by(f32::total_cmp);

                let median = f32::midpoint(all[1], all[2]);
                *self = Self::Known(Averages {
                    long: median,
                    recent: Fixed::new(median),
                    spread: Fixed::new(MIN_SPREAD),
                    settled: NonZeroU8::MIN.saturating_add(*count),
                    parts: probe.parts,
                });
            }
            Self::Known(averages) => {
                averages.add(took, interval);
                averages.parts.follow(probe.parts);
            }
        }
    }

    /// Makes a duration and its parts the usual ones.
    pub(super) fn replace(&mut self, ms: f32, parts: Parts) {
        if let Self::Known(averages) = self {
            averages.long = ms.ln();
            averages.recent = Fixed::new(averages.long);
            averages.parts = parts;
        }
    }
}

impl Averages {
    fn add(&mut self, took: f32, interval: Ms) {
        let (recent, spread) = (self.recent.get(), self.spread.get());
        let (recent_weight, long_weight) = if self.settled.get() < SETTLING_SAMPLES {
            self.settled = self.settled.saturating_add(1);
            let weight = 1.0 / f32::from(self.settled.get());
            (weight, weight)
        } else {
            let time = if recent > self.long {
                RISE_TIME
            } else {
                FALL_TIME
            };
            let weight = |time: Ms| (to_f32(interval) / to_f32(time)).min(MAX_WEIGHT);
            (weight(RECENT_TIME).max(MIN_WEIGHT), weight(time))
        };

        // The mean distance of a normal distribution is 0.8 of its standard deviation.
        let distance = (took - recent).abs().min(3.0 * spread);
        let spread = spread + recent_weight * (1.25 * distance - spread);
        self.spread = Fixed::new(spread.max(MIN_SPREAD));
        self.recent = Fixed::new(recent + recent_weight * (took - recent));
        self.long += long_weight * (took - self.long);
    }
}
