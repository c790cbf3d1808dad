//! What a member's problem did before its latest episode.

use api_types::Time;
use api_types::member_facts::{Episodes, MemberFacts};
use serde::{Deserialize, Serialize};

use super::Member;
use crate::Ms;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct History {
    /// The start of the lesser problem from which the present one grew.
    lesser_since: Option<Ms>,
    earlier: Option<EarlierEpisodes>,
    /// The agents whose late results have disproved the member's outage.
    pub(crate) reached_by: Vec<String>,
}

/// The episodes of the present severity that have ended, without the latest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct EarlierEpisodes {
    count: u32,
    since: Ms,
    total: Ms,
}

impl History {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the start of the first episode, if there are several.
    pub(crate) fn first_episode(&self) -> Option<Ms> {
        Some(self.earlier?.since)
    }

    pub(super) fn times(&mut self) -> impl Iterator<Item = &mut Ms> {
        let first = self.earlier.iter_mut().map(|earlier| &mut earlier.since);
        self.lesser_since.iter_mut().chain(first)
    }
}

impl Member {
    /// Continues the history of the row that this one replaces.
    pub(crate) fn follow(&mut self, before: &Self) {
        let history = &before.history;
        let first = history.first_episode().unwrap_or(before.since);
        let began = history.lesser_since.unwrap_or(first);
        let ended_at = before.until.or(before.improved.map(|(at, _)| at));

        self.history = history.clone();
        if self.severity > before.severity || self.since > before.since && ended_at.is_none() {
            self.history = History {
                lesser_since: Some(began),
                ..History::default()
            };
        } else if self.severity < before.severity {
            self.history = History::default();
        } else if let Some(ended_at) = ended_at
            && self.since > before.since
        {
            let earlier = self.history.earlier.get_or_insert(EarlierEpisodes {
                count: 0,
                since: first,
                total: 0,
            });
            earlier.count = earlier.count.saturating_add(1);
            earlier.total += ended_at.min(self.since).saturating_sub(before.since);
        }
    }

    /// Adds the history to the facts about a description.
    pub(crate) fn with_history(&self, mut facts: MemberFacts) -> MemberFacts {
        let history = &self.history;
        facts.episodes = history.earlier.map(|earlier| {
            let latest = self
                .until
                .map_or(0, |until| until.saturating_sub(self.since));
            let seconds = (earlier.total + latest) / 1000;
            Episodes::new(
                earlier.count.saturating_add(1),
                Time::from_unix_ms(earlier.since),
                seconds,
            )
        });
        facts.lesser_since = history.lesser_since.map(Time::from_unix_ms);
        facts.reached_by.clone_from(&history.reached_by);
        facts
    }
}
