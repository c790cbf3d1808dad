//! Simulates one target and its agents in virtual time. Each test injects faults and checks the
//! resulting verdicts.

use model::report::ServerInfo;
use model::verdict::Flag;
use model::{CheckId, Failure, Outcome, Phase, Reason, RegionState, Step};
use proptest::prelude::*;

use super::*;
use crate::mesh::{Agreement, Attested, SelfTest};
use crate::stages::evidence::{Observation, SELF_TEST_TIMEOUT, Timing, Vote};
use crate::stages::view::{LevelTally, Onset, Tally};
use crate::types::MAX_PAUSE;
use crate::witness::Witness;
use crate::{AddressReport, ProbeResult, handle_result, handle_slow_probe};

mod addresses;
mod background_faults;
mod backoff;
mod causes;
mod confirm;
mod deploys;
mod episode_times;
mod eras;
mod few_witnesses;
mod findings;
mod flap;
mod invariants;
mod late;
mod load;
mod long_running;
mod many_targets;
mod misleading_evidence;
mod paging;
mod paths;
mod quota;
mod recheck;
mod recovery;
mod regressions;
mod restart;
mod rules;
mod shares;
mod singled_out;
mod slow_targets;
mod small_fleets;
mod spans;
mod user_policy;
mod waves;

const SECOND: Ms = 1000;
const INTERVAL: Ms = 10 * SECOND;
/// Four regions and four providers, with two agents in each region and at each provider.
const RING: [(&str, &str); 8] = [
    ("eu", "a"),
    ("eu", "b"),
    ("us", "b"),
    ("us", "c"),
    ("ap", "c"),
    ("ap", "d"),
    ("sa", "d"),
    ("sa", "a"),
];

/// What happens when an agent is due to probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behavior {
    Healthy,
    Refused,
    /// The request hangs until the probe times out.
    Hangs,
    Denied,
    Limited,
    /// The target responds with 503 and `Retry-After`.
    Unavailable,
    ToolFails,
    /// The agent's own network is down.
    Offline,
    /// The agent's host has no route to the target.
    Unrouted,
    /// The agent is not running.
    Dead,
    Slow,
    /// The probe succeeds after this many milliseconds.
    Takes(Ms),
    /// The probe succeeds, but violates these checks.
    Violates(&'static [CheckId]),
    /// The agent skips the slot because the origin rate-limited it.
    Paused,
    /// The agent skips the slot because the coordinator asked it to back off.
    BackedOff,
    /// The probe reaches the serial server.
    Struggles(slow_targets::Trouble),
}

impl Behavior {
    fn failing_tool(self) -> Option<String> {
        matches!(self, Self::ToolFails | Self::Struggles(_)).then(|| "lookup".to_owned())
    }
}

/// Returns the behaviour for an agent index at a time.
type Plan = Box<dyn Fn(usize, Ms) -> Behavior>;

/// The simulation: an evaluator, a mesh and the agents that follow a [`Plan`].
struct World {
    name: String,
    interval: Ms,
    evaluator: Evaluator,
    mesh: Mesh,
    plan: Plan,
    now: Ms,
    seq: u64,
    /// Future events as (time, agent index, event).
    events: Vec<(Ms, usize, Event)>,
    log: Vec<Transition>,
    confirmations: usize,
    canaries: usize,
    /// The pause that the target requests when it rate-limits.
    retry_after: Option<Ms>,
    backoffs: Vec<(Ms, Ms)>,
    /// When confirmations were requested.
    asked: Vec<Ms>,
    /// Returns what an agent measures in a probe at a time.
    addresses: AddressPlan,
    timing: Box<dyn Fn(usize, Ms) -> Timing>,
    /// The scheduler lag of all agents.
    lag: Ms,
    /// Returns the edge that serves an agent.
    edge: fn(usize) -> Option<String>,
    /// Whether each failure directly follows a failure at another hosting provider.
    fails_elsewhere: bool,
    /// Returns the bit mask of the canaries that are down at a time.
    dead_canaries: fn(Ms) -> u64,
    /// Returns the server name and version that an agent sees at a time.
    server: fn(usize, Ms) -> Option<ServerInfo>,
    serial: slow_targets::SerialServer,
    gateway: Option<quota::Gateway>,
    /// The sequence numbers of the confirmations that were requested as complete probes.
    complete_probes: Vec<u64>,
}

#[derive(Debug, Clone)]
enum Event {
    Outcome(Box<ProbeResult>),
    Test(u64, SelfTest),
    Start(Option<Ask>),
    Paused(bool, Ms),
    /// The probe that began at this time is still running.
    Slow(Ms),
}

fn failed(step: Step, reason: Reason) -> Outcome {
    Outcome::of_failure(Failure {
        step,
        phase: Phase::Wait,
        reason,
    })
}

fn names() -> Vec<String> {
    (0..RING.len()).map(|n| format!("agent-{n}")).collect()
}

fn policy() -> Policy {
    Policy {
        calls: vec![Call {
            tool: "lookup".to_owned(),
            is_repeatable: true,
        }],
        ..Policy::new(INTERVAL, 5 * SECOND)
    }
}

impl World {
    fn new(agents: usize, plan: impl Fn(usize, Ms) -> Behavior + 'static) -> Self {
        Self::every(INTERVAL, agents, plan)
    }

    /// Creates a simulation with the given probe interval.
    fn every(interval: Ms, agents: usize, plan: impl Fn(usize, Ms) -> Behavior + 'static) -> Self {
        let policy = Policy {
            interval,
            ..policy()
        };
        let mut world = Self {
            name: "docs".to_owned(),
            interval,
            evaluator: Evaluator::new(policy, 0),
            mesh: Mesh::default(),
            plan: Box::new(plan),
            now: 0,
            seq: 0,
            events: Vec::new(),
            log: Vec::new(),
            confirmations: 0,
            canaries: 5,
            retry_after: None,
            backoffs: Vec::new(),
            asked: Vec::new(),
            addresses: Box::new(|_, _| AddressReport::default()),
            timing: Box::new(|_, _| Timing::default()),
            lag: 0,
            edge: |_| None,
            fails_elsewhere: false,
            dead_canaries: |_| 0,
            server: |_, _| None,
            serial: slow_targets::SerialServer::default(),
            gateway: None,
            complete_probes: Vec::new(),
        };
        let witness = |(n, (region, provider)): (usize, &(&str, &str))| Witness {
            agent: names()[n].clone(),
            region: (*region).to_owned(),
            provider: (*provider).to_owned(),
            ..Witness::default()
        };
        let panel = RING.iter().take(agents).enumerate().map(witness);
        world.evaluator.assign(panel.collect(), 0);
        for index in 0..agents {
            let offset = (index as u64 * 618 % 1000) * interval / 1000;
            world.events.push((offset, index, Event::Start(None)));
        }
        world
    }

    fn without_canaries(mut self) -> Self {
        self.canaries = 0;
        self
    }

    fn test(&self, index: usize) -> SelfTest {
        let asked = (1 << self.canaries) - 1;
        let is_offline = (self.plan)(index, self.now) == Behavior::Offline;
        let answered = asked & !(self.dead_canaries)(self.now);
        SelfTest {
            asked,
            answered: if is_offline { 0 } else { answered },
            lag: self.lag,
            ..SelfTest::default()
        }
    }

    fn behavior(&mut self, index: usize, is_confirmation: bool) -> Behavior {
        let planned = (self.plan)(index, self.now);
        match &mut self.gateway {
            Some(gateway) => gateway.admit(planned, is_confirmation, self.seq + 1, self.now),
            None => planned,
        }
    }

    fn probe(&mut self, index: usize, ask: Option<Ask>) {
        let behavior = self.behavior(index, ask.is_some());
        if behavior == Behavior::Dead || ask.is_none() && self.is_busy(index) {
            return;
        }
        if matches!(behavior, Behavior::Paused | Behavior::BackedOff) {
            if ask.is_none() {
                let held = Event::Paused(behavior == Behavior::Paused, self.now);
                self.events.push((self.now + 50, index, held));
            }
            return;
        }
        let timeout = ask.as_ref().map_or(policy().timeout, |ask| ask.timeout);
        let with_calls = ask.as_ref().map(|ask| ask.with_calls);
        let (outcome, took) = match behavior {
            Behavior::Healthy | Behavior::Dead | Behavior::Paused | Behavior::BackedOff => {
                (Outcome::Ok, 100)
            }
            Behavior::Struggles(trouble) => self.probe_serial(index, trouble, ask.as_ref()),
            Behavior::Slow => (Outcome::Ok, 2000),
            Behavior::Takes(took) if ask.is_some() && took > timeout => (
                failed(Step::Initialize, Reason::HttpTimeoutHeaders),
                timeout,
            ),
            Behavior::Takes(took) => (Outcome::Ok, took),
            Behavior::Violates(checks) => {
                let checks = checks.to_vec();
                (Outcome::Degraded { checks }, 100)
            }
            Behavior::Refused => (failed(Step::Initialize, Reason::TcpRefused), 20),
            Behavior::Hangs | Behavior::Offline => {
                let step_timeout = self.evaluator.policy.timeout.min(10 * SECOND);
                (failed(Step::Initialize, Reason::TcpTimeout), step_timeout)
            }
            Behavior::Unrouted => {
                let reason = Reason::ProberInternal;
                (Outcome::Inconclusive { reason }, 1)
            }
            Behavior::Denied => (failed(Step::Initialize, Reason::AuthTokenRejected), 50),
            Behavior::Limited => (failed(Step::Initialize, Reason::RateLimited), 50),
            Behavior::Unavailable => (failed(Step::Initialize, Reason::Upstream5xx), 50),
            Behavior::ToolFails if with_calls == Some(false) => (Outcome::Ok, 100),
            Behavior::ToolFails => (failed(Step::ToolsCall, Reason::ToolError), 120),
        };
        self.seq += 1;
        let is_failure = matches!(outcome, Outcome::Failed(_));
        let seen = ProbeResult {
            began: self.now,
            seq: self.seq,
            took,
            outcome,
            tool: behavior.failing_tool(),
            call_limit: self.serial.call_limit.filter(|_| with_calls != Some(false)),
            confirms: with_calls,
            retry_after: matches!(behavior, Behavior::Limited | Behavior::Unavailable)
                .then_some(self.retry_after)
                .flatten(),
            edge: (self.edge)(index),
            server: (self.server)(index, self.now),
            ..ProbeResult::default()
        };
        let (arrives, event) = (self.now + took + 50, Event::Outcome(Box::new(seen)));
        self.events.push((arrives, index, event));
        if is_failure {
            let delay = if behavior == Behavior::Offline {
                2500
            } else {
                200
            };
            self.attest(index, arrives, delay);
        }
    }

    /// Sends the self-test for the latest failure, `delay` after that arrives.
    fn attest(&mut self, index: usize, arrives: Ms, delay: Ms) {
        let now = std::mem::replace(&mut self.now, arrives);
        let test = self.test(index);
        self.now = now;
        self.events
            .push((arrives + delay, index, Event::Test(self.seq, test)));
    }

    fn handle(&mut self, index: usize, events: Event) {
        let agent = self.evaluator.panel().witnesses()[index].agent.clone();
        match events {
            Event::Start(None) => {
                self.probe(index, None);
                self.events
                    .push((self.now + self.interval, index, Event::Start(None)));
            }
            Event::Start(ask) => self.probe(index, ask),
            Event::Paused(is_limited, began) => {
                let evaluator = &mut self.evaluator;
                evaluator.handle_held(&agent, is_limited, began, &self.mesh, self.now);
            }
            Event::Slow(began) => {
                handle_slow_probe(&mut self.evaluator, &mut self.mesh, &agent, began, self.now);
            }
            Event::Outcome(seen) => {
                self.mesh.handle_heard(&agent, self.now);
                if self.fails_elsewhere && matches!(seen.outcome, Outcome::Failed(_)) {
                    self.mesh.handle_failure(&agent, "elsewhere", self.now);
                }
                let result = ProbeResult {
                    addresses: (self.addresses)(index, &seen),
                    timing: Some((self.timing)(index, seen.began)),
                    quota: self.gateway.as_ref().and_then(|it| it.stated(seen.seq)),
                    is_complete: self.complete_probes.contains(&seen.seq),
                    ..*seen
                };
                handle_result(
                    &mut self.evaluator,
                    &mut self.mesh,
                    &agent,
                    result,
                    self.now,
                );
            }
            Event::Test(seq, test) => {
                let attested = self.mesh.attest(&agent, &test, self.now);
                self.evaluator
                    .handle_attestation(&agent, seq, attested, &self.mesh, self.now);
            }
        }
    }

    /// Returns the next multiple of 50 ms at which an event, a deadline, a heartbeat or `end` is due.
    fn next_step(&self, end: Ms) -> Ms {
        let heartbeat = (self.now + 1).next_multiple_of(15 * SECOND);
        let events = self.events.iter().map(|(time, ..)| *time);
        let due = events.fold(heartbeat.min(end), Ms::min);
        let due = due.min(self.evaluator.poll_timeout());
        due.max(self.now + 1).next_multiple_of(50)
    }

    /// Runs until `end`.
    fn run(&mut self, end: Ms) {
        while self.now < end {
            if self.now.is_multiple_of(15 * SECOND) {
                for index in 0..self.evaluator.results.ballots.len() {
                    if (self.plan)(index, self.now) != Behavior::Dead {
                        let test = self.test(index);
                        let now = self.now;
                        let agent = self.evaluator.panel().witnesses()[index].agent.clone();
                        self.mesh.handle_heartbeat(&agent, now + 1, test, now);
                    }
                }
            }
            self.mesh.handle_timeout(self.now);
            while self.mesh.poll_change().is_some() {}
            while let Some(n) = self.events.iter().position(|(time, ..)| *time <= self.now) {
                let (_, index, events) = self.events.remove(n);
                self.handle(index, events);
            }
            if self.evaluator.poll_timeout() <= self.now {
                let now = self.now;
                self.evaluator.handle_timeout(&self.mesh, now);
            }
            while let Some(ask) = self.evaluator.poll_ask() {
                self.confirmations += 1;
                self.asked.push(self.now);
                let index = self.evaluator.panel().find(&ask.agent).unwrap();
                self.events
                    .push((self.now + 50, index, Event::Start(Some(ask))));
            }
            self.start_complete_probes();
            while let Some(change) = self.evaluator.poll_transition() {
                self.log.push(change);
            }
            while let Some(pause) = self.evaluator.poll_hold() {
                self.backoffs.push((self.now, pause));
            }
            self.evaluator.tell(&self.name, &mut self.mesh);
            self.now = self.next_step(end);
        }
    }

    fn verdicts(&self) -> Vec<(Verdict, Option<&str>)> {
        let changes = self.log.iter();
        changes.map(|c| (c.verdict, c.scope.as_deref())).collect()
    }

    fn pages(&self) -> usize {
        self.log.iter().filter(|change| change.page).count()
    }
}

/// Returns a plan in which the `affected` agents see `behavior` from 60 s to 180 s.
fn broken(affected: &'static [usize], behavior: Behavior) -> impl Fn(usize, Ms) -> Behavior {
    move |index, now| {
        let is_broken = (60 * SECOND..180 * SECOND).contains(&now) && affected.contains(&index);
        if is_broken {
            behavior
        } else {
            Behavior::Healthy
        }
    }
}

const ALL: &[usize] = &[0, 1, 2, 3, 4, 5, 6, 7];
const UP: (Verdict, Option<&str>) = (Verdict::Up, None);

fn any_behavior() -> impl Strategy<Value = Behavior> {
    let behaviors = vec![
        Behavior::Healthy,
        Behavior::Refused,
        Behavior::Hangs,
        Behavior::Denied,
        Behavior::Limited,
    ];
    let others = vec![
        Behavior::ToolFails,
        Behavior::Offline,
        Behavior::Dead,
        Behavior::Slow,
    ];
    proptest::sample::select([behaviors, others].concat())
}

/// Generates a behaviour for each of eight agents in each of eight 20-second periods.
fn any_scenario() -> impl Strategy<Value = Vec<Vec<Behavior>>> {
    proptest::collection::vec(proptest::collection::vec(any_behavior(), 8), 8)
}

fn scenario_plan(
    scenario: Vec<Vec<Behavior>>,
    affected: fn(usize) -> bool,
) -> impl Fn(usize, Ms) -> Behavior + 'static {
    move |index, now| {
        let period = usize::try_from(now / (20 * SECOND)).unwrap_or(0);
        let is_affected = affected(index) && (2..10).contains(&period);
        if is_affected {
            scenario[period - 2][index]
        } else {
            Behavior::Healthy
        }
    }
}

/// What each result of an agent says about addresses.
type AddressPlan = Box<dyn FnMut(usize, &ProbeResult) -> AddressReport>;
