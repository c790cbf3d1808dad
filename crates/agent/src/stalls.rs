//! Notices when the process does not run, as when a hypervisor freezes its host.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

/// How often the agent wakes while a probe or a canary check runs. A stall is measured up to this much too short.
const TICK: Duration = Duration::from_millis(50);
/// A shorter delay is ordinary scheduling.
const MIN_STALL: Duration = Duration::from_millis(300);
/// The operator is warned after [`MANY`] stalls of this length within [`WINDOW`], until a window has none.
const LONG_STALL: Duration = Duration::from_secs(1);
const MANY: usize = 3;
/// Also longer than any probe.
const WINDOW: Duration = Duration::from_secs(600);

/// The stalls of the last [`WINDOW`], which has room for 2,000.
#[derive(Debug, Default)]
pub(crate) struct Stalls {
    /// When the process should next run at the latest. `None` until the event loop first waits.
    due: Option<Instant>,
    recent: VecDeque<Range<Instant>>,
    are_frequent: bool,
}

impl Stalls {
    /// Returns when to wake, which is at `wake_at` or earlier.
    pub(crate) fn handle_wait(
        &mut self,
        wake_at: Instant,
        is_probing: bool,
        now: Instant,
    ) -> Instant {
        self.handle_running(now);
        let due = if is_probing {
            wake_at.min(now + TICK)
        } else {
            wake_at
        };
        self.due = Some(due.max(now));
        due
    }

    fn handle_running(&mut self, now: Instant) {
        let due = self.due.as_mut().map(|due| std::mem::replace(due, now));
        if let Some(due) = due.filter(|due| *due + MIN_STALL <= now) {
            self.recent.push_back(due..now);
        }
        while self
            .recent
            .pop_front_if(|stall| stall.end + WINDOW < now)
            .is_some()
        {}
    }

    /// Returns the parts of `period` in which the process did not run, measured from its start.
    pub(crate) fn within(&mut self, period: &Range<Instant>, now: Instant) -> Vec<Range<Duration>> {
        self.handle_running(now);
        let offset = |at: Instant| at.min(period.end).saturating_duration_since(period.start);
        let latest = self.recent.iter().rev();
        latest
            .take_while(|stall| stall.end > period.start)
            .map(|stall| offset(stall.start)..offset(stall.end))
            .filter(|part| !part.is_empty())
            .collect()
    }

    /// Returns whether stalls fill over half of the time since `start`.
    pub(crate) fn fill_most_since(&mut self, start: Instant, now: Instant) -> bool {
        let stalls = self.within(&(start..now), now).into_iter();
        let stalled: Duration = stalls
            .map(|stall| stall.end.saturating_sub(stall.start))
            .sum();
        stalled > now.saturating_duration_since(start) / 2
    }

    /// Returns whether the host stalls often enough to tell its operator.
    pub(crate) fn are_frequent(&mut self, now: Instant) -> bool {
        self.handle_running(now);
        let long = self
            .recent
            .iter()
            .filter(|stall| stall.start + LONG_STALL <= stall.end);
        self.are_frequent = long.count() >= if self.are_frequent { 1 } else { MANY };
        self.are_frequent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_the_time_after_a_missed_wake_up_is_a_stall() {
        let (mut stalls, start) = (Stalls::default(), crate::clock::now());
        let idle_until = stalls.handle_wait(start + 15 * SECOND, false, start);
        assert_eq!(idle_until, start + 15 * SECOND);

        let probe = idle_until..idle_until + 2 * SECOND;
        stalls.handle_wait(probe.start + 15 * SECOND, true, probe.start);
        assert_eq!(stalls.within(&probe, probe.end), vec![TICK..2 * SECOND]);
        assert_eq!(stalls.within(&(start..probe.start), probe.end), []);
    }

    #[test]
    fn three_long_stalls_are_frequent_until_ten_minutes_have_none() {
        let (mut stalls, mut now) = (Stalls::default(), crate::clock::now());
        let mut wait = |planned: u32, late: u32| {
            now = stalls.handle_wait(now + planned * SECOND, false, now) + late * SECOND;
            stalls.are_frequent(now)
        };
        assert_eq!(
            [wait(60, 2), wait(60, 2), wait(60, 2)],
            [false, false, true]
        );
        assert_eq!([wait(590, 0), wait(20, 0)], [true, false]);
    }
}
