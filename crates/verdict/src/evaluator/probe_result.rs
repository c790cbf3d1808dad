//! Passes what an agent reports about a probe to the mesh and the evaluator, in the right order.

use model::report::ServerInfo;
use model::{CallLimit, Outcome};

use super::Evaluator;
use super::addresses::{AddressReport, handle_addresses};
use super::input::handle_timing;
use crate::excuse::{Canaries, HostFacts};
use crate::mesh::self_test::examine;
use crate::stages::confirmations::quota::StatedQuota;
use crate::stages::evidence::{Path, Timing};
use crate::stages::rules::era::EraReport;
use crate::transition::lateness::is_late;
use crate::{Mesh, Ms, SelfTest};

/// Everything that the engine learns from one probe.
#[derive(Debug, Clone)]
pub struct ProbeResult {
    /// Start of the probe.
    pub began: Ms,
    /// Sequence number, which links the result to its self-test.
    pub seq: u64,
    /// Time spent in the target and the network.
    pub took: Ms,
    /// The outcome, which is inconclusive if it has an [excuse](crate::Excuse::of_probe).
    pub outcome: Outcome,
    /// Name of the tool, if a tool call failed.
    pub tool: Option<String>,
    /// `None` for a scheduled probe. For a confirmation, whether it made the repeatable calls.
    pub confirms: Option<bool>,
    /// The pause that the target requested.
    pub retry_after: Option<Ms>,
    /// Whether a firewall refused the probe with a test that only a browser can pass.
    pub is_browser_challenge: bool,
    /// What a tool needs that the probe cannot do, if that is why `call.expected` has not passed.
    pub call_limit: Option<CallLimit>,
    /// The edge that responded: a resolved address, or a name taken from the response.
    pub edge: Option<String>,
    /// The server instance that responded, if the response identifies it.
    pub instance: Option<String>,
    /// The server's name and version. `None` if unchanged since this agent's previous result.
    pub server: Option<ServerInfo>,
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

impl ProbeResult {
    /// Returns whether the probe's timing is part of its agent's path.
    pub(super) const fn is_timed(&self) -> bool {
        self.is_complete || self.confirms.is_none() && !self.is_extra
    }
}

impl Default for ProbeResult {
    fn default() -> Self {
        Self {
            began: 0,
            seq: 0,
            took: 0,
            outcome: Outcome::Ok,
            tool: None,
            confirms: None,
            retry_after: None,
            is_browser_challenge: false,
            call_limit: None,
            edge: None,
            instance: None,
            server: None,
            http_status: None,
            host: HostFacts::default(),
            addresses: AddressReport::default(),
            eras: None,
            timing: None,
            is_extra: false,
            is_complete: false,
            are_calls_paused: false,
            quota: None,
            is_replayed: false,
        }
    }
}

/// Records the result of an agent's probe and re-evaluates the verdict.
pub fn handle_result(
    evaluator: &mut Evaluator,
    mesh: &mut Mesh,
    agent: &str,
    mut seen: ProbeResult,
    now: Ms,
) {
    if seen.host.canaries == Canaries::Unreported
        && is_late(&seen, now)
        && !mesh.has_canaries(agent)
    {
        seen.host.canaries = Canaries::Absent;
    }
    let seen = &seen;

    // A replayed failure is old, and must not affect the agent's current health.
    if !seen.is_replayed && matches!(seen.outcome, Outcome::Failed(_)) {
        mesh.handle_failure(agent, &evaluator.policy().hosting, now);
    }

    let Some(index) = evaluator.witnesses.panel.find(agent) else {
        return;
    };
    evaluator
        .confirmations
        .record_quota(index, seen, seen.quota);
    handle_addresses(evaluator, agent, seen, mesh, now);
    let ttl = evaluator.policy().ttl();
    let known_eras = &mut evaluator.memory.eras;
    known_eras.record(agent, seen.eras.as_ref(), seen.began, ttl);

    // Probes in quick succession may end a symptom, but are too close together to establish one.
    let has_symptom = evaluator
        .results
        .paths
        .get(index)
        .is_some_and(Path::has_symptom);
    if let Some(timing) = seen.timing
        && seen.is_timed()
        && (!seen.is_complete || has_symptom)
    {
        handle_timing(evaluator, agent, seen, timing, mesh);
    }
    evaluator.record_recheck(index, seen);
    evaluator.handle_outcome(agent, seen, mesh, now);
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
