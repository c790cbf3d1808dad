//! The clocks by which the agent stamps and expires its records.

use std::time::{Duration, Instant};

/// Suspensions shorter than this are not corrected for until they add up to it.
const MIN_SUSPEND: Duration = Duration::from_secs(1);

/// Returns the monotonic time, which tests can pause.
pub(crate) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Returns the wall-clock time in milliseconds since the Unix epoch.
pub(crate) fn wall_ms() -> u64 {
    u64::try_from(telemetry::clock::wall().as_millisecond()).unwrap_or_default()
}

/// Measures the time since the process started.
///
/// The monotonic clock stops while the machine is suspended. Timestamps include that time, because
/// earlier records would otherwise look too recent. The spool's clock counts only running time.
pub(crate) struct Clock {
    boot: Instant,
    /// The same moment on the spool's clock, in seconds.
    spool_time_at_boot: u64,
    /// Total time that the machine had been suspended when the process started.
    slept_at_boot: Duration,
    /// `boot`, moved back by the time that the machine has since been suspended.
    corrected_boot: Instant,
}

impl Clock {
    /// Starts the clock. `slept` is the total time suspended since the machine booted.
    pub(crate) const fn new(boot: Instant, spool_time: u64, slept: Duration) -> Self {
        Self {
            boot,
            spool_time_at_boot: spool_time,
            slept_at_boot: slept,
            corrected_boot: boot,
        }
    }

    /// Corrects for a system suspend. `slept` is the total time suspended since the machine booted.
    pub(crate) fn handle_suspend(&mut self, slept: Duration) {
        let suspended = slept.saturating_sub(self.slept_at_boot);
        if let Some(corrected) = self.boot.checked_sub(suspended)
            && self.corrected_boot.saturating_duration_since(corrected) >= MIN_SUSPEND
        {
            self.corrected_boot = corrected;
        }
    }

    /// Returns the time from the start of the process to `at`, including suspensions.
    pub(crate) fn since_boot(&self, at: Instant) -> Duration {
        at.saturating_duration_since(self.corrected_boot)
    }

    /// Returns `at` on the spool's clock, in seconds.
    pub(crate) fn spool_time(&self, at: Instant) -> u64 {
        let running = at.saturating_duration_since(self.boot);
        self.spool_time_at_boot.saturating_add(running.as_secs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_suspensions_add_up_and_never_advance_the_spool() {
        let boot = now();
        let mut clock = Clock::new(boot, 100, Duration::from_secs(5));
        let at = boot + Duration::from_secs(10);
        for (slept_ms, since_boot_ms) in
            [(5600, 10_000), (6200, 11_200), (6800, 11_200), (0, 11_200)]
        {
            clock.handle_suspend(Duration::from_millis(slept_ms));
            assert_eq!(clock.since_boot(at).as_millis(), since_boot_ms);
            assert_eq!(clock.spool_time(at), 110);
        }
    }
}
