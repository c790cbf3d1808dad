//! The time in which nothing was observed.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use verdict::Ms;

use crate::clock_steps::{ClockSteps, Step};

/// A shorter interruption is not a gap, because the probes before it are still recent.
const MIN_GAP: Ms = 15_000;
/// Maximum number of gaps. Beyond it, the two closest are joined.
const MAX_GAPS: usize = 500;

/// The periods between ticks that were too far apart. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// The gaps that have ended, oldest first.
    past: Vec<Range<Ms>>,
    /// The end of the observed time, or `None` before the first tick.
    observed_until: Option<Ms>,
    /// The latest tick, even if no result has arrived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ticked_at: Option<Ms>,
    /// The observed periods that lie in the future since the clock was set back, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    ahead: Vec<Range<Ms>>,
    /// The steps that logs must follow.
    #[serde(default, skip_serializing_if = "ClockSteps::is_empty")]
    pub steps: ClockSteps,
    /// The first tick after an interruption, until a result has arrived.
    #[serde(skip)]
    resumed_at: Option<Ms>,
}

/// The part of [`Gaps`] that changes with every tick. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    observed_until: Option<Ms>,
    ticked_at: Option<Ms>,
}

impl Gaps {
    /// Returns the part that changes with every tick.
    #[must_use]
    pub const fn progress(&self) -> Progress {
        Progress {
            observed_until: self.observed_until,
            ticked_at: self.ticked_at,
        }
    }

    /// Restores what [`Self::progress`] returned.
    pub const fn set_progress(&mut self, progress: Progress) {
        self.observed_until = progress.observed_until;
        self.ticked_at = progress.ticked_at;
    }

    /// Returns when the coordinator last ran.
    #[must_use]
    pub fn last_tick(&self) -> Option<Ms> {
        self.ticked_at.or(self.observed_until)
    }

    /// Records that the coordinator is running. Call this at least every 5 s. `last_result` is when
    /// the latest probe result arrived.
    ///
    /// A gap ends with the first result after it, because verdicts resume unchanged until then.
    pub fn handle_tick(&mut self, last_result: Option<Ms>, now: Ms) {
        self.follow_clock(now);

        if let Some(gap) = self.open(now) {
            let resumed_at = self.resumed_at.unwrap_or(now).min(now);
            self.resumed_at = Some(resumed_at);
            if last_result < Some(resumed_at) {
                return;
            }
            for part in self.unobserved(gap) {
                self.add(part);
            }
        }

        self.ahead.retain(|period| period.end > now);
        self.observed_until = self.observed_until.max(Some(now));
        self.resumed_at = None;
    }

    fn follow_clock(&mut self, now: Ms) {
        let from = self.last_tick().unwrap_or(now);
        self.ticked_at = Some(now);

        if now + MIN_GAP < from {
            self.steps.push(Step {
                from,
                to: now,
                restored_from: None,
            });
            self.set_back(now);
        } else if now > from + MIN_GAP
            && let Some(skipped) = self
                .ahead
                .iter()
                .find(|period| period.end > from && period.start < now)
        {
            self.steps.push(Step {
                from,
                to: now,
                restored_from: Some(skipped.start.max(from)),
            });
        }
    }

    /// Moves the time that was observed after `now` to `ahead`.
    fn set_back(&mut self, now: Ms) {
        let Some(until) = self.observed_until.filter(|until| *until > now) else {
            return;
        };

        self.ahead.extend(without(now..until, &self.past));
        self.ahead.sort_by_key(|period| period.start);
        self.past.retain_mut(|gap| {
            gap.end = gap.end.min(now);
            gap.start < gap.end
        });
        self.observed_until = Some(now);
    }

    fn unobserved(&self, period: Range<Ms>) -> Vec<Range<Ms>> {
        without(period, &self.ahead)
    }

    /// Records whether a shard is evaluated now. Returns `true` if that ends a gap.
    pub fn handle_evaluation(&mut self, is_evaluated: bool, now: Ms) -> bool {
        if !is_evaluated {
            self.observed_until.get_or_insert(now);
            return false;
        }
        let since = self.observed_until.take();
        since.is_some_and(|since| self.add(since..now))
    }

    /// Adds a gap that has ended. Returns `false` if it is too short to count.
    fn add(&mut self, gap: Range<Ms>) -> bool {
        if gap.end <= gap.start + MIN_GAP {
            return false;
        }
        self.past.push(gap);
        if self.past.len() > MAX_GAPS {
            let distance = |at: &usize| self.past[*at].start.saturating_sub(self.past[at - 1].end);
            let closest = (1..self.past.len()).min_by_key(distance).unwrap_or(1);
            self.past[closest - 1].end = self.past.remove(closest).end;
        }
        true
    }

    /// Returns the gap that continues at `now`.
    pub(crate) fn open(&self, now: Ms) -> Option<Range<Ms>> {
        let from = self.observed_until.filter(|from| from + MIN_GAP < now)?;
        Some(from..now)
    }

    /// Returns whether any gap ends after a time, or continues.
    #[must_use]
    pub fn has_any_after(&self, at: Ms, now: Ms) -> bool {
        self.past.last().is_some_and(|gap| gap.end > at) || self.open(now).is_some()
    }

    /// Returns all gaps up to `now`, oldest first.
    pub fn all(&self, now: Ms) -> impl Iterator<Item = Range<Ms>> {
        self.past.iter().cloned().chain(
            self.open(now)
                .into_iter()
                .flat_map(|gap| self.unobserved(gap)),
        )
    }
}

/// Returns the parts of `period` outside `others`, which are sorted by their start.
fn without(mut period: Range<Ms>, others: &[Range<Ms>]) -> Vec<Range<Ms>> {
    let mut parts = Vec::new();
    for other in others {
        parts.push(period.start..other.start.min(period.end));
        period.start = period.start.max(other.end);
    }

    parts.push(period);
    parts.retain(|part| !part.is_empty());
    parts
}
