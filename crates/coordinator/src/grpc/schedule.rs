//! `ScheduleService`: sends schedules and commands to agents.

mod encryption;
mod hello;
mod loading;
mod reduced_probe;
mod sent_schedule;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::Stream;
use prost::Message as _;
use rpc::v1::schedule_service_server::ScheduleService;
use rpc::v1::watch_request::Message;
use rpc::{limits, v1};
use store::Store as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{
    Presence, admit, check_protocol, identity, unexpired_certificate, wait_until_unauthorized,
};
use crate::base::log_cap::capped;
use crate::fleet::connections::Identity;
use crate::grpc::schedule::encryption::EncryptingSender;
use crate::scheduling::placement::Update;
use crate::state::AppState;
use hello::{check_release, record_address, record_settings};
use loading::relay_until_loaded;
use sent_schedule::SentSchedule;

/// Maximum number of messages queued for a slow agent. When the queue is full, senders wait.
const QUEUE_CAPACITY: usize = 8;
/// An agent stops probing if it receives nothing from the coordinator for this long.
const LEASE: Duration = Duration::from_secs(7 * 24 * 3600);
/// How often to retry sending monitors that were withheld because a store write failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum time between deltas, unless changes are left over. Changes that arrive faster share a
/// message.
const DELTA_GAP: Duration = Duration::from_millis(20);
/// How long an agent should wait before reconnecting to a coordinator that is restarting.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Schedule(pub(super) Arc<AppState>);

#[tonic::async_trait]
impl ScheduleService for Schedule {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<v1::WatchResponse, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<Streaming<v1::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let certificate = unexpired_certificate(&self.0, &request)?;
        let (metadata, _, mut inbound) = request.into_parts();
        let first = inbound.message().await?.and_then(|request| request.message);
        let Some(Message::Hello(hello)) = first else {
            return Err(Status::invalid_argument("hello: must be the first message"));
        };
        check_protocol(hello.protocol_version)?;
        let identity = identity(admit(&self.0, &certificate).await?.0);
        check_release(&self.0, &identity.agent, &hello)?;
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let sender = EncryptingSender::new(sender, &hello)?;
        let presence = Presence::begin(&self.0, &certificate, &identity, &hello.agent_version)?;
        record_settings(&self.0, &identity.agent, &certificate, &hello, &metadata);
        record_address(&self.0, &identity.agent, &certificate);
        let state = Arc::clone(&self.0);
        tokio::spawn(async move {
            let boot_id = model::text::line(&hello.boot_id, 64);
            let queues = &state.agents.commands;
            let (stream, commands) = queues.open(&identity.agent, &hello);
            state
                .agents
                .ca_rotation
                .request_renewal_if_due(&certificate);
            // This must follow `commands.open`, because the peer list is sent through that queue.
            let (now, (_, key)) = (Instant::now(), &certificate.agent);
            state.agents.peering.stream_opened(
                &identity,
                *key,
                certificate.address,
                hello.peer_port,
                now.into_std(),
            );
            let served = async {
                let (mut inbound, mut commands) = (inbound, commands);
                let schedule = || {
                    SentSchedule::new(
                        &state.scheduling.assigner,
                        &state.monitors.credentials,
                        &identity.agent,
                        rpc::unknown_options(&hello),
                    )
                };
                relay_until_loaded(&state, schedule, &mut inbound, &mut commands, &sender).await?;
                let sent = schedule();
                run_stream(
                    &state, sent, &identity, &boot_id, inbound, commands, &sender,
                )
                .await
            };
            let result = tokio::select! {
                result = served => result,
                status = wait_until_unauthorized(&state, &certificate) => Err(status),
            };
            close_stream(&state, &identity.agent, stream);
            if let Err(status) = result {
                capped!(warn, state.agents.log_caps, identity.agent, "watch stream failed", %status);
                // Report the reason to the agent, if it is still reading.
                sender.end(status);
            }
            drop(presence);
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

fn close_stream(state: &AppState, agent: &str, stream: u64) {
    state.agents.commands.close(agent, stream);
    state.diagnostics.on_demand.stream_closed(agent, stream);
    state.diagnostics.traceroutes.stream_closed(agent, stream);
    let now = Instant::now().into_std();
    state.agents.peering.stream_closed(agent, now);
}

/// The command queue closes when a newer stream of the same agent replaces this one.
fn superseded() -> Status {
    Status::aborted("a newer stream of this agent has taken over")
}

async fn run_stream(
    state: &Arc<AppState>,
    mut sent: SentSchedule<'_>,
    identity: &Identity,
    boot_id: &str,
    mut inbound: Streaming<v1::WatchRequest>,
    mut commands: mpsc::Receiver<v1::watch_response::Message>,
    sender: &EncryptingSender,
) -> Result<(), Status> {
    let mut renewals = state.monitors.credentials.subscribe();
    let mut renewal_revision = *renewals.borrow_and_update();
    let mut endpoints = state.agents.endpoints.subscribe();
    send_endpoints(&mut endpoints, sender).await?;
    let mut revision = sent.subscription.revision();
    let mut is_in_snapshot = start_snapshot(&mut sent, revision, sender).await?;
    let mut next_delta_at = None;
    let mut retry = tokio::time::interval(RETRY_INTERVAL);
    retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            () = state.shutdown.cancelled() => {
                let go_away = v1::GoAway {
                    retry_after_ms: u32::try_from(RECONNECT_DELAY.as_millis()).unwrap_or_default(),
                    why: "the coordinator is shutting down".to_owned(),
                    ..Default::default()
                };
                return sender.send(v1::watch_response::Message::GoAway(go_away)).await;
            }
            command = commands.recv() => {
                sender.send(command.ok_or_else(superseded)?).await?;
            }
            Ok(()) = endpoints.changed() => send_endpoints(&mut endpoints, sender).await?,
            _ = retry.tick(), if sent.has_withheld() => sent.retry_withheld(),
            changed = renewals.changed() => {
                changed.map_err(|_| Status::unavailable("shutting down"))?;
                // Read the revision first, so a concurrent renewal is sent twice instead of missed.
                let latest = *renewals.borrow_and_update();
                for id in state.monitors.credentials.renewed_since(renewal_revision) {
                    sent.subscription.queue(&id);
                }
                renewal_revision = latest;
            }
            // Commands are sent between the parts of a large snapshot, but changes are not, because
            // a delta without `more` would end the snapshot.
            () = std::future::ready(()), if is_in_snapshot => {
                let (items, more) = sent.next_snapshot_part().await;
                is_in_snapshot = more;
                send_deltas((revision, revision), split_items(items), Vec::new(), more, sender).await?;
                tokio::task::yield_now().await;
            }
            () = wait_for_changes(&sent, next_delta_at), if !is_in_snapshot => {
                revision = send_changes(&mut sent, revision, sender).await?;
                next_delta_at = sent.subscription.is_idle().then(|| Instant::now() + DELTA_GAP);
                tokio::task::yield_now().await;
            }
            message = inbound.next() => match message {
                None => return Ok(()),
                Some(Err(status)) => return Err(status),
                Some(Ok(request)) => handle_request(state, identity, boot_id, request).await,
            },
        }
    }
}

async fn wait_for_changes(sent: &SentSchedule<'_>, not_before: Option<Instant>) {
    sent.subscription.changed().await;
    if let Some(at) = not_before.filter(|at| *at > Instant::now()) {
        tokio::time::sleep_until(at).await;
    }
}

/// Sends one part of the queued changes. Returns the revision that the agent has afterwards.
async fn send_changes(
    sent: &mut SentSchedule<'_>,
    from: u64,
    sender: &EncryptingSender,
) -> Result<u64, Status> {
    let to = sent.subscription.revision();
    let behind = || Status::unavailable("the agent is too far behind its schedule; reconnect");
    let (upserts, removed) = sent.next_delta().await.ok_or_else(behind)?;
    if upserts.is_empty() && removed.is_empty() {
        return Ok(from); // All changed monitors are withheld.
    }
    send_deltas((from, to), split_items(upserts), removed, false, sender).await?;
    Ok(to)
}

/// Sends the snapshot message and the rest of the first part. Returns whether more parts follow.
/// They are sent as deltas of the same revision.
async fn start_snapshot(
    sent: &mut SentSchedule<'_>,
    revision: u64,
    sender: &EncryptingSender,
) -> Result<bool, Status> {
    let (items, more) = sent.next_snapshot_part().await;
    let mut parts = split_items(items).into_iter();
    let snapshot = v1::ScheduleSnapshot {
        revision,
        items: parts.next().unwrap_or_default(),
        lease_seconds: u32::try_from(LEASE.as_secs()).unwrap_or(u32::MAX),
        more: more || parts.len() > 0,
    };
    sender
        .send(v1::watch_response::Message::Snapshot(snapshot))
        .await?;
    if parts.len() > 0 {
        send_deltas(
            (revision, revision),
            parts.collect(),
            Vec::new(),
            more,
            sender,
        )
        .await?;
    }
    Ok(more)
}

/// Splits items into groups that each fit in one message.
fn split_items(items: Vec<v1::ScheduleItem>) -> Vec<Vec<v1::ScheduleItem>> {
    let mut parts: Vec<Vec<v1::ScheduleItem>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let size = item.encoded_len();
        let fits = parts.last().is_some_and(|part| {
            part.len() < limits::MAX_ITEMS && bytes + size <= limits::SCHEDULE_BYTES
        });
        if !fits {
            parts.push(Vec::new());
            bytes = 0;
        }
        bytes += size;
        if let Some(part) = parts.last_mut() {
            part.push(item);
        }
    }
    parts
}

/// Sends at least one delta. `more` is set on the last one if the snapshot continues after it.
async fn send_deltas(
    (from, to): (u64, u64),
    mut parts: Vec<Vec<v1::ScheduleItem>>,
    removed: Vec<String>,
    more: bool,
    sender: &EncryptingSender,
) -> Result<(), Status> {
    if parts.is_empty() {
        parts.push(Vec::new());
    }
    let (mut from_revision, mut removed) = (from, Some(removed));
    let mut parts = parts.into_iter();
    while let Some(upserts) = parts.next() {
        let delta = v1::ScheduleDelta {
            from_revision,
            revision: to,
            upserts,
            removed_monitor_ids: removed.take().unwrap_or_default(),
            more: more || parts.len() > 0,
        };
        from_revision = to;
        sender
            .send(v1::watch_response::Message::Delta(delta))
            .await?;
    }
    Ok(())
}

/// Sends the addresses of a cluster's replicas. A single coordinator has none to send.
async fn send_endpoints(
    endpoints: &mut tokio::sync::watch::Receiver<v1::EndpointMap>,
    sender: &EncryptingSender,
) -> Result<(), Status> {
    let map = endpoints.borrow_and_update().clone();
    if map.endpoints.is_empty() {
        return Ok(());
    }
    sender
        .send(v1::watch_response::Message::Endpoints(map))
        .await
}

async fn handle_request(
    state: &AppState,
    identity: &Identity,
    boot_id: &str,
    request: v1::WatchRequest,
) {
    let now = Instant::now().into_std();
    state
        .agents
        .fleet
        .record_activity(&identity.agent, None, now);
    state.monitors.states.record_activity(&identity.agent, now);
    match request.message {
        Some(Message::WallLook(look)) => state.monitors.auth_checks.record(identity, look).await,
        Some(Message::Slow(slow)) => {
            if let Ok(id) = slow.monitor_id.parse() {
                state.scheduling.placement.send(Update::SlowProbe {
                    id,
                    identity: identity.clone(),
                    boot_id: boot_id.to_owned(),
                    generation: slow.generation,
                    started_at_us: slow.started_at_us,
                    sent_at_us: slow.sent_at_us,
                });
            }
        }
        Some(Message::OnDemand(result)) => state
            .diagnostics
            .on_demand
            .handle_result(&identity.agent, result),
        Some(Message::Trace(result)) => state
            .diagnostics
            .traceroutes
            .handle_result(&identity.agent, result),
        Some(Message::Result(result)) => {
            for item in result.rejected.iter().take(limits::MAX_ITEMS) {
                let problem = model::text::line(&item.problem, 200);
                capped!(
                    warn,
                    state.agents.log_caps,
                    identity.agent,
                    "the agent rejected a monitor",
                    monitor = %model::text::line(&item.monitor_id, 64),
                    problem = %problem
                );
                if let Ok(id) = item.monitor_id.parse()
                    && let Ok(Some(monitor)) = state.store.monitor(&id).await
                {
                    let reports = &state.agents.fleet.reports;
                    reports.record_rejection(&identity.agent, &monitor, problem);
                }
            }
        }
        // A repeated hello or an empty message carries no information.
        Some(Message::Hello(_)) | None => {}
    }
}
