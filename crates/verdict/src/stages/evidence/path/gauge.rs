//! One duration of a path, and whether it has risen for long enough.

use super::{MIN_DURATION, Trend};
use crate::Ms;

const MIN_RUN: u8 = 3;
/// The first baseline is the lowest of this many samples, because noise only adds time.
const WARMUP: u8 = 5;
/// The time constant with which the baseline then follows the samples.
const ADAPTATION: Ms = 6 * 3_600_000;
/// A rise must exceed this share of the baseline, and this many milliseconds.
pub(super) type Margin = (f32, f32);

/// A state that changes after enough samples in a row contradict it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Debounce {
    pub(super) is_on: bool,
    pub(super) run: u8,
}

impl Debounce {
    pub(super) fn record(&mut self, is_high: bool, interval: Ms) {
        self.run = if is_high == self.is_on {
            0
        } else {
            self.run + 1
        };
        if self.run >= Self::needed(interval) {
            (self.is_on, self.run) = (is_high, 0);
        }
    }

    pub(super) fn needed(interval: Ms) -> u8 {
        u8::try_from(MIN_DURATION.div_ceil(interval.max(1)) + 1)
            .unwrap_or(u8::MAX)
            .max(MIN_RUN)
    }

    /// Returns how many samples before the latest are known to have been high.
    pub(super) fn age(self, interval: Ms) -> u32 {
        let run = if self.is_on {
            Self::needed(interval)
        } else {
            self.run
        };
        run.saturating_sub(1).into()
    }

    pub(super) const fn trend(self) -> Trend {
        match (self.is_on, self.run) {
            (true, 0) => Trend::Established,
            (true, _) => Trend::Fading,
            (false, 0) => Trend::Normal,
            (false, 1) => Trend::Unclear,
            (false, _) => Trend::Rising,
        }
    }
}

/// A duration and its baseline, in milliseconds.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Gauge {
    pub(super) baseline: f32,
    pub(crate) latest: u16,
    /// The baseline before the latest rise, or 0 if there was none.
    pub(crate) usual: u16,
    pub(super) samples: u8,
    pub(super) state: Debounce,
}

impl Gauge {
    pub(super) fn record(&mut self, us: u32, margin: Margin, interval: Ms) {
        let is_first = self.latest == 0 && us > 0 && self.samples == 0;
        self.latest = u16::try_from(us.div_ceil(1000)).unwrap_or(u16::MAX);
        let ms = f32::from(self.latest);
        if self.samples == 0 {
            self.baseline = ms;
        }
        // A monitor's first probe often runs while its server or route is still being set up.
        if is_first {
            return;
        }
        let is_high = self.exceeds(self.baseline, margin, self.state.is_on);
        if is_high && self.state.trend() == Trend::Normal {
            self.usual = self.baseline.round().max(1.0) as u16;
        }
        // The first sample of an address says nothing against a rise at the others.
        if self.samples > 0 || self.state.is_on {
            self.state.record(is_high, interval);
        }
        if self.samples < WARMUP {
            (self.baseline, self.samples) = (self.baseline.min(ms), self.samples + 1);
        } else {
            self.baseline += (ms - self.baseline) * (interval as f32 / ADAPTATION as f32).min(0.1);
        }
    }

    /// Makes the latest duration the usual one.
    pub(crate) fn accept(&mut self) {
        (self.baseline, self.state) = (f32::from(self.latest), Debounce::default());
    }

    /// Returns the usual duration, which a rise that continues has not affected.
    pub(crate) fn normal(&self) -> u16 {
        if self.state.trend() == Trend::Normal {
            self.baseline.round() as u16
        } else {
            self.usual
        }
    }

    pub(super) fn exceeds(&self, baseline: f32, (share, floor): Margin, by_half: bool) -> bool {
        let margin = (baseline * share).max(floor);
        f32::from(self.latest) - baseline >= if by_half { margin / 2.0 } else { margin }
    }

    pub(super) fn trend(&self, margin: Margin) -> Trend {
        let is_unclear = self.samples == 0 || self.exceeds(self.baseline, margin, true);
        self.state.trend().max(if is_unclear {
            Trend::Unclear
        } else {
            Trend::Normal
        })
    }
}

stored_as_tuple!(Debounce { is_on, run });
stored_as_tuple!(Gauge {
    baseline,
    latest,
    usual,
    samples,
    state
});
