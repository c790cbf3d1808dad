//! Joins evaluators, the tracker and the outbox in virtual time, by default with probes every minute.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use api_types::failures::IncidentFailure;
use api_types::incidents::Incident;
use incident::{Engine, Ms, Write};
use resource::{Resource, ResourceSet};
use serde_json::{from_value, json};
use verdict::{Mesh, ProbeResult, SelfTest, Transition, finding_list, handle_result};

use super::agent::{Link, Network, Prober};
use super::fleet::Fleet;
use crate::tests::START;
use crate::{AgentState, Facts, Findings, NetworkState, Pager, PeerPath, Tracker};

/// Returns a number below 100 that depends only on `input`.
pub(super) fn roll(input: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    input.hash(&mut hasher);
    hasher.finish() % 100
}

/// Returns the network for a monitor, an agent and a second. Faults begin at second 0.
type Plan = Box<dyn Fn(usize, usize, i64) -> Network>;

const WARM_UP: i64 = 600;

pub(super) struct World {
    pub(super) fleet: Fleet,
    plan: Plan,
    seed: u64,
    /// The time between an agent's probes, in seconds.
    interval: u64,
    second: i64,
    mesh: Mesh,
    probers: BTreeMap<(usize, usize), Prober>,
    pub(super) pings: Vec<PeerPath>,
    /// Adds to what each scan finds. It receives the second of the story and the time.
    pub(super) find: fn(&mut Findings, i64, Ms),
    /// The failures that incidents keep.
    pub(super) failures: Vec<IncidentFailure>,
    pub(super) tracker: Tracker,
    pager: Pager,
    resources: Arc<ResourceSet>,
    pub(super) incidents: BTreeMap<u64, Incident>,
    /// The first line and the text of each message.
    pub(super) messages: Vec<(String, String)>,
    /// The first monitor's verdicts and all messages, for a failed assertion.
    pub(super) log: String,
}

fn run(future: impl Future<Output = Result<(), ()>>) {
    let polled = std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop()));
    assert_eq!(polled, Poll::Ready(Ok(())));
}

fn self_test() -> SelfTest {
    SelfTest {
        asked: 0b111,
        answered: 0b111,
        ..SelfTest::default()
    }
}

impl World {
    pub(super) fn new(
        agents: &'static [&'static str],
        monitors: usize,
        seed: u64,
        plan: impl Fn(usize, usize, i64) -> Network + 'static,
    ) -> Self {
        let mut resources = ResourceSet::default();
        let spec = json!({ "type": "slack", "url": "https://hooks.example.com/team" });
        let channel = Resource::new("team", from_value(spec).unwrap(), START);
        resources.channels.insert("team".into(), channel.into());
        let resources = Arc::new(resources);

        Self {
            fleet: Fleet::new(agents, monitors),
            plan: Box::new(plan),
            seed,
            interval: 60,
            second: -WARM_UP,
            mesh: Mesh::default(),
            probers: BTreeMap::new(),
            pings: Vec::new(),
            find: |_, _, _| (),
            failures: Vec::new(),
            tracker: Tracker::default(),
            pager: Pager::new(Arc::clone(&resources), Some("https://parallax.example.com")),
            resources,
            incidents: BTreeMap::new(),
            messages: Vec::new(),
            log: format!("{agents:?}, {monitors} monitors, seed {seed}\n"),
        }
    }

    pub(super) fn with_interval(mut self, seconds: u64) -> Self {
        self.interval = seconds;
        for evaluator in self.fleet.evaluators.values_mut() {
            evaluator.handle_interval(seconds * 1000, START);
        }
        self
    }

    pub(super) fn with_call(mut self, tool: &str) -> Self {
        for evaluator in self.fleet.evaluators.values_mut() {
            let mut policy = evaluator.policy().clone();
            policy.calls.push(verdict::Call {
                tool: tool.to_owned(),
                is_repeatable: true,
            });
            let witnesses = evaluator.panel().witnesses().to_vec();
            *evaluator = verdict::Evaluator::new(policy, START);
            evaluator.assign(witnesses, START);
        }
        self
    }

    pub(super) fn run_until(&mut self, second: i64) -> &mut Self {
        while self.second < second {
            self.second += 1;
            self.fleet.now += 1000;
            self.tracker
                .handle_resources(Arc::clone(&self.resources), self.fleet.now);

            for (name, transition) in self.probe() {
                if self.fleet.evaluators.len() == 1 {
                    self.fleet.past.insert(0, transition.clone());
                }
                if name == "m0" {
                    self.log += &format!(
                        "{:5}   {} {:?}\n",
                        self.second, transition.verdict, transition.scope
                    );
                }
                run(self
                    .tracker
                    .handle_transition(&self.fleet, &name, &transition));
            }
            if self.second % 4 == 0 {
                self.scan();
                self.notify();
            }
        }
        self
    }

    /// Replaces the tracker with one that knows only the incidents.
    pub(super) fn restart_tracker(&mut self) -> &mut Self {
        let old = std::mem::take(&mut self.tracker).engine;
        self.tracker.engine = Engine::new(old.last_id());
        for record in old.records() {
            self.tracker.engine.restore(record.clone());
        }
        self
    }

    /// Sends the heartbeats that are due. Returns whether the health of an agent has changed.
    fn update_mesh(&mut self) -> bool {
        let now = self.fleet.now;
        for (index, agent) in self.fleet.agents.iter().enumerate() {
            if self.second % 15 == 0 && (self.plan)(0, index, self.second).link == Link::Up {
                self.mesh.handle_heartbeat(agent, now, self_test(), now);
            }
        }
        self.mesh.handle_timeout(now);
        std::iter::from_fn(|| self.mesh.poll_change()).count() > 0
    }

    fn probe(&mut self) -> Vec<(String, Transition)> {
        let now = self.fleet.now;
        let has_mesh_changed = self.update_mesh();

        let mut transitions = Vec::new();
        for (monitor, (name, evaluator)) in self.fleet.evaluators.iter_mut().enumerate() {
            if has_mesh_changed || evaluator.poll_timeout() <= now {
                evaluator.handle_timeout(&self.mesh, now);
            }
            let asks = Vec::from_iter(std::iter::from_fn(|| evaluator.poll_ask()));
            for (index, agent) in self.fleet.agents.iter().enumerate() {
                let network = (self.plan)(monitor, index, self.second);
                let prober = self.probers.entry((monitor, index)).or_default();
                prober.check(&network, now);

                let slot =
                    self.seed * 17 + (monitor * 23 + index * 60 / self.fleet.agents.len()) as u64;
                let is_scheduled = now / 1000 % self.interval == slot % self.interval;
                let ask = asks.iter().find(|ask| ask.agent == *agent);
                if is_scheduled && network.link != Link::Dead
                    || ask.is_some() && network.link == Link::Up
                {
                    let confirms = ask.filter(|_| !is_scheduled).map(|ask| ask.with_calls);
                    let result = prober.probe(&network, confirms, now);
                    prober.backlog.push(result);
                }
                if network.link != Link::Up {
                    continue;
                }

                for (seen, addresses) in prober.backlog.drain(..) {
                    let result = ProbeResult {
                        addresses,
                        timing: Some(network.timing()),
                        ..seen.clone()
                    };
                    self.mesh.handle_heard(agent, now);
                    handle_result(evaluator, &mut self.mesh, agent, result, now);
                    if seen.outcome.reason().is_some() {
                        let attested = self.mesh.attest(agent, &self_test(), now);
                        evaluator.handle_attestation(agent, seen.seq, attested, &self.mesh, now);
                    } else {
                        self.fleet.successes.push(seen.began);
                    }
                }
            }
            transitions.extend(std::iter::from_fn(|| {
                Some((name.clone(), evaluator.poll_transition()?))
            }));
        }
        transitions
    }

    fn scan(&mut self) {
        let agents = self.fleet.agents.iter().map(|agent| {
            let (region, provider) = self.fleet.location(agent).unwrap();
            AgentState {
                name: (*agent).into(),
                region,
                provider,
                fault: (None, None),
                is_connected: true,
                is_voting: true,
                is_dns_failing: Some(false),
            }
        });
        let mut findings = Findings::default();
        findings.add_agents(agents.collect(), self.pings.clone());
        findings.logins = self.fleet.logins.clone();
        for (name, evaluator) in &self.fleet.evaluators {
            let state = NetworkState {
                findings: finding_list(evaluator).cloned().unwrap_or_default(),
                hosting: self.fleet.info(name).hosting,
            };
            findings.inputs.network.insert(name.clone(), state);
            let list = self.fleet.tool_list.clone();
            findings
                .inputs
                .contracts
                .extend(list.map(|list| (name.clone(), list)));
        }

        (self.find)(&mut findings, self.second, self.fleet.now);
        run(self.tracker.handle_scan(&self.fleet, findings));
        self.tracker.handle_timeout(START, self.fleet.now);
    }

    fn notify(&mut self) {
        let now = self.fleet.now;
        let mut changed = Vec::new();
        let engine = &mut self.tracker.engine;
        let current = engine
            .records()
            .map(|record| (record.header.id, record.clone()));
        self.fleet.stored.extend(current);
        for write in engine.take_writes() {
            // The engine has evicted an incident that is final.
            if let Write::Header { header, is_changed } = write
                && let Some(record) = engine
                    .record(header.id)
                    .or(self.fleet.stored.get(&header.id))
            {
                let mut detail = record.render_detail(|_| true);
                detail.failures.clone_from(&self.failures);
                self.incidents.insert(header.id, detail.incident.clone());
                changed.extend(is_changed.then_some((header.id, Some(detail))));
            }
        }
        self.pager
            .handle_incidents(changed, Some(&self.resources), now);

        let outbox = &mut self.pager.outbox;
        outbox.handle_timeout(now);
        for dispatch in outbox.poll_dispatch(u64::MAX, now) {
            let headline = dispatch.notification.headline();
            self.log += &format!("{:5} {headline}\n", self.second);
            self.messages
                .push((headline, notify::plain_text(&dispatch)));

            let mut accept = |_: &str, _: &serde_json::Value| Some((200, None));
            let attempt = notify::attempt(
                &dispatch.channel.spec,
                &dispatch.notification,
                &dispatch.state,
                now,
                &mut accept,
            );
            outbox.handle_attempt(&dispatch, attempt, 0.0, now);
        }
    }
}
