//! Stores the facts behind each member's sentences.

use std::ops::RangeInclusive;

use api_types::member_facts::MemberFacts;
use serde::{Deserialize, Serialize};

use crate::member::Onset;
use crate::render::unix_ms;
use crate::{DEPLOY_WINDOW, Details, Member, Ms};

/// An edit is recorded after it takes effect, so the first probe that it fails can be this much older.
const EDIT_LAG: Ms = 1000;

/// Returns the period in which an edit can have caused a problem that began at `since`.
#[must_use]
pub const fn edit_window(since: Ms) -> RangeInclusive<Ms> {
    since.saturating_sub(DEPLOY_WINDOW)..=since + EDIT_LAG
}

/// The facts for a member's present description, and for its most serious one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFacts {
    pub(crate) present: Option<MemberFacts>,
    pub(crate) worst: Option<MemberFacts>,
}

impl Member {
    /// Takes the facts for each description that it has taken from an observation.
    pub(super) fn adopt_facts(
        &mut self,
        mut facts: Option<MemberFacts>,
        details: &Details,
        onset: Onset,
    ) {
        if let Some(facts) = &mut facts {
            let known = self.facts.present.clone().unwrap_or_default();
            // A later edit or deploy is more likely an attempt to repair the episode than its cause.
            let mut edits = facts.edit.take().into_iter().chain(known.edit);
            facts.edit = edits.find(|edit| edit_window(self.since).contains(&unix_ms(edit.at)));
            if onset == Onset::Continues {
                facts.deploy = known.deploy;
                facts.follows_maintenance |= known.follows_maintenance;
            }
        }
        if self.details == *details {
            self.facts.present.clone_from(&facts);
        }
        if self.worst.1 == *details {
            self.facts.worst = facts;
        }
    }
}
