//! Replays a scenario through the verdict engine, with the same calls that the coordinator makes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use model::Outcome;
use serde_json::json;
use verdict::{
    Evaluator, Mesh, Ms, Policy, ProbeResult, VerdictCause, Witness, handle_result,
    handle_slow_probe, is_path_finding, recorded_first_failure,
};

use super::clock::Clock;
use super::measurements;
use super::scenario::{Event, Meta, Sample, SelfTest, Source};
use super::score::Change;
use super::sim::as_u64;

/// An agent reports a scheduled probe as slow when it has had no response for this long.
const SLOW_THRESHOLD: Ms = 3000;
/// How long a target must be slow before it warns.
const SLOW_WARNING_DELAY: Ms = 600_000;
/// A result that arrives later than this after the probe ended was delayed by a stall. Its slow
/// probe notice would have been delayed too, so none is simulated.
const STALL_THRESHOLD: Ms = 1500;

/// An event that the replay schedules itself: a confirmation result or a slow probe notice.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Due {
    Answer(Sample),
    Slow {
        agent: usize,
        target: usize,
        began: Ms,
    },
}

/// A pending event, ordered by due time and then by sequence number.
#[derive(Debug)]
struct Pending(Ms, u64, Due);

impl PartialEq for Pending {
    fn eq(&self, other: &Self) -> bool {
        (self.0, self.1) == (other.0, other.1)
    }
}
impl Eq for Pending {}
impl PartialOrd for Pending {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Pending {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.0, self.1).cmp(&(other.0, other.1))
    }
}

/// Variations of a replay.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Options {
    /// Overrides the policy's `span`.
    pub(crate) span: Option<Ms>,
    /// An agent's index, and the milliseconds to add to its clock.
    pub(crate) shift: Option<(usize, i64)>,
}

/// The output of a replay.
#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    /// Lines of the verdict file.
    pub(crate) lines: Vec<String>,
    pub(crate) changes: Vec<Change>,
    pub(crate) confirmations: u64,
    pub(crate) scheduled: u64,
}

pub(crate) struct Replay<'a, S> {
    source: &'a mut S,
    meta: Meta,
    options: Options,
    mesh: Mesh,
    evaluators: Vec<Evaluator>,
    /// Whether each target was suspected after its last evaluation.
    suspected: Vec<bool>,
    clocks: Vec<Clock>,
    due: BinaryHeap<Reverse<Pending>>,
    seq: u64,
    /// The time of the last timer tick.
    now: Ms,
    out: Outcomes,
}

impl<'a, S: Source> Replay<'a, S> {
    pub(crate) fn new(source: &'a mut S, options: Options) -> Self {
        let meta = source.meta().clone();
        let agents = meta.agents.iter().map(|agent| Witness {
            agent: agent.id.clone(),
            region: agent.region.clone(),
            provider: agent.provider.clone(),
            transit: agent.transit.clone(),
            resolver: agent.resolver.clone(),
            version: agent.version.clone(),
            ..Witness::default()
        });
        let panel: Vec<Witness> = agents.collect();
        let mut mesh = Mesh::default();
        for witness in &panel {
            let names = (0..meta.canaries).map(|n| format!("reference-{n}"));
            mesh.handle_hello(&witness.agent, names.collect(), 0);
        }
        let evaluators = meta.targets.iter().map(|target| {
            let mut policy = Policy::new(meta.interval, meta.timeout);
            policy.span = options.span.unwrap_or(policy.span);
            policy.hosting.clone_from(&target.hosting);
            policy.holds_credential = true;
            let mut evaluator = Evaluator::new(policy, 0);
            evaluator.assign(panel.clone(), 0);
            evaluator
        });
        Self {
            mesh,
            evaluators: evaluators.collect(),
            suspected: vec![false; meta.targets.len()],
            clocks: vec![Clock::default(); meta.agents.len()],
            source,
            meta,
            options,
            due: BinaryHeap::new(),
            seq: 0,
            now: 0,
            out: Outcomes::default(),
        }
    }

    pub(crate) fn run(mut self) -> Outcomes {
        let mut now = 0;
        while let Some((at, mut event)) = self.source.next() {
            self.shift(&mut event);
            self.schedule_slow_notice(at, &event);
            loop {
                let next = self.due.peek().map_or(Ms::MAX, |Reverse(due)| due.0);
                let timer = self.timer().max(now + 1);
                if timer.min(next) > at {
                    break;
                }
                now = timer.min(next);
                if timer <= next {
                    self.time(timer);
                } else if let Some(Reverse(Pending(at, _, due))) = self.due.pop() {
                    self.handle_due(at, due);
                }
            }
            match event {
                Event::Result(sample) => {
                    self.out.scheduled += 1;
                    let end = sample.sent + signed(sample.ms);
                    self.clocks[sample.agent].observe(end, at);
                    let began = self.clocks[sample.agent]
                        .to_local(sample.sent)
                        .saturating_sub(40);
                    self.result(&sample, began, at, None);
                }
                Event::Heartbeat(agent, sent, test) => self.heartbeat(agent, sent, &test, at),
            }
        }
        self.out
    }

    /// Returns the next timeout of the engine, or the next start or end of a maintenance window.
    fn timer(&self) -> Ms {
        let evaluators = self.evaluators.iter().map(Evaluator::poll_timeout);
        let times = self.meta.maintenance.iter().flat_map(|m| [m.from, m.to]);
        let times = times.filter(|at| *at > self.now);
        evaluators
            .chain(self.mesh.poll_timeout())
            .chain(times)
            .min()
            .unwrap_or(Ms::MAX)
    }

    fn shift(&self, event: &mut Event) {
        let Some((shifted_agent, by)) = self.options.shift else {
            return;
        };
        match event {
            Event::Result(sample) if sample.agent == shifted_agent => sample.sent += by,
            Event::Heartbeat(agent, sent, _) if *agent == shifted_agent => *sent += by,
            Event::Result(_) | Event::Heartbeat(..) => {}
        }
    }

    /// Schedules the notice that an agent would have sent three seconds into a slow probe.
    fn schedule_slow_notice(&mut self, at: Ms, event: &Event) {
        let Event::Result(sample) = event else { return };
        let end = sample.sent + signed(sample.ms);
        let mut clock = self.clocks[sample.agent].clone();
        clock.observe(end, at);
        let began = clock.to_local(sample.sent);
        if sample.ms > SLOW_THRESHOLD && at.saturating_sub(began + sample.ms) <= STALL_THRESHOLD {
            let (agent, target) = (sample.agent, sample.target);
            self.push(
                began + SLOW_THRESHOLD,
                Due::Slow {
                    agent,
                    target,
                    began,
                },
            );
        }
    }

    fn push(&mut self, at: Ms, due: Due) {
        self.seq += 1;
        self.due.push(Reverse(Pending(at, self.seq, due)));
    }

    fn handle_due(&mut self, at: Ms, due: Due) {
        match due {
            Due::Answer(sample) => {
                let began = u64::try_from(sample.sent).unwrap_or(0);
                self.result(&sample, began, at, Some(false));
            }
            Due::Slow {
                agent,
                target,
                began,
            } => {
                let agent = &self.meta.agents[agent].id;
                handle_slow_probe(
                    &mut self.evaluators[target],
                    &mut self.mesh,
                    agent,
                    began,
                    at,
                );
                self.drain_outputs(target, at);
            }
        }
    }

    fn time(&mut self, now: Ms) {
        self.now = now;
        self.mesh.handle_timeout(now);
        let is_changed = self.agents();
        for target in 0..self.evaluators.len() {
            self.maintain(target, now);
            let evaluator = &mut self.evaluators[target];
            if is_changed || evaluator.poll_timeout() <= now {
                evaluator.handle_timeout(&self.mesh, now);
                self.drain_outputs(target, now);
            }
        }
    }

    fn maintain(&mut self, target: usize, now: Ms) {
        let id = &self.meta.targets[target].id;
        let mut declared = self.meta.maintenance.iter().filter(|m| m.target == *id);
        let is_declared = declared.any(|m| (m.from..m.to).contains(&now));
        self.evaluators[target].handle_maintenance(is_declared, now);
    }

    fn heartbeat(&mut self, agent: usize, sent: i64, test: &SelfTest, at: Ms) {
        self.clocks[agent].beat(sent, at, self.meta.heartbeat);
        let began = self.clocks[agent].to_local(sent);
        if at.saturating_sub(began) > 30_000 {
            let name = &self.meta.agents[agent].id;
            self.mesh.handle_heard(name, at);
            return; // The heartbeat is too old to describe the agent's current state.
        }
        // The engine uses this time only to order heartbeats.
        let made = began + 1;
        let test = self.test(test);
        let name = &self.meta.agents[agent].id;
        self.mesh.handle_heartbeat(name, made, test, at);
        if self.agents() {
            self.time(at);
        }
    }

    const fn test(&self, test: &SelfTest) -> verdict::SelfTest {
        verdict::SelfTest {
            asked: (1 << self.meta.canaries) - 1,
            answered: test.canaries,
            peers: test.peers.1,
            peers_ok: test.peers.0,
            others: 0,
            others_ok: 0,
            lag: test.lag,
        }
    }

    fn result(&mut self, sample: &Sample, began: Ms, at: Ms, confirms: Option<bool>) {
        self.seq += 1;
        let outcome = sample
            .failure
            .as_ref()
            .map_or(Outcome::Ok, measurements::outcome);
        let is_failure = matches!(outcome, Outcome::Failed(_));
        let seen = ProbeResult {
            began,
            seq: self.seq,
            took: sample.ms,
            outcome,
            edge: sample.edge.clone(),
            confirms,
            ..ProbeResult::default()
        };
        let agent = self.meta.agents[sample.agent].id.clone();
        self.mesh.handle_heard(&agent, at);
        let test = self.test(&sample.test);
        let evaluator = &mut self.evaluators[sample.target];
        let result = measurements::result(seen, sample.round_trip);
        handle_result(evaluator, &mut self.mesh, &agent, result, at);
        if is_failure {
            let attested = self.mesh.attest(&agent, &test, at);
            evaluator.handle_attestation(&agent, self.seq, attested, &self.mesh, at);
        }
        self.drain_outputs(sample.target, at);
        if self.agents() {
            self.time(at);
        }
    }

    /// Records changes of agent health. Returns `true` if there were any.
    fn agents(&mut self) -> bool {
        let mut is_changed = false;
        while let Some(change) = self.mesh.poll_change() {
            is_changed = true;
            let is_fault = change.fault.is_some();
            let state = if is_fault { "agent_fault" } else { "ok" };
            let line = json!({ "t": change.at, "a": change.agent, "state": state });
            self.out.lines.push(line.to_string());
            let at = self.meta.agents.iter().position(|a| a.id == change.agent);
            let changes = at.map(|at| Change::Agent(change.at, at, is_fault));
            self.out.changes.extend(changes);
        }
        is_changed
    }

    fn drain_outputs(&mut self, at: usize, now: Ms) {
        let target = self.meta.targets[at].id.clone();
        let mut asked = 0;
        while let Some(ask) = self.evaluators[at].poll_ask() {
            asked += 1;
            let agent = self.meta.agents.iter().position(|a| a.id == ask.agent);
            let timeout = ask.timeout.min(self.meta.timeout);
            let answer = agent.and_then(|agent| self.source.probe(agent, at, now + 50, timeout));
            if let Some((arrival, sample)) = answer {
                self.push(arrival, Due::Answer(sample));
            }
        }
        self.out.confirmations += asked;
        while let Some(change) = self.evaluators[at].poll_transition() {
            let line = json!({
                "t": change.at, "x": target, "state": change.verdict.as_str(),
                "scope": change.scope, "reason": change.reason, "why": change.why,
                "probes": std::mem::take(&mut asked),
            });
            self.out.lines.push(line.to_string());
            let changes = Change::Target(change.at, at, change.verdict.as_str());
            self.out.changes.push(changes);

            let is_slow = VerdictCause::of(change.reason.as_deref()) == Some(VerdictCause::Latency);
            if is_slow && !is_path_finding(&change.evidence) {
                let since = recorded_first_failure(&change).unwrap_or(change.at);
                let warning_at = change.at.max(since + SLOW_WARNING_DELAY);
                self.out
                    .changes
                    .push(Change::Slow(change.at, at, warning_at));
            }
        }
        self.evaluators[at].tell(&target, &mut self.mesh);
        let is_suspected = self.evaluators[at].suspicion().is_some();
        let was = std::mem::replace(&mut self.suspected[at], is_suspected);
        if is_suspected && !was {
            self.out.changes.push(Change::Suspected(now, at));
        }
    }
}

fn signed(ms: Ms) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

/// Converts milliseconds to whole hours.
pub(crate) fn hours(target_ms: Ms) -> u64 {
    target_ms / as_u64(3_600_000)
}
