//! Passes what an agent reports about a probe to the mesh and the evaluator, in the right order.

use model::Outcome;

use super::Evaluator;
use super::addresses::{AddressReport, handle_addresses};
use super::input::handle_timing;
use crate::stages::evidence::Timing;
use crate::{Mesh, Ms, Seen};

/// Everything that the engine learns from one probe.
///
/// It has no default, so that every simulation must supply a new field as the coordinator does.
#[derive(Debug, Clone)]
pub struct ProbeResult<'a> {
    /// The agent that ran the probe.
    pub agent: &'a str,
    /// The outcome.
    pub seen: &'a Seen,
    /// The status of a failing response. `None` also for a 429 that states this client's quota.
    pub http_status: Option<u16>,
    /// The addresses that the agent tried.
    pub addresses: AddressReport,
    /// `None` for a gate's extra probe, which would skew the baselines. That of a confirmation is ignored.
    pub timing: Option<Timing>,
    /// Whether the result is read from the store after a restart.
    pub is_replayed: bool,
}

/// Records the result of a probe and re-evaluates the verdict.
pub fn handle_result(evaluator: &mut Evaluator, mesh: &mut Mesh, result: ProbeResult<'_>, now: Ms) {
    let ProbeResult {
        agent,
        seen,
        http_status,
        addresses,
        timing,
        is_replayed,
    } = result;

    // A replayed failure is old, and must not affect the agent's current health.
    if !is_replayed && matches!(seen.outcome, Outcome::Failed(_)) {
        mesh.handle_failure(agent, &evaluator.policy().hosting, now);
    }

    handle_addresses(evaluator, agent, seen, addresses, mesh, now);
    if let Some(timing) = timing
        && seen.confirms.is_none()
    {
        handle_timing(evaluator, agent, seen, timing, mesh);
    }
    evaluator.handle_response(agent, seen, http_status.unwrap_or(0), mesh, now);
}

/// Records that a probe that started at `began` is still running.
pub fn handle_slow_probe(
    evaluator: &mut Evaluator,
    mesh: &mut Mesh,
    agent: &str,
    began: Ms,
    now: Ms,
) {
    // An agent whose probes hang at several hosting providers raises no more suspicions.
    mesh.handle_failure(agent, &evaluator.policy().hosting, now);
    evaluator.handle_slow(agent, began, mesh, now);
}
