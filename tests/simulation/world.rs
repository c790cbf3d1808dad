//! A world: agents, a coordinator, what is between them and what goes wrong. A step is a second.

mod absence;

use std::fmt;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use coordinator::simulation::Member;
use fastrand::Rng;
use model::verdict::Verdict;
use model::{MonitorId, MonitorSpec};
use store::{MemoryStore, Store as _};
use tempfile::TempDir;

use crate::agent::{Agent, Around};
use crate::coordinator::Coordinator;
use crate::network::Network;
use crate::oracle::Oracle;
use crate::weather::{Fault, Weather};

/// Seconds in which things go wrong.
const ROUGH: u64 = 300;
/// Seconds in which agents go on probing, once nothing goes wrong any more.
const CALM: u64 = 240;
/// Of these, the ones in which a target is out, for everybody, and another for one agent.
const OUT: Range<u64> = ROUGH + 40..ROUGH + 140;
/// Seconds within which everything must have arrived, once nobody probes any more.
const DRAIN: u64 = 600;
/// Where agents are: no two share a region or a provider.
const PLACES: [(&str, &str); 3] = [("eu", "alpha"), ("us", "beta"), ("ap", "gamma")];
/// Monitors share few lanes, so that lanes get long.
pub(crate) const LANES: u16 = 2;

/// Probed every ten seconds by each agent, they make 300 results a second.
const MOST_MONITORS: usize = 1000;

/// Which mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Faults never end.
    Safety,
    /// Faults end, but perhaps for one agent.
    Liveness,
}

/// A way to break what must not break, to see that it is seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sabotage {
    /// A crash of the coordinator takes what it knew of what was applied.
    ForgetsRuns,
    /// What came is acknowledged before it is durable.
    AcknowledgesEarly,
    /// A crash of the coordinator takes what it had decided.
    ForgetsVerdicts,
}

/// A moment, in milliseconds since the world began, and as cores want it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) ms: u64,
    pub(crate) at: Instant,
}

/// A monitor, as agents know it.
#[derive(Debug, Clone)]
pub(crate) struct Watched {
    pub(crate) id: MonitorId,
    pub(crate) lane: u16,
    pub(crate) generation: u64,
}

/// What happened in worlds that kept their promises.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    seeds: u64,
    faults: u64,
    made: u64,
    counted: u64,
    dropped: u64,
    doubtful: u64,
}

impl Summary {
    pub(crate) const fn add(&mut self, other: &Self) {
        self.seeds += other.seeds;
        self.faults += other.faults;
        self.made += other.made;
        self.counted += other.counted;
        self.dropped += other.dropped;
        self.doubtful += other.doubtful;
    }

    /// Whether everything that can happen to a record did.
    pub(crate) const fn is_eventful(&self) -> bool {
        self.faults > 0 && self.counted > 0 && self.dropped > 0 && self.doubtful > 0
    }
}

impl fmt::Display for Summary {
    /// Columns that `simulate.sh` adds up.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            seeds,
            faults,
            made,
            counted,
            dropped,
            doubtful,
        } = self;
        write!(
            f,
            "{seeds}\t{faults}\t{made}\t{counted}\t{dropped}\t{doubtful}"
        )
    }
}

pub(crate) struct World {
    mode: Mode,
    began: Instant,
    second: u64,
    /// The seconds in which a target is out, and the one from which nobody probes.
    out: Range<u64>,
    probing_until: u64,
    dice: Rng,
    weather: Weather,
    network: Network,
    agents: Vec<Agent>,
    coordinator: Coordinator,
    watched: Vec<Watched>,
    oracle: Oracle,
    faults: u64,
    /// What went wrong last, in words.
    told: Vec<String>,
    folder: TempDir,
}

/// Names of monitors that share few lanes.
fn names() -> &'static [MonitorId] {
    static NAMES: OnceLock<Vec<MonitorId>> = OnceLock::new();
    NAMES.get_or_init(|| {
        let all = (0..).map(|n| -> MonitorId { format!("monitor-{n}").parse().unwrap() });
        let few = all.filter(|id| id.lane() < LANES);
        few.take(MOST_MONITORS).collect()
    })
}

impl World {
    pub(crate) fn new(seed: u64, mode: Mode, sabotage: Option<Sabotage>) -> Self {
        let mut dice = Rng::with_seed(seed);
        let monitors = *dice.choice(&[4, 8, 24]).unwrap();
        Self::watching(monitors, (seed, dice), mode, sabotage)
    }

    fn watching(
        monitors: usize,
        (seed, mut dice): (u64, Rng),
        mode: Mode,
        sabotage: Option<Sabotage>,
    ) -> Self {
        let store = MemoryStore::unsynced(seed);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let watched = names().iter().take(monitors).map(|id| {
            let mut spec = MonitorSpec::new("https://mcp.example.com/mcp".parse().unwrap());
            spec.interval = "10s".parse().unwrap();
            let put = runtime.block_on(store.put_monitor(id, spec)).unwrap();
            Watched {
                id: id.clone(),
                lane: id.lane(),
                generation: put.monitor.generation,
            }
        });
        let watched = watched.collect();
        let members = PLACES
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
            out: OUT,
            probing_until: ROUGH + CALM,
            weather: Weather::new(PLACES.len(), &mut dice),
            network: Network::default(),
            agents: (0..PLACES.len())
                .map(|n| Agent::new(n, &mut dice))
                .collect(),
            coordinator: Coordinator::new(store, members.collect(), sabotage),
            watched,
            oracle: Oracle::default(),
            faults: 0,
            told: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
            dice,
        }
    }

    fn now(&self) -> Moment {
        Moment {
            ms: self.second * 1000,
            at: self.began + Duration::from_secs(self.second),
        }
    }

    /// Lets it go on until its end, or until a promise is broken.
    pub(crate) fn run(mut self) -> Result<Summary, String> {
        let ended = self.live();
        let now = self.second;
        ended.map_err(|broken| {
            let last = self.told.len().saturating_sub(12);
            let told = self.told[last..].join("\n  ");
            format!("second {now}: {broken}\n  before, went wrong:\n  {told}")
        })
    }

    fn live(&mut self) -> Result<Summary, String> {
        while self.second < ROUGH {
            if let Some(fault) = self.weather.fault(&mut self.dice) {
                self.strike(fault)?;
            }
            self.step()?;
        }
        let gone = match self.mode {
            Mode::Safety => None,
            Mode::Liveness => Some(self.calm()?),
        };
        let now = self.now();
        let counted = self
            .coordinator
            .check_all(now, &self.oracle, gone.as_deref())?;
        let (made, dropped, doubtful) = self.oracle.counts();
        Ok(Summary {
            seeds: 1,
            faults: self.faults,
            made,
            counted,
            dropped,
            doubtful,
        })
    }

    /// Nothing goes wrong any more, but that one agent may be gone for ever: who.
    fn calm(&mut self) -> Result<Vec<usize>, String> {
        self.weather.end();
        (self.coordinator.starts_at, self.coordinator.stuck_until) = (0, 0);
        let gone = self.dice.usize(0..2 * self.agents.len());
        for (number, agent) in self.agents.iter_mut().enumerate() {
            agent.medium.fill(false);
            agent.idle_until = if number == gone { u64::MAX } else { 0 };
        }
        self.an_outage(gone < self.agents.len())?;
        for _ in 0..DRAIN {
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
        Err("nothing goes wrong any more, and evidence still waits".to_owned())
    }

    /// Agents and coordinator count the same losses of each spool.
    fn check_lost(&self, gone: usize) -> Result<Vec<usize>, String> {
        for (number, agent) in self.agents.iter().enumerate() {
            let epoch = self.oracle.epoch(agent.spool());
            let told = epoch.map(|epoch| self.coordinator.lost(number, epoch));
            // Of a spool that has handed nothing in nothing is known, and nothing is lost.
            let is_same = agent.lost().unwrap_or_default() == told.unwrap_or_default();
            if number != gone && !is_same {
                let said = agent.lost();
                return Err(format!(
                    "agent {number} has lost {said:?}, and {told:?} is known"
                ));
            }
        }
        Ok(vec![gone])
    }

    /// A target is out for a while, and the coordinator stops once more, at any moment of it. Somebody is
    /// woken once; not at all, perhaps, where an agent is missing.
    fn an_outage(&mut self, is_one_gone: bool) -> Result<(), String> {
        let target = self.watched[0].id.to_string();
        let restart = self.dice.u64(OUT.start..OUT.end + 30);
        while self.second < ROUGH + CALM {
            if self.second == OUT.start {
                self.begin_outage();
            }
            if self.second == restart {
                self.coordinator.starts_at = self.now().ms + self.dice.u64(0..20_000);
                self.coordinator.crash(self.now(), &self.oracle)?;
            }
            self.step()?;
        }
        let pages = self.coordinator.pages();
        let said = self.coordinator.said(&target);
        // Errors of some minutes ago degrade a target that answers again.
        let is_over = matches!(said, Verdict::Up | Verdict::Degraded);
        if (pages == 1 && is_over) || (is_one_gone && pages <= 1) {
            return Ok(());
        }
        Err(format!(
            "{target} was out once: somebody was woken {pages} times, and now it is {said}; the \
             coordinator stopped in second {restart}"
        ))
    }

    /// From now on the judges may speak of the two targets that fail.
    fn begin_outage(&mut self) {
        self.coordinator.out = Some((self.watched[0].id.to_string(), 0));
        self.coordinator.out_for_one = Some(self.watched[1].id.to_string());
    }

    fn step(&mut self) -> Result<(), String> {
        self.second += 1;
        let now = self.now();
        while let Some((stream, message)) = self.network.receive(now.ms) {
            let agent = self.network.agent(stream);
            if message.is_up() {
                let weather = &self.weather;
                let token = self.dice.u64(1..);
                let said =
                    self.coordinator
                        .handle((stream, agent), message, now, weather, token)?;
                if let Some(said) = said {
                    self.network
                        .send(stream, said, now.ms, weather, &mut self.dice);
                }
            } else {
                self.with(agent, |agent, around| agent.handle(stream, message, around));
            }
        }
        for agent in 0..self.agents.len() {
            self.with(agent, Agent::step);
            if self.weather.is_over() {
                self.with(agent, Agent::repair);
            }
        }
        let (network, weather) = (&mut self.network, &self.weather);
        self.coordinator.step(now, network, weather, &mut self.dice)
    }

    fn with(&mut self, agent: usize, act: impl FnOnce(&mut Agent, &mut Around<'_>)) {
        let now = self.now();
        let wall = self.coordinator.wall(now).as_second();
        let mut around = Around {
            now,
            wall: u64::try_from(wall).unwrap(),
            dice: &mut self.dice,
            network: &mut self.network,
            weather: &self.weather,
            oracle: &mut self.oracle,
            watched: &self.watched,
            is_probing: self.second < self.probing_until,
            is_out: self.out.contains(&self.second),
            folder: self.folder.path(),
        };
        act(&mut self.agents[agent], &mut around);
    }

    /// Something goes wrong.
    fn strike(&mut self, fault: Fault) -> Result<(), String> {
        let now = self.now();
        let victim = self.dice.usize(0..self.agents.len());
        let lasts = *self.dice.choice(&[1000, 20_000, 200_000]).unwrap();
        let until = now.ms + self.dice.u64(0..lasts);
        self.faults += 1;
        self.told.push(format!(
            "second {}: {fault:?}, agent {victim}, until {}",
            self.second,
            until / 1000
        ));
        let agent = &mut self.agents[victim];
        match fault {
            Fault::AgentCrash => {
                let loses_writes = self.dice.bool();
                agent.crash(loses_writes, &mut self.dice, &mut self.oracle);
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
            Fault::DiskFull => agent.medium.fill(self.dice.bool()),
            Fault::Restore => agent.restore(&mut self.dice, &mut self.oracle),
            Fault::Pause => agent.idle_until = agent.idle_until.max(until),
            Fault::StoreStuck => self.coordinator.stuck_until = until,
            Fault::ClockJump => {
                // By a minute or two slots get numbers that they had, by hours they do not.
                let is_small = victim == 0 && self.weather.keeps_spools();
                let unit = if is_small { 4 } else { 3600 };
                self.coordinator.wall_ahead = self.dice.i64(-30..30) * unit;
            }
        }
        Ok(())
    }
}
