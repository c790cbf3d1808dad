//! The link to the coordinator, which reconnects indefinitely.
//!
//! It consists of two gRPC streams. The watch stream receives the schedule and other requests. The
//! report stream uploads records and receives acknowledgements.

mod backoff;
mod channel;
mod clock_offset;
mod failover;
mod proxy;
mod reconnect;
mod renewal;

use std::sync::Arc;

use model::agent_capabilities;
use rpc::v1::evidence_service_client::EvidenceServiceClient;
use rpc::v1::schedule_service_client::ScheduleServiceClient;
use rpc::{DIALLED_METADATA, PROTOCOL_VERSION, limits, v1};
use tokio::sync::{Notify, mpsc, watch};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};
use trace::IS_SUPPORTED;
use vault::Recipient;

use crate::config::Config;
use crate::identity::Identity;
use crate::version::version;
use crate::{credentials, resolvers};
pub(crate) use backoff::reconnect_delay;
pub(crate) use channel::{Attempt, Route, connect};
use clock_offset::OneWayDelay;
pub use proxy::LinkProxy;

/// Maximum number of outgoing messages queued on each stream.
const QUEUE_CAPACITY: usize = 16;

/// The reason for reconnecting after a renewal. The coordinator must see the new certificate in
/// use, so that it can treat later use of the old one as a cloned identity.
const RECONNECT_AFTER_RENEWAL: &str = "reconnecting with the renewed certificate";

/// An event that the link sends to the core.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// The report stream is open and records can be uploaded.
    Opened {
        /// The [`SpoolClaim::spool_id`] that the stream was opened for.
        spool_id: u64,
        opened: v1::ReportOpened,
        requests: mpsc::Sender<v1::ReportRequest>,
    },
    Ack(v1::ReportAck),
    Snapshot(v1::ScheduleSnapshot),
    Delta(v1::ScheduleDelta),
    /// A request to probe a monitor immediately, to confirm a failure.
    Confirm(v1::ConfirmationRequest),
    /// A request to pause targets that rate-limited other agents.
    Hold(v1::Hold),
    /// A request for an on-demand probe.
    OnDemand(Box<v1::OnDemandRequest>),
    /// Cancels the on-demand probe with this run ID.
    OnDemandCancel(String),
    /// The agents to measure paths to, and those that may measure this one.
    Peers(v1::PeerList),
    /// A request for a traceroute to a target.
    Trace(v1::TraceRequest),
    /// A request to upload a target's tool list.
    Surface(v1::SurfaceRequest),
    /// The link is down and will reconnect.
    Down,
    /// The coordinator no longer accepts this agent, so its schedule is void.
    Revoked,
}

/// The spool state that the agent announces when it opens a report stream.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpoolClaim {
    /// Identifies the spool within this process. Incremented when the disk fails and a new spool
    /// starts in memory.
    pub(crate) spool_id: u64,
    /// The epoch that a coordinator assigned to the spool, or 0 if there is none.
    pub(crate) epoch: u64,
    /// The token issued with the spool's last stream, or 0 if there is none.
    pub(crate) token: u64,
    /// The position of each lane.
    pub(crate) lanes: Vec<v1::LaneStart>,
}

/// The link's state that persists across reconnects.
pub(crate) struct Link {
    pub(crate) config: Arc<Config>,
    /// The agent's identity. The link renews its certificate before it expires.
    pub(crate) identity: Identity,
    pub(crate) route: Route,
    pub(crate) boot_id: String,
    /// The UDP port on which this agent answers pings from peers, or 0 if it does not.
    pub(crate) peer_port: u16,
    /// The current spool state, read once per stream.
    pub(crate) claim_receiver: watch::Receiver<SpoolClaim>,
    /// Notified when the core has replaced its spool and needs a new stream.
    pub(crate) relink: Arc<Notify>,
    /// Messages from the core to send on the watch stream.
    pub(crate) watch_receiver: mpsc::Receiver<v1::watch_request::Message>,
    pub(crate) events: mpsc::Sender<LinkEvent>,
    /// The reconnect delay that the coordinator requested when it closed the link, in milliseconds.
    pub(crate) requested_pause_ms: u32,
    /// Whether the identity has a renewed certificate that is not yet on disk.
    pub(crate) is_identity_unsaved: bool,
    /// When the current connection opened both of its streams.
    pub(crate) up_since: Option<tokio::time::Instant>,
}

impl Link {
    /// Keeps the link connected until `shutdown` is cancelled.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) {
        shutdown.run_until_cancelled(self.reconnect_loop()).await;
        self.save_identity();
    }

    /// Connects and runs the link until it ends. Returns `Ok` if the coordinator closed a stream.
    async fn run_connection(&mut self, attempt: &Attempt) -> Result<(), Status> {
        let tls = self.identity.tls();
        let tls = tls.map_err(|error| Status::internal(error.to_string()))?;
        let channel = connect(&self.route, attempt, &Arc::new(tls)).await?;
        // Use a new key for each stream, so that credentials encrypted for earlier streams can no
        // longer be decrypted.
        let recipient = Recipient::new().map_err(|error| Status::internal(error.to_string()))?;
        let started = tokio::time::Instant::now();
        let watching = self.watch(channel.clone(), attempt, recipient.public_key());
        let (watch_requests, mut schedules) = match watching.await {
            Err(status) if status.code() == Code::Unauthenticated => {
                let why = model::text::line(status.message(), 120);
                tracing::warn!(%why, "the coordinator rejected the certificate; requesting a new \
                                      one for the same key");
                self.renew(channel).await?;
                return Err(Status::aborted(RECONNECT_AFTER_RENEWAL));
            }
            watching => watching?,
        };
        let delay = OneWayDelay::estimate(attempt.handshake.get().copied(), started.elapsed());
        let claim = self.claim_receiver.borrow_and_update().clone();
        let spool_id = claim.spool_id;
        let (report_requests, mut acks) = self.report(channel.clone(), claim, delay).await?;
        tracing::info!(coordinator = %attempt.coordinator, "link up");
        self.up_since = Some(tokio::time::Instant::now());
        let due = tokio::time::sleep(self.next_certificate_check());
        tokio::pin!(due);
        let mut is_requested = false;
        loop {
            tokio::select! {
                () = &mut due => {
                    if self.is_identity_unsaved && !is_requested && !self.renew_in().is_zero() {
                        self.save_identity();
                        let retry_at = tokio::time::Instant::now() + self.next_certificate_check();
                        due.as_mut().reset(retry_at);
                        continue;
                    }
                    let Err(status) = self.renew(channel.clone()).await else {
                        return Err(Status::aborted(RECONNECT_AFTER_RENEWAL));
                    };
                    tracing::warn!(%status, "certificate renewal failed; will retry");
                    let retry_at = tokio::time::Instant::now() + renewal::RETRY_DELAY;
                    due.as_mut().reset(retry_at);
                }
                () = self.relink.notified() => {
                    return Err(Status::aborted("reconnecting because the spool was replaced"));
                }
                message = acks.message() => {
                    let Some(message) = message?.and_then(|response| response.message) else {
                        return Ok(());
                    };
                    self.report_message(spool_id, message, &report_requests).await?;
                }
                message = schedules.message() => {
                    let Some(mut message) = message?.and_then(|response| response.message) else {
                        return Ok(());
                    };
                    if let v1::watch_response::Message::Renewal(request) = &message {
                        is_requested = true;
                        let pause = renewal::requested_delay(*request, fastrand::f64());
                        due.as_mut().reset(tokio::time::Instant::now() + pause);
                    }
                    credentials::decrypt(&recipient, &mut message);
                    self.watch_message(message).await?;
                }
                Some(message) = self.watch_receiver.recv() => {
                    let sent = watch_requests.send(v1::WatchRequest { message: Some(message) }).await;
                    sent.map_err(|_| Status::unavailable("the watch stream is closed"))?;
                }
            }
        }
    }

    async fn watch(
        &self,
        channel: Channel,
        attempt: &Attempt,
        sealing_key: &[u8],
    ) -> Result<(mpsc::Sender<v1::WatchRequest>, Streaming<v1::WatchResponse>), Status> {
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let hello = v1::WatchHello {
            agent_version: version(),
            boot_id: self.boot_id.clone(),
            peer_port: self.peer_port.into(),
            name_servers: resolvers::upstream_addresses(&self.route.dialer.current_name_servers()),
            traces: IS_SUPPORTED && self.config.probe_proxy.is_none(),
            probe_options: agent_capabilities().map(str::to_owned).collect(),
            ..rpc::watch_hello(sealing_key)
        };
        let message = Some(v1::watch_request::Message::Hello(hello));
        // The queue is new, so it cannot be full.
        let _ = sender.try_send(v1::WatchRequest { message });
        let mut client = ScheduleServiceClient::new(channel)
            .max_decoding_message_size(limits::MAX_MESSAGE_BYTES)
            .max_encoding_message_size(limits::MAX_MESSAGE_BYTES);
        let mut request = tonic::Request::new(ReceiverStream::new(receiver));
        let allow: Vec<String> = self.config.allow.iter().map(ToString::to_string).collect();
        let allow = allow.join(",");
        if allow.len() <= rpc::MAX_ALLOW_METADATA_BYTES
            && let Ok(allow) = allow.parse()
        {
            request.metadata_mut().insert(rpc::ALLOW_METADATA, allow);
        }
        if let Ok(address) = attempt.coordinator.parse() {
            request.metadata_mut().insert(DIALLED_METADATA, address);
        }
        let is_set = tonic::metadata::MetadataValue::from_static("1");
        let metadata = request.metadata_mut();
        metadata.insert(rpc::COMPLETE_ON_DEMAND_METADATA, is_set);
        let stream = client.watch(request).await?.into_inner();
        Ok((sender, stream))
    }

    async fn report(
        &self,
        channel: Channel,
        claim: SpoolClaim,
        delay: OneWayDelay,
    ) -> Result<
        (
            mpsc::Sender<v1::ReportRequest>,
            Streaming<v1::ReportResponse>,
        ),
        Status,
    > {
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let hello = v1::ReportHello {
            protocol_version: PROTOCOL_VERSION,
            agent_version: version(),
            boot_id: self.boot_id.clone(),
            epoch: claim.epoch,
            lanes: claim.lanes,
            references: self.config.canaries.clone(),
            token: Some(claim.token),
        };
        let message = Some(v1::report_request::Message::Hello(hello));
        let _ = sender.try_send(v1::ReportRequest { message });
        let mut client = EvidenceServiceClient::new(channel)
            .max_decoding_message_size(limits::MAX_MESSAGE_BYTES)
            .max_encoding_message_size(limits::MAX_FRAME_BYTES);
        let stream = client
            .report(ReceiverStream::new(receiver).map(move |request| delay.add_to(request)))
            .await?
            .into_inner();
        Ok((sender, stream))
    }

    async fn report_message(
        &mut self,
        spool_id: u64,
        message: v1::report_response::Message,
        requests: &mpsc::Sender<v1::ReportRequest>,
    ) -> Result<(), Status> {
        let event = match message {
            v1::report_response::Message::Opened(opened) => LinkEvent::Opened {
                spool_id,
                opened,
                requests: requests.clone(),
            },
            v1::report_response::Message::Ack(ack) => LinkEvent::Ack(ack),
            v1::report_response::Message::GoAway(go_away) => {
                return Err(self.handle_go_away(&go_away));
            }
            v1::report_response::Message::NotOwner(owner) => {
                let endpoint = model::text::line(&owner.endpoint, 80);
                return Err(Status::unavailable(format!(
                    "the lane is owned by {endpoint}"
                )));
            }
        };
        self.send_event(event).await
    }

    async fn watch_message(&mut self, message: v1::watch_response::Message) -> Result<(), Status> {
        let event = match message {
            v1::watch_response::Message::Snapshot(snapshot) => LinkEvent::Snapshot(snapshot),
            v1::watch_response::Message::Delta(delta) => LinkEvent::Delta(delta),
            v1::watch_response::Message::GoAway(go_away) => {
                return Err(self.handle_go_away(&go_away));
            }
            v1::watch_response::Message::Confirm(request) => LinkEvent::Confirm(request),
            v1::watch_response::Message::Hold(hold) => LinkEvent::Hold(hold),
            v1::watch_response::Message::Surface(request) => LinkEvent::Surface(request),
            v1::watch_response::Message::OnDemand(request) => {
                LinkEvent::OnDemand(Box::new(request))
            }
            v1::watch_response::Message::OnDemandCancel(cancel) => {
                LinkEvent::OnDemandCancel(cancel.run_id)
            }
            v1::watch_response::Message::Trace(request) => LinkEvent::Trace(request),
            v1::watch_response::Message::Peers(list) => LinkEvent::Peers(list),
            v1::watch_response::Message::Endpoints(map) => return self.handle_endpoints(&map),
            // Already handled in `run_connection`.
            v1::watch_response::Message::Renewal(_) => return Ok(()),
        };
        self.send_event(event).await
    }

    async fn send_event(&self, event: LinkEvent) -> Result<(), Status> {
        let sent = self.events.send(event).await;
        sent.map_err(|_| Status::cancelled("the agent is stopping"))
    }

    /// Stores the advertised addresses. Ends the connection if they are the first, because the
    /// keep-alive interval of an open connection cannot be shortened.
    fn handle_endpoints(&mut self, map: &v1::EndpointMap) -> Result<(), Status> {
        let was_clustered = self.is_clustered();
        let folder = self.config.state_dir.as_deref();
        self.identity.set_advertised(map, folder);
        if self.is_clustered() && !was_clustered {
            return Err(Status::aborted(
                "reconnecting with the timeouts for a cluster",
            ));
        }
        Ok(())
    }

    fn handle_go_away(&mut self, go_away: &v1::GoAway) -> Status {
        self.requested_pause_ms = go_away.retry_after_ms;
        Status::unavailable(model::text::line(&go_away.why, 120))
    }
}
