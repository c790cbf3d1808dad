//! Items that only other Parallax crates use. They are not part of the stable API.

pub mod access;
pub mod affected;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::incidents::IncidentKind;
use assessment::internal::Closure;

pub use crate::engine::notes::revise_note;
pub use crate::engine::past::record_past_outage;
pub use crate::engine::rewind::rewind;
pub use crate::verdicts::observations;
use crate::{ActionError, Engine, MINUTE, Ms, Note, Subject};

/// How long an incident stays resolved while its problem continues, unless the user chooses a time.
pub const DEFAULT_SNOOZE: Ms = 5 * MINUTE;
/// The longest time that a user can choose.
pub const MAX_SNOOZE: Ms = 24 * 60 * MINUTE;

/// The names of the channels that a monitor's incidents of one kind can reach.
pub type Team = BTreeSet<String>;

/// Returns the team for a kind of incident, and a monitor's name and labels.
pub type TeamRule =
    Arc<dyn Fn(IncidentKind, &str, &BTreeMap<String, String>) -> Team + Send + Sync>;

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

/// Records that a monitor's episode has ended without a recovery. Call this after the observations of
/// the transition that ended it.
pub fn record_closure(engine: &mut Engine, monitor: &str, closure: Closure, now: Ms) {
    engine.record_closure(monitor, closure, now);
}

/// Returns the incident in which a subject is failing, or has not recovered for long enough.
#[must_use]
pub fn incident_of(engine: &Engine, subject: &Subject) -> Option<u64> {
    engine.active_incident(subject)
}
