//! Finds the first and the last probe that a path's symptom has affected.

use super::{Debounce, Measure, Path, Trend};
use crate::Ms;

/// Loss continues while two of this many latest probes are marked.
const RECENT_PROBES: u32 = 10;
/// A mark without another within this many probes is background loss, and dates nothing.
const MAX_MARK_GAP: u32 = 4;

impl Path {
    /// Returns whether the path is slow or lossy, even if that has only just begun.
    pub(crate) fn is_poor(&self) -> bool {
        self.has_recent_loss() || self.lone.trend() >= Trend::Rising
    }

    /// Returns how long before the latest probe the first affected one began.
    pub(crate) fn age(&self, measure: Measure, interval: Ms) -> Ms {
        let probes = match self.debounce(measure) {
            Some(state) => state.age(interval),
            None => clustered(self.marks).checked_ilog2().unwrap_or(0),
        };
        Ms::from(probes) * interval
    }

    /// Returns how long before the latest probe an established symptom ended, or `None` if it continues.
    pub(crate) fn absence(&self, measure: Measure, interval: Ms) -> Option<Ms> {
        let normal_probes = match self.debounce(measure) {
            Some(state) if state.is_on => state.run.into(),
            Some(state) if state.run > 0 => 0,
            Some(_) => Debounce::needed(interval).into(),
            None if self.has_recent_loss() => 0,
            None => clustered(self.marks | self.failures)
                .trailing_zeros()
                .min(self.probes.into()),
        };
        Some(Ms::from(normal_probes.checked_sub(1)?) * interval)
    }

    const fn has_recent_loss(&self) -> bool {
        let affected = if self.is_lossy {
            self.marks | self.failures
        } else {
            self.marks
        };
        (affected % (1 << RECENT_PROBES)).count_ones() >= 2
    }

    const fn debounce(&self, measure: Measure) -> Option<Debounce> {
        match measure {
            Measure::Loss => None,
            Measure::RoundTrip | Measure::SharedRoundTrip => Some(self.round_trip.state),
            Measure::ServerTime => Some(self.server.state),
            Measure::OverLimit => Some(self.over_limit),
        }
    }
}

/// Returns the marks that have a neighbour.
fn clustered(marks: u32) -> u32 {
    marks & (1..=MAX_MARK_GAP).fold(0, |near, gap| near | marks << gap | marks >> gap)
}
