//! Measures scheduler lag: how late probes start, for example because the machine is overloaded.

use std::time::{Duration, Instant};

/// A probe counts as late if it starts this long after its slot. The same lag gives an agent
/// the fault `lag`.
pub(crate) const LATE_THRESHOLD: Duration = Duration::from_secs(1);
/// A delay is reported for between one and two windows.
const WINDOW: Duration = Duration::from_secs(15);

/// The longest delay of the last 15 to 30 seconds. That is long enough for a heartbeat to report
/// every delay, and short enough that an old delay does not discredit the agent indefinitely.
#[derive(Debug)]
pub(crate) struct Lag {
    since: Instant,
    current: Duration,
    previous: Duration,
}

impl Lag {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            since: now,
            current: Duration::ZERO,
            previous: Duration::ZERO,
        }
    }

    /// Records how late a slot started.
    pub(crate) fn handle_slot(&mut self, late: Duration, now: Instant) {
        self.rotate(now);
        self.current = self.current.max(late);
    }

    /// Returns the longest recent delay.
    pub(crate) fn worst(&mut self, now: Instant) -> Duration {
        self.rotate(now);
        self.current.max(self.previous)
    }

    fn rotate(&mut self, now: Instant) {
        let age = now.saturating_duration_since(self.since);
        if age >= WINDOW {
            self.previous = if age < 2 * WINDOW {
                self.current
            } else {
                Duration::ZERO
            };
            (self.current, self.since) = (Duration::ZERO, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_is_reported_for_one_to_two_windows() {
        let start = tokio::time::Instant::now().into_std();
        let at = |seconds| start + Duration::from_secs(seconds);
        let ms = Duration::from_millis;
        let mut lag = Lag::new(start);
        assert_eq!(lag.worst(at(3)), Duration::ZERO);
        lag.handle_slot(ms(700), at(5));
        lag.handle_slot(ms(2), at(9));
        assert_eq!(lag.worst(at(10)), ms(700));
        assert_eq!(
            lag.worst(at(16)),
            ms(700),
            "still reported after one heartbeat interval"
        );
        lag.handle_slot(ms(40), at(20));
        assert_eq!(lag.worst(at(31)), ms(40));
        assert_eq!(lag.worst(at(300)), Duration::ZERO);
    }
}
