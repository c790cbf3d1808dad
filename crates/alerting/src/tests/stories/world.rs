//! Joins evaluators, the tracker and the outbox in virtual time, with probes every minute.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use api_types::incidents::{Incident, IncidentDeploy};
use api_types::member_facts::MonitorEdit;
use assessment::internal::{Credential, access};
use incident::internal::{Engine, Known};
use incident::{MINUTE, MonitorInfo, Ms, Write};
use model::MonitorOptions;
use resource::{Resource, ResourceSet};
use serde_json::{from_value, json};
use verdict::internal::{ProbeResult, finding_list, handle_result};
use verdict::{Evaluator, Mesh, Policy, SelfTest, Transition, Witness};

use super::agent::{Network, Prober};
use crate::internal::{
    AgentState, Diagnosis, Facts, Findings, Logins, MonitorState, NetworkState, Pager, PeerPath,
    Tracker,
};
use crate::tests::{Answer, START};

/// Returns a number below 100 that depends only on `input`.
pub(super) fn roll(input: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    input.hash(&mut hasher);
    hasher.finish() % 100
}

/// The monitors `m0`, `m1` and so on, each under its own domain.
pub(super) struct Fleet {
    /// Named `REGION-PROVIDER`.
    agents: &'static [&'static str],
    evaluators: BTreeMap<String, Evaluator>,
    pub(super) options: MonitorOptions,
    pub(super) credential: Credential,
    pub(super) logins: Logins,
    pub(super) edit: Option<MonitorEdit>,
    /// The transitions of a single monitor with a credential, newest first.
    past: Vec<Transition>,
    /// The start of each successful probe.
    successes: Vec<Ms>,
    pub(super) now: Ms,
}

fn info(name: &str) -> MonitorInfo {
    MonitorInfo {
        hosting: format!("{name}.example"),
        ..MonitorInfo::default()
    }
}

impl Facts<()> for Fleet {
    fn now(&self) -> Ms {
        self.now
    }
    fn state(&self, name: &str) -> Option<MonitorState> {
        Some(MonitorState {
            generation: 0,
            is_paused: false,
            verdict: self.evaluators.get(name)?.standing().verdict,
        })
    }
    fn has_slo(&self, _: &str) -> bool {
        false
    }
    fn location(&self, agent: &str) -> Option<(String, String)> {
        agent
            .split_once('-')
            .map(|(region, provider)| (region.into(), provider.into()))
    }
    fn monitor_count(&self, _: &str) -> Option<usize> {
        Some(self.evaluators.len())
    }
    fn options(&self, _: &str) -> MonitorOptions {
        self.options.clone()
    }
    async fn monitor_info(&self, name: &str) -> Answer<MonitorInfo> {
        Ok(Some(info(name)))
    }
    async fn latest_deploy(&self, _: &str, _: Ms) -> Answer<IncidentDeploy> {
        Ok(None)
    }
    async fn obstacles(&self, _: &str) -> Answer<String> {
        Ok(None)
    }
    async fn latest_transition(&self, _: &str) -> Answer<Transition> {
        Ok(self.past.first().cloned())
    }
    fn latest_edit(&self, _: &str, _: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        self.edit.clone()
    }
    async fn has_succeeded(&self, _: &str, period: Range<Ms>) -> bool {
        self.successes.iter().any(|at| period.contains(at))
    }
    async fn diagnose(&self, name: &str, transition: &Transition, _: Known) -> Answer<Diagnosis> {
        Ok(Some(Diagnosis {
            monitor: info(name),
            access: access(transition, &self.past, self.credential.clone(), false),
            cause: None,
            issuer: None,
            era: None,
        }))
    }
}

/// Returns the network for a monitor, an agent and a second. Faults begin at second 0.
type Plan = Box<dyn Fn(usize, usize, i64) -> Network>;

const WARM_UP: i64 = 600;

pub(super) struct World {
    pub(super) fleet: Fleet,
    plan: Plan,
    seed: u64,
    second: i64,
    mesh: Mesh,
    probers: BTreeMap<(usize, usize), Prober>,
    pub(super) pings: Vec<PeerPath>,
    tracker: Tracker,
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

impl World {
    pub(super) fn new(
        agents: &'static [&'static str],
        monitors: usize,
        seed: u64,
        plan: impl Fn(usize, usize, i64) -> Network + 'static,
    ) -> Self {
        let mut fleet = Fleet {
            agents,
            evaluators: BTreeMap::new(),
            options: MonitorOptions::default(),
            credential: Credential::Absent,
            logins: Logins::default(),
            edit: None,
            past: Vec::new(),
            successes: Vec::new(),
            now: START,
        };
        let panel = Vec::from_iter(agents.iter().map(|agent| {
            let (region, provider) = fleet.location(agent).unwrap();
            Witness {
                agent: (*agent).into(),
                region,
                provider,
                ..Witness::default()
            }
        }));
        for number in 0..monitors {
            let mut evaluator = Evaluator::new(Policy::new(MINUTE, 10_000), START);
            evaluator.assign(panel.clone(), START);
            fleet.evaluators.insert(format!("m{number}"), evaluator);
        }

        let mut resources = ResourceSet::default();
        let spec = json!({ "type": "slack", "url": "https://hooks.example.com/team" });
        let channel = Resource::new("team", from_value(spec).unwrap(), START);
        resources.channels.insert("team".into(), channel.into());
        let resources = Arc::new(resources);

        Self {
            fleet,
            plan: Box::new(plan),
            seed,
            second: -WARM_UP,
            mesh: Mesh::default(),
            probers: BTreeMap::new(),
            pings: Vec::new(),
            tracker: Tracker::default(),
            pager: Pager::new(Arc::clone(&resources), None),
            resources,
            incidents: BTreeMap::new(),
            messages: Vec::new(),
            log: format!("{agents:?}, {monitors} monitors, seed {seed}\n"),
        }
    }

    pub(super) fn run_until(&mut self, second: i64) -> &mut Self {
        while self.second < second {
            self.second += 1;
            self.fleet.now += 1000;
            self.tracker
                .handle_resources(Arc::clone(&self.resources), self.fleet.now);

            for (name, transition) in self.probe() {
                if self.fleet.credential != Credential::Absent {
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

    fn probe(&mut self) -> Vec<(String, Transition)> {
        let now = self.fleet.now;
        let test = SelfTest {
            asked: 0b111,
            answered: 0b111,
            ..SelfTest::default()
        };
        for agent in self.fleet.agents.iter().filter(|_| self.second % 15 == 0) {
            self.mesh.handle_heartbeat(agent, now, test, now);
        }

        let mut transitions = Vec::new();
        for (monitor, (name, evaluator)) in self.fleet.evaluators.iter_mut().enumerate() {
            if evaluator.poll_timeout() <= now {
                evaluator.handle_timeout(&self.mesh, now);
            }
            let asks = Vec::from_iter(std::iter::from_fn(|| evaluator.poll_ask()));
            for (index, agent) in self.fleet.agents.iter().enumerate() {
                let network = (self.plan)(monitor, index, self.second);
                let prober = self.probers.entry((monitor, index)).or_default();
                prober.check(&network, now);

                let slot =
                    self.seed * 17 + (monitor * 23 + index * 60 / self.fleet.agents.len()) as u64;
                let is_scheduled = now / 1000 % 60 == slot % 60;
                if !is_scheduled && asks.iter().all(|ask| ask.agent != *agent) {
                    continue;
                }

                let (seen, addresses) =
                    prober.probe(&network, (!is_scheduled).then_some(false), now);
                let result = ProbeResult {
                    agent,
                    seen: &seen,
                    http_status: None,
                    addresses,
                    timing: Some(network.timing()),
                    is_replayed: false,
                };
                handle_result(evaluator, &mut self.mesh, result, now);
                if seen.outcome.reason().is_some() {
                    let attested = self.mesh.attest(agent, &test, now);
                    evaluator.handle_attestation(agent, seen.seq, attested, &self.mesh, now);
                } else {
                    self.fleet.successes.push(now);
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
                hosting: info(name).hosting,
            };
            findings.inputs.network.insert(name.clone(), state);
        }

        run(self.tracker.handle_scan(&self.fleet, findings));
        self.tracker.handle_timeout(START, self.fleet.now);
    }

    fn notify(&mut self) {
        let now = self.fleet.now;
        let mut changed = Vec::new();
        for write in self.tracker.engine.take_writes() {
            if let Write::Header { header, .. } = write
                && let Some(record) = self.tracker.engine.record(header.id)
            {
                let detail = record.render_detail(|_| true);
                self.incidents.insert(header.id, detail.incident.clone());
                changed.push((header.id, Some(detail)));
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
                .push((headline, notify::internal::plain_text(&dispatch)));

            let mut accept = |_: &str, _: &serde_json::Value| Some((200, None));
            let attempt = notify::internal::attempt(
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
