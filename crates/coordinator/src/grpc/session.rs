//! Applies the messages of one report stream to this coordinator, whether the stream comes directly
//! from the agent or through a relay.

use std::sync::Arc;

use rpc::{limits, v1};
use tokio::sync::watch;
use tonic::Status;

use super::acks::{Acks, PendingAck};
use super::intake::Intake;
use crate::base::clock::unix_ms;
use crate::fleet::connections::{HeartbeatReport, Identity};
use crate::ingest::ledger::{Delivery, LaneStates, LedgerError, lane_state, wait_for_stall_state};
use crate::ingest::spool_epochs::Spool;

/// The state of one report stream.
pub(super) struct Session {
    pub(super) intake: Arc<Intake>,
    pub(super) identity: Identity,
    pub(super) number: u64,
    boot_id: String,
}

impl Session {
    /// Starts a session. From then on, the messages of the agent's older sessions are rejected.
    pub(super) fn begin(intake: Arc<Intake>, identity: Identity, hello: &v1::ReportHello) -> Self {
        let agent = &identity.agent;
        let number = intake.fleet.new_session(agent);
        let now = tokio::time::Instant::now().into_std();
        intake.states.apply_hello(agent, &hello.references, now);
        intake
            .fleet
            .reports
            .record_canaries(agent, hello.references.len());
        Self {
            intake,
            identity,
            number,
            boot_id: model::text::line(&hello.boot_id, 64),
        }
    }

    /// Loads the owned lanes of the agent's spool, and returns their states.
    pub(super) async fn load(
        &self,
        spool: &Spool,
        hello: &v1::ReportHello,
    ) -> Result<LaneStates, LedgerError> {
        let Intake {
            store,
            ledger,
            fleet,
            ..
        } = &*self.intake;
        let agent = &self.identity.agent;
        ledger
            .lane_states(store, fleet, agent, self.number, spool, &hello.lanes)
            .await
    }

    /// Fails if a newer stream of the agent has replaced this one.
    pub(super) fn check_current(&self) -> Result<(), Status> {
        let is_current = self
            .intake
            .fleet
            .is_current(&self.identity.agent, self.number);
        is_current
            .then_some(())
            .ok_or_else(|| ledger_status(&LedgerError::Fenced))
    }

    /// Applies a frame and queues its acknowledgement.
    pub(super) async fn apply_frame(
        &self,
        spool_epoch: u64,
        frame: v1::EvidenceFrame,
        acks: &Acks,
    ) -> Result<(), Status> {
        let Intake {
            store,
            ledger,
            admission,
            states,
            fleet,
            ..
        } = &*self.intake;
        let delivery = Delivery {
            identity: &self.identity,
            session: Some((fleet, self.number)),
            spool_epoch,
            boot_id: &self.boot_id,
            sent_at_us: frame.sent_at_us,
            // Read both clocks together, so that they describe the same moment.
            received: tokio::time::Instant::now().into_std(),
            wall: telemetry::clock::wall(),
            is_replayed: false,
        };
        fleet.record_activity(&self.identity.agent, None, delivery.received);
        states.record_activity(&self.identity.agent, delivery.received);
        let size = acks.reserve(record_count(&frame)?)?;
        let mut ack = PendingAck {
            lanes: Vec::with_capacity(frame.slices.len()),
            position: None,
        };
        for slice in frame.slices {
            let applied = ledger
                .apply(store, states, admission, &delivery, slice)
                .await;
            let applied = applied.map_err(|error| ledger_status(&error))?;
            // A slice that was not stored is left out, so the agent keeps its records.
            if applied.position.is_some() {
                ack.lanes.push(lane_state(applied.lane, &applied.applied));
                ack.position = ack.position.max(applied.position);
            }
        }
        acks.enqueue(size, ack)
    }

    /// Passes a frame to the control plane, which looks for rejected access tokens.
    pub(super) fn report_rejections(&self, frame: &v1::EvidenceFrame) {
        if let Some(control) = self.intake.control() {
            let now_ms = unix_ms(telemetry::clock::wall());
            control.report_rejections(&self.identity.agent, frame, now_ms);
        }
    }

    pub(super) fn apply_heartbeat(&self, heartbeat: &v1::Heartbeat) {
        let (intake, agent) = (&self.intake, &self.identity.agent);
        let received = tokio::time::Instant::now().into_std();
        intake
            .fleet
            .record_activity(agent, Some(heartbeat_report(heartbeat)), received);
        intake.fleet.reports.record_heartbeat(agent, heartbeat);
        intake.fleet.reports.record_host(agent, heartbeat, received);
        intake.states.apply_heartbeat(agent, heartbeat, received);
        if let Some(control) = intake.control() {
            control.record_paths(agent, &heartbeat.peers, received);
        }
    }
}

/// Waits until the store has stalled and then recovered. The agent must then resend the records
/// that were evaluated but not stored.
pub(super) async fn wait_for_recovery(mut stalled: watch::Receiver<bool>) {
    wait_for_stall_state(&mut stalled, true).await;
    wait_for_stall_state(&mut stalled, false).await;
}

/// Returns the number of records in a frame, and rejects an oversized frame.
pub(super) fn record_count(frame: &v1::EvidenceFrame) -> Result<usize, Status> {
    let max_records = 2 * limits::FRAME_RECORDS;
    let records: usize = frame.slices.iter().map(|slice| slice.records.len()).sum();
    // Slices are limited too, because even an empty slice takes work to process.
    if records > max_records || frame.slices.len() > max_records {
        return Err(Status::invalid_argument(
            "slices: the frame has too many slices or records",
        ));
    }
    Ok(records)
}

pub(super) fn ledger_status(error: &LedgerError) -> Status {
    let text = error.to_string();
    match error {
        LedgerError::NoLane { .. } => Status::invalid_argument(text),
        LedgerError::Refused { .. } => Status::failed_precondition(text),
        LedgerError::Fenced => Status::aborted(text),
        LedgerError::Store(_) => Status::unavailable(text),
    }
}

fn heartbeat_report(heartbeat: &v1::Heartbeat) -> HeartbeatReport {
    let now_ms = telemetry::clock::wall().as_millisecond();
    #[expect(clippy::cast_precision_loss, reason = "shown in seconds")]
    let offset = heartbeat.wall_unix_ms.saturating_sub(now_ms) as f64 / 1000.0;
    HeartbeatReport {
        clock_offset_seconds: offset,
        spool_records: heartbeat.spool_records,
        spool_bytes: heartbeat.spool_bytes,
        late_probes: heartbeat.late_probes,
        dropped_records: heartbeat.dropped_records,
        spool_in_memory: heartbeat.spool_in_memory,
        scheduler_lag_us: heartbeat.scheduler_lag_us,
        is_draining: heartbeat.draining,
    }
}
