//! The coordinator's path from evidence frame to verdict, for simulations that control the time,
//! the store and the network.
//!
//! The ledger, monitor states and evaluators are the real ones. This module replaces only the
//! streams and background tasks that connect them. [`InProcess`] runs those too.

mod in_process;

use std::sync::Arc;
use std::time::Instant;

use model::verdict::Verdict;
use rpc::v1;
use store::{DynStore, MemoryStore, Position, Store as _, StoreError};
use verdict::Witness;

use crate::base::clock::MonotonicClock;
use crate::control::replay;
use crate::control::transitions::TransitionWriter;
use crate::fleet::connections::{Fleet, Identity};
use crate::ingest::admission::Admission;
use crate::ingest::ledger::{Delivery, Ledger, LedgerError, lane_state};
use crate::ingest::spool_epochs;
pub use crate::metrics::example::metrics;
use crate::status::monitor_states::MonitorStates;
pub use in_process::InProcess;

/// An enrolled agent and its location.
#[derive(Debug, Clone)]
pub struct Member {
    /// The agent's name.
    pub agent: String,
    /// The agent's region.
    pub region: String,
    /// The agent's hosting provider.
    pub provider: String,
}

/// One report stream.
#[derive(Debug, Clone)]
pub struct Session {
    agent: usize,
    number: u64,
    spool_epoch: u64,
    token: u64,
    boot_id: String,
}

/// The reason why a report stream ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ended {
    /// A newer stream of the same agent took over.
    Replaced,
    /// The agent sent invalid data. This never happens to a correct agent.
    Refused(String),
    /// The store is not accepting writes.
    Unavailable(String),
}

/// A transition that has just been stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The monitor's name.
    pub monitor: String,
    /// The verdict before the transition.
    pub previous: Verdict,
    /// The verdict after the transition.
    pub verdict: Verdict,
    /// Whether the transition should page.
    pub page: bool,
}

/// A record that was read from the store.
#[derive(Debug, Clone, PartialEq)]
pub struct Stored {
    /// The agent that uploaded the record.
    pub agent: String,
    /// The record's spool epoch, lane and sequence number.
    pub at: (u64, u16, u64),
    /// The decoded record.
    pub record: v1::Record,
}

/// The parts of a coordinator that ingest evidence and evaluate verdicts.
pub struct Intake {
    store: DynStore,
    ledger: Arc<Ledger>,
    transitions: TransitionWriter,
    states: Arc<MonitorStates>,
    admission: Admission,
    fleet: Fleet,
    members: Vec<Identity>,
}

impl Intake {
    /// Starts from the contents of `store`. Every member is assigned to every monitor.
    ///
    /// # Errors
    /// Returns an error if a store operation fails.
    pub async fn open(
        store: MemoryStore,
        members: &[Member],
        now: Instant,
        wall: jiff::Timestamp,
    ) -> Result<Self, StoreError> {
        let store = DynStore::new(store);
        let ledger = Arc::new(Ledger::open(&store).await?);
        let states = Arc::new(MonitorStates::new(MonotonicClock::new(now, wall)));
        let admission = Admission::default();
        let names: Vec<String> = members.iter().map(|member| member.agent.clone()).collect();
        for monitor in store.monitors().await? {
            states.set(&monitor, now);
            let witnesses = members.iter().map(|member| Witness {
                agent: member.agent.clone(),
                region: member.region.clone(),
                provider: member.provider.clone(),
                ..Witness::default()
            });
            states.assign(monitor.id.as_str(), witnesses.collect(), now);
            let interval = monitor.spec.interval.duration();
            admission.assign(&monitor.id, interval, &names, states.clock.ms(now));
        }
        admission.finish_startup();
        let members = members.iter().map(|member| Identity {
            agent: member.agent.clone(),
            region: member.region.clone(),
            provider: member.provider.clone(),
            is_private: false,
        });
        let opened = Self {
            transitions: TransitionWriter {
                store: store.clone(),
                ledger: Arc::clone(&ledger),
                states: Arc::clone(&states),
            },
            store,
            ledger,
            states,
            admission,
            fleet: Fleet::default(),
            members: members.collect(),
        };
        replay::replay_at(&opened.store, &opened.states, &opened.admission, now, wall).await?;
        Ok(opened)
    }

    /// Opens a report stream for the member at index `agent`. `token` must be random and not 0.
    ///
    /// # Errors
    /// Returns an error if a store operation fails.
    ///
    /// # Panics
    /// Panics if `agent` is not the index of a member.
    pub async fn hello(
        &self,
        agent: usize,
        hello: &v1::ReportHello,
        token: u64,
        now: Instant,
    ) -> Result<(Session, v1::ReportOpened), StoreError> {
        let identity = &self.members[agent];
        self.fleet.stream_opened(identity, "simulated", now);
        let number = self.fleet.new_session(&identity.agent);
        self.states
            .apply_hello(&identity.agent, &hello.references, now);
        let (agent_id, lanes) = (&identity.agent, &hello.lanes[..]);
        let log_caps = crate::base::log_cap::AgentLogCaps::default();
        let mut spool = spool_epochs::open(&self.store, agent_id, hello, token, &log_caps).await?;
        let states =
            self.ledger
                .lane_states(&self.store, &self.fleet, agent_id, number, &spool, lanes);
        let mut states = states.await.map_err(store_error)?;
        if states.is_behind {
            spool = spool_epochs::create(&self.store, agent_id, hello, token).await?;
            let recreated =
                self.ledger
                    .lane_states(&self.store, &self.fleet, agent_id, number, &spool, lanes);
            states = recreated.await.map_err(store_error)?;
        }
        self.states.count_lost_records(states.lost);
        let lanes = states.lanes.iter();
        let opened = v1::ReportOpened {
            session: number,
            epoch: spool.epoch,
            token: spool.token,
            lanes: lanes
                .map(|(lane, applied)| lane_state(*lane, applied))
                .collect(),
            credit_records: rpc::limits::CREDIT_RECORDS,
            accepts_window_parts: true,
        };
        let session = Session {
            agent,
            number,
            spool_epoch: spool.epoch,
            token: spool.token,
            boot_id: hello.boot_id.clone(),
        };
        Ok((session, opened))
    }

    /// Ingests a frame. Returns its acknowledgement, and the store position that must be durable
    /// before the acknowledgement is sent.
    ///
    /// # Errors
    /// Returns the reason why the stream must end. The agent resends the records on the next one.
    pub async fn frame(
        &self,
        session: &Session,
        frame: v1::EvidenceFrame,
        now: Instant,
        wall: jiff::Timestamp,
    ) -> Result<(v1::ReportAck, Position), Ended> {
        let identity = &self.members[session.agent];
        if !self.fleet.is_current(&identity.agent, session.number) {
            return Err(Ended::Replaced);
        }
        let (agent, epoch) = (&identity.agent, session.spool_epoch);
        let used = spool_epochs::mark_used(&self.store, agent, epoch, session.token).await;
        used.map_err(|error| Ended::Unavailable(error.to_string()))?;
        self.fleet.record_activity(agent, None, now);
        self.states.record_activity(agent, now);
        let delivery = Delivery {
            identity,
            session: Some((&self.fleet, session.number)),
            spool_epoch: session.spool_epoch,
            boot_id: &session.boot_id,
            sent_at_us: frame.sent_at_us,
            received: now,
            wall,
            is_replayed: false,
        };
        let mut ack = v1::ReportAck::default();
        let mut last = 0;
        for slice in frame.slices {
            let applied =
                self.ledger
                    .apply(&self.store, &self.states, &self.admission, &delivery, slice);
            let applied = applied.await.map_err(|error| match error {
                LedgerError::NoLane { .. } | LedgerError::Refused { .. } => {
                    Ended::Refused(error.to_string())
                }
                LedgerError::Fenced => Ended::Replaced,
                LedgerError::Store(error) => Ended::Unavailable(error.to_string()),
            })?;
            ack.lanes.push(lane_state(applied.lane, &applied.applied));
            last = last.max(applied.position.unwrap_or(Position::MAX));
        }
        Ok((ack, last))
    }

    /// Runs the evaluators that are due at `now`, and stores and returns their transitions.
    ///
    /// # Errors
    /// Returns an error if a store operation fails. The next call retries the transition.
    pub async fn handle_timeout(&self, now: Instant) -> Result<Vec<Change>, StoreError> {
        self.states.handle_timeout(now);
        // The simulation sends no confirmation or pause requests.
        while self.states.poll_confirmation().is_some() {}
        while self.states.poll_pause().is_some() {}
        while self.states.poll_agent_change().is_some() {}
        while self.states.poll_transition().is_some() {}
        let mut changes = Vec::new();
        while let Some(oldest) = self.states.oldest_unstored() {
            self.transitions.write(&oldest, now).await?;
            changes.push(Change {
                monitor: oldest.monitor.clone(),
                previous: oldest.transition.previous,
                verdict: oldest.transition.verdict,
                page: oldest.transition.page,
            });
        }
        Ok(changes)
    }

    /// Returns the number of outcomes that were counted since the start.
    #[must_use]
    pub fn counted(&self, now: Instant) -> u64 {
        let mut counted = 0;
        self.states.for_each_region(now, |row| {
            counted += row
                .counters
                .results()
                .values()
                .map(|c| c.count)
                .sum::<u64>();
        });
        counted
    }
}

/// Converts a ledger error. Streams are opened one at a time here, so only store errors can occur.
fn store_error(error: LedgerError) -> StoreError {
    match error {
        LedgerError::Store(store_error) => store_error,
        LedgerError::NoLane { .. } | LedgerError::Refused { .. } | LedgerError::Fenced => {
            StoreError::Io(error.to_string())
        }
    }
}

/// Returns all records in a store, including any duplicates.
///
/// # Errors
/// Returns an error if the store cannot be read or a record cannot be decoded.
pub async fn stored(store: &MemoryStore) -> Result<Vec<Stored>, StoreError> {
    let mut records = Vec::new();
    for batch in store.evidence(0, None, usize::MAX).await? {
        for (seq, bytes) in batch.records {
            let record = rpc::decode_stored(&bytes[..]);
            records.push(Stored {
                agent: batch.provenance.agent.clone(),
                at: (batch.provenance.spool_epoch, batch.key.lane, seq),
                record: record.map_err(|error| StoreError::Io(error.to_string()))?,
            });
        }
    }
    Ok(records)
}
