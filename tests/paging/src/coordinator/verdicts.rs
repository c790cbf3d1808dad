//! Runs the evaluators and the mesh, as `status::monitor_states` and `control::replay` do.

use std::collections::VecDeque;

use alerting::{AgentState, Graces, Sight};
use model::verdict::Verdict;
use verdict::{
    Ask, Call, Evaluator, FindingList, Mesh, Policy, ProbeResult, SelfTestResult, Transition,
    Witness, finding_list, handle_result, handle_self_test, handle_slow_probe, has_lost_route,
    may_have_relapsed, overdue_evidence, removes_vote, restore_agent, unserved_since,
};

use super::Upload;
use crate::agents::{TOOL, has_failed, status};
use crate::truth::{Link, Obstacle, PROBE_TIMEOUT, Truth};
use crate::{Ms, SECOND};

/// The name, region and provider of each agent.
pub(super) const AGENTS: [(&str, &str, &str); 4] = [
    ("eu-1", "eu", "a"),
    ("us-1", "us", "b"),
    ("ap-1", "ap", "c"),
    ("sa-1", "sa", "d"),
];

const AGENT_HEARTBEAT: Ms = 15 * SECOND;
const SILENCE_TIMEOUT: Ms = 47 * SECOND;

/// What the coordinator asks of a monitor's agents.
#[derive(Debug)]
pub(crate) enum Request {
    Confirm(usize, Ask),
    Pause(Ms),
}

/// The evaluator of one monitor, and what is stored about the monitor.
#[derive(Debug, Default)]
struct Entry {
    /// `None` if the monitor does not exist.
    evaluator: Option<Evaluator>,
    generation: u64,
    is_paused: bool,
    /// The results of this generation, each with its agent and its arrival.
    evidence: Vec<(usize, Upload, Ms)>,
    /// Newest first.
    transitions: Vec<Transition>,
}

#[derive(Debug)]
pub(super) struct Verdicts {
    mesh: Mesh,
    entries: Vec<Entry>,
    /// The deadline of each monitor's evaluator.
    due: Vec<Ms>,
    pub(super) requests: VecDeque<(usize, Request)>,
    pub(super) feed: VecDeque<(usize, Transition)>,
    names: Vec<String>,
    /// When each agent was last heard since the start.
    heard_at: [Option<Ms>; 4],
}

pub(super) fn hosting(truth: &Truth, index: usize) -> String {
    let domain = if truth.setup.shares_domain { 0 } else { index };
    format!("domain{domain}.example")
}

fn policy(truth: &Truth, index: usize) -> Policy {
    let monitor = &truth.monitors[index];
    let call = Call {
        tool: TOOL.to_owned(),
        is_repeatable: true,
    };
    Policy {
        calls: vec![call],
        span: monitor.span,
        holds_credential: matches!(
            monitor.obstacle,
            Some(Obstacle::EndedLogin | Obstacle::RejectedCredential)
        ),
        hosting: hosting(truth, index),
        ..Policy::new(truth.interval(), PROBE_TIMEOUT)
    }
}

fn panel(truth: &Truth, index: usize) -> Vec<Witness> {
    let is_probed = truth.monitors[index].is_probed();
    let agents = AGENTS.iter().take(truth.agents.len()).filter(|_| is_probed);
    let witness = |(agent, region, provider): &(&str, &str, &str)| Witness {
        agent: (*agent).to_owned(),
        region: (*region).to_owned(),
        provider: (*provider).to_owned(),
        ..Witness::default()
    };
    agents.map(witness).collect()
}

impl Verdicts {
    pub(super) fn new(truth: &Truth) -> Self {
        Self {
            mesh: Mesh::default(),
            entries: truth.monitors.iter().map(|_| Entry::default()).collect(),
            due: vec![Ms::MAX; truth.monitors.len()],
            requests: VecDeque::new(),
            feed: VecDeque::new(),
            heard_at: [None; 4],
            names: truth.monitors.iter().map(|it| it.name.clone()).collect(),
        }
    }

    /// Creates the evaluators, and replays the stored evidence and transitions.
    pub(super) fn start(&mut self, truth: &Truth, graces: &Graces, now: Ms) {
        (self.mesh, self.heard_at) = (Mesh::default(), [None; 4]);
        for (agent, ..) in &AGENTS[..truth.agents.len()] {
            restore_agent(&mut self.mesh, agent, graces.absence(agent), now);
        }
        for (index, monitor) in truth.monitors.iter().enumerate().filter(|it| it.1.exists) {
            let entry = &mut self.entries[index];
            let mut evaluator = Evaluator::new(policy(truth, index), now);
            evaluator.assign(panel(truth, index), now);
            evaluator.handle_maintenance(monitor.in_maintenance, now);
            evaluator.begin_replay();
            for (agent, upload, at) in &entry.evidence {
                let seen = &upload.seen;
                let agent = AGENTS[*agent].0;
                handle_result(
                    &mut evaluator,
                    &mut self.mesh,
                    agent,
                    result(upload, true),
                    *at,
                );
                if has_failed(seen) {
                    let test = self_test(agent, upload, true);
                    handle_self_test(&mut evaluator, &mut self.mesh, test, *at);
                }
            }
            evaluator.end_replay(&entry.transitions, now);
            (entry.evaluator, entry.generation) = (Some(evaluator), monitor.generation);
            self.collect(index);
        }
    }

    pub(super) fn handle_monitor(&mut self, truth: &Truth, index: usize, now: Ms) {
        let (monitor, entry) = (&truth.monitors[index], &mut self.entries[index]);
        if !monitor.exists {
            if let Some(mut evaluator) = std::mem::take(entry).evaluator {
                evaluator.leave(&monitor.name, &mut self.mesh);
            }
            self.due[index] = Ms::MAX;
            return;
        }
        let new = || Evaluator::new(policy(truth, index), now);
        let evaluator = entry.evaluator.get_or_insert_with(new);
        if std::mem::replace(&mut entry.generation, monitor.generation) != monitor.generation {
            evaluator.handle_policy(policy(truth, index), now);
            entry.evidence.clear();
        }
        entry.is_paused = monitor.is_paused;
        if let Some(transition) = verdict::pause(evaluator, monitor.is_paused, now) {
            entry.transitions.insert(0, transition.clone());
            self.feed.push_back((index, transition));
        }
        evaluator.assign(panel(truth, index), now);
        evaluator.handle_maintenance(monitor.in_maintenance, now);
        self.collect(index);
    }

    /// Calls the evaluator of a monitor that is being probed, and collects its output.
    fn evaluate(&mut self, index: usize, call: impl FnOnce(&mut Evaluator, &mut Mesh)) {
        let entry = &mut self.entries[index];
        if let Some(evaluator) = entry.evaluator.as_mut().filter(|_| !entry.is_paused) {
            call(evaluator, &mut self.mesh);
            self.collect(index);
        }
    }

    fn collect(&mut self, index: usize) {
        let entry = &mut self.entries[index];
        let Some(evaluator) = &mut entry.evaluator else {
            return;
        };
        while let Some(transition) = evaluator.poll_transition() {
            entry.transitions.insert(0, transition.clone());
            self.feed.push_back((index, transition));
        }
        while let Some(ask) = evaluator.poll_ask() {
            let agent = AGENTS.iter().position(|it| it.0 == ask.agent);
            let request = Request::Confirm(agent.expect("only agents are asked"), ask);
            self.requests.push_back((index, request));
        }
        while let Some(pause) = evaluator.poll_hold() {
            self.requests.push_back((index, Request::Pause(pause)));
        }
        evaluator.tell(&self.names[index], &mut self.mesh);
        self.due[index] = if entry.is_paused {
            Ms::MAX
        } else {
            evaluator.poll_timeout()
        };
    }

    pub(super) fn handle_hello(&mut self, agent: usize, now: Ms) {
        let canaries = ["one", "two", "three"].map(str::to_owned).into();
        self.mesh.handle_hello(AGENTS[agent].0, canaries, now);
        self.heard_at[agent] = Some(now);
    }

    pub(super) fn quarantine(&mut self, agent: usize, now: Ms) {
        self.mesh.handle_quarantine(AGENTS[agent].0, true, now);
    }

    pub(super) fn handle_held(&mut self, index: usize, agent: usize, is_limited: bool, now: Ms) {
        self.evaluate(index, |evaluator, mesh| {
            evaluator.handle_held(AGENTS[agent].0, is_limited, now, mesh, now);
        });
    }

    pub(super) fn handle_slow(&mut self, index: usize, agent: usize, began: Ms, now: Ms) {
        self.evaluate(index, |evaluator, mesh| {
            handle_slow_probe(evaluator, mesh, AGENTS[agent].0, began, now);
        });
    }

    pub(super) fn handle_result(&mut self, index: usize, agent: usize, upload: Upload, now: Ms) {
        let (name, seen) = (AGENTS[agent].0, &upload.seen);
        self.evaluate(index, |evaluator, mesh| {
            handle_result(evaluator, mesh, name, result(&upload, false), now);
            if has_failed(seen) {
                handle_self_test(evaluator, mesh, self_test(name, &upload, false), now);
            }
        });
        self.entries[index].evidence.push((agent, upload, now));
    }

    /// Applies the agents' heartbeats, and evaluates every monitor if an agent's health changed.
    pub(super) fn tick(&mut self, truth: &Truth, now: Ms) {
        for (agent, link) in truth.agents.iter().enumerate() {
            if *link == Link::Connected && now.is_multiple_of(AGENT_HEARTBEAT) {
                let test = truth.hosts[agent].self_test(truth.agents.len(), now);
                self.mesh.handle_heartbeat(AGENTS[agent].0, now, test, now);
                self.heard_at[agent] = Some(now);
            }
        }
        self.mesh.handle_timeout(now);
        if std::iter::from_fn(|| self.mesh.poll_change()).count() > 0 {
            for due in self.due.iter_mut().filter(|due| **due != Ms::MAX) {
                *due = now;
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Ms {
        self.due.iter().copied().min().unwrap_or(Ms::MAX)
    }

    pub(super) fn handle_timeout(&mut self, now: Ms) {
        for index in 0..self.due.len() {
            if self.due[index] <= now {
                self.evaluate(index, |evaluator, mesh| evaluator.handle_timeout(mesh, now));
                self.due[index] = self.due[index].max(now + 1);
            }
        }
    }

    pub(super) fn verdict(&self, index: usize) -> Option<Verdict> {
        self.standing(index).map(|(verdict, _)| verdict)
    }

    /// Returns a monitor's verdict and its start.
    pub(super) fn standing(&self, index: usize) -> Option<(Verdict, Ms)> {
        let standing = self.entries[index].evaluator.as_ref()?.standing();
        Some((standing.verdict, standing.since))
    }

    pub(super) fn findings(&self, index: usize) -> Option<FindingList> {
        let evaluator = self.entries[index].evaluator.as_ref()?;
        Some(finding_list(evaluator).cloned().unwrap_or_default())
    }

    pub(super) fn may_have_relapsed(&self, name: &str) -> bool {
        let index = self.names.iter().position(|known| known == name);
        let evaluator = index.and_then(|index| self.entries[index].evaluator.as_ref());
        evaluator.is_some_and(may_have_relapsed)
    }

    pub(super) fn sight(&self, index: usize, has_live_agent: bool) -> Option<Sight> {
        let evaluator = self.entries[index].evaluator.as_ref()?;
        Some(Sight {
            name: self.names[index].as_str().into(),
            has_live_agent,
            has_reporting_agent: has_live_agent,
            overdue: overdue_evidence(evaluator),
            unserved_since: unserved_since(evaluator),
            has_lost_route: has_lost_route(evaluator),
            is_loopback: false,
            was_never_allowed: false,
            was_never_supported: verdict::was_never_supported(evaluator),
        })
    }

    pub(super) fn evidence(&self, index: usize) -> impl Iterator<Item = (&str, &ProbeResult)> {
        self.entries[index]
            .evidence
            .iter()
            .map(|(agent, upload, _)| (AGENTS[*agent].0, &upload.seen))
    }

    /// Returns the number of a monitor's independent agents, and its quorum.
    pub(super) fn quorum(&self, index: usize) -> (u32, u32) {
        let evaluator = self.entries[index].evaluator.as_ref();
        evaluator.map_or((0, 0), |it| (it.panel().usual(), it.quorum()))
    }

    /// Returns a monitor's stored transitions, newest first.
    pub(super) fn transitions(&self, index: usize) -> &[Transition] {
        &self.entries[index].transitions
    }

    pub(super) fn agents(&self, truth: &Truth, now: Ms) -> Vec<AgentState> {
        let agents = truth.agents.iter().zip(AGENTS).zip(self.heard_at);
        Vec::from_iter(agents.map(|((link, (name, region, provider)), heard_at)| {
            let is_alive = heard_at.is_some_and(|at| now <= at + SILENCE_TIMEOUT);
            AgentState {
                name: name.into(),
                region: region.into(),
                provider: provider.into(),
                is_dns_failing: Some(false),
                fault: (self.mesh.fault(name), self.mesh.since(name)),
                is_connected: *link == Link::Connected,
                is_voting: is_alive && !self.mesh.fault(name).is_some_and(removes_vote),
            }
        }))
    }
}

/// Lists every field, so that the simulation must supply a new one as the coordinator does.
fn result(upload: &Upload, is_replayed: bool) -> ProbeResult {
    let seen = upload.seen.clone();
    ProbeResult {
        began: seen.began,
        seq: seen.seq,
        took: seen.took,
        outcome: seen.outcome,
        tool: seen.tool,
        confirms: seen.confirms,
        retry_after: seen.retry_after,
        is_browser_challenge: seen.is_browser_challenge,
        call_limit: seen.call_limit,
        edge: seen.edge,
        instance: seen.instance,
        server: seen.server,
        http_status: status(&upload.seen),
        host: upload.host,
        addresses: upload.measurements.addresses.clone(),
        eras: upload.eras.clone(),
        timing: Some(upload.measurements.timing),
        // A monitor has one call, so no earlier call can be mistaken for a success.
        are_calls_paused: false,
        quota: None,
        is_extra: false,
        is_complete: false,
        is_replayed,
    }
}

const fn self_test<'a>(
    agent: &'a str,
    upload: &'a Upload,
    is_replayed: bool,
) -> SelfTestResult<'a> {
    SelfTestResult {
        agent,
        of_seq: upload.seen.seq,
        test: &upload.self_test,
        is_replayed,
    }
}
