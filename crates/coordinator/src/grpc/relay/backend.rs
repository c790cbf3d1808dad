//! The backend's side of a session: applies what a relay forwards to the lanes that it owns.

use std::sync::Arc;

use futures_util::Stream;
use rpc::v1;
use store::Store as _;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tonic::Status;

use super::Pipe;
use super::held_lanes::HeldLanes;
use super::messages::{self, Claim, FromBackend, Hello, Lanes, ToBackend};
use crate::grpc::Presence;
use crate::grpc::acks::Acks;
use crate::grpc::intake::Intake;
use crate::grpc::session::{Session, ledger_status, wait_for_recovery};
use crate::ingest::ledger::{LedgerError, lane_state};

/// Maximum number of responses queued for a slow relay. When the queue is full, senders wait.
pub(super) const QUEUE_CAPACITY: usize = 64;

/// Serves one backend session for another replica. The caller must have authenticated that replica,
/// because the session trusts it to name the agent.
pub(crate) async fn serve_backend(intake: Arc<Intake>, pipe: Pipe) {
    let (sender, responses) = mpsc::channel(QUEUE_CAPACITY);
    let session = serve(intake, messages::decode(pipe.receiver), sender);
    tokio::join!(session, messages::encode(responses, pipe.sender));
}

/// Serves one backend session, and sends the error with which it ends, if any.
pub(super) async fn serve(
    intake: Arc<Intake>,
    requests: impl Stream<Item = ToBackend> + Unpin,
    sender: mpsc::Sender<FromBackend>,
) {
    if let Err(status) = receive(intake, requests, &sender).await {
        // Do not wait for a relay that is not reading.
        let _ = sender.try_send(status.into());
    }
}

async fn receive(
    intake: Arc<Intake>,
    mut requests: impl Stream<Item = ToBackend> + Unpin,
    sender: &mpsc::Sender<FromBackend>,
) -> Result<(), Status> {
    let Some(ToBackend::Hello(mut hello)) = requests.next().await else {
        return Err(Status::internal("hello: must be the first message"));
    };
    let (report, spool) = (hello.report.take().unwrap_or_default(), hello.spool());
    let _presence = Presence::new(
        &intake.fleet,
        None,
        &hello.identity(),
        &report.agent_version,
    )?;
    let session = begin(&intake, &hello, &report)?;
    let stalled = intake.ledger.stalled();
    // PostgreSQL commits continuously, so no credit is returned early.
    let acks = Acks::spawn(
        usize::MAX,
        intake.store.durable(),
        stalled.clone(),
        sender.clone(),
    );
    let recovered = wait_for_recovery(stalled);
    tokio::pin!(recovered);
    let mut acquisitions = intake.ledger.acquisitions();
    acquisitions.mark_changed();
    let (mut held, sync) = (HeldLanes::default(), &intake.admission.leader_sync);
    loop {
        let round_trip = held.round_trip(|| sync.request());
        let request = tokio::select! {
            biased;
            () = intake.shutdown.cancelled() => return Ok(()),
            () = sender.closed() => return Ok(()),
            // The relay opens a new session, which makes the agent resend.
            () = &mut recovered => return Ok(()),
            Ok(()) = acquisitions.changed() => {
                let lanes = load_lanes(&session, &hello, &report).await?;
                // If the relay is gone, the next iteration returns.
                let _ = sender.send(FromBackend::Lanes(lanes)).await;
                continue;
            }
            () = sync.wait_for(round_trip.unwrap_or_default()), if round_trip.is_some() => {
                held.release();
                // Announcing the lanes again makes the agent resend.
                acquisitions.mark_changed();
                continue;
            }
            request = requests.next() => request,
        };
        let Some(request) = request else {
            return Ok(());
        };
        session.check_current()?;
        match request {
            ToBackend::Frame(mut frame) => {
                drop_early_slices(&session, &mut held, &mut frame);
                session.apply_frame(spool.epoch, frame, &acks).await?;
            }
            ToBackend::Rejections(frame) => session.report_rejections(&frame),
            ToBackend::Heartbeat(relayed) => {
                session.apply_heartbeat(&relayed.heartbeat.unwrap_or_default());
                intake
                    .fleet
                    .set_lost_records(&session.identity.agent, relayed.lost_records);
            }
            ToBackend::Hello(_) => return Err(Status::internal("hello: must be sent only once")),
        }
    }
}

/// Removes the slices that must wait for assignments from the leader.
fn drop_early_slices(session: &Session, held: &mut HeldLanes, frame: &mut v1::EvidenceFrame) {
    let (intake, agent) = (&session.intake, &session.identity.agent);
    let now = intake
        .states
        .clock
        .ms(tokio::time::Instant::now().into_std());
    frame.slices.retain(|slice| {
        let lane = u16::try_from(slice.lane).unwrap_or(u16::MAX);
        let is_unassigned =
            |record: &v1::Record| intake.admission.is_unassigned(agent, lane, record, now);
        !(intake.ledger.owns(lane) && held.holds(slice, is_unassigned))
    });
}

/// Starts the session, unless a newer one arrived first.
fn begin(intake: &Arc<Intake>, hello: &Hello, report: &v1::ReportHello) -> Result<Session, Status> {
    let identity = hello.identity();
    // Held until the session has its number, so that the numbers have the same order.
    let mut sessions = intake.newest_sessions.lock();
    let newest = sessions.entry(identity.agent.clone()).or_default();
    if (hello.stream, hello.attempt) < *newest {
        return Err(ledger_status(&LedgerError::Fenced));
    }
    *newest = (hello.stream, hello.attempt);
    Ok(Session::begin(Arc::clone(intake), identity, report))
}

async fn load_lanes(
    session: &Session,
    hello: &Hello,
    report: &v1::ReportHello,
) -> Result<Lanes, Status> {
    let loaded = session.load(&hello.spool(), report).await;
    let loaded = loaded.map_err(|error| ledger_status(&error))?;
    session.intake.states.count_lost_records(loaded.lost);
    let claims = loaded.owned.into_iter().map(|(lane, fence)| Claim {
        lane: lane.into(),
        fence,
    });
    let states = loaded.lanes.iter();
    Ok(Lanes {
        claims: claims.collect(),
        states: states
            .map(|(lane, applied)| lane_state(*lane, applied))
            .collect(),
    })
}
