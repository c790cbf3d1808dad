//! Records deploy markers and runs gates, as `deploys::{markers, start, runner}` do.

use std::time::Duration;

use api_types::Time;
use api_types::deploys::{Deploy, DeployKind, DeployRequest};
use api_types::gate_evidence::Decision;
use api_types::gates::GateRequest;
use assessment::{Downtime, excluded_agents};
use deploy_gate::{
    AgentState, BaselineReader, History, Interruption, Observation, PastProbe, Watch, gate_key,
    marker_key, update_marker,
};
use incident::Known;
use model::Period;
use model::monitor::{ErrorRateSpec, GateSpec};
use model::verdict::Verdict;
use verdict::ProbeResult;

use super::facts::Moment;
use super::store::reread;
use super::verdicts::{AGENTS, Verdicts};
use crate::history::Pipeline;
use crate::truth::{ARMED_FOR, GATE_INTERVAL, GATE_TIMEOUT, Link, OBSERVE_FOR, Truth, WARMUP};
use crate::{MINUTE, Ms, SECOND};

/// What a pipeline reads from a gate.
#[derive(Debug, Clone)]
pub(crate) struct GateAnswer {
    pub(crate) id: u64,
    /// `promote`, `rollback`, `inconclusive` or `pending`.
    pub(crate) decision: String,
    pub(crate) why: String,
    pub(crate) version_to_restore: Option<String>,
    /// The indices of the agents that the gate says it ignores.
    pub(crate) excluded: Vec<usize>,
}

/// The markers and gates of one monitor.
#[derive(Debug, Default)]
pub(super) struct Gates {
    history: History,
    running: Vec<Watch>,
}

fn answer(gate: &api_types::gates::Gate) -> GateAnswer {
    GateAnswer {
        id: gate.id,
        decision: gate.decision.to_string(),
        why: gate.why.clone(),
        excluded: (0..AGENTS.len())
            .filter(|at| gate.excluded_agents.iter().any(|it| it == AGENTS[*at].0))
            .collect(),
        version_to_restore: gate.last_promoted_version.clone(),
    }
}

/// Returns rules that need few probes, so that several releases fit into a history.
fn rules(is_armed: bool) -> GateSpec {
    let period = |duration| Some(Period::seconds(duration / SECOND));
    let mut rules = GateSpec::default();
    (rules.warmup, rules.observe) = (period(WARMUP), period(OBSERVE_FOR));
    (rules.interval, rules.timeout) = (period(GATE_INTERVAL), period(GATE_TIMEOUT));
    rules.armed_for = period(ARMED_FOR).filter(|_| is_armed);
    rules.error_rate = Some(ErrorRateSpec {
        acceptable: 0.05,
        limit: 0.3,
    });
    rules
}

fn observe(truth: &Truth, verdicts: &Verdicts, index: usize, deployed: Ms, now: Ms) -> Observation {
    let monitor = &truth.monitors[index];
    let state = |((link, absence), (name, region, provider)): ((&Link, Ms), (&str, &str, &str))| {
        AgentState {
            name: name.to_owned(),
            region: region.to_owned(),
            provider: provider.to_owned(),
            is_connected: *link == Link::Connected,
            may_vote: true,
            absent_since: (absence > 0).then(|| now - absence),
            server_version: None,
        }
    };
    let past = verdicts.transitions(index);
    let access = past
        .first()
        .map(|it| Moment(truth, verdicts, now).access(&monitor.name, it, Known::default()));
    let standing = verdicts.standing(index);
    let since = |verdict| standing.filter(|it| it.0 == verdict).map(|it| it.1);
    Observation {
        agents: truth
            .agents
            .iter()
            .zip(truth.absences)
            .zip(AGENTS)
            .map(state)
            .collect(),
        interval: Some(Duration::from_millis(GATE_INTERVAL)),
        interruption: match since(Verdict::Maintenance) {
            _ if !monitor.exists => Some(Interruption::Deleted),
            _ if monitor.is_paused => Some(Interruption::Paused),
            since => since.map(|_| Interruption::Maintenance),
        },
        downtime: access.and_then(|it| Downtime::of(past, &it, deployed)),
        ..Observation::default()
    }
}

impl Gates {
    pub(super) const fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    pub(super) fn restart(&mut self, now: Ms) {
        for watch in &mut self.running {
            *watch = reread(watch);
            watch.resume(now);
        }
    }

    /// Records a marker for a version, and returns its ID.
    pub(super) fn mark(&mut self, version: &str, kind: DeployKind, now: Ms) -> u64 {
        let request = DeployRequest {
            version: Some(version.to_owned()),
            kind: Some(kind),
            ..DeployRequest::default()
        };
        self.record(request, now)
    }

    fn record(&mut self, request: DeployRequest, now: Ms) -> u64 {
        let repeated = self.history.repeated_marker(&request).map(|it| it.id);
        let id = repeated.unwrap_or_else(|| {
            let id = self.history.deploys.len() as u64 + 1;
            let at = request.at.unwrap_or(Time::from_unix_ms(now));
            let mut marker = Deploy::new(id, Vec::new(), "", at);
            marker.key = marker_key(&request).expect("every request has a version");
            self.history.deploys.push(marker);
            id
        });
        update_marker(&mut self.history.deploys[id as usize - 1], request);
        id
    }

    /// Makes a pipeline's requests for the monitor's newest release. Returns `None` if it is refused.
    pub(super) fn release(
        &mut self,
        truth: &Truth,
        verdicts: &Verdicts,
        index: usize,
        pipeline: Pipeline,
        now: Ms,
    ) -> Option<GateAnswer> {
        let monitor = &truth.monitors[index];
        let (version, number) = (monitor.releases.last()?, monitor.releases.len());
        let name = monitor.name.parse().expect("a valid name");
        let mut request = GateRequest::new(name, rules(number % 2 == 0));
        let marker = DeployRequest {
            version: Some(version.clone()),
            revision: (pipeline == Pipeline::Latest).then(|| format!("r{number}")),
            at: (pipeline == Pipeline::Backdated).then(|| Time::from_unix_ms(now - 10 * MINUTE)),
            ..DeployRequest::default()
        };
        let deploy = (pipeline != Pipeline::Unmarked).then(|| self.record(marker, now));
        match pipeline {
            Pipeline::Numbered | Pipeline::Backdated | Pipeline::Retrying => {
                request.deploy = deploy;
            }
            Pipeline::Latest | Pipeline::Unmarked => request.version = Some(version.clone()),
            Pipeline::Anonymous => {}
        }
        let key = gate_key(&request);
        let known = self.history.gates.iter().rfind(|it| it.key == key);
        if let Some(gate) = known.filter(|it| self.history.repeats_gate(it, &request, now)) {
            return Some(answer(gate));
        }
        let (mut gate, deployed_ms) = self.history.new_gate(&request, now).ok()?;
        gate.id = self.history.gates.len() as u64 + 1;
        gate.rules = request.rules().into();
        gate.excluded_agents = excluded_agents(verdicts.transitions(index), deployed_ms);
        let seen = observe(truth, verdicts, index, deployed_ms, now);
        let mut watch = Watch::start(gate, deployed_ms, request.rules(), &self.history, &seen);
        let mut reader = BaselineReader::new(&self.history, &watch);
        while reader.next_range().is_some() {
            for (agent, seen) in verdicts.evidence(index) {
                reader.handle_probe(PastProbe {
                    agent,
                    started: seen.began,
                    outcome: &seen.outcome,
                    took: Duration::ZERO,
                    version: None,
                    widgets: None,
                });
            }
        }
        // The histories judge no release by its latency.
        watch.set_baseline(reader.finish().without_latencies());
        self.history.gates.push(watch.gate.clone());
        self.running.push(watch);
        self.history.gates.last().map(answer)
    }

    pub(super) fn handle_result(&mut self, agent: usize, seen: &ProbeResult, now: Ms) {
        let (agent, took) = (AGENTS[agent].0, Duration::from_millis(seen.took));
        for watch in self.running.iter_mut().filter(|_| seen.confirms.is_none()) {
            watch.handle_probe(agent, seen.seq, seen.began, &seen.outcome, took, now);
            watch.handle_self_test(agent, seen.seq);
        }
    }

    /// Advances the running gates, and returns those whose decision has changed.
    pub(super) fn tick(
        &mut self,
        truth: &Truth,
        verdicts: &Verdicts,
        index: usize,
        now: Ms,
    ) -> Vec<GateAnswer> {
        let mut decided = Vec::new();
        for watch in &mut self.running {
            let before = watch.gate.decision.clone();
            watch.tick(
                &observe(truth, verdicts, index, watch.deployed_ms, now),
                &self.history,
                now,
            );
            if watch.gate.decision != before && watch.gate.decision != Decision::Pending {
                watch.gate.last_promoted_version = self.history.version_to_restore(&watch.gate);
                decided.push(answer(&watch.gate));
            }
            self.history.gates[watch.gate.id as usize - 1].clone_from(&watch.gate);
        }
        self.running.retain(|it| it.core.is_running());
        decided
    }
}
