//! The wall clock, for display and audit only. Decisions use monotonic time, which pure logic takes
//! as an argument and I/O code reads from `tokio::time::Instant::now()`.

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use rustix::time::{ClockId, clock_gettime};

thread_local! {
    static SIMULATED: Cell<Option<SimulatedClock>> = const { Cell::new(None) };
}

/// A wall clock that advances with Tokio's paused clock. Only simulations install one.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct SimulatedClock {
    origin: tokio::time::Instant,
    wall_at_origin: jiff::Timestamp,
}

impl SimulatedClock {
    /// Creates a clock that shows `now` at the current runtime's present time.
    #[must_use]
    pub fn new(now: jiff::Timestamp) -> Self {
        Self {
            origin: tokio::time::Instant::now(),
            wall_at_origin: now,
        }
    }

    /// Makes [`wall`] read this clock on the current thread, until the thread ends.
    pub fn install(self) {
        SIMULATED.set(Some(self));
    }
}

/// Returns the current wall-clock time.
#[must_use]
pub fn wall() -> jiff::Timestamp {
    match SIMULATED.get() {
        Some(clock) => clock.wall_at_origin + clock.origin.elapsed(),
        None => system(),
    }
}

/// Returns [`wall`] for libraries that take the standard type.
#[must_use]
pub fn wall_as_system_time() -> SystemTime {
    // On Unix, the standard type can hold every timestamp.
    SystemTime::try_from(wall()).unwrap_or(SystemTime::UNIX_EPOCH)
}

/// Returns the operating system's wall-clock time, even in a simulation.
#[doc(hidden)]
#[must_use]
pub fn system() -> jiff::Timestamp {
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
