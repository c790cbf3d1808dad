//! Runs a generated scenario in virtual time, producing the agents' probe results and heartbeats.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each match handles only a few of the many effects"
)]

mod injection;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use verdict::Ms;

use super::random::Rng;
use super::scenario::{Event, Label, Meta, Sample, SelfTest, Source};

pub(crate) use injection::{Effect, FailureMode, Injection, Mask};

/// The definition of a generated scenario.
#[derive(Debug, Clone, Default)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) meta: Meta,
    pub(crate) injections: Vec<Injection>,
    pub(crate) labels: Vec<Label>,
    /// The median latency in milliseconds and the log-normal sigma, by `(agent, target)`.
    pub(crate) baseline: BTreeMap<(usize, usize), (f64, f64)>,
    /// The edge server that responds, by `(agent, target)`.
    pub(crate) edges: BTreeMap<(usize, usize), String>,
}

/// A future probe or heartbeat: the time, the agent, and the target (`None` for a heartbeat).
type Start = (Ms, usize, Option<usize>);

/// A running scenario.
#[derive(Debug)]
pub(crate) struct Sim<'a> {
    scenario: &'a Scenario,
    starts: BinaryHeap<Reverse<Start>>,
    arriving: BTreeMap<(Ms, u64), Event>,
    /// The times of recent probes of each target, for its rate limit.
    recent_probes: Vec<VecDeque<Ms>>,
    seq: u64,
}

impl Scenario {
    /// Starts a simulation of this scenario.
    pub(crate) fn play(&self) -> Sim<'_> {
        let mut starts = BinaryHeap::new();
        for agent in 0..self.meta.agents.len() {
            let mut rng = Rng::of(&[self.seed, 1, as_u64(agent)]);
            starts.push(Reverse((rng.pick(0, self.meta.heartbeat), agent, None)));
            for target in 0..self.meta.targets.len() {
                let turn = as_u64(agent) * 618_034 + as_u64(target) * 370_000;
                let phase = turn % 1_000_000 * self.meta.interval / 1_000_000;
                starts.push(Reverse((phase, agent, Some(target))));
            }
        }
        Sim {
            scenario: self,
            starts,
            arriving: BTreeMap::new(),
            recent_probes: vec![VecDeque::new(); self.meta.targets.len()],
            seq: 0,
        }
    }

    fn of_agent(&self, agent: usize, at: Ms) -> impl Iterator<Item = &Injection> {
        let now = self.injections.iter();
        let now = now.filter(move |h| (h.from..h.to).contains(&at));
        now.filter(move |h| h.agents >> agent & 1 == 1)
    }

    /// Returns the result of an agent's self-test at a given time.
    fn test(&self, agent: usize, at: Ms) -> SelfTest {
        let peers = u32::try_from(self.meta.agents.len()).unwrap_or(1) - 1;
        let mut test = SelfTest {
            canaries: (1 << self.meta.canaries) - 1,
            peers: (peers, peers),
            lag: 5,
        };
        for injection in self.of_agent(agent, at) {
            match injection.effect {
                Effect::Offline => (test.canaries, test.peers.0) = (0, 0),
                Effect::Starved => test.lag = 1500,
                Effect::CanariesDown(down) => test.canaries &= !down,
                _ => {}
            }
        }
        let offline = |other: &usize| {
            let is_off = |h: &Injection| matches!(h.effect, Effect::Offline | Effect::Dead);
            self.of_agent(*other, at).any(is_off)
        };
        let unreachable = (0..self.meta.agents.len()).filter(offline).count();
        let unreachable = u32::try_from(unreachable).unwrap_or(0);
        test.peers.0 = test.peers.0.min(peers.saturating_sub(unreachable));
        test
    }

    /// Returns whether one of an agent's [`Effect::LossBursts`] covers the time `at`.
    fn is_in_burst(&self, agent: usize, at: Ms) -> bool {
        const PERIOD: Ms = 20_000;
        let last = at / PERIOD;
        (last.saturating_sub(2)..=last).any(|period| {
            let mut rng = Rng::of(&[self.seed, 5, as_u64(agent), period]);
            let from = period * PERIOD + rng.pick(0, PERIOD);
            let length = from_f64(-4000.0 * (1.0 - rng.share()).ln());
            (from..from + length).contains(&at)
        })
    }

    /// Returns the time on the agent's clock at the true time `at`.
    fn wall(&self, agent: usize, at: Ms) -> i64 {
        let mut wall = i64::try_from(at).unwrap_or(i64::MAX);
        for injection in self.of_agent(agent, at) {
            let since = i64::try_from(at - injection.from).unwrap_or(0);
            match injection.effect {
                Effect::Clock(ahead) => wall += ahead,
                Effect::Drifts(millionths) => wall += since * millionths / 1_000_000,
                _ => {}
            }
        }
        wall
    }
}

impl Sim<'_> {
    /// Counts a probe against the target's rate limit. Returns `true` if it is rejected.
    fn is_limited(&mut self, target: usize, at: Ms) -> bool {
        let limit = self
            .scenario
            .injections
            .iter()
            .find_map(|h| match h.effect {
                Effect::RateLimit(max_per_minute)
                    if (h.from..h.to).contains(&at) && h.targets >> target & 1 == 1 =>
                {
                    Some(max_per_minute)
                }
                _ => None,
            });
        let Some(max_per_minute) = limit else {
            return false;
        };
        let recent_probes = &mut self.recent_probes[target];
        while recent_probes
            .front()
            .is_some_and(|then| then + 60_000 <= at)
        {
            recent_probes.pop_front();
        }
        if recent_probes.len() >= max_per_minute {
            return true;
        }
        recent_probes.push_back(at);
        false
    }

    fn fails(&mut self, agent: usize, target: usize, at: Ms) -> Option<(FailureMode, bool)> {
        let mut rng = Rng::of(&[
            self.scenario.seed,
            2,
            as_u64(agent),
            as_u64(target),
            at / 1000,
        ]);
        let mut found = None;
        for injection in self.scenario.of_agent(agent, at) {
            let timeout = |step| FailureMode {
                step,
                err: "timeout",
                chance: 1.0,
            };
            match injection.effect {
                Effect::Offline => return Some((timeout("dns"), true)),
                Effect::Starved if rng.share() < 0.4 => return Some((timeout("tcp"), true)),
                Effect::AlwaysSucceeds => return None,
                Effect::LossBursts
                    if injection.targets >> target & 1 == 1
                        && self.scenario.is_in_burst(agent, at) =>
                {
                    found.get_or_insert((timeout("tcp"), true));
                }
                Effect::Fails(failing)
                    if injection.targets >> target & 1 == 1 && rng.share() < failing.chance =>
                {
                    found.get_or_insert((failing, failing.err == "timeout"));
                }
                _ => {}
            }
        }
        if found.is_none() && rng.share() < 0.0003 {
            found = Some((
                FailureMode {
                    step: "tcp",
                    err: "timeout",
                    chance: 1.0,
                },
                true,
            ));
        }
        if found.is_none() && self.is_limited(target, at) {
            found = Some((
                FailureMode {
                    step: "http",
                    err: "http_429",
                    chance: 1.0,
                },
                false,
            ));
        }
        found
    }

    fn latency(&self, agent: usize, target: usize, at: Ms) -> Ms {
        let mut rng = Rng::of(&[self.scenario.seed, 3, as_u64(agent), as_u64(target), at]);
        let (baseline, spread) = self.baseline(agent, target);
        let mut ms = baseline * (spread * rng.normal()).exp();
        for injection in self.scenario.of_agent(agent, at) {
            if let Effect::Takes(low, high) = injection.effect
                && injection.targets >> target & 1 == 1
            {
                return rng.pick(low, high);
            }
            if let Effect::Slow(factor, ramp) = injection.effect
                && injection.targets >> target & 1 == 1
            {
                let since = (at - injection.from).min(ramp);
                let share = if ramp == 0 {
                    1.0
                } else {
                    to_f64(since) / to_f64(ramp)
                };
                ms *= 1.0 + (factor - 1.0) * share;
            }
        }
        from_f64(ms)
    }

    /// Returns a tenth of the path's usual probe time. Every slowdown is therefore the server's.
    fn round_trip(&self, agent: usize, target: usize) -> Ms {
        from_f64(self.baseline(agent, target).0 / 10.0)
    }

    /// Returns the median and the spread of a path's probe time.
    fn baseline(&self, agent: usize, target: usize) -> (f64, f64) {
        let baseline = self.scenario.baseline.get(&(agent, target));
        baseline.copied().unwrap_or((200.0, 0.18))
    }

    fn active_until(&self, agent: usize, at: Ms, is_wanted: fn(&Effect) -> bool) -> Option<Ms> {
        let matching = self
            .scenario
            .of_agent(agent, at)
            .filter(|h| is_wanted(&h.effect));
        matching.map(|h| h.to).max()
    }

    /// Returns when a message that an agent sends at `sent` reaches the coordinator.
    fn arrival(&self, agent: usize, sent: Ms) -> Ms {
        let mut rng = Rng::of(&[self.scenario.seed, 4, as_u64(agent), sent]);
        let delivered = sent + rng.pick(20, 120);
        match self.active_until(agent, delivered, |effect| matches!(effect, Effect::Stalled)) {
            Some(end) => end + 100,
            None => delivered,
        }
    }

    /// Runs all probes and heartbeats that start at or before `until`.
    fn run(&mut self, until: Ms) {
        while let Some(Reverse(start)) = self.starts.peek().copied() {
            let (at, agent, target) = start;
            if at > until || at >= self.scenario.meta.duration {
                return;
            }
            self.starts.pop();
            let next = match target {
                Some(_) => self.scenario.meta.interval,
                None => self.scenario.meta.heartbeat,
            };
            self.starts.push(Reverse((at + next, agent, target)));
            let event = match target {
                Some(target) => self.probe(agent, target, at, self.scenario.meta.timeout),
                None if self
                    .active_until(agent, at, |e| matches!(e, Effect::Dead))
                    .is_some() =>
                {
                    None
                }
                None => {
                    self.send_heartbeat(agent, at);
                    continue;
                }
            };
            if let Some((arrival, mut sample)) = event {
                sample.sent = self.scenario.wall(agent, at);
                self.seq += 1;
                self.arriving
                    .insert((arrival, self.seq), Event::Result(sample));
            }
        }
    }

    fn send_heartbeat(&mut self, agent: usize, at: Ms) {
        let (sent, test) = (self.scenario.wall(agent, at), self.scenario.test(agent, at));
        self.seq += 1;
        let arrival = self.arrival(agent, at);
        let beat = Event::Heartbeat(agent, sent, test);
        self.arriving.insert((arrival, self.seq), beat);
    }
}

impl Source for Sim<'_> {
    fn meta(&self) -> &Meta {
        &self.scenario.meta
    }

    fn next(&mut self) -> Option<(Ms, Event)> {
        loop {
            let first = self.arriving.first_key_value().map(|((at, _), _)| *at);
            let start = self.starts.peek().map_or(Ms::MAX, |Reverse(start)| start.0);
            if start >= self.scenario.meta.duration || first.is_some_and(|first| first < start) {
                let ((at, _), event) = self.arriving.pop_first()?;
                return (at < self.scenario.meta.duration).then_some((at, event));
            }
            self.run(start);
        }
    }

    fn probe(
        &mut self,
        agent: usize,
        target: usize,
        start: Ms,
        timeout: Ms,
    ) -> Option<(Ms, Sample)> {
        if self
            .active_until(agent, start, |e| matches!(e, Effect::Dead))
            .is_some()
        {
            return None;
        }
        let mut failure = self.fails(agent, target, start);
        let mut ms = self.latency(agent, target, start);
        if ms >= timeout && failure.is_none() {
            let late = FailureMode {
                step: "tools_list",
                err: "timeout",
                chance: 1.0,
            };
            failure = Some((late, true));
        }
        ms = match failure {
            Some((_, true)) => timeout,
            Some((_, false)) => ms.min(400),
            None => ms,
        };
        let end = start + ms;
        let sample = Sample {
            agent,
            target,
            sent: i64::try_from(start).unwrap_or(i64::MAX),
            ms,
            round_trip: Some(self.round_trip(agent, target)),
            failure: failure.map(|(f, _)| (f.step.to_owned(), f.err.to_owned())),
            edge: self.scenario.edges.get(&(agent, target)).cloned(),
            test: self.scenario.test(agent, end),
        };
        Some((self.arrival(agent, end), sample))
    }
}

pub(crate) fn as_u64(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

#[expect(
    clippy::cast_precision_loss,
    reason = "at most a few hours in milliseconds"
)]
fn to_f64(ms: Ms) -> f64 {
    ms as f64
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the duration of one probe, clamped to a positive range"
)]
fn from_f64(ms: f64) -> Ms {
    ms.clamp(1.0, 1e7) as Ms
}
