//! Plays one case through the coordinator's handling of results and edits, in virtual time.

use std::collections::BTreeMap;

use api_types::SlowRegion;
use serde_json::{Value, json};
use verdict::Transition;

use super::super::*;
use super::cases::{Case, Delays, EVENT_DURATION, Event, GATE_DURATION, MINUTE};
use crate::base::gate_slots;
use crate::status::monitor_states::work::Work;

const WARM_UP: i64 = 30 * MINUTE;
/// The time between two steps, and between a gate's probes.
const TICK: i64 = 5;

/// What a user could read at one second.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) second: i64,
    pub(super) slow_regions: BTreeMap<String, SlowRegion>,
    pub(super) degraded_regions: Vec<String>,
    pub(super) sentence: String,
    pub(super) is_recovering: bool,
}

pub(super) struct World {
    case: Case,
    states: MonitorStates,
    origin: Instant,
    second: i64,
    seq: u64,
    spec: Value,
    generation: u64,
    agents: Vec<&'static str>,
    pub(super) transitions: Vec<Transition>,
    /// One for each minute.
    pub(super) readings: Vec<Reading>,
}

fn agent_identity(agent: &str) -> Identity {
    Identity {
        region: agent.into(),
        provider: format!("{agent}-host"),
        ..identity(agent)
    }
}

impl World {
    pub(super) async fn play(case: Case) -> Self {
        let Fixture { states, now, .. } = fixture();
        let interval = format!("{}s", case.interval);
        let mut world = Self {
            case,
            states: MonitorStates::new(states.clock),
            origin: now,
            second: -WARM_UP,
            seq: 0,
            spec: json!({ "url": "https://a.example/mcp", "interval": interval, "calls": [{ "name": "search" }] }),
            generation: 0,
            agents: vec!["eu", "us"],
            transitions: Vec::new(),
            readings: Vec::new(),
        };
        if case.event == Event::AgentLeaves {
            world.agents.push("ap");
        }
        world.edit("labels", &json!({}));

        while world.second < case.end() {
            world.apply_event().await;
            world.step();
            world.second += TICK;
        }
        world
    }

    /// Converts the time of a transition to the second of the case.
    pub(super) fn second_of(&self, at: Ms) -> i64 {
        (at - self.states.clock.wall_at(self.origin)) as i64 / 1000 - WARM_UP
    }

    fn now(&self) -> Instant {
        self.origin + Duration::from_secs((self.second + WARM_UP) as u64)
    }

    fn is_in(&self, event: Event, duration: i64) -> bool {
        let start = self.case.event_at;
        self.case.event == event && (start..start + duration).contains(&self.second)
    }

    fn edit(&mut self, field: &str, value: &Value) {
        self.spec[field] = value.clone();
        self.generation += 1;
        self.place();
    }

    fn place(&self) {
        let monitor = Monitor {
            id: "docs".parse().unwrap(),
            generation: self.generation,
            spec: serde_json::from_value(self.spec.clone()).unwrap(),
        };
        self.states.set(&monitor, self.now());
        let work = Work::of(&monitor.spec);
        self.states.set_work("docs", work);
        if !monitor.spec.is_paused() {
            self.assign();
        }
    }

    fn assign(&self) {
        let witness = |agent: &&str| {
            let Identity {
                agent,
                region,
                provider,
                ..
            } = agent_identity(agent);
            self.states.apply_hello(&agent, &[], self.now());
            Witness {
                agent,
                region,
                provider,
                ..Witness::default()
            }
        };
        self.states.assign(
            "docs",
            self.agents.iter().map(witness).collect(),
            self.now(),
        );
    }

    async fn apply_event(&mut self) {
        let is_start = self.second == self.case.event_at;
        if !is_start && self.second != self.case.event_at + EVENT_DURATION {
            return;
        }

        match self.case.event {
            Event::Pause => self.edit("paused", &json!(is_start)),
            Event::Maintenance => self.states.set_maintenance("docs", is_start, self.now()),
            Event::Deploy => {
                let since = is_start.then(|| self.states.clock.wall_at(self.now()));
                self.states.set_deploy("docs", since, self.now());
            }
            _ if !is_start => {}
            Event::Edit(field, value) | Event::OtherWork(field, value) => {
                self.edit(field, &serde_json::from_str(value).unwrap());
            }
            Event::Restart | Event::EditAndCrash => self.restart().await,
            Event::AgentJoins => self.set_agents(&["ap", "eu", "us"]),
            Event::AgentLeaves => self.set_agents(&["eu", "us"]),
            Event::AgentReplaced => self.set_agents(&["ap", "eu"]),
            Event::Nothing | Event::Gate | Event::Outage => {}
        }
    }

    fn set_agents(&mut self, agents: &[&'static str]) {
        self.agents = agents.to_vec();
        self.assign();
    }

    async fn restart(&mut self) {
        let shard = "docs".parse::<model::MonitorId>().unwrap().shard();
        let stored = json!(self.states.shards(&[shard]).checkpoint().await);
        if self.case.event == Event::EditAndCrash {
            self.edit("labels", &json!({ "team": "docs" }));
        }

        self.states = MonitorStates::new(self.states.clock);
        self.place();
        self.states.suspend("docs");
        let checkpoint = serde_json::from_value(stored[0].clone()).unwrap();
        self.states.restore_baselines(checkpoint, self.now());
        let past = Vec::from_iter(self.transitions.iter().rev().cloned());
        self.states.end_replay("docs", &past, self.now());
    }

    fn step(&mut self) {
        for (number, agent) in (0..).zip(self.agents.clone()) {
            self.states.record_activity(agent, self.now());
            let slot = (self.second + WARM_UP) / TICK + number;
            let stride = self.case.interval / TICK;
            if self.is_in(Event::Gate, GATE_DURATION) {
                self.probe(agent, gate_slots::mark(slot as u64, stride as u64), None);
            } else if slot % stride == 0 && !self.is_in(Event::Pause, EVENT_DURATION) {
                self.probe(agent, (slot / stride) as u64, None);
            }
        }

        self.states.handle_timeout(self.now());
        while let Some(request) = self.states.poll_confirmation() {
            let ask = request.ask;
            self.probe(&ask.agent, 0, Some(ask.with_calls));
        }
        while let Some((_, transition)) = self.states.poll_transition() {
            self.transitions.push(transition);
        }
        if self.second % MINUTE == 0 && self.second >= 0 {
            self.read();
        }
    }

    fn probe(&mut self, agent: &str, slot: u64, confirms_calls: Option<bool>) {
        let mut delays = self.case.shape.delays(agent, self.second);
        if confirms_calls == Some(false) {
            delays.tool = 0;
        }
        let is_down = self.is_in(Event::Outage, EVENT_DURATION);
        self.seq += 1;

        let mut record = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation: self.generation,
            slot,
            started_at_us: self.seq,
            total_us: u64::from(delays.total()) * 1000,
            confirmation_id: confirms_calls.map_or_else(String::new, |_| "confirmation".to_owned()),
            confirmed_calls: confirms_calls == Some(true),
            timing: (!is_down).then(|| timing(delays)),
            ..Default::default()
        };
        convert::outcome_into(&if is_down { refused() } else { Outcome::Ok }, &mut record);

        let identity = agent_identity(agent);
        let context = RecordContext {
            identity: &identity,
            boot_id: "boot",
            seq: self.seq,
            received: self.now(),
            observed: self.now(),
            started_at: jiff::Timestamp::UNIX_EPOCH,
            is_live: true,
            is_replayed: false,
        };
        self.states.apply_outcome(&context, &record).unwrap();
        if is_down {
            let self_test = v1::Attestation {
                monitor_id: "docs".into(),
                of_seq: self.seq,
                canaries_asked: 0b111,
                canaries_ok: 0b111,
                ..Default::default()
            };
            self.states.apply_attestation(&context, &self_test).unwrap();
        }
    }

    fn read(&mut self) {
        let view = self.states.view("docs", self.now()).unwrap();
        let is_slow = |region: &RegionView| {
            (region.state, region.reason) == (RegionState::Degraded, Some("latency"))
        };
        let degraded = view.regions.into_iter().filter(is_slow);
        let summary = self.states.summaries().get("docs").unwrap().summary;

        self.readings.push(Reading {
            second: self.second,
            slow_regions: self.states.slow_regions("docs", self.now()).unwrap(),
            degraded_regions: degraded.map(|region| region.name).collect(),
            sentence: view
                .verdict
                .evidence
                .explanations
                .measurement
                .unwrap_or_default(),
            is_recovering: summary.signals.is_recovering,
        });
    }
}

fn timing(delays: Delays) -> v1::ProbeTiming {
    let share = Some(Delays::NETWORK * 1000 / 3);
    v1::ProbeTiming {
        dns_us: share,
        connect_us: share,
        round_trip_us: share,
        network_us: share,
        tls_us: Some(delays.tls * 1000),
        server_us: Some((delays.server + delays.tool) * 1000),
        retransmits: Some(0),
        ..Default::default()
    }
}
