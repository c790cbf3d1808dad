//! Decides from probe results whether a deploy is promoted or rolled back.
//!
//! A [`Gate`] receives probes, verdict changes and the results of external conditions, and
//! [`Gate::advance`] moves it through time. `docs/design/gates.md` explains the statistics.
//!
//! The crate does no IO. Times are milliseconds since the Unix epoch, so that a serialised gate
//! continues after a restart.
//!
//! Invariants:
//! - Slowness and failures without an answer cannot roll back on the probes of one provider alone,
//!   unless the monitor has no independent agents and accepts weak evidence.
//! - Missing evidence never counts towards a promotion, and refused probes count against it.
//! - A decision is final, except that an armed gate can replace `promote` with `rollback`.

mod agent;
mod conditions;
mod evidence;
mod excuse;
mod former_versions;
mod gate;
mod missing;
mod promotion;
mod regional;
mod rollback;
mod rounds;
mod schedule;
mod statistics;
mod text;
mod thresholds;
mod tracking;

pub use agent::{Agent, Probe, ProbeResult};
pub use conditions::Condition;
pub use gate::Gate;
pub use tracking::*;

/// A duration in milliseconds, or a time in milliseconds since the Unix epoch.
pub type Ms = u64;

/// Minimum number of successful probes from which an agent's baseline p95 is usable.
pub(crate) const MIN_BASELINE_PROBES: u64 = 30;

fn ms(duration: std::time::Duration) -> Ms {
    Ms::try_from(duration.as_millis()).unwrap_or(Ms::MAX)
}

#[cfg(test)]
mod tests;
