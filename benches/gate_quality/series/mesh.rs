//! Probes the server, records markers and runs gates, as a coordinator and its agents do.

use std::time::Duration;

use api_types::Time;
use api_types::deploys::{Deploy, DeployRequest};
use api_types::gate_evidence::Decision;
use api_types::gates::GateRequest;
use assessment::Downtime;
use deploy_gate::{
    BaselineReader, BreakingChange, History, Ms, Observation, PastProbe, Watch, marker_key,
    update_marker,
};
use model::Outcome;
use model::monitor::GateSpec;

use super::fleet::{Fleet, Probe};
use super::server::Server;

/// The defaults of a monitor, a gate and the coordinator.
const REGULAR_INTERVAL: Ms = 60_000;
const GATE_INTERVAL: Ms = 5000;
const RETENTION: Ms = 48 * 3_600_000;
/// The fingerprint of the list that lacks a tool.
const SHORTER_LIST: &str = "shorter";

/// What an agent's latest probes have shown.
#[derive(Debug, Clone, Copy, Default)]
struct Latest {
    failures_in_a_row: u32,
    lacks_tool: bool,
}

#[derive(Debug)]
pub(super) struct Mesh {
    pub(super) server: Server,
    pub(super) now: Ms,
    fleet: Fleet,
    history: History,
    probes: Vec<Probe>,
    latest: Vec<Latest>,
    /// The start of the next round of probes.
    next_round: Ms,
    outage_since: Option<Ms>,
    breaking_since: Option<Ms>,
}

impl Mesh {
    pub(super) fn new(server: Server, fleet: Fleet, now: Ms) -> Self {
        Self {
            latest: vec![Latest::default(); fleet.agents.len()],
            server,
            now,
            fleet,
            history: History::default(),
            probes: Vec::new(),
            next_round: now,
            outage_since: None,
            breaking_since: None,
        }
    }

    /// Runs the regular probes for some time.
    pub(super) fn wait(&mut self, duration: Ms) {
        self.now += duration;
        while self.next_round + GATE_INTERVAL <= self.now {
            self.run_round(self.next_round);
            self.next_round += REGULAR_INTERVAL;
        }
        self.next_round = self.next_round.max(self.now);
    }

    /// Returns the ID of the marker that the request records or updates.
    pub(super) fn mark(&mut self, request: DeployRequest) -> u64 {
        let repeated = self.history.repeated_marker(&request);
        let id = repeated.map(|marker| marker.id).unwrap_or_else(|| {
            let id = self.history.deploys.len() as u64 + 1;
            let mut marker = Deploy::new(id, Vec::new(), "", Time::from_unix_ms(self.now));
            marker.key = marker_key(&request).unwrap_or_default();
            self.history.deploys.push(marker);
            id
        });
        update_marker(&mut self.history.deploys[id as usize - 1], request);
        id
    }

    /// Runs a gate with the default rules. It is inconclusive if the team moves on after `patience`.
    pub(super) fn gate(&mut self, deploy: u64, patience: Ms) -> Decision {
        let mut watch = self.start_gate(deploy);
        let gives_up_at = self.now.saturating_add(patience);
        while watch.core.is_running() {
            let first = self.probes.len();
            self.run_round(self.now);
            self.now += GATE_INTERVAL;

            for (seq, probe) in (first as u64..).zip(&self.probes[first..]) {
                let agent = &self.fleet.agents[probe.agent].name;
                watch.handle_probe(
                    agent,
                    seq,
                    probe.started,
                    &probe.outcome,
                    probe.took,
                    self.now,
                );
                watch.handle_self_test(agent, seq);
                if let Some(version) = &probe.version {
                    watch.handle_version(agent, seq, version);
                }
            }
            if self.now >= gives_up_at {
                watch
                    .core
                    .interrupt("A later deploy has started.", self.now);
            }
            let mut seen = self.observe();
            if let Some(change) = &mut seen.breaking_change {
                change.is_new = watch.replaced_tool_lists().all(|list| list != SHORTER_LIST);
            }
            watch.tick(&seen, &self.history, self.now);
        }

        self.next_round = self.now;
        self.history.gates.push(watch.gate);
        watch.core.decision()
    }

    pub(super) fn has_promoted_latest(&self) -> bool {
        let latest = self.history.gates.last();
        latest.is_some_and(|gate| gate.decision == Decision::Promote)
    }

    fn start_gate(&self, deploy: u64) -> Watch {
        let monitor = "docs".parse().expect("a valid name");
        let mut request = GateRequest::new(monitor, GateSpec::default());
        request.deploy = Some(deploy);
        let started = self.history.new_gate(&request, self.now);
        let (mut gate, deployed) = started.expect("the deploy is the latest");
        gate.id = self.history.gates.len() as u64 + 1;
        let mut watch = Watch::start(
            gate,
            deployed,
            request.rules(),
            &self.history,
            &self.observe(),
        );

        let mut reader = BaselineReader::new(&self.history, &watch);
        while let Some(range) = reader.next_range() {
            let from = range.start.max(self.now.saturating_sub(RETENTION));
            let first = self.probes.partition_point(|probe| probe.started < from);
            let probes = self.probes[first..].iter();
            for probe in probes.take_while(|probe| probe.started < range.end) {
                let agent = &self.fleet.agents[probe.agent].name;
                if let Some(lacks_tool) = probe.lacks_tool {
                    let fingerprint = if lacks_tool { SHORTER_LIST } else { "pinned" };
                    reader.handle_tool_list(agent, probe.started, fingerprint);
                }
                reader.handle_probe(PastProbe {
                    agent,
                    started: probe.started,
                    outcome: &probe.outcome,
                    took: probe.took,
                    version: probe.version.as_deref(),
                    widgets: None,
                });
            }
        }
        watch.set_baseline(reader.finish());
        watch
    }

    fn observe(&self) -> Observation {
        Observation {
            agents: self.fleet.agents.clone(),
            interval: Some(Duration::from_millis(GATE_INTERVAL)),
            downtime: self.outage_since.map(|since| Downtime {
                since,
                lockout: None,
            }),
            breaking_change: self.breaking_since.map(|since| BreakingChange {
                since,
                ..BreakingChange::default()
            }),
            ..Observation::default()
        }
    }

    /// Runs one probe of each agent.
    fn run_round(&mut self, start: Ms) {
        let agents = self.latest.len();
        for agent in 0..agents {
            let started = start + GATE_INTERVAL * agent as Ms / agents as Ms;
            let probe = self.fleet.probe(agent, &self.server, started);
            self.update_status(&probe);
            self.probes.push(probe);
        }
    }

    /// Stands in for the verdict engine and the contract's tracker.
    fn update_status(&mut self, probe: &Probe) {
        let latest = &mut self.latest[probe.agent];
        latest.lacks_tool = probe.lacks_tool.unwrap_or(latest.lacks_tool);
        latest.failures_in_a_row = match probe.outcome {
            Outcome::Failed(_) => latest.failures_in_a_row + 1,
            Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. } => 0,
        };
        self.fleet.agents[probe.agent]
            .server_version
            .clone_from(&probe.version);

        let is_down = self.latest.iter().all(|agent| agent.failures_in_a_row >= 2);
        self.outage_since = is_down.then(|| self.outage_since.unwrap_or(probe.started));
        let lacks_tool = self.latest.iter().any(|agent| agent.lacks_tool);
        self.breaking_since = lacks_tool.then(|| self.breaking_since.unwrap_or(probe.started));
    }
}
