//! Gates over a series of releases, with the default rules and two agents.

mod arrivals;
mod baselines;
mod findings;
mod replacements;

use std::time::Duration;

use api_types::gate_evidence::Decision::{self, Inconclusive, Promote, Rollback};
use api_types::gates::{Gate, GateOverride, GateRequest};
use assessment::Downtime;
use model::{Outcome, Reason};
use serde_json::{Value, json};

use super::evidence::{PAIR, observation, when};
use super::releases::Log;
use crate::Ms;
use crate::tracking::{BaselineReader, BreakingChange, PastProbe, Watch};

const MINUTE: Ms = 60_000;
const HOUR: Ms = 60 * MINUTE;
const ROUND: Ms = 5000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Fast,
    Slow,
    /// Its tool calls fail, after it has reported its version.
    Failing,
    Dead,
    /// It refuses every other probe.
    Refusing,
    LacksTool,
}

use Kind::{Dead, Failing, Fast, LacksTool, Refusing, Slow};

/// The version that a pool reports, and how it behaves.
type Pool = (&'static str, Kind);

#[derive(Debug)]
struct Probe {
    agent: &'static str,
    started: Ms,
    outcome: Outcome,
    took: Duration,
    version: Option<&'static str>,
    list: Option<&'static str>,
}

/// A server whose requests reach its pools at random, and the records of its monitor.
struct Story {
    log: Log,
    pools: Vec<Pool>,
    /// Later splits, each with its start.
    schedule: Vec<(Ms, Vec<Pool>)>,
    probes: Vec<Probe>,
    random: u64,
    /// The agent that the server answers with errors.
    failing_agent: Option<&'static str>,
    outage_since: Option<Ms>,
    breaking_since: Option<Ms>,
}

impl Story {
    /// Starts with four hours of a fast version 1, which has no marker.
    fn new() -> Self {
        let mut story = Self {
            log: Log::new(),
            pools: vec![("1", Fast)],
            schedule: Vec::new(),
            probes: Vec::new(),
            random: 1,
            failing_agent: None,
            outage_since: None,
            breaking_since: None,
        };
        story.wait(4 * HOUR);
        story
    }

    fn serve(&mut self, pools: &[Pool]) {
        self.pools = pools.to_vec();
    }

    fn serve_after(&mut self, delay: Ms, pools: &[Pool]) {
        self.schedule.push((self.log.now + delay, pools.to_vec()));
    }

    fn wait(&mut self, duration: Ms) {
        for _ in 0..duration / MINUTE {
            self.run_round();
            self.log.now += MINUTE;
        }
    }

    /// Switches to one pool, records it as `version`, and returns its gate's decision.
    fn release(&mut self, version: &str, pool: Pool) -> Decision {
        self.serve(&[pool]);
        decision(&self.deploy(json!({ "version": version })))
    }

    fn deploy(&mut self, marker: Value) -> Gate {
        let id = self.log.mark(marker);
        self.gate(json!({ "deploy": id }))
    }

    fn promote_by_hand(&mut self) {
        let at = self.log.ago(0);
        let gate = self.log.history.gates.last_mut().unwrap();
        gate.overridden = Some(GateOverride {
            actor: "admin".to_owned(),
            reason: "intended".to_owned(),
            previous: gate.decision.clone(),
            own: None,
        });
        gate.decision = Promote.into();
        gate.decided_at = Some(at);
    }

    /// Runs a gate to its end. It is stored and read back in every round.
    fn gate(&mut self, mut request: Value) -> Gate {
        request["monitor"] = json!("docs");
        let mut watch = self.start(&serde_json::from_value(request).unwrap());
        let mut seen = observation(PAIR);
        seen.interval = Some(Duration::from_millis(ROUND));
        while watch.core.is_running() {
            let first = self.probes.len();
            self.run_round();
            self.log.now += ROUND;

            for (seq, probe) in (first as u64..).zip(&self.probes[first..]) {
                watch.handle_probe(
                    probe.agent,
                    seq,
                    probe.started,
                    &probe.outcome,
                    probe.took,
                    self.log.now,
                );
                watch.handle_self_test(probe.agent, seq);
                if let Some(version) = probe.version {
                    watch.handle_version(probe.agent, seq, version);
                }
            }
            seen.downtime = self.outage_since.map(|since| Downtime {
                since,
                lockout: None,
            });
            let failure = "The latest error was HTTP 502.";
            seen.failure = self
                .outage_since
                .map(|_| (self.log.now, failure.to_owned()));
            seen.breaking_change = self.breaking_since.map(|since| BreakingChange {
                since,
                is_new: watch.replaced_tool_lists().all(|list| list != "shorter"),
                tools: vec!["search".to_owned()],
            });
            watch.tick(&seen, &self.log.history, self.log.now);
            watch = serde_json::from_value(serde_json::to_value(&watch).unwrap()).unwrap();
        }

        self.log.history.gates.push(watch.gate.clone());
        watch.gate
    }

    fn start(&self, request: &GateRequest) -> Watch {
        let history = &self.log.history;
        let (mut gate, deployed) = history.new_gate(request, self.log.now).unwrap();
        gate.id = history.gates.len() as u64 + 1;
        let mut watch = Watch::start(gate, deployed, request.rules(), history, &observation(PAIR));

        let mut reader = BaselineReader::new(history, &watch);
        while let Some(range) = reader.next_range() {
            for probe in self
                .probes
                .iter()
                .filter(|probe| range.contains(&probe.started))
            {
                reader.handle_probe(PastProbe {
                    agent: probe.agent,
                    started: probe.started,
                    outcome: &probe.outcome,
                    took: probe.took,
                    version: probe.version,
                    widgets: None,
                });
                if let Some(list) = probe.list {
                    reader.handle_tool_list(probe.agent, probe.started, list);
                }
            }
        }
        watch.set_baseline(reader.finish());
        watch
    }

    fn run_round(&mut self) {
        let now = self.log.now;
        if let Some(due) = self.schedule.iter().position(|(at, _)| *at <= now) {
            self.pools = self.schedule.remove(due).1;
        }
        for agent in PAIR {
            let probe = self.probe(agent);
            self.probes.push(probe);
        }

        let latest = |rounds: usize| self.probes.iter().rev().take(rounds * PAIR.len());
        let is_down = latest(2).all(|probe| matches!(probe.outcome, Outcome::Failed(_)));
        let lacks_tool = latest(1).any(|probe| probe.list == Some("shorter"));
        self.outage_since = is_down.then(|| self.outage_since.unwrap_or(now));
        self.breaking_since = lacks_tool.then(|| self.breaking_since.unwrap_or(now));
    }

    fn probe(&mut self, agent: &'static str) -> Probe {
        let [(version, first), (_, list), (_, call)] = [(); 3].map(|()| self.route());
        let is_dead = [first, list, call].contains(&Dead);
        let outcome = if call == Refusing {
            when(
                (self.probes.len() / PAIR.len()).is_multiple_of(2),
                Reason::Forbidden,
            )
        } else {
            let is_singled_out = self.failing_agent == Some(agent);
            when(
                is_dead || call == Failing || is_singled_out,
                Reason::Server5xx,
            )
        };
        Probe {
            agent,
            started: self.log.now,
            outcome,
            took: Duration::from_millis(if call == Slow { 850 } else { 250 }),
            version: (first != Dead).then_some(version),
            list: (!is_dead).then_some(if list == LacksTool {
                "shorter"
            } else {
                "pinned"
            }),
        }
    }

    fn route(&mut self) -> Pool {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        self.pools[(self.random >> 40) as usize % self.pools.len()]
    }
}

fn decision(gate: &Gate) -> Decision {
    *gate.decision.known().unwrap()
}

fn seconds(gate: &Gate) -> i64 {
    gate.decided_at
        .unwrap()
        .0
        .duration_since(gate.started_at.0)
        .as_secs()
}
