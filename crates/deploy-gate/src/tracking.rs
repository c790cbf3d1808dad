//! The decisions around a [`Gate`]. [`History`] tells a monitor's releases apart, and
//! [`Watch`] turns what the coordinator sees into the evidence of one gate.

mod baseline;
mod findings;
mod handover;
mod harms;
mod history;
mod observation;
mod queue;
mod refusals;
mod requests;
mod restore;
mod staleness;
mod watch;
mod widgets;

pub use baseline::{Baseline, BaselineReader, PastProbe};
pub use history::History;
pub use observation::{AgentState, BreakingChange, Interruption, Observation};
pub use requests::{NotRunning, gate_key, marker_key, update_marker};
pub use staleness::{Present, Repeat};
pub use watch::Watch;

use crate::agent::has_independent_pair;
use crate::{Agent, Gate, Ms};

/// Lets a gate decide on weak evidence if its monitor is not strict and has no independent
/// witnesses.
pub fn set_fleet(gate: &mut Gate, assigned: &[Agent], is_strict: bool) {
    let agents = assigned.iter().chain(gate.agents.iter().map(|p| &p.agent));
    gate.is_weak = !is_strict && !assigned.is_empty() && !has_independent_pair(agents);
}

fn unix_ms(time: api_types::Time) -> Ms {
    Ms::try_from(time.0.as_millisecond()).unwrap_or(0)
}

#[cfg(test)]
mod tests;
