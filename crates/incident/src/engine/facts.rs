//! Stores the facts behind each member's sentences. The released observation has no field for them,
//! so they reach the engine just before it.

use std::ops::RangeInclusive;

use api_types::member_facts::MemberFacts;
use serde::{Deserialize, Serialize};

use super::Engine;
use crate::render::unix_ms;
use crate::{DEPLOY_WINDOW, Details, Member, Ms, Observation};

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

/// Supplies the facts of the observation that the engine gets next.
pub fn offer_facts(engine: &mut Engine, observation: &Observation, facts: MemberFacts) {
    match observation.condition() {
        Some(condition) => engine.offered_facts.insert(
            observation.subject.clone(),
            (condition.details.clone(), facts),
        ),
        None => engine.offered_facts.remove(&observation.subject),
    };
}

impl Engine {
    /// Gives a member the facts for each description that it has taken from an observation.
    pub(super) fn adopt_facts(
        &mut self,
        member: &mut Member,
        seen: &Observation,
        details: &Details,
    ) {
        let offered = self.offered_facts.remove(&seen.subject);
        let mut facts = offered
            .filter(|(described, _)| described == details)
            .map(|(_, facts)| facts);
        // A later edit is more likely an attempt to repair the episode than its cause.
        if let Some(facts) = &mut facts {
            let known = member.facts.present.as_ref().and_then(|it| it.edit.clone());
            let mut edits = facts.edit.take().into_iter().chain(known);
            facts.edit = edits.find(|edit| edit_window(member.since).contains(&unix_ms(edit.at)));
        }
        if member.details == *details {
            member.facts.present.clone_from(&facts);
        }
        if member.worst.1 == *details {
            member.facts.worst = facts;
        }
    }
}
