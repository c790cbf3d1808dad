//! The time in which nothing was observed.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use verdict::Ms;

/// A shorter interruption is no gap, because the probes before it are still recent.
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
    /// The first tick after an interruption, until a result has arrived.
    #[serde(skip)]
    resumed_at: Option<Ms>,
}

impl Gaps {
    /// Records that the coordinator is running. Call this at least every 5 s. `last_result` is when
    /// the latest probe result arrived.
    ///
    /// A gap ends with the first result after it, because verdicts resume unchanged until then.
    pub fn handle_tick(&mut self, last_result: Option<Ms>, now: Ms) {
        if let Some(gap) = self.open(now) {
            let resumed_at = self.resumed_at.unwrap_or(now).min(now);
            self.resumed_at = Some(resumed_at);
            if last_result < Some(resumed_at) {
                return;
            }
            self.add(gap);
        }
        // The clock may have been set back.
        self.past.retain(|gap| gap.end <= now);
        (self.observed_until, self.resumed_at) = (Some(now), None);
    }

    /// Adds a gap that has ended. Returns `false` if it is too short to count.
    pub(super) fn add(&mut self, gap: Range<Ms>) -> bool {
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
    pub(super) fn open(&self, now: Ms) -> Option<Range<Ms>> {
        let from = self.observed_until.filter(|from| from + MIN_GAP < now)?;
        Some(from..now)
    }

    /// Returns all gaps up to `now`, oldest first.
    pub fn all(&self, now: Ms) -> impl Iterator<Item = Range<Ms>> {
        self.past.iter().cloned().chain(self.open(now))
    }
}
