//! One agent's usual and current latency for one target, and whether the target is slow for it.
//!
//! Each probe is judged against the usual latency, and only probes that are not slow teach it. A
//! slowdown therefore never becomes usual by itself, but only after it has lasted.

mod marks;
mod parts;
mod stored;
#[cfg(test)]
mod tests;
mod usual;

use serde::{Deserialize, Serialize};

use crate::Ms;
use marks::Marks;
pub(crate) use parts::Parts;
pub(crate) use stored::{LatencyDetails, StoredLatency};
use usual::Usual;

const MINUTE: Ms = 60_000;
/// A sudden slowdown below this factor becomes usual after these intervals, and this time at least.
const SMALL_FACTOR: f32 = 3.0;
const SMALL_INTERVALS: Ms = 60;
const SMALL_DURATION: Ms = 30 * MINUTE;
/// Any other takes this long.
const LARGE_DURATION: Ms = 24 * 60 * MINUTE;
/// A rise by this factor starts those times again.
const FURTHER_RISE: f32 = 1.25;
/// A new agent has no say after this many probes that it could not learn from.
const MAX_PASSED_OVER: u8 = 3;
/// Weight of a slow probe in the level of its slowdown.
const LEVEL_SMOOTHING: f32 = 0.1;

/// The duration of one successful probe, with its parts.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) took: Ms,
    pub(crate) parts: Parts,
}

/// Whether one probe is enough to change the state, as it is when older probes show nothing about the present.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Decisive {
    pub(crate) starts: bool,
    pub(crate) ends: bool,
}

/// How a slowdown has ended.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ending {
    /// Probes are fast again.
    Recovered,
    /// The slow latency has become usual. Both figures are in milliseconds.
    Accepted { before: f32, after: f32 },
}

/// The record of one agent and target. It is small while no probe is slow, because there can be ten million.
#[derive(Debug, Clone, Default)]
pub(crate) struct Latency {
    usual: Usual,
    /// The number of latest probes that a new agent has not learned from, because they were as slow as the others'.
    passed_over: u8,
    /// `None` if no recent probe was slow.
    excess: Option<Box<Excess>>,
}

/// The recent slow probes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Excess {
    marks: Marks,
    /// The start of the slowdown's first probe, or else of the latest run of slow probes.
    since: Ms,
    /// The latest slow probe, or the latest probe once they have stopped.
    current: Option<Measurement>,
    /// The observed time since the first slow probe, or since the slowdown's latest rise.
    steady_for: Ms,
    slowdown: Option<Slowdown>,
}

/// Slow probes that are too many for chance.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Slowdown {
    /// The average duration of the slow probes in milliseconds.
    level: Option<f32>,
    /// That level after its latest rise.
    risen_to: Option<f32>,
}

#[expect(clippy::cast_precision_loss, reason = "precision is not needed")]
fn to_f32(ms: Ms) -> f32 {
    ms.max(1) as f32
}

impl Latency {
    /// Returns whether a probe of this duration is slow.
    pub(crate) fn is_slow_probe(&self, took: Ms) -> bool {
        self.usual.is_exceeded_by(to_f32(took), self.is_slow())
    }

    /// Returns the shortest duration that is slow. It is a day if no shorter one is.
    pub(crate) fn shortest_slow_probe(&self) -> Ms {
        let (mut fast, mut slow) = (0, 24 * 60 * MINUTE);
        while slow - fast > 1 {
            let middle = Ms::midpoint(fast, slow);
            if self.is_slow_probe(middle) {
                slow = middle;
            } else {
                fast = middle;
            }
        }
        slow
    }

    /// Judges a probe that started at `began`. Returns the ending if the probe ends a slowdown.
    pub(crate) fn judge(
        &mut self,
        probe: Measurement,
        began: Ms,
        decisive: Decisive,
    ) -> Option<Ending> {
        if self.is_slow_probe(probe.took) {
            let excess = self.excess.get_or_insert_default();
            excess.add_slow(probe, began, decisive.starts);
            return None;
        }

        let excess = self.excess.as_mut()?;
        excess.marks.push(false);
        if excess.marks.have_eased() {
            excess.current = Some(probe);
        }

        let has_ended = decisive.ends || excess.marks.end_slowdown();
        let ended = excess.slowdown.take_if(|_| has_ended);
        if excess.marks.is_empty() {
            self.excess = None;
        }
        ended.map(|_| Ending::Recovered)
    }

    /// Adapts the usual latency to a probe of the regular schedule, unless it is part of a slowdown.
    pub(crate) fn learn(&mut self, probe: Measurement, interval: Ms) {
        self.passed_over = 0;
        if !self.is_slow() && !self.is_slow_probe(probe.took) {
            self.usual.learn(probe, interval);
        }
    }

    /// Replaces [`Self::learn`] for a new agent's probe that is as slow as the other agents' slow ones.
    pub(crate) const fn pass_over(&mut self) {
        self.passed_over = self.passed_over.saturating_add(1);
    }

    /// Returns whether the agent is new, and its latest probe was as slow as the other agents' slow ones.
    pub(crate) const fn has_joined_slowdown(&self) -> bool {
        self.passed_over > 0
    }

    /// Returns whether the agent has only seen a slowdown, so that it cannot tell what is usual.
    pub(crate) fn knows_only_slowdown(&self) -> bool {
        self.usual_ms().is_none() && self.passed_over >= MAX_PASSED_OVER
    }

    /// Returns whether enough probes have taught the usual latency.
    pub(crate) fn is_settled(&self) -> bool {
        self.usual.is_settled()
    }

    /// Counts one regular interval of slow probes. Returns the ending once a slowdown has lasted long enough.
    pub(crate) fn age(&mut self, interval: Ms) -> Option<Ending> {
        let excess = self
            .excess
            .as_mut()
            .filter(|excess| !excess.marks.have_eased())?;
        let steady_for = excess.steady_for;
        excess.steady_for += interval;

        let is_small =
            excess.slowdown?.level? < SMALL_FACTOR * self.usual.ms()? && !self.usual.has_crept();
        let least = if is_small {
            SMALL_DURATION
        } else {
            LARGE_DURATION
        };
        if steady_for < least.max(SMALL_INTERVALS * interval) {
            return None;
        }
        self.accept()
    }

    /// Makes the present slowdown usual. Returns `None` if there is none, or if it has stopped.
    pub(crate) fn accept(&mut self) -> Option<Ending> {
        let excess = self
            .excess
            .as_ref()
            .filter(|excess| !excess.marks.have_eased())?;
        let (before, after) = (self.usual.ms()?, excess.slowdown?.level?);

        self.usual.replace(after, excess.current?.parts);
        self.excess = None;
        Some(Ending::Accepted { before, after })
    }

    /// Leaves a time without probes out of a slowdown, whose latest figures are then out of date.
    pub(crate) fn skip(&mut self, gap: Ms) {
        if let Some(excess) = &mut self.excess {
            excess.since += gap;
            excess.current = None;
        }
    }

    /// Forgets a slowdown that began at `at` or later, because the agent itself has caused it.
    pub(crate) fn withdraw_since(&mut self, at: Ms) {
        if self.slow_since() >= Some(at) {
            self.excess = None;
        }
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.slow_since().is_some()
    }

    /// Returns the start of the slowdown's first probe.
    pub(crate) fn slow_since(&self) -> Option<Ms> {
        let excess = self.excess.as_ref()?;
        excess.slowdown.map(|_| excess.since)
    }

    /// Returns whether the slow probes have stopped, but not yet for long enough to end the slowdown.
    pub(crate) fn is_easing(&self) -> bool {
        let excess = self.excess.as_ref();
        excess.is_some_and(|excess| excess.slowdown.is_some() && excess.marks.have_eased())
    }

    /// Returns the latest probe if it was slow, even if that is no slowdown yet.
    pub(crate) fn latest_slow_probe(&self) -> Option<Measurement> {
        let excess = self.excess.as_ref()?;
        excess.current.filter(|_| excess.marks.is_latest_slow())
    }

    /// Returns the current probe of a slowdown.
    pub(crate) fn current(&self) -> Option<Measurement> {
        self.excess.as_ref().filter(|_| self.is_slow())?.current
    }

    /// Returns the usual duration in milliseconds, or `None` during the first probes.
    pub(crate) fn usual_ms(&self) -> Option<f32> {
        self.usual.ms()
    }

    /// Returns the usual parts of a probe whose usual duration is `total_ms`.
    pub(crate) fn usual_parts(&self, total_ms: f32) -> Parts {
        self.usual.parts().within(total_ms)
    }
}

impl Excess {
    fn add_slow(&mut self, probe: Measurement, began: Ms, is_decisive: bool) {
        if self.slowdown.is_none() && !self.marks.is_latest_slow() {
            (self.since, self.steady_for) = (began, 0);
        }
        self.marks.push(true);
        self.current = Some(probe);
        if self.slowdown.is_none() && !is_decisive && !self.marks.start_slowdown() {
            return;
        }

        let (slowdown, took) = (self.slowdown.get_or_insert_default(), to_f32(probe.took));
        let before = slowdown.level.unwrap_or(took);
        let level = before * (took / before).powf(LEVEL_SMOOTHING);
        slowdown.level = Some(level);
        if level > *slowdown.risen_to.get_or_insert(level) * FURTHER_RISE {
            slowdown.risen_to = Some(level);
            self.steady_for = 0;
        }
    }
}
