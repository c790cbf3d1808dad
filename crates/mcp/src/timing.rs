//! Measures the phases of a step. Each phase ends when the next begins, so they never overlap.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::Phase;

/// The time that one step spent in each phase, summed over its exchanges.
#[derive(Debug, Default)]
pub(crate) struct Timer {
    spent: BTreeMap<Phase, Duration>,
    running: Option<(Phase, Instant)>,
    last: Option<Phase>,
    connected: bool,
    ttfb: Option<Duration>,
}

impl Timer {
    /// Ends the current phase and starts `phase`.
    pub(crate) fn enter(&mut self, phase: Phase, now: Instant) {
        if let (Some((Phase::Wait, since)), Phase::Receive) = (self.running, phase) {
            self.ttfb = self.ttfb.max(Some(now.saturating_duration_since(since)));
        }
        self.stop(now);
        self.connected |= matches!(phase, Phase::Dns | Phase::Connect);
        self.last = Some(phase);
        self.running = Some((phase, now));
    }

    /// Ends the current phase, at the end of a step or of one of its exchanges.
    pub(crate) fn stop(&mut self, now: Instant) {
        if let Some((phase, since)) = self.running.take() {
            *self.spent.entry(phase).or_default() += now.saturating_duration_since(since);
        }
    }

    /// Ends the current phase without counting it, and returns its duration.
    pub(crate) fn discard(&mut self, now: Instant) -> Duration {
        let since = self.running.take().map_or(now, |(_, since)| since);
        now.saturating_duration_since(since)
    }

    /// Returns `true` if the step has entered any phase.
    pub(crate) const fn has_begun(&self) -> bool {
        self.last.is_some()
    }

    /// Returns the current or most recent phase, or `Wait` if none has started.
    pub(crate) fn phase(&self) -> Phase {
        self.last.unwrap_or(Phase::Wait)
    }

    /// Returns `true` if the step did not need a new connection.
    pub(crate) const fn is_warm(&self) -> bool {
        !self.connected
    }

    /// Returns the longest time to first byte of any exchange, or `None` if no response started.
    pub(crate) const fn ttfb(&self) -> Option<Duration> {
        self.ttfb
    }

    /// Returns the duration of each phase that ran, in whole microseconds.
    pub(crate) fn micros(&self) -> BTreeMap<Phase, u64> {
        self.spent
            .iter()
            .map(|(phase, time)| (*phase, u64::try_from(time.as_micros()).unwrap_or(u64::MAX)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "any instant works as the start time"
    )]
    fn ttfb_is_that_of_the_slowest_response() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut timer = Timer::default();
        timer.enter(Phase::Connect, at(0));
        timer.enter(Phase::Wait, at(100));
        timer.stop(at(900));
        assert_eq!(timer.ttfb(), None, "no response has started");
        for (sent_at, waited) in [(1000, 20), (2000, 30), (3000, 10)] {
            timer.enter(Phase::Wait, at(sent_at));
            timer.enter(Phase::Receive, at(sent_at + waited));
            timer.stop(at(sent_at + 500));
        }
        assert_eq!(timer.ttfb(), Some(Duration::from_millis(30)));
    }

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "any instant works as the start time"
    )]
    fn phases_are_disjoint_and_sum_to_the_total() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut timer = Timer::default();
        timer.enter(Phase::Connect, at(0));
        timer.enter(Phase::Send, at(20));
        timer.enter(Phase::Wait, at(21));
        timer.stop(at(50));
        // A second exchange reuses the connection. The gap before it belongs to no phase.
        timer.enter(Phase::Send, at(60));
        timer.stop(at(65));
        let micros = timer.micros();
        assert_eq!(
            micros.into_iter().collect::<Vec<_>>(),
            [
                (Phase::Connect, 20_000),
                (Phase::Send, 6_000),
                (Phase::Wait, 29_000)
            ]
        );
        assert!(!timer.is_warm());
    }
}
