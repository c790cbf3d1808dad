//! A name's log, and which monitors have had that name.

use model::MonitorId;
use record::{ClockSteps, Log};
use serde::{Deserialize, Serialize};
use verdict::{Ms, Transition};

use super::Audience;
use crate::status::transition_row::url_fingerprint;

/// Maximum number of changes of server that are stored. The oldest are dropped.
const MAX_REUSES: usize = 100;

/// The number and time of a transition. The time distinguishes a monitor that was created again.
pub(super) type Cursor = (u64, Ms);

/// What is known about a name, apart from its log. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Name {
    /// The latest transition in the log.
    pub(super) cursor: Option<Cursor>,
    /// Set while no monitor has the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deletion: Option<Deletion>,
    /// The deletions after which the name was given to another URL, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reuses: Vec<Ms>,
    /// The time before which an earlier release has lost the states.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) truncated_at: Option<Ms>,
}

/// The end of a monitor. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub(super) at: Ms,
    /// `None` if the deletion was not read from the feed, or was made by a release up to 0.10.0.
    url_fingerprint: Option<String>,
}

/// A name's log, or the days of it that a period needs.
#[derive(Debug, Clone)]
pub(crate) struct History {
    pub(super) monitor: MonitorId,
    pub(super) name: Name,
    pub(super) log: Log,
    /// When a reader found that the monitor was deleted before the log had that deletion, and so its URL.
    pub(super) deletion_noticed_at: Option<Ms>,
}

impl History {
    /// Returns the time before which an earlier release has lost the states.
    pub(crate) const fn truncated_at(&self) -> Option<Ms> {
        self.name.truncated_at
    }

    /// Returns when the monitor was deleted, unless the name has one again.
    pub(crate) fn deleted_at(&self) -> Option<Ms> {
        self.name.deletion.as_ref().map(|deletion| deletion.at)
    }

    /// Returns the latest deletion if the name now has a monitor with another URL.
    fn reuse(&self, url: Option<&str>) -> Option<Ms> {
        let deletion = self.name.deletion.as_ref()?;
        (*deletion.url_fingerprint.as_ref()? != url_fingerprint(url?)).then_some(deletion.at)
    }

    /// Returns the time before which an audience sees nothing. `url` is that of the present monitor.
    pub(super) fn visible_from(&self, audience: Audience, url: Option<&str>) -> Ms {
        let reuses = self.name.reuses.iter().copied().chain(self.reuse(url));
        let latest = match audience {
            Audience::Unrestricted => None,
            Audience::Restricted => reuses.chain(url.and(self.deletion_noticed_at)).max(),
            Audience::PageSince(joined_at) => reuses.filter(|at| *at <= joined_at).max(),
        };
        latest.unwrap_or(0)
    }

    /// Returns whether the log already has a transition.
    pub(super) fn has(&self, number: u64, transition: &Transition) -> bool {
        self.name
            .cursor
            .is_some_and(|(known, at)| number <= known && transition.at <= at)
    }

    /// Applies the next transitions, each with its number. `url` is that of the present monitor.
    pub(super) fn handle_transitions(
        &mut self,
        numbered: Vec<(u64, Transition)>,
        url: Option<&str>,
        steps: &ClockSteps,
        now: Ms,
    ) {
        if let Some((number, last)) = numbered.last() {
            self.name.cursor = Some((*number, last.at));
            self.name.reuses.extend(self.reuse(url));
            let excess = self.name.reuses.len().saturating_sub(MAX_REUSES);
            self.name.reuses.drain(..excess);
            self.name.deletion = None;
        }
        let transitions = Vec::from_iter(numbered.into_iter().map(|(_, transition)| transition));
        self.log.handle_transitions(&transitions, steps, now);
    }

    pub(super) fn handle_deletion(&mut self, at: Ms, url_fingerprint: Option<String>) {
        self.log.handle_deletion(at);
        self.name.cursor = None;
        // A monitor that never had a verdict has added nothing to the log.
        self.name.deletion.get_or_insert(Deletion {
            at,
            url_fingerprint,
        });
    }
}
