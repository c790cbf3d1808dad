//! Groups verdict transitions and other conditions into incidents, without IO.
//!
//! The caller reports each [`Observation`] to the [`Engine`], calls [`Engine::handle_timeout`] when
//! [`Engine::poll_timeout`] is due, and stores the [`Write`]s that result. `docs/design/incidents.md`
//! gives the reasons for the rules.
//!
//! # Invariants
//!
//! - A monitor keeps at most one automatic incident of each kind open.
//! - An automatic incident belongs to one team: its failing members reach the same channels.
//! - While a member fails, its incident is unresolved, or is snoozed until a stated time.
//! - An engine that is restored from its writes behaves like the engine that produced them.
//! - The work and the writes for one observation do not depend on the number of members.

mod access;
mod affected;
mod audience;
mod engine;
mod example;
mod local_fault;
mod member;
mod observation;
mod open_alerts;
mod perspective;
mod problem;
mod record;
mod recovery;
mod render;
mod topic;
mod update;
mod verdicts;

pub use access::Known;
pub use affected::Affected;
pub use engine::actions::{DEFAULT_SNOOZE, MAX_SNOOZE};
pub use engine::ignored::Ignorable;
pub use engine::notes::RevisionError;
pub use engine::responses::Author;
pub use engine::teams::{Team, TeamRule};
pub use engine::{ActionError, Engine, Manual, Note, Track, Write};
pub use example::example;
pub use member::Member;
pub use observation::{Condition, Details, Group, MonitorInfo, Observation, Signal, Subject};
pub use open_alerts::OpenAlert;
pub use problem::edit_window;
pub use record::{Entry, Header, Record};
pub use render::edit_sentence;
pub use topic::{Topic, member_name};
pub use update::Update;
pub use verdicts::{VerdictChange, updates};

/// Milliseconds since the Unix epoch, or a duration in milliseconds.
pub type Ms = u64;

/// One minute.
pub const MINUTE: Ms = 60_000;
/// How long before an incident a deploy counts as a possible cause.
pub const DEPLOY_WINDOW: Ms = 30 * MINUTE;
/// How long a problem must be absent, or less severe, before the incident reflects that.
const SETTLE_DELAY: Ms = MINUTE;
/// Replaces [`SETTLE_DELAY`] for a flapping member. A failure that lasts this long is announced
/// again, because it is no longer a flap.
const FLAP_HOLD: Ms = 10 * MINUTE;
/// A member is flapping if its problem returns within this time after it has settled.
const FLAP_WINDOW: Ms = 5 * MINUTE;
/// An improvement that is shorter than this is part of one failure, and not a flap.
const MIN_FLAP: Ms = 30_000;
/// A user's response ends when the problem has been absent for this long.
const RESPONSE_TIMEOUT: Ms = 2 * MINUTE;
/// How long a new incident accepts further members.
const GROUP_WINDOW: Ms = 5 * MINUTE;
/// Failures of members that begin within this time after an alert are announced as one fault.
const BURST_WINDOW: Ms = 2 * MINUTE;
/// How long a drill lasts.
const DRILL_DURATION: Ms = 2 * MINUTE;

#[cfg(test)]
mod tests;
