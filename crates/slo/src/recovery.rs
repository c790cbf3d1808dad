//! Decides when a monitor's good probes have disproved the error rate of its alert.
//!
//! If errors continued at a steady rate, the chance that all `bad` probes fall into the first `span`
//! of `span + good` seconds would be `(span / (span + good)) ^ bad`. The rate is disproved once that
//! chance is small. A rate that rests on few errors therefore needs more good probes.

use serde::{Deserialize, Serialize};

use crate::alert::MIN_BAD_PROBES;
use crate::probe::{Grade, Timing};
use crate::{MINUTE, Probe, Series};

/// The chance that an ordinary pause between two errors passes for a recovery. A steady burn has
/// about a hundred such pauses a day.
const FALSE_RECOVERY_CHANCE: f64 = 1e-4;

/// What one counted probe shows about a recovery.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    /// When the probe started, in seconds since the Unix epoch.
    pub at: u64,
    interval: u64,
    grade: Grade,
    may_alert: bool,
}

impl Sample {
    /// Creates the sample of a probe to which [`count`](crate::count) gave `grade`.
    #[must_use]
    pub fn new(probe: &Probe, timing: Timing, grade: Grade) -> Self {
        Self {
            at: timing.at,
            interval: timing.interval,
            grade,
            may_alert: timing.may_alert(probe),
        }
    }
}

/// The errors behind one monitor's alert, and the good probes that have followed them. This is a
/// stored format.
///
/// Good probes are measured by the seconds that they cover, because a [`Series`] does not count them
/// by monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Number of bad probes outside outages.
    bad: u64,
    /// The seconds from the first of them to the latest.
    span: u64,
    /// The seconds of good probes since `bad_at`.
    good: u64,
    /// The start of the latest bad probe, or the time of the measurement.
    bad_at: u64,
    /// The start of the latest probe.
    probed_at: u64,
}

impl Recovery {
    /// Measures a monitor's errors since its first bad probe in the last `window` seconds. Errors
    /// before a pause that disproves the later rate belong to another fault, and are left out.
    pub(crate) fn measure(series: &Series, monitor: &str, window: u64, now: u64) -> Self {
        let mut buckets = series.bad_probes_of(monitor, window, now);
        let (mut period, mut bad) = buckets.next().unwrap_or((now..now, 0));
        for (earlier, count) in buckets {
            let pause = period.start - earlier.end;
            if disproves(pause, bad, period.end - period.start) {
                break;
            }
            period.start = earlier.start;
            bad += count;
        }
        Self {
            bad,
            span: period.end.min(now) - period.start,
            good: 0,
            bad_at: now,
            probed_at: now,
        }
    }

    /// Moves the times back to `now`, so that probes still count after the clock was set back.
    pub(crate) fn rewind(&mut self, now: u64) {
        if self.probed_at > now + MINUTE {
            self.bad_at = self.bad_at.min(now);
            self.probed_at = now;
        }
    }

    pub(crate) fn record(&mut self, sample: Sample) {
        if sample.at < self.bad_at {
            return;
        }
        // Time without probes shows nothing.
        let covered = sample
            .at
            .saturating_sub(self.probed_at)
            .min(sample.interval);
        self.probed_at = self.probed_at.max(sample.at);

        match sample.grade {
            Grade::Good => self.good += covered,
            Grade::Bad => {
                // An outage interrupts a recovery. Its probes would inflate the rate, which would
                // make the rate easier to disprove.
                if sample.may_alert {
                    self.bad += 1;
                    self.span += self.good + covered;
                }
                self.good = 0;
                self.bad_at = sample.at;
            }
            Grade::RegionalError | Grade::Excluded => {}
        }
    }

    /// Returns whether the good probes have disproved the error rate.
    pub(crate) fn is_proven(&self) -> bool {
        disproves(self.good, self.bad.max(MIN_BAD_PROBES), self.span)
    }
}

/// Returns whether `pause` seconds without an error disprove a rate of `bad` errors in `span` seconds.
fn disproves(pause: u64, bad: u64, span: u64) -> bool {
    let factor = FALSE_RECOVERY_CHANCE.powf(-1.0 / bad as f64) - 1.0;
    pause as f64 > span as f64 * factor
}
