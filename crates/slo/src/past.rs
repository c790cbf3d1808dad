//! The settings that an SLO had in the past.

use serde::{Deserialize, Serialize};

use crate::{Criteria, DAY, Level};

/// What an SLO promises, and how it counts a probe. This is a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Terms {
    /// The objective, in percent.
    pub objective: f64,
    /// How a probe is counted.
    pub criteria: Criteria,
}

/// The dated settings of one SLO. Times are in seconds since the Unix epoch. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Past {
    /// When each of the terms began, oldest first. The first also apply to all earlier time.
    terms: Vec<(u64, Terms)>,
}

impl Past {
    /// Records the present terms. Returns `true` if they have changed.
    pub fn set_terms(&mut self, terms: Terms, now: u64) -> bool {
        let latest = self.terms.last();
        if latest.is_some_and(|(_, latest)| *latest == terms) {
            return false;
        }

        // The clock may have been set back.
        let since = latest.map_or(now, |(since, _)| now.max(*since));
        self.terms.push((since, terms));
        let oldest = oldest_report(now);
        let expired = self.terms.partition_point(|(since, _)| *since <= oldest);
        self.terms.drain(..expired.saturating_sub(1));
        true
    }

    /// Returns the terms that applied at the end of a period, or `None` if none were recorded.
    #[must_use]
    pub fn terms_before(&self, end: u64) -> Option<Terms> {
        let begun = self.terms.partition_point(|(since, _)| *since < end);
        let (_, terms) = self.terms.get(begun.saturating_sub(1))?;
        Some(*terms)
    }
}

/// Returns the start of the oldest day that a series retains.
const fn oldest_report(now: u64) -> u64 {
    now.saturating_sub(Level::Day.capacity() as u64 * DAY)
}
