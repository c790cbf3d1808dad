//! When the probes of an episode began to fail, and when they succeeded again.
//!
//! A verdict follows its probes by seconds, or by the age of a backlog. Messages, reports and status
//! pages therefore take their times from here, and not from the transition's own.

use serde::{Deserialize, Serialize};

use super::Transition;
use crate::Ms;

/// The times that a transition records, in milliseconds before its `at`. They stay valid when the
/// transition is converted to another clock. Releases up to 0.8.0 record none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EpisodeAges {
    pub(crate) first_failure: Option<Ms>,
    pub(crate) failed_since: Option<Ms>,
    pub(crate) recovered: Option<Ms>,
    pub(crate) served_since: Option<Ms>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unprobed_since: Option<Ms>,
}

/// The end of the failures that preceded a transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recovery {
    /// The start of the first probe whose answer has lasted.
    pub at: Ms,
    /// Since when probes had failed without a pause until `at`. `None` if no probe failed just before it.
    pub failed_since: Option<Ms>,
    /// When the probe after the last failure was due, if none ran from then until `at`.
    pub unprobed_since: Option<Ms>,
    /// Since when probes have been answered without a pause. It follows `at` if the agents stopped meanwhile.
    pub served_since: Ms,
}

impl Recovery {
    /// Returns the recovery that a transition records.
    #[must_use]
    pub fn of(transition: &Transition) -> Option<Self> {
        let ages = transition.evidence.explanations.ages?;
        let time = |age| transition.at.saturating_sub(age);
        let at = time(ages.recovered?);

        Some(Self {
            at,
            failed_since: ages.failed_since.map(time),
            unprobed_since: ages.unprobed_since.map(time),
            served_since: ages.served_since.map_or(at, time),
        })
    }
}

/// Returns the first failed probe of a transition's fault, if its votes may not reach back to that.
#[must_use]
pub fn recorded_first_failure(transition: &Transition) -> Option<Ms> {
    let ages = transition.evidence.explanations.ages?;
    Some(transition.at.saturating_sub(ages.first_failure?))
}

impl EpisodeAges {
    /// Returns the record of a transition at `now`, or `None` if it has neither time.
    pub(crate) fn new(
        first_failure: Option<Ms>,
        recovery: Option<Recovery>,
        now: Ms,
    ) -> Option<Self> {
        let age = |time: Ms| now.saturating_sub(time);
        let ages = Self {
            first_failure: first_failure.map(age),
            failed_since: recovery.and_then(|recovery| recovery.failed_since).map(age),
            recovered: recovery.map(|recovery| age(recovery.at)),
            served_since: recovery.map(|recovery| age(recovery.served_since)),
            unprobed_since: recovery
                .and_then(|recovery| recovery.unprobed_since)
                .map(age),
        };
        (ages != Self::default()).then_some(ages)
    }

    pub(super) fn code(self) -> String {
        let ages = [
            self.first_failure,
            self.failed_since,
            self.recovered,
            self.served_since,
        ];
        let ages = ages.into_iter().chain(self.unprobed_since.map(Some));
        let ages = ages.map(|age| age.map(|age| age.to_string()).unwrap_or_default());
        Vec::from_iter(ages).join(":")
    }

    pub(super) fn from_code(code: &str) -> Self {
        let mut ages = code.split(':');
        let mut next = || ages.next()?.parse().ok();
        Self {
            first_failure: next(),
            failed_since: next(),
            recovered: next(),
            served_since: next(),
            unprobed_since: next(),
        }
    }
}
