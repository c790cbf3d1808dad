//! The stored form of a [`Latency`]. Releases up to 0.9.0 read and write only its first part.

use std::num::NonZeroU8;

use serde::{Deserialize, Serialize};

use super::marks::Marks;
use super::usual::{Averages, Fixed, Usual, WARMUP_SAMPLES};
use super::{Excess, Latency, Parts, Slowdown};
use crate::Ms;

/// The cumulative sum with which those releases keep a slowdown going.
const SLOW_SUM: f32 = 14.0;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum StoredLatency {
    WarmingUp {
        samples: [Fixed; WARMUP_SAMPLES],
        count: u8,
    },
    Tracking(Tracker),
}

#[derive(Debug, Clone)]
pub(crate) struct Tracker {
    long: f32,
    recent: Fixed,
    spread: Fixed,
    sum: Fixed,
    settled: u8,
    high: u8,
    normal_streak: u8,
    outlier_streak: u8,
    is_slow: bool,
}

stored_as_tuple!(Tracker {
    long,
    recent,
    spread,
    sum,
    settled,
    high,
    normal_streak,
    outlier_streak,
    is_slow
});

/// The second part. Its times are Unix times.
#[derive(Debug, Clone)]
pub(crate) struct LatencyDetails {
    parts: Parts,
    excess: Option<Box<Excess>>,
}

stored_as_tuple!(LatencyDetails { parts, excess });

impl Latency {
    pub(crate) fn to_stored(&self, to_wall: impl Fn(Ms) -> Ms) -> (StoredLatency, LatencyDetails) {
        let stored = match self.usual {
            Usual::WarmingUp { samples, count } => StoredLatency::WarmingUp { samples, count },
            Usual::Known(ref averages) => StoredLatency::Tracking(Tracker {
                long: averages.long,
                recent: averages.recent,
                spread: averages.spread,
                sum: Fixed::new(if self.is_slow() { SLOW_SUM } else { 0.0 }),
                settled: averages.settled.get(),
                high: 0,
                normal_streak: 0,
                outlier_streak: 0,
                is_slow: self.is_slow(),
            }),
        };

        let mut excess = self.excess.clone();
        if let Some(excess) = &mut excess {
            excess.since = to_wall(excess.since);
        }
        let parts = self.usual.parts();
        (stored, LatencyDetails { parts, excess })
    }

    /// A slowdown without `details` counts from `now`.
    pub(crate) fn from_stored(
        stored: StoredLatency,
        details: Option<LatencyDetails>,
        from_wall: impl Fn(Ms) -> Ms,
        now: Ms,
    ) -> Self {
        let tracker = match stored {
            StoredLatency::Tracking(tracker) => tracker,
            StoredLatency::WarmingUp { samples, count } => {
                let usual = Usual::WarmingUp { samples, count };
                return Self {
                    usual,
                    ..Self::default()
                };
            }
        };

        let (parts, excess) = if let Some(LatencyDetails { parts, mut excess }) = details {
            if let Some(excess) = &mut excess {
                excess.since = from_wall(excess.since).min(now);
            }
            (parts, excess)
        } else {
            let excess = Excess {
                marks: Marks::SLOW,
                since: now,
                slowdown: Some(Slowdown::default()),
                ..Excess::default()
            };
            (Parts::default(), tracker.is_slow.then(|| Box::new(excess)))
        };
        let usual = Usual::Known(Averages {
            long: tracker.long,
            recent: tracker.recent,
            spread: tracker.spread,
            settled: NonZeroU8::new(tracker.settled).unwrap_or(NonZeroU8::MIN),
            parts,
        });
        Self {
            usual,
            excess,
            ..Self::default()
        }
    }
}
