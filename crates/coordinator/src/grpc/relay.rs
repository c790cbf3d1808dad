//! Relays an agent's report stream to the replicas of a cluster.
//!
//! The replica that receives the stream opens the agent's spool, and then one *backend session* with
//! each live replica, including itself. Each backend announces the lanes that it owns. The relay
//! sends heartbeats to every backend and slices to the owners of their lanes, and merges the
//! acknowledgements. A slice whose lane has no reachable owner is dropped and not acknowledged.
//!
//! When a backend announces lanes, the relay sends the agent another `ReportOpened` with a new
//! session number. The agent then resends everything that is unacknowledged. `GoAway` would do that
//! too, but the agent would back off and download its schedule again.

mod backend;
mod held_lanes;
mod links;
mod messages;
mod router;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use delivery::Applied;
use futures_util::Stream;
use rpc::v1::report_request::Message as Request;
use rpc::{limits, v1};
use store::{Collection, DynStore, Store as _, StoreError, Transaction};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::StreamExt as _;
use tonic::{Code, Status};

use super::evidence::{
    Sender, mark_used, replace_restored_spool, send, shut_down, unexpected_message,
};
use super::intake::Intake;
use crate::fleet::connections::Identity;
use crate::ingest::ledger::lane_state;
use crate::ingest::spool_epochs::{self, Spool};
pub(crate) use backend::serve_backend;
use links::Links;
use messages::{FromBackend, Heartbeat, Hello, ToBackend};
use router::{BackendId, Router};

/// The number of each agent's newest report stream.
const STREAMS: Collection = Collection::named("report-streams");

/// One end of an ordered, reliable stream of messages between two replicas. Dropping it closes the
/// stream, and a broken stream closes `receiver`.
#[derive(Debug)]
pub(crate) struct Pipe {
    pub(crate) sender: mpsc::Sender<Bytes>,
    pub(crate) receiver: mpsc::Receiver<Bytes>,
}

/// The other replicas of a cluster.
pub(crate) trait Replicas: Send + Sync + 'static {
    /// Watches the IDs of the live replicas, except this one.
    fn others(&self) -> watch::Receiver<BTreeSet<String>>;

    /// Connects in the background to a replica, which passes its end to [`serve_backend`]. The pipe
    /// closes if the connection fails.
    fn open(&self, replica: &str) -> Pipe;
}

/// The relay of one report stream.
pub(super) struct Relay {
    intake: Arc<Intake>,
    agent: String,
    spool: Spool,
    /// Whether the agent has sent a message after its hello.
    is_used: bool,
    others: watch::Receiver<BTreeSet<String>>,
    links: Links,
    router: Router,
}

impl Relay {
    /// Opens the agent's spool. If the spool was restored from a backup, it starts a new epoch.
    pub(super) async fn open(
        intake: Arc<Intake>,
        replicas: Arc<dyn Replicas>,
        identity: Identity,
        mut hello: v1::ReportHello,
    ) -> Result<Self, StoreError> {
        let (store, agent) = (&intake.store, identity.agent.clone());
        hello.lanes.truncate(model::monitor::LANES.into());
        let stream = next_stream_number(store, &agent).await?;
        let fresh = fastrand::u64(1..);
        let mut spool = spool_epochs::open(store, &agent, &hello, fresh, &intake.log_caps).await?;
        let mut stored = store.applied(&agent, spool.epoch).await?;
        if spool.token != 0 && is_behind(&hello, &stored) {
            spool = replace_restored_spool(&intake, &agent, &hello).await?;
            stored.clear();
        }
        let states = stored
            .iter()
            .map(|(lane, applied)| lane_state(*lane, applied));
        let hello = Hello::new(identity, hello, &spool, stream);
        Ok(Self {
            others: replicas.others(),
            links: Links::new(Arc::clone(&intake), replicas, hello),
            router: Router::new(stream, states, Instant::now()),
            is_used: false,
            intake,
            agent,
            spool,
        })
    }

    /// Relays the stream until it ends, the replica shuts down or `unauthorized` completes.
    pub(super) async fn run(
        mut self,
        mut inbound: impl Stream<Item = Result<v1::ReportRequest, Status>> + Unpin,
        sender: &Sender,
        unauthorized: impl Future<Output = Status>,
    ) -> Result<(), Status> {
        tokio::pin!(unauthorized);
        self.update_replicas();
        loop {
            self.open_due_sessions(sender).await?;
            while let Some(ack) = self.router.poll_ack() {
                send(sender, v1::report_response::Message::Ack(ack)).await?;
            }
            // A backend that is behind slows the agent down, until it catches up or times out.
            let is_blocked = self.is_blocked();
            let timeouts = [
                self.router.poll_timeout(is_blocked),
                self.links.next_retry(),
            ];
            tokio::select! {
                biased;
                () = self.intake.shutdown.cancelled() => return shut_down(sender).await,
                status = &mut unauthorized => return Err(status),
                Ok(()) = self.others.changed() => self.update_replicas(),
                Some((backend, message)) = self.links.next() => self.handle_backend(backend, message)?,
                // After the responses, so that a pause of this replica is not blamed on a backend.
                () = sleep_until(timeouts.into_iter().flatten().min()) => self.close_unresponsive(),
                request = inbound.next(), if !is_blocked => match request {
                    None => return Ok(()),
                    Some(request) => self.handle_request(request?).await?,
                },
            }
        }
    }

    fn is_blocked(&self) -> bool {
        self.links
            .full()
            .any(|backend| self.router.is_waiting_for(backend))
    }

    fn update_replicas(&mut self) {
        let others = self.others.borrow_and_update().clone();
        for backend in self.links.set_replicas(&others, Instant::now()) {
            self.router.remove_backend(backend);
        }
    }

    fn close_unresponsive(&mut self) {
        while let Some(backend) = self
            .router
            .poll_unresponsive(self.is_blocked(), Instant::now())
        {
            self.close(backend, "it is not responding");
        }
    }

    /// Opens the sessions that are due, with backends and with the agent.
    async fn open_due_sessions(&mut self, sender: &Sender) -> Result<(), Status> {
        let now = Instant::now();
        for backend in self.links.connect_due(now) {
            self.router.add_backend(backend, now);
        }
        let Some((session, lanes)) = self.router.poll_session(now) else {
            return Ok(());
        };
        let opened = v1::ReportOpened {
            session,
            epoch: self.spool.epoch,
            token: self.spool.token,
            lanes,
            credit_records: limits::CREDIT_RECORDS,
            accepts_window_parts: true,
        };
        send(sender, v1::report_response::Message::Opened(opened)).await
    }

    fn handle_backend(&mut self, backend: BackendId, message: FromBackend) -> Result<(), Status> {
        match message {
            FromBackend::Lanes(lanes) => self.router.handle_lanes(backend, lanes, Instant::now()),
            FromBackend::Ack(ack) => self.router.handle_ack(backend, ack, Instant::now()),
            FromBackend::Closed(closed) => {
                let code = Code::from(closed.code);
                // These concern the agent's stream, and a new session would fail in the same way.
                if [
                    Code::Aborted,
                    Code::InvalidArgument,
                    Code::FailedPrecondition,
                ]
                .contains(&code)
                {
                    return Err(Status::new(code, closed.reason));
                }
                self.close(backend, &closed.reason);
            }
        }
        Ok(())
    }

    async fn handle_request(&mut self, request: v1::ReportRequest) -> Result<(), Status> {
        if !std::mem::replace(&mut self.is_used, true) {
            mark_used(&self.intake, &self.agent, &self.spool).await;
        }
        match request.message {
            Some(Request::Frame(frame)) => {
                let rejections = rejections(&frame);
                for (backend, part) in self.router.split(frame, Instant::now())? {
                    if !self.links.send(backend, ToBackend::Frame(part)) {
                        self.close(backend, "its queue is full");
                    }
                }
                if let Some(rejections) = rejections {
                    self.links.broadcast(&ToBackend::Rejections(rejections));
                }
            }
            Some(Request::Heartbeat(heartbeat)) => {
                self.links.broadcast(&ToBackend::Heartbeat(Heartbeat {
                    heartbeat: Some(heartbeat),
                    lost_records: self.router.lost_records(),
                }));
            }
            Some(Request::Hello(_)) | None => return Err(unexpected_message()),
        }
        Ok(())
    }

    /// Closes a backend session. A new one is opened after a delay.
    fn close(&mut self, backend: BackendId, reason: &str) {
        tracing::debug!(agent = %self.agent, reason, "closing a session with a replica");
        self.links.close(backend, Instant::now());
        self.router.remove_backend(backend);
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Returns a number above those of the agent's earlier streams through any replica. It is at least
/// the time in microseconds, so that a restored database does not reuse numbers.
async fn next_stream_number(store: &DynStore, agent: &str) -> Result<u64, StoreError> {
    let stored = store.read_entry(STREAMS, agent).await?;
    let last = stored.as_deref().and_then(|bytes| bytes.try_into().ok());
    let now_us = u64::try_from(telemetry::clock::wall().as_microsecond()).unwrap_or_default();
    let number = now_us.max(last.map_or(0, u64::from_be_bytes).saturating_add(1));
    let update = Transaction::new().require(STREAMS, agent, stored).put(
        STREAMS,
        agent,
        number.to_be_bytes().to_vec(),
    );
    if store.commit(update).await?.is_committed() {
        return Ok(number);
    }
    Err(StoreError::retryable(
        "the agent is opening another stream at the same time",
    ))
}

/// Returns whether the spool ends before records that are already stored.
fn is_behind(hello: &v1::ReportHello, stored: &[(u16, Applied)]) -> bool {
    let ends = hello
        .lanes
        .iter()
        .map(|start| (start.lane, start.end_seq()));
    let ends: BTreeMap<u32, u64> = ends.collect();
    let end = |lane: u16| ends.get(&lane.into()).copied().unwrap_or_default();
    stored
        .iter()
        .any(|(lane, applied)| applied.end() > end(*lane))
}

/// Copies the probes whose access token was rejected. The leader renews such tokens, but it may not
/// own the probes' lanes.
fn rejections(frame: &v1::EvidenceFrame) -> Option<v1::EvidenceFrame> {
    let is_rejection = |record: &&v1::Record| {
        let reasons = [v1::Reason::AuthTokenRejected, v1::Reason::AuthScope];
        matches!(&record.kind, Some(v1::record::Kind::Outcome(outcome)) if reasons.contains(&outcome.reason()))
    };
    let records = frame.slices.iter().flat_map(|slice| &slice.records);
    let records: Vec<v1::Record> = records.filter(is_rejection).cloned().collect();
    (!records.is_empty()).then(|| v1::EvidenceFrame {
        slices: vec![v1::Slice {
            records,
            ..Default::default()
        }],
        ..*frame
    })
}

#[cfg(test)]
mod tests;
