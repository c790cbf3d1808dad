//! Serves a watch stream while a new leader loads the monitors. The agent keeps its schedule, because
//! a snapshot would remove the monitors that are not loaded yet.

use model::MonitorId;
use rpc::v1;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::encryption::EncryptingSender;
use super::sent_schedule::{PART_SIZE, SentSchedule};
use super::{send_deltas, split_items, superseded};
use crate::state::AppState;

/// Sends only commands and renewed tokens, until the monitors are loaded.
pub(super) async fn relay_until_loaded<'a>(
    state: &AppState,
    schedule: impl Fn() -> SentSchedule<'a>,
    inbound: &mut Streaming<v1::WatchRequest>,
    commands: &mut mpsc::Receiver<v1::watch_response::Message>,
    sender: &EncryptingSender,
) -> Result<(), Status> {
    let credentials = &state.monitors.credentials;
    let (mut renewals, mut sent_until) = (credentials.subscribe(), 0);
    renewals.mark_changed();
    loop {
        tokio::select! {
            biased;
            () = state.scheduling.assignments.loaded.wait() => return Ok(()),
            () = state.shutdown.cancelled() => return Err(Status::unavailable("shutting down")),
            command = commands.recv() => sender.send(command.ok_or_else(superseded)?).await?,
            Ok(()) = renewals.changed() => {
                let since = std::mem::replace(&mut sent_until, *renewals.borrow_and_update());
                send_tokens(schedule(), &credentials.renewed_since(since), sender).await?;
            }
            // Every message of the agent concerns a loaded monitor.
            message = inbound.message() => {
                message?.ok_or_else(|| Status::cancelled("the agent closed the stream"))?;
            }
        }
    }
}

async fn send_tokens(
    mut schedule: SentSchedule<'_>,
    renewed: &[MonitorId],
    sender: &EncryptingSender,
) -> Result<(), Status> {
    for ids in renewed.chunks(PART_SIZE) {
        let items = schedule.items_of(ids).await;
        if !items.is_empty() {
            // Without `more`, an agent would take this as the end of a snapshot that the former
            // leader left unfinished, and remove the monitors that it lacked.
            send_deltas((0, 0), split_items(items), Vec::new(), true, sender).await?;
        }
    }
    Ok(())
}
