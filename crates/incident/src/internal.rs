//! Items that only other Parallax crates use. They are not part of the stable API.

/// Incidents about refused access.
pub mod access {
    pub use crate::access::*;
}

/// What incidents affect.
pub mod affected {
    pub use crate::affected::*;
}

use assessment::internal::Closure;

pub use crate::engine::actions::{DEFAULT_SNOOZE, MAX_SNOOZE};
pub use crate::engine::facts::{edit_window, offer_facts};
pub use crate::engine::notes::{RevisionError, add_note, revise_note};
pub use crate::engine::observe::{failing_details, has_warned_about};
pub use crate::engine::past::record_past_outage;
pub use crate::engine::responses::{Author, acknowledge, resolve};
pub use crate::engine::rewind::rewind;
pub use crate::engine::storms::{set_storm_channels, set_storm_grouping};
pub use crate::engine::teams::{Team, TeamRule, set_warning_channels};
pub use crate::engine::timers::{defer_opening, openings};
pub use crate::render::edit_sentence;
pub use crate::topic::{Topic, member_name};
pub use crate::verdicts::{member_facts, observations};
use crate::{ActionError, Engine, Ms, Note, Subject};

/// Sets how monitors are divided into teams, and regroups the current incidents. Call this after
/// the engine is restored, and after each change of the channels or routes.
pub fn set_teams(engine: &mut Engine, rule: TeamRule, now: Ms) {
    engine.set_teams(rule, now);
}

/// Like [`Engine::resolve`], but a problem that continues reopens the incident only after `snooze`.
///
/// # Errors
/// If the incident is unknown or has too many notes.
pub fn resolve_for(
    engine: &mut Engine,
    id: u64,
    note: Option<Note>,
    actor: &str,
    snooze: Ms,
    now: Ms,
) -> Result<(), ActionError> {
    engine.resolve_for(id, note, actor, Some(snooze), now)
}

/// Records that a subject's episode has ended without a recovery. Call this after the observations of
/// the transition that ended it.
pub fn record_closure(engine: &mut Engine, subject: &Subject, closure: Closure, now: Ms) {
    engine.record_closure(subject, closure, now);
}

/// Returns the incident in which a subject is failing, or has not recovered for long enough.
#[must_use]
pub fn incident_of(engine: &Engine, subject: &Subject) -> Option<u64> {
    engine.active_incident(subject)
}
