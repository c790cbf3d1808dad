//! The coordinator of the world, and the medium under its store.

use std::collections::{BTreeMap, VecDeque};

use coordinator::simulation::{Ended, Intake, Member, Session};
use fastrand::Rng;
use model::verdict::Verdict;
use rpc::v1;
use store::{MemoryStore, Position, Store as _};
use tokio::runtime::Runtime;

use crate::network::{Message, Network, StreamId};
use crate::oracle::Oracle;
use crate::weather::Weather;
use crate::world::{Moment, Sabotage};

/// The coordinator, which is gone between a crash and the next start.
pub(crate) struct Coordinator {
    runtime: Runtime,
    pub(crate) store: MemoryStore,
    members: Vec<Member>,
    intake: Option<Intake>,
    sessions: BTreeMap<StreamId, Session>,
    /// Acknowledgements that wait for the medium, in their order.
    waiting: VecDeque<(Position, StreamId, v1::ReportAck)>,
    pub(crate) starts_at: u64,
    pub(crate) stuck_until: u64,
    /// How far its wall clock is ahead, seconds.
    pub(crate) wall_ahead: i64,
    /// Outcomes that the store had when it started.
    before: u64,
    /// What was last said of each monitor.
    said: BTreeMap<String, Verdict>,
    /// The monitor whose target was out, and how often somebody was woken for it.
    pub(crate) out: Option<(String, u32)>,
    /// The monitor whose target one agent alone did not reach.
    pub(crate) out_for_one: Option<String>,
    sabotage: Option<Sabotage>,
}

impl Coordinator {
    pub(crate) fn new(
        store: MemoryStore,
        members: Vec<Member>,
        sabotage: Option<Sabotage>,
    ) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build();
        Self {
            runtime: runtime.unwrap(),
            store,
            members,
            intake: None,
            sessions: BTreeMap::new(),
            waiting: VecDeque::new(),
            starts_at: 0,
            stuck_until: 0,
            wall_ahead: 0,
            before: 0,
            said: BTreeMap::new(),
            out: None,
            out_for_one: None,
            sabotage,
        }
    }

    pub(crate) fn wall(&self, now: Moment) -> jiff::Timestamp {
        let ms = i64::try_from(now.ms).unwrap() + self.wall_ahead * 1000;
        jiff::Timestamp::from_millisecond(1_800_000_000_000 + ms).unwrap()
    }

    /// The machine stops. What it counted must be what was new, and what it acknowledged must be left.
    pub(crate) fn crash(&mut self, now: Moment, oracle: &Oracle) -> Result<(), String> {
        self.sessions.clear();
        self.waiting.clear();
        let Some(intake) = self.intake.take() else {
            return Ok(());
        };
        self.check_counters(&intake, now, oracle)?;
        drop(intake);
        self.store.crash();
        if self.sabotage == Some(Sabotage::ForgetsRuns) {
            self.store.forget_applied();
        }
        if self.sabotage == Some(Sabotage::ForgetsVerdicts) {
            self.store.forget_transitions();
        }
        self.before = self.runtime.block_on(oracle.check(&self.store, None))?;
        Ok(())
    }

    /// Counters have what was new since the start, once.
    fn check_counters(&self, intake: &Intake, now: Moment, oracle: &Oracle) -> Result<(), String> {
        let there = self.runtime.block_on(oracle.check(&self.store, None))?;
        let (counted, new) = (intake.counted(now.at), there - self.before);
        if counted == new {
            return Ok(());
        }
        Err(format!(
            "counters say {counted}, and {new} outcomes are new"
        ))
    }

    /// Holds everything against the truth, after time enough for all but those who are `gone`.
    pub(crate) fn check_all(
        &self,
        now: Moment,
        oracle: &Oracle,
        gone: Option<&[usize]>,
    ) -> Result<u64, String> {
        if let Some(intake) = &self.intake {
            self.check_counters(intake, now, oracle)?;
        }
        self.runtime.block_on(oracle.check(&self.store, gone))
    }

    fn start(&mut self, now: Moment) -> Result<(), String> {
        let opened = Intake::open(self.store.clone(), &self.members, now.at, self.wall(now));
        let opened = self
            .runtime
            .block_on(opened)
            .map_err(|error| error.to_string())?;
        self.intake = Some(opened);
        Ok(())
    }

    /// A second of its life: the medium syncs, what is durable is acknowledged, the judges look.
    pub(crate) fn step(
        &mut self,
        now: Moment,
        network: &mut Network,
        weather: &Weather,
        dice: &mut Rng,
    ) -> Result<(), String> {
        if now.ms < self.starts_at {
            return Ok(());
        }
        if self.intake.is_none() {
            self.start(now)?;
        }
        if now.ms >= self.stuck_until && dice.bool() {
            self.store.sync();
        }
        let durable = *self.store.durable().borrow();
        let is_early = self.sabotage == Some(Sabotage::AcknowledgesEarly);
        while let Some((_, stream, ack)) = self
            .waiting
            .pop_front_if(|(position, ..)| is_early || *position <= durable)
        {
            network.send(stream, Message::Ack(ack), now.ms, weather, dice);
        }
        self.judge(now)
    }

    /// How many records of a spool the store knows to be lost.
    pub(crate) fn lost(&self, agent: usize, epoch: u64) -> u64 {
        let name = format!("agent-{agent}");
        let lanes = self.runtime.block_on(self.store.applied(&name, epoch));
        lanes.unwrap().iter().map(|(_, lane)| lane.lost()).sum()
    }

    /// How often somebody was woken for the target that was out.
    pub(crate) fn pages(&self) -> u32 {
        self.out.as_ref().map_or(0, |(_, pages)| *pages)
    }

    /// What was last said of a monitor.
    pub(crate) fn said(&self, monitor: &str) -> Verdict {
        let said = self.said.get(monitor);
        said.copied().unwrap_or(Verdict::Unknown)
    }

    /// Targets of this world answer, but for two and a while: neither a silent agent nor a single witness makes
    /// an outage, and each change follows from the one before, over restarts too.
    fn judge(&mut self, now: Moment) -> Result<(), String> {
        let Some(intake) = &self.intake else {
            return Ok(());
        };
        let changes = self.runtime.block_on(intake.handle_timeout(now.at));
        for change in changes.map_err(|error| error.to_string())? {
            let before = self.said.insert(change.monitor.clone(), change.verdict);
            let before = before.unwrap_or(Verdict::Unknown);
            let out = self.out.as_mut();
            let is_true = match out.filter(|(out, _)| *out == change.monitor) {
                Some((_, pages)) => {
                    *pages += u32::from(change.page);
                    true
                }
                None if self.out_for_one.as_ref() == Some(&change.monitor) => {
                    !change.page && change.verdict != Verdict::Outage
                }
                None => !change.page && matches!(change.verdict, Verdict::Up | Verdict::Unknown),
            };
            if !is_true || change.previous != before {
                return Err(format!("after {before} came {change:?}"));
            }
        }
        Ok(())
    }

    /// Something came over a stream.
    pub(crate) fn handle(
        &mut self,
        (stream, agent): (StreamId, usize),
        message: Message,
        now: Moment,
        weather: &Weather,
        token: u64,
    ) -> Result<Option<Message>, String> {
        let Some(intake) = &self.intake else {
            return Ok(Some(Message::Closed));
        };
        match message {
            Message::Hello(hello) => {
                let opened = self
                    .runtime
                    .block_on(intake.hello(agent, &hello, token, now.at));
                let (session, opened) = opened.map_err(|error| error.to_string())?;
                self.sessions.insert(stream, session);
                Ok(Some(Message::Opened(opened)))
            }
            Message::Frame(frame) => {
                let Some(session) = self.sessions.get(&stream) else {
                    return Ok(Some(Message::Closed));
                };
                let wall = self.wall(now);
                let taken = intake.frame(session, frame, now.at, wall);
                match self.runtime.block_on(taken) {
                    Ok((ack, position)) => {
                        if let Some(lane) = ack.lanes.iter().find(|lane| lane.runs.len() > 8) {
                            return Err(format!("more than 8 runs: {lane:?}"));
                        }
                        self.waiting.push_back((position, stream, ack));
                        return Ok(None);
                    }
                    Err(Ended::Refused(why)) if weather.is_honest() => {
                        return Err(format!("an honest agent was refused: {why}"));
                    }
                    Err(Ended::Refused(_) | Ended::Replaced | Ended::Unavailable(_)) => {}
                }
                self.sessions.remove(&stream);
                Ok(Some(Message::Closed))
            }
            Message::Opened(_) | Message::Ack(_) | Message::Closed => {
                panic!("the coordinator is sent evidence")
            }
        }
    }
}
