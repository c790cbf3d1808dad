//! The wall clock, for display and audit only. Decisions use monotonic time, which pure logic takes
//! as an argument and I/O code reads from `tokio::time::Instant::now()`.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// Returns the current wall-clock time.
#[must_use]
pub fn wall() -> jiff::Timestamp {
    jiff::Timestamp::now()
}

/// Returns how long this machine has been suspended: on Linux since it booted, and elsewhere since
/// the first call. The monotonic clock does not advance during that time.
#[must_use]
pub fn slept() -> Duration {
    crate::os::slept()
}

pub(crate) fn read(clock: ClockId) -> Duration {
    Duration::try_from(clock_gettime(clock)).unwrap_or_default()
}
