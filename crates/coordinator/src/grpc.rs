//! The gRPC services that agents call. Errors are mapped to gRPC status codes only in this layer.

mod acks;
mod enrolment;
pub(crate) mod evidence;
pub(crate) mod front;
pub(crate) mod intake;
pub(crate) mod relay;
mod schedule;
mod session;

use std::sync::Arc;
use std::time::Duration;

use rpc::v1::enrolment_service_server::EnrolmentServiceServer;
use rpc::v1::evidence_service_server::EvidenceServiceServer;
use rpc::v1::schedule_service_server::ScheduleServiceServer;
use rpc::{PROTOCOL_VERSION, limits};
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::{Code, Request, Status};

use crate::base::clock::unix_ms;
use crate::base::log_cap::capped;
use crate::fleet::connections::{Fleet, Identity};
use crate::identity::roster::{self, Member, RosterError};
use crate::identity::tls::{Accepted, AgentCertificate, Peer, StreamGuard};
use crate::state::AppState;
use intake::{HasMembership, Intake};

/// How long an open stream waits before it repeats a membership check that the store failed.
const MEMBERSHIP_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Serves agents until `shutdown` is cancelled.
pub(crate) async fn serve(
    state: Arc<AppState>,
    incoming: mpsc::Receiver<Accepted>,
    shutdown: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let enrolment = EnrolmentServiceServer::new(enrolment::Enrolment::new(Arc::clone(&state)))
        .max_decoding_message_size(limits::MAX_ENROLMENT_BYTES);
    let evidence = evidence_service(evidence::Evidence {
        intake: Intake::of(&state),
        replicas: None,
    });
    let schedule = ScheduleServiceServer::new(schedule::Schedule(state))
        .max_decoding_message_size(limits::MAX_MESSAGE_BYTES)
        .max_encoding_message_size(limits::MAX_MESSAGE_BYTES);
    let routes = Routes::new(enrolment)
        .add_service(evidence)
        .add_service(schedule);
    serve_routes(routes, incoming, shutdown).await
}

fn evidence_service(evidence: evidence::Evidence) -> EvidenceServiceServer<evidence::Evidence> {
    EvidenceServiceServer::new(evidence)
        .max_decoding_message_size(limits::MAX_FRAME_BYTES)
        .max_encoding_message_size(limits::MAX_MESSAGE_BYTES)
}

async fn serve_routes(
    routes: Routes,
    incoming: mpsc::Receiver<Accepted>,
    shutdown: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let incoming = ReceiverStream::new(incoming).map(Ok::<_, std::io::Error>);
    Server::builder()
        .max_concurrent_streams(limits::MAX_STREAMS)
        .http2_keepalive_interval(Some(limits::KEEPALIVE))
        .http2_keepalive_timeout(Some(limits::KEEPALIVE_TIMEOUT))
        .add_routes(routes)
        .serve_with_incoming_shutdown(incoming, shutdown.cancelled_owned())
        .await
}

/// Rejects an agent whose protocol version is incompatible with the coordinator's.
fn check_protocol(protocol: u32) -> Result<(), Status> {
    if rpc::speaks(protocol) {
        return Ok(());
    }
    let outdated = if protocol < PROTOCOL_VERSION {
        "agent"
    } else {
        "coordinator"
    };
    Err(Status::failed_precondition(format!(
        "protocol_version: the agent uses version {protocol} and the coordinator uses {PROTOCOL_VERSION}, but they may differ by at most one; upgrade the {outdated}"
    )))
}

/// Returns the agent certificate of a request, even if it has expired.
fn client_certificate<T>(request: &Request<T>) -> Result<AgentCertificate, Status> {
    let peer = request.extensions().get::<Peer>();
    let certificate = peer.and_then(|peer| peer.certificate.clone());
    certificate
        .ok_or_else(|| Status::unauthenticated("certificate: is missing; enrol with a token"))
}

/// Returns the agent certificate of a request, and rejects an expired one.
fn unexpired_certificate<T>(
    state: &impl HasMembership,
    request: &Request<T>,
) -> Result<AgentCertificate, Status> {
    let certificate = client_certificate(request)?;
    if certificate.remaining(telemetry::clock::wall()).is_zero() {
        capped!(warn, state.membership().log_caps, certificate.agent.0, "the agent's certificate has expired", ended_at = %certificate.expires_at);
        return Err(Status::unauthenticated(
            "certificate: has expired; renew it",
        ));
    }
    Ok(certificate)
}

/// Authenticates an agent against the roster. Returns the member and its stored bytes. If the
/// certificate is older than one that the agent presented before, the agent is locked out on all of
/// its connections.
async fn admit(
    state: &impl HasMembership,
    certificate: &AgentCertificate,
) -> Result<(Member, Vec<u8>), Status> {
    let members = state.membership();
    if members.fleet.is_blocked(&certificate.agent.0) {
        return Err(roster_status(RosterError::Revoked(
            certificate.agent.0.clone(),
        )));
    }
    let now = unix_ms(telemetry::clock::wall());
    let admitted = roster::authenticate(members.store, certificate, now).await;
    if let Err(RosterError::Locked(agent)) = &admitted
        && let Ok(Some(member)) = roster::find(members.store, agent).await
    {
        members.announcements.announce(&member, members.changes);
    }
    admitted.map_err(|error| {
        let address = certificate.address.map(tracing::field::display);
        capped!(warn, members.log_caps, certificate.agent.0, "rejected an agent", address, reason = %error);
        roster_status(error)
    })
}

/// Rejects a certificate that no longer belongs to an active member.
async fn check_membership(
    state: &impl HasMembership,
    certificate: &AgentCertificate,
) -> Result<(), Status> {
    let (agent, key) = &certificate.agent;
    if state.membership().fleet.is_blocked(agent) {
        return Err(roster_status(RosterError::Revoked(agent.clone())));
    }
    let member = roster::active_member(state.membership().store, agent, key).await;
    member.map(|_| ()).map_err(roster_status)
}

/// Builds an agent's identity. The region and provider come from the roster, never from the agent.
fn identity(member: Member) -> Identity {
    Identity {
        agent: member.location.agent,
        region: member.location.region,
        provider: member.location.provider,
        is_private: member.location.private,
    }
}

fn roster_status(error: RosterError) -> Status {
    let text = error.to_string();
    match error {
        RosterError::UnknownToken | RosterError::TokenExpired | RosterError::TokenUsed => {
            Status::unauthenticated(text)
        }
        RosterError::NotEnrolled(_)
        | RosterError::Revoked(_)
        | RosterError::KeyMismatch(_)
        | RosterError::Locked(_)
        | RosterError::TooManyRecoveries(_)
        | RosterError::AlreadyEnrolled(_) => Status::permission_denied(text),
        RosterError::Store(_) | RosterError::Contended => Status::unavailable(text),
    }
}

/// Waits until the agent is no longer an active member or its certificate expires. Returns the
/// status with which to close its stream.
async fn wait_until_unauthorized(
    state: &impl HasMembership,
    certificate: &AgentCertificate,
) -> Status {
    let mut changes = state.membership().changes.subscribe();
    let expiry = tokio::time::sleep(certificate.remaining(telemetry::clock::wall()));
    tokio::pin!(expiry);
    loop {
        let is_checked = match check_membership(state, certificate).await {
            Err(status) if status.code() == Code::PermissionDenied => return status,
            result => result.is_ok(),
        };
        tokio::select! {
            () = tokio::time::sleep(MEMBERSHIP_RETRY_DELAY), if !is_checked => {}
            () = &mut expiry => return Status::unauthenticated("certificate: has expired"),
            changed = changes.changed() => if changed.is_err() {
                return Status::unavailable("shutting down");
            },
        }
    }
}

/// Marks an agent as connected for the lifetime of a stream.
struct Presence {
    fleet: Arc<Fleet>,
    agent: String,
    /// Prevents the agent's connection from being closed as idle.
    _stream: Option<StreamGuard>,
}

impl Presence {
    fn begin(
        state: &impl HasMembership,
        certificate: &AgentCertificate,
        identity: &Identity,
        version: &str,
    ) -> Result<Self, Status> {
        let stream = Some(certificate.streams.open());
        Self::new(state.membership().fleet, stream, identity, version)
    }

    /// `stream` is `None` if the agent is connected through a relay.
    fn new(
        fleet: &Arc<Fleet>,
        stream: Option<StreamGuard>,
        identity: &Identity,
        version: &str,
    ) -> Result<Self, Status> {
        let now = tokio::time::Instant::now().into_std();
        if !fleet.stream_opened(identity, version, now) {
            return Err(Status::resource_exhausted(
                "the coordinator has reached its maximum number of agents",
            ));
        }
        Ok(Self {
            fleet: Arc::clone(fleet),
            agent: identity.agent.clone(),
            _stream: stream,
        })
    }
}

impl Drop for Presence {
    fn drop(&mut self) {
        self.fleet.stream_closed(&self.agent);
    }
}
