//! Passes what an agent reports about a probe to the mesh and the evaluator, in the right order.

use model::Outcome;

use super::Evaluator;
use super::addresses::{AddressReport, handle_addresses};
use super::input::{Details, handle_timing};
use super::recheck::ResultSigns;
use crate::excuse::{Canaries, HostFacts};
use crate::mesh::self_test::examine;
use crate::stages::confirmations::quota::StatedQuota;
use crate::stages::evidence::{Path, Timing};
use crate::stages::rules::era::EraReport;
use crate::transition::lateness::is_late;
use crate::{Mesh, Ms, Seen, SelfTest};

/// Everything that the engine learns from one probe.
///
/// It has no default, so that every simulation must supply a new field as the coordinator does.
#[derive(Debug, Clone)]
pub struct ProbeResult<'a> {
    /// The agent that ran the probe.
    pub agent: &'a str,
    /// The outcome, which is inconclusive if it has an [excuse](crate::Excuse::of_probe).
    pub seen: &'a Seen,
    /// The status of a failing response. `None` also for a 429 that states this client's quota.
    pub http_status: Option<u16>,
    /// What the agent reports about its own host.
    pub host: HostFacts,
    /// The addresses that the agent tried.
    pub addresses: AddressReport,
    /// What the probe reports about the protocol eras. `None` unless it succeeded in one.
    pub eras: Option<EraReport>,
    /// Where the probe spent its time, if that is known.
    pub timing: Option<Timing>,
    /// Whether the probe exists only because of a gate. It then changes no baseline.
    pub is_extra: bool,
    /// Whether the probe is a confirmation that omitted nothing, so that it can end a slowdown.
    pub is_complete: bool,
    /// Whether the probe made no call, and its outcome repeats the rate limit that paused the calls.
    pub are_calls_paused: bool,
    /// The request quota, if a response stated one.
    pub quota: Option<StatedQuota>,
    /// Whether the result is read from the store after a restart.
    pub is_replayed: bool,
}

/// Records the result of a probe and re-evaluates the verdict.
pub fn handle_result(evaluator: &mut Evaluator, mesh: &mut Mesh, result: ProbeResult<'_>, now: Ms) {
    let signs = ResultSigns::of(&result);
    let ProbeResult {
        agent,
        seen,
        http_status,
        mut host,
        addresses,
        eras,
        timing,
        is_extra,
        is_complete,
        are_calls_paused,
        quota,
        is_replayed,
    } = result;

    if host.canaries == Canaries::Unreported && is_late(seen, now) && !mesh.has_canaries(agent) {
        host.canaries = Canaries::Absent;
    }

    // A replayed failure is old, and must not affect the agent's current health.
    if !is_replayed && matches!(seen.outcome, Outcome::Failed(_)) {
        mesh.handle_failure(agent, &evaluator.policy().hosting, now);
    }

    let Some(index) = evaluator.witnesses.panel.find(agent) else {
        return;
    };
    evaluator.confirmations.record_quota(index, seen, quota);
    handle_addresses(evaluator, agent, seen, addresses, mesh, now);
    let ttl = evaluator.policy().ttl();
    let known_eras = &mut evaluator.memory.eras;
    known_eras.record(agent, eras.as_ref(), seen.began, ttl);

    // Probes in quick succession may end a symptom, but are too close together to establish one.
    let has_symptom = evaluator
        .results
        .paths
        .get(index)
        .is_some_and(Path::has_symptom);
    if let Some(timing) = timing
        && signs.is_timed
        && (!is_complete || has_symptom)
    {
        handle_timing(evaluator, agent, seen, timing, mesh);
    }
    evaluator.record_recheck(index, &signs);

    let details = Details {
        http_status: http_status.unwrap_or(0),
        host,
        are_calls_paused,
        timing,
        is_extra,
        is_complete,
    };
    evaluator.handle_probe(agent, seen, details, mesh, now);
}

/// The self-test that an agent ran after a failed probe.
#[derive(Debug, Clone, Copy)]
pub struct SelfTestResult<'a> {
    /// The agent.
    pub agent: &'a str,
    /// The sequence number of the failed probe.
    pub of_seq: u64,
    /// What the agent measured.
    pub test: &'a SelfTest,
    /// Whether the self-test is read from the store after a restart.
    pub is_replayed: bool,
}

/// Records a self-test and re-evaluates the verdict.
pub fn handle_self_test(
    evaluator: &mut Evaluator,
    mesh: &mut Mesh,
    result: SelfTestResult<'_>,
    now: Ms,
) {
    let (agent, of_seq) = (result.agent, result.of_seq);
    let examination = examine(mesh, agent, result.test);
    // A replayed or late self-test does not describe the agent's current health.
    if !result.is_replayed && evaluator.awaits(agent, of_seq) {
        mesh.attest(agent, result.test, now);
    }
    evaluator.handle_examination(agent, of_seq, examination, mesh, now);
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
