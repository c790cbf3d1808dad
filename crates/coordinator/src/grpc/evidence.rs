//! `EvidenceService`: receives probe results and heartbeats from agents.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::Stream;
use rpc::v1::evidence_service_server::EvidenceService;
use rpc::{limits, v1};
use store::{Store as _, StoreError};
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::acks::{Acks, MAX_HELD_RECORDS};
use super::intake::Intake;
use super::relay::{Relay, Replicas};
use super::session::{Session, ledger_status, wait_for_recovery};
use super::{
    Presence, admit, check_protocol, identity, unexpired_certificate, wait_until_unauthorized,
};
use crate::base::log_cap::capped;
use crate::identity::tls::AgentCertificate;
use crate::ingest::ledger::{LedgerError, lane_state};
use crate::ingest::spool_epochs::{self, Spool};

/// Maximum number of responses queued for a slow agent. When the queue is full, senders wait.
const QUEUE_CAPACITY: usize = 64;
/// The range of the random delay before agents reconnect after a store stall. It spreads out the
/// uploads of their buffered results, and is too short for an agent to be reported as silent.
const RECONNECT_DELAY_MS: Range<u32> = 500..10_000;

/// Serves report streams.
#[derive(Clone)]
pub(crate) struct Evidence {
    pub(crate) intake: Arc<Intake>,
    /// The cluster to which streams are relayed. `None` for a single coordinator.
    pub(crate) replicas: Option<Arc<dyn Replicas>>,
}

#[tonic::async_trait]
impl EvidenceService for Evidence {
    type ReportStream = Pin<Box<dyn Stream<Item = Result<v1::ReportResponse, Status>> + Send>>;

    async fn report(
        &self,
        request: Request<Streaming<v1::ReportRequest>>,
    ) -> Result<Response<Self::ReportStream>, Status> {
        let intake = Arc::clone(&self.intake);
        let certificate = unexpired_certificate(&intake, &request)?;
        let mut inbound = request.into_inner();
        let first = inbound.message().await?.and_then(|request| request.message);
        let Some(v1::report_request::Message::Hello(hello)) = first else {
            return Err(Status::invalid_argument("hello: must be the first message"));
        };
        check_protocol(hello.protocol_version)?;
        // Authenticate here as well as for watch streams, because a copied agent could open only
        // this one.
        let identity = identity(admit(&intake, &certificate).await?.0);
        let presence = Presence::begin(&intake, &certificate, &identity, &hello.agent_version)?;
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        if let Some(replicas) = self.replicas.clone() {
            let relay = Relay::open(Arc::clone(&intake), replicas, identity, hello).await;
            let relay = relay.map_err(|error| ledger_status(&error.into()))?;
            tokio::spawn(async move {
                let unauthorized = wait_until_unauthorized(&intake, &certificate);
                let result = relay.run(inbound, &sender, unauthorized).await;
                finish(result, &presence, &sender);
            });
        } else {
            let session = Session::begin(intake, identity, &hello);
            let opened = open_spool(&session, &hello).await;
            let (spool, opened) = opened.map_err(|error| ledger_status(&error))?;
            send(&sender, v1::report_response::Message::Opened(opened)).await?;
            tokio::spawn(async move {
                let result = receive(&session, &spool, &certificate, inbound, &sender).await;
                finish(result, &presence, &sender);
            });
        }
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

/// Sends the error with which a stream ended, if any.
fn finish(result: Result<(), Status>, presence: &Presence, sender: &Sender) {
    if let Err(status) = result {
        tracing::debug!(agent = %presence.agent, %status, "report stream failed");
        // Do not wait for an agent that is not reading.
        let _ = sender.try_send(Err(status));
    }
}

/// Opens the agent's spool and returns it with the stream's first response. If the spool was
/// restored from a backup, it starts a new epoch.
async fn open_spool(
    session: &Session,
    hello: &v1::ReportHello,
) -> Result<(Spool, v1::ReportOpened), LedgerError> {
    let (intake, agent) = (&session.intake, &session.identity.agent);
    let fresh = fastrand::u64(1..);
    let mut spool =
        match spool_epochs::open(&intake.store, agent, hello, fresh, &intake.log_caps).await {
            Err(error) if hello.epoch == 0 => intake.spare_epochs.spool(agent).ok_or(error)?,
            opened => opened?,
        };
    let mut states = session.load(&spool, hello).await?;
    if states.is_behind {
        spool = replace_restored_spool(intake, agent, hello).await?;
        states = session.load(&spool, hello).await?;
    }
    intake.states.count_lost_records(states.lost);
    intake.fleet.set_lost_records(agent, states.total_lost);
    let lanes = states.lanes.iter();
    let opened = v1::ReportOpened {
        session: session.number,
        epoch: spool.epoch,
        token: spool.token,
        lanes: lanes
            .map(|(lane, applied)| lane_state(*lane, applied))
            .collect(),
        credit_records: limits::CREDIT_RECORDS,
        accepts_window_parts: true,
    };
    Ok((spool, opened))
}

/// Starts a new epoch for a spool that ends before its applied records.
pub(super) async fn replace_restored_spool(
    intake: &Intake,
    agent: &str,
    hello: &v1::ReportHello,
) -> Result<Spool, StoreError> {
    capped!(
        warn,
        intake.log_caps,
        agent,
        "the agent's spool ends before records that it already uploaded, so it was restored from a backup; starting a new epoch without dropping any records",
        epoch = hello.epoch
    );
    spool_epochs::create(&intake.store, agent, hello, fastrand::u64(1..)).await
}

/// Records that the agent has stored the spool's token, which its first message proves.
pub(super) async fn mark_used(intake: &Intake, agent: &str, spool: &Spool) {
    let used = spool_epochs::mark_used(&intake.store, agent, spool.epoch, spool.token);
    if let Err(error) = used.await {
        capped!(warn, intake.log_caps, agent, "cannot store the token of the agent's spool yet", %error);
    }
}

pub(super) type Sender = mpsc::Sender<Result<v1::ReportResponse, Status>>;

async fn receive(
    session: &Session,
    spool: &Spool,
    certificate: &AgentCertificate,
    mut inbound: Streaming<v1::ReportRequest>,
    sender: &Sender,
) -> Result<(), Status> {
    let intake = &session.intake;
    let stalled = intake.ledger.stalled();
    let acks = Acks::spawn(
        MAX_HELD_RECORDS,
        intake.store.durable(),
        stalled.clone(),
        sender.clone(),
    );
    let recovered = wait_for_recovery(stalled);
    tokio::pin!(recovered);
    let mut is_used = false;
    // Polled only between messages, so a message is never partly applied.
    let unauthorized = wait_until_unauthorized(intake, certificate);
    tokio::pin!(unauthorized);
    loop {
        let request = tokio::select! {
            biased;
            () = intake.shutdown.cancelled() => return shut_down(sender).await,
            () = &mut recovered => {
                let pause_ms = fastrand::u32(RECONNECT_DELAY_MS);
                return go_away(sender, "the store is accepting writes again", pause_ms).await;
            }
            status = &mut unauthorized => return Err(status),
            request = inbound.next() => match request {
                None => return Ok(()),
                Some(request) => request?,
            },
        };
        session.check_current()?;
        if !std::mem::replace(&mut is_used, true) {
            let (agent, spares) = (&session.identity.agent, &intake.spare_epochs);
            spares.handle_use(&intake.store, agent, spool.epoch).await;
            mark_used(intake, agent, spool).await;
        }
        match request.message {
            Some(v1::report_request::Message::Frame(frame)) => {
                if frame.session != session.number {
                    return Err(foreign_frame());
                }
                session.report_rejections(&frame);
                session.apply_frame(spool.epoch, frame, &acks).await?;
            }
            Some(v1::report_request::Message::Heartbeat(heartbeat)) => {
                session.apply_heartbeat(&heartbeat);
            }
            Some(v1::report_request::Message::Hello(_)) | None => return Err(unexpected_message()),
        }
    }
}

pub(super) fn foreign_frame() -> Status {
    Status::aborted("session: the frame belongs to another stream")
}

pub(super) fn unexpected_message() -> Status {
    Status::invalid_argument("message: expected a frame or a heartbeat")
}

/// Asks the agent to reconnect because this coordinator is stopping.
pub(super) async fn shut_down(sender: &Sender) -> Result<(), Status> {
    go_away(sender, "the coordinator is shutting down", 0).await
}

async fn go_away(sender: &Sender, why: &str, retry_after_ms: u32) -> Result<(), Status> {
    let go_away = v1::GoAway {
        why: why.to_owned(),
        retry_after_ms,
        ..Default::default()
    };
    send(sender, v1::report_response::Message::GoAway(go_away)).await
}

pub(super) async fn send(
    sender: &Sender,
    message: v1::report_response::Message,
) -> Result<(), Status> {
    let response = v1::ReportResponse {
        message: Some(message),
    };
    let sent = sender.send(Ok(response)).await;
    sent.map_err(|_| Status::cancelled("the agent disconnected"))
}
