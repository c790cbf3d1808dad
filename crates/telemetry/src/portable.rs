//! The counterpart of the module `linux` for other systems.

#![expect(
    clippy::disallowed_methods,
    reason = "a paused Tokio clock would count as sleep"
)]

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::time::ClockId;

use crate::clock::read;
use crate::process::{Usage, open_fds};

/// On macOS, `CLOCK_MONOTONIC` advances while the machine sleeps, and [`Instant`] does not.
struct Clocks {
    awake: Instant,
    total: Duration,
}

impl Clocks {
    fn slept_since(&self, start: &Self) -> Duration {
        let total = self.total.saturating_sub(start.total);
        total.saturating_sub(self.awake - start.awake)
    }
}

pub(crate) fn slept() -> Duration {
    // With this order of the four reads, the time between them is never counted as sleep.
    static START: LazyLock<Clocks> = LazyLock::new(|| Clocks {
        awake: Instant::now(),
        total: read(ClockId::Monotonic),
    });
    let start = &*START;
    let now = Clocks {
        total: read(ClockId::Monotonic),
        awake: Instant::now(),
    };
    now.slept_since(start)
}

/// macOS already requires a privilege to read the memory of another process.
#[cfg(not(target_os = "linux"))]
#[expect(clippy::unnecessary_wraps, reason = "matches the Linux version")]
pub(crate) const fn protect_memory() -> std::io::Result<()> {
    Ok(())
}

pub(crate) fn usage() -> Usage {
    Usage {
        resident_bytes: None,
        open_fds: open_fds("/dev/fd"),
        start_time: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_lid_counts_as_sleep() {
        let start = Clocks {
            awake: Instant::now(),
            total: Duration::from_secs(500),
        };
        let later = Clocks {
            awake: start.awake + Duration::from_secs(10),
            total: Duration::from_secs(4110),
        };
        assert_eq!(later.slept_since(&start), Duration::from_hours(1));
    }

    #[test]
    fn a_running_machine_has_not_slept() {
        assert!((0..1000).all(|_| slept().is_zero()));
    }
}
