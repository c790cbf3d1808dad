//! Groups verdict transitions and other conditions into incidents, without IO.
//!
//! The caller reports each [`Observation`] to the [`Engine`], calls [`Engine::handle_timeout`] when
//! [`Engine::poll_timeout`] is due, and stores the [`Write`]s that result. `docs/design/incidents.md`
//! gives the reasons for the rules.
//!
//! # Invariants
//!
//! - A monitor is in at most one unresolved automatic incident of each kind.
//! - An engine that is restored from its writes behaves like the engine that produced them.
//! - The work and the writes for one observation do not depend on the number of members.

mod engine;
mod observation;
mod record;
mod render;
mod verdicts;

pub use engine::{ActionError, Engine, Manual, Note, Track, Write};
pub use observation::{Condition, Details, Group, MonitorInfo, Observation, Signal, Subject};
pub use record::{Entry, Header, Member, Record};
pub use render::example;
pub use verdicts::VerdictChange;

/// Milliseconds since the Unix epoch, or a duration in milliseconds.
pub type Ms = u64;

/// One minute.
pub const MINUTE: Ms = 60_000;
/// How long before an incident a deploy counts as a possible cause.
pub const DEPLOY_WINDOW: Ms = 30 * MINUTE;
/// How long a problem must be absent, or less severe, before the incident reflects that.
const SETTLE_DELAY: Ms = MINUTE;
/// How long a new incident accepts further members.
const GROUP_WINDOW: Ms = 5 * MINUTE;
/// How long a resolved incident can be reopened.
const REOPEN_WINDOW: Ms = 5 * MINUTE;
/// How long a drill lasts.
const DRILL_DURATION: Ms = 2 * MINUTE;

#[cfg(test)]
mod tests;
