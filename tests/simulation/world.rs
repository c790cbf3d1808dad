//! The simulated world: agents, a coordinator, the network and injected faults. Each step is one
//! second.

mod absence;

use std::fmt;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use coordinator::simulation::Member;
use fastrand::Rng;
use model::verdict::Verdict;
use model::{MonitorDefinition, MonitorId};
use store::{MemoryStore, Store as _};
use tempfile::TempDir;

use crate::agent::{Agent, Environment};
use crate::coordinator::Coordinator;
use crate::network::Network;
use crate::oracle::Oracle;
use crate::weather::{Fault, Weather};

/// Length of the fault phase, in seconds.
const FAULT_SECONDS: u64 = 300;
/// Seconds for which agents continue to probe after the fault phase.
const RECOVERY_SECONDS: u64 = 240;
/// The seconds during which one target is down for all agents and another for a single agent.
const OUTAGE: Range<u64> = FAULT_SECONDS + 40..FAULT_SECONDS + 140;
/// Seconds within which all records must arrive after probing stops.
const DRAIN_SECONDS: u64 = 600;
/// The region and provider of each agent. No two agents share either.
const LOCATIONS: [(&str, &str); 3] = [("eu", "alpha"), ("us", "beta"), ("ap", "gamma")];
/// Monitors share only a few lanes, so that the lanes get long.
pub(crate) const LANES: u16 = 2;

/// With each agent probing every ten seconds, this many monitors produce 300 results per second.
const MAX_MONITORS: usize = 1000;

/// The kind of guarantee that a run checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Faults never end.
    Safety,
    /// Faults end, although one agent may stay down.
    Liveness,
}

/// A deliberate bug, used to check that the simulation detects violations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sabotage {
    /// A coordinator crash loses the record of which sequence numbers were applied.
    LosesAppliedRuns,
    /// Records are acknowledged before they are durable.
    AcknowledgesEarly,
    /// A coordinator crash loses the stored verdicts.
    LosesVerdicts,
}

/// A point in time, both in milliseconds since the simulation began and as an `Instant`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) ms: u64,
    pub(crate) at: Instant,
}

/// A monitor as the agents know it.
#[derive(Debug, Clone)]
pub(crate) struct SimMonitor {
    pub(crate) id: MonitorId,
    pub(crate) lane: u16,
    pub(crate) generation: u64,
}

/// Totals of the runs that violated no guarantee.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    seeds: u64,
    faults: u64,
    made: u64,
    counted: u64,
    dropped: u64,
    possibly_lost: u64,
}

impl Summary {
    pub(crate) const fn add(&mut self, other: &Self) {
        self.seeds += other.seeds;
        self.faults += other.faults;
        self.made += other.made;
        self.counted += other.counted;
        self.dropped += other.dropped;
        self.possibly_lost += other.possibly_lost;
    }

    /// Returns `true` if faults occurred and records were stored, dropped and possibly lost.
    pub(crate) const fn is_eventful(&self) -> bool {
        self.faults > 0 && self.counted > 0 && self.dropped > 0 && self.possibly_lost > 0
    }
}

impl fmt::Display for Summary {
    /// Writes the columns that `simulate.sh` adds up.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            seeds,
            faults,
            made,
            counted,
            dropped,
            possibly_lost,
        } = self;
        write!(
            f,
            "{seeds}\t{faults}\t{made}\t{counted}\t{dropped}\t{possibly_lost}"
        )
    }
}

pub(crate) struct World {
    mode: Mode,
    began: Instant,
    second: u64,
    /// The seconds during which a target is down, and the second at which probing stops.
    outage: Range<u64>,
    probing_until: u64,
    rng: Rng,
    weather: Weather,
    network: Network,
    agents: Vec<Agent>,
    coordinator: Coordinator,
    monitors: Vec<SimMonitor>,
    oracle: Oracle,
    faults: u64,
    /// Descriptions of the injected faults, for failure messages.
    fault_log: Vec<String>,
    folder: TempDir,
}

/// Returns monitor names that hash to the first [`LANES`] lanes.
fn names() -> &'static [MonitorId] {
    static NAMES: OnceLock<Vec<MonitorId>> = OnceLock::new();
    NAMES.get_or_init(|| {
        let all = (0..).map(|n| -> MonitorId { format!("monitor-{n}").parse().unwrap() });
        let few = all.filter(|id| id.lane() < LANES);
        few.take(MAX_MONITORS).collect()
    })
}

impl World {
    pub(crate) fn new(seed: u64, mode: Mode, sabotage: Option<Sabotage>) -> Self {
        let mut rng = Rng::with_seed(seed);
        let monitors = *rng.choice(&[4, 8, 24]).unwrap();
        Self::with_monitors(monitors, seed, rng, mode, sabotage)
    }

    fn with_monitors(
        monitors: usize,
        seed: u64,
        mut rng: Rng,
        mode: Mode,
        sabotage: Option<Sabotage>,
    ) -> Self {
        let store = MemoryStore::unsynced(seed);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let monitors = names().iter().take(monitors).map(|id| {
            let mut spec = MonitorDefinition::new("https://mcp.example.com/mcp".parse().unwrap());
            spec.interval = "10s".parse().unwrap();
            let put = runtime.block_on(store.put_monitor(id, spec)).unwrap();
            SimMonitor {
                id: id.clone(),
                lane: id.lane(),
                generation: put.monitor.generation,
            }
        });
        let monitors = monitors.collect();
        let members = LOCATIONS
            .iter()
            .enumerate()
            .map(|(n, (region, provider))| Member {
                agent: format!("agent-{n}"),
                region: (*region).to_owned(),
                provider: (*provider).to_owned(),
            });
        Self {
            mode,
            began: tokio::time::Instant::now().into_std(),
            second: 0,
            outage: OUTAGE,
            probing_until: FAULT_SECONDS + RECOVERY_SECONDS,
            weather: Weather::new(LOCATIONS.len(), &mut rng),
            network: Network::default(),
            agents: (0..LOCATIONS.len())
                .map(|n| Agent::new(n, &mut rng))
                .collect(),
            coordinator: Coordinator::new(store, members.collect(), sabotage),
            monitors,
            oracle: Oracle::default(),
            faults: 0,
            fault_log: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
            rng,
        }
    }

    fn now(&self) -> Moment {
        Moment {
            ms: self.second * 1000,
            at: self.began + Duration::from_secs(self.second),
        }
    }

    /// Runs the simulation to its end, or until a guarantee is violated.
    pub(crate) fn run(mut self) -> Result<Summary, String> {
        let ended = self.run_phases();
        let now = self.second;
        ended.map_err(|violation| {
            let last = self.fault_log.len().saturating_sub(12);
            let fault_log = self.fault_log[last..].join("\n  ");
            format!("second {now}: {violation}\n  most recent faults:\n  {fault_log}")
        })
    }

    fn run_phases(&mut self) -> Result<Summary, String> {
        while self.second < FAULT_SECONDS {
            if let Some(fault) = self.weather.fault(&mut self.rng) {
                self.inject(fault)?;
            }
            self.step()?;
        }
        let gone = match self.mode {
            Mode::Safety => None,
            Mode::Liveness => Some(self.recover()?),
        };
        let now = self.now();
        let counted = self
            .coordinator
            .check_all(now, &self.oracle, gone.as_deref())?;
        let (made, dropped, possibly_lost) = self.oracle.counts();
        Ok(Summary {
            seeds: 1,
            faults: self.faults,
            made,
            counted,
            dropped,
            possibly_lost,
        })
    }

    /// Ends the faults and runs until all evidence has arrived. Returns the agent that stays down,
    /// which may be a number that no agent has.
    fn recover(&mut self) -> Result<Vec<usize>, String> {
        self.weather.end();
        (self.coordinator.starts_at, self.coordinator.stuck_until) = (0, 0);
        let gone = self.rng.usize(0..2 * self.agents.len());
        for (number, agent) in self.agents.iter_mut().enumerate() {
            agent.medium.fill(false);
            agent.idle_until = if number == gone { u64::MAX } else { 0 };
        }
        self.check_outage(gone < self.agents.len())?;
        for _ in 0..DRAIN_SECONDS {
            self.step()?;
            let mut others = self
                .agents
                .iter()
                .enumerate()
                .filter(|(number, _)| *number != gone);
            if others.all(|(_, agent)| agent.is_done()) {
                return self.check_lost(gone);
            }
        }
        Err("evidence is still undelivered long after the faults ended".to_owned())
    }

    /// Checks that the agents and the coordinator count the same losses for each spool.
    fn check_lost(&self, gone: usize) -> Result<Vec<usize>, String> {
        for (number, agent) in self.agents.iter().enumerate() {
            let epoch = self.oracle.epoch(agent.spool());
            let coordinator_losses = epoch.map(|epoch| self.coordinator.lost(number, epoch));
            // A spool that has uploaded nothing is unknown to the coordinator and has lost nothing.
            let is_same =
                agent.lost().unwrap_or_default() == coordinator_losses.unwrap_or_default();
            if number != gone && !is_same {
                let agent_losses = agent.lost();
                return Err(format!(
                    "agent {number} counts {agent_losses:?} lost records, but the coordinator counts {coordinator_losses:?}"
                ));
            }
        }
        Ok(vec![gone])
    }

    /// Takes a target down for a while and crashes the coordinator at a random time during or just
    /// after that. Expects exactly one page, or at most one if an agent is down.
    fn check_outage(&mut self, is_one_gone: bool) -> Result<(), String> {
        let target = self.monitors[0].id.to_string();
        let restart = self.rng.u64(OUTAGE.start..OUTAGE.end + 30);
        while self.second < FAULT_SECONDS + RECOVERY_SECONDS {
            if self.second == OUTAGE.start {
                self.begin_outage();
            }
            if self.second == restart {
                self.coordinator.starts_at = self.now().ms + self.rng.u64(0..20_000);
                self.coordinator.crash(self.now(), &self.oracle)?;
            }
            self.step()?;
        }
        let pages = self.coordinator.pages();
        let verdict = self.coordinator.verdict(&target);
        // Recent errors keep a recovered target `degraded` for a few minutes.
        let is_over = matches!(verdict, Verdict::Up | Verdict::Degraded);
        if (pages == 1 && is_over) || (is_one_gone && pages <= 1) {
            return Ok(());
        }
        Err(format!(
            "{target} was down once, but paged {pages} times and is now {verdict}; the coordinator \
             crashed in second {restart}"
        ))
    }

    /// Allows failure verdicts for the two targets that are about to fail.
    fn begin_outage(&mut self) {
        self.coordinator.outage = Some((self.monitors[0].id.to_string(), 0));
        self.coordinator.down_for_one_agent = Some(self.monitors[1].id.to_string());
    }

    fn step(&mut self) -> Result<(), String> {
        self.second += 1;
        let now = self.now();
        while let Some((stream, message)) = self.network.receive(now.ms) {
            let agent = self.network.agent(stream);
            if message.is_up() {
                let weather = &self.weather;
                let token = self.rng.u64(1..);
                let reply = self
                    .coordinator
                    .handle(stream, agent, message, now, weather, token)?;
                if let Some(reply) = reply {
                    self.network
                        .send(stream, reply, now.ms, weather, &mut self.rng);
                }
            } else {
                self.with_agent(agent, |agent, env| agent.handle(stream, message, env));
            }
        }
        for agent in 0..self.agents.len() {
            self.with_agent(agent, Agent::step);
            if self.weather.is_over() {
                self.with_agent(agent, Agent::repair);
            }
        }
        let (network, weather) = (&mut self.network, &self.weather);
        self.coordinator.step(now, network, weather, &mut self.rng)
    }

    fn with_agent(&mut self, agent: usize, act: impl FnOnce(&mut Agent, &mut Environment<'_>)) {
        let now = self.now();
        let wall = self.coordinator.wall(now).as_second();
        let mut env = Environment {
            now,
            wall: u64::try_from(wall).unwrap(),
            rng: &mut self.rng,
            network: &mut self.network,
            weather: &self.weather,
            oracle: &mut self.oracle,
            monitors: &self.monitors,
            is_probing: self.second < self.probing_until,
            is_target_down: self.outage.contains(&self.second),
            folder: self.folder.path(),
        };
        act(&mut self.agents[agent], &mut env);
    }

    /// Injects a fault.
    fn inject(&mut self, fault: Fault) -> Result<(), String> {
        let now = self.now();
        let victim = self.rng.usize(0..self.agents.len());
        let max_duration = *self.rng.choice(&[1000, 20_000, 200_000]).unwrap();
        let until = now.ms + self.rng.u64(0..max_duration);
        self.faults += 1;
        self.fault_log.push(format!(
            "second {}: {fault:?}, agent {victim}, until {}",
            self.second,
            until / 1000
        ));
        let agent = &mut self.agents[victim];
        match fault {
            Fault::AgentCrash => {
                let loses_writes = self.rng.bool();
                agent.crash(loses_writes, &mut self.rng, &mut self.oracle);
                agent.idle_until = until;
            }
            Fault::CoordinatorCrash => {
                self.coordinator.starts_at = until;
                return self.coordinator.crash(now, &self.oracle);
            }
            Fault::Partition => {
                self.weather.cut(victim, until);
                self.network.cut(victim);
            }
            Fault::Break => self.network.cut(victim),
            Fault::DiskFull => agent.medium.fill(self.rng.bool()),
            Fault::Restore => agent.restore(&mut self.rng, &mut self.oracle),
            Fault::Pause => agent.idle_until = agent.idle_until.max(until),
            Fault::StoreStuck => self.coordinator.stuck_until = until,
            Fault::ClockJump => {
                // A jump of a minute or two makes slot numbers repeat; a jump of hours does not.
                let is_small = victim == 0 && self.weather.keeps_spools();
                let unit = if is_small { 4 } else { 3600 };
                self.coordinator.wall_ahead = self.rng.i64(-30..30) * unit;
            }
        }
        Ok(())
    }
}
