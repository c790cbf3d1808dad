//! The clock used to evaluate verdicts. It is monotonic, so steps of the wall clock do not affect
//! it. Times that are stored or displayed have those steps added.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use verdict::Ms;

/// A smaller difference between the clocks is not a step, so that a converted time does not jitter.
const MIN_STEP_MS: u64 = 1000;

/// Returns the sum of the wall clock's steps since the first call, in milliseconds.
#[expect(
    clippy::disallowed_methods,
    reason = "paused time in a test is not a step"
)]
fn steps() -> i64 {
    static ORIGIN: LazyLock<(Instant, jiff::Timestamp)> = LazyLock::new(read);
    static STEPS: AtomicI64 = AtomicI64::new(0);
    fn read() -> (Instant, jiff::Timestamp) {
        loop {
            let both = (Instant::now(), telemetry::clock::system());
            // The thread may have been suspended between the two reads.
            if duration_ms(both.0.elapsed()) < MIN_STEP_MS / 10 {
                return both;
            }
        }
    }
    // This comes first, so that an old reading cannot undo a step that another thread has seen.
    let known = STEPS.load(Ordering::Relaxed);
    let ((origin, origin_wall), (now, wall)) = (*ORIGIN, read());
    let passed = wall.as_millisecond() - origin_wall.as_millisecond();
    let measured = passed.saturating_sub_unsigned(duration_ms(now - origin));
    if measured.abs_diff(known) >= MIN_STEP_MS
        && STEPS
            .compare_exchange(known, measured, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok()
    {
        tracing::warn!(by_ms = measured - known, "the wall clock has stepped");
    }
    STEPS.load(Ordering::Relaxed)
}

/// A monotonic clock whose values start at the Unix time at which the coordinator started.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MonotonicClock {
    origin: Instant,
    wall_ms: Ms,
    /// The [`steps`] that `wall_ms` includes.
    steps: i64,
}

impl MonotonicClock {
    /// Creates a clock on which `now` has the value `wall`.
    pub(crate) fn new(now: Instant, wall: jiff::Timestamp) -> Self {
        Self {
            origin: now,
            wall_ms: unix_ms(wall),
            steps: steps(),
        }
    }

    /// Converts an instant to this clock's milliseconds.
    pub(crate) fn ms(&self, at: Instant) -> Ms {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        match at.checked_duration_since(self.origin) {
            Some(since) => self.wall_ms.saturating_add(millis(since)),
            None => self.wall_ms.saturating_sub(millis(self.origin - at)),
        }
    }

    /// Converts this clock's milliseconds to Unix time, by the wall clock as it is set now.
    pub(crate) fn wall(&self, at: Ms) -> Ms {
        at.saturating_add_signed(steps() - self.steps)
    }

    /// Like [`Self::wall`], for an instant.
    pub(crate) fn wall_at(&self, at: Instant) -> Ms {
        self.wall(self.ms(at))
    }

    /// The inverse of [`Self::wall`].
    pub(crate) fn monotonic(&self, wall: Ms) -> Ms {
        wall.saturating_add_signed(self.steps - steps())
    }

    /// Converts this clock's milliseconds to an instant.
    pub(crate) fn instant(&self, at: Ms) -> Instant {
        let ahead = Duration::from_millis(at.saturating_sub(self.wall_ms));
        let behind = Duration::from_millis(self.wall_ms.saturating_sub(at));
        let ahead = self.origin.checked_add(ahead).unwrap_or(self.origin);
        ahead.checked_sub(behind).unwrap_or(self.origin)
    }
}

/// Times the phases of a task for the log.
#[derive(Debug)]
pub(crate) struct Stopwatch(tokio::time::Instant);

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self(tokio::time::Instant::now())
    }

    /// Returns the time since the start or the previous call.
    pub(crate) fn lap_ms(&mut self) -> u64 {
        duration_ms(std::mem::replace(self, Self::start()).0.elapsed())
    }
}

/// Formats milliseconds since the Unix epoch as an RFC 3339 timestamp in UTC.
pub(crate) fn format_time(at: Ms) -> String {
    let at = i64::try_from(at).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(at)
        .unwrap_or_default()
        .to_string()
}

/// Returns the milliseconds since the Unix epoch, or 0 for an earlier time.
pub(crate) fn unix_ms(wall: jiff::Timestamp) -> u64 {
    u64::try_from(wall.as_millisecond()).unwrap_or_default()
}

/// Returns a duration in milliseconds, saturating at `u64::MAX`.
pub(crate) fn duration_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_instants_before_and_after_the_origin() {
        #[expect(
            clippy::disallowed_methods,
            reason = "any instant will do as the origin"
        )]
        let now = Instant::now();
        let clock = MonotonicClock::new(now, "2026-01-01T00:00:10Z".parse().unwrap());
        let second = Duration::from_secs(1);
        let begin = clock.ms(now);
        assert_eq!(clock.ms(now + second), begin + 1000);
        assert_eq!(clock.instant(begin + 1000), now + second);
        assert_eq!(format_time(begin + 500), "2026-01-01T00:00:10.5Z");
        if let Some(before) = now.checked_sub(second) {
            assert_eq!(clock.ms(before), begin - 1000);
            assert_eq!(clock.instant(begin - 1000), before);
        }
    }
}
