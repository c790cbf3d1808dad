//! `EnrolmentService`: enrols agents and renews their certificates.

use std::sync::Arc;
use std::time::SystemTime;

use rpc::v1;
use rpc::v1::enrolment_service_server::EnrolmentService;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::{admit, client_certificate, roster_status};
use crate::base::clock::unix_ms;
use crate::base::log_cap::{LogCap, capped};
use crate::identity::ca::{CaError, IssuedCertificate, Roots};
use crate::identity::roster::{self, RosterError};
use crate::state::AppState;

pub(super) struct Enrolment {
    state: Arc<AppState>,
    /// Rate-limits the log lines about rejected tokens, because anyone can send a token.
    rejection_log: LogCap,
}

impl Enrolment {
    pub(super) fn new(state: Arc<AppState>) -> Self {
        let rejection_log = LogCap::default();
        Self {
            state,
            rejection_log,
        }
    }

    /// Logs a rejected enrolment, without the token, and returns its status.
    fn reject_token(&self, error: RosterError) -> Status {
        if let Some(left_out) = self.rejection_log.take(Instant::now()) {
            tracing::warn!(reason = %error, left_out, "rejected an enrolment request");
        }
        roster_status(error)
    }
}

#[tonic::async_trait]
impl EnrolmentService for Enrolment {
    async fn enrol(
        &self,
        request: Request<v1::EnrolRequest>,
    ) -> Result<Response<v1::EnrolResponse>, Status> {
        let state = &self.state;
        let request = request.into_inner();
        super::check_protocol(request.protocol_version)?;
        let wall = telemetry::clock::wall();
        // Check the token before signing anything.
        let location = roster::token_location(&state.store, &request.token, unix_ms(wall)).await;
        let location = location.map_err(|error| self.reject_token(error))?;
        // The token predates the revocation, because a new one can only be stored after the
        // revocation is.
        if state.agents.fleet.is_blocked(&location.agent) {
            return Err(self.reject_token(RosterError::Revoked(location.agent)));
        }
        let roots = state.agents.ca.roots();
        let issued = sign(
            state,
            &roots,
            &location.agent,
            0,
            &request.certificate_request,
            telemetry::clock::wall_as_system_time(),
        )?;
        let member = roster::enrol(&state.store, &request.token, &issued, unix_ms(wall)).await;
        let member = member.map_err(|error| self.reject_token(error))?;
        let is_new = member.enrolled_at_ms == unix_ms(wall);
        let location = member.location.clone();
        // A new enrolment lifts the quarantine of the agent that it replaces. A repeated request
        // does not.
        if is_new {
            state
                .scheduling
                .placement
                .quarantine(&location.agent, false);
        }
        capped!(info, state.agents.log_caps, location.agent, "enrolled", region = %location.region, provider = %location.provider);
        state
            .agents
            .announcements
            .announce(&member, &state.agents.roster_changes);
        Ok(Response::new(v1::EnrolResponse {
            agent_id: location.agent,
            certificate_chain: chain(&issued),
            authorities: trusted_roots(&roots),
            region: location.region,
            provider: location.provider,
            endpoints: Some(state.agents.endpoints.borrow().clone())
                .filter(|map| !map.endpoints.is_empty()),
        }))
    }

    async fn renew(
        &self,
        request: Request<v1::RenewRequest>,
    ) -> Result<Response<v1::RenewResponse>, Status> {
        let state = &self.state;
        let certificate = client_certificate(&request)?;
        let request = request.into_inner();
        super::check_protocol(request.protocol_version)?;
        let wall = telemetry::clock::wall();
        let has_expired = certificate.remaining(wall).is_zero();
        let (mut member, stored) = admit(state, &certificate).await?;
        let reject = |error: RosterError| {
            capped!(warn, state.agents.log_caps, certificate.agent.0, "rejected a certificate renewal", reason = %error);
            roster_status(error)
        };
        if has_expired {
            roster::recover(&mut member, unix_ms(wall)).map_err(reject)?;
        }
        let recovered = member.recovered_at_ms.len();
        let roots = state.agents.ca.roots();
        let issued = sign(
            state,
            &roots,
            &certificate.agent.0,
            member.generation.saturating_add(1),
            &request.certificate_request,
            telemetry::clock::wall_as_system_time(),
        )?;
        let agent = &certificate.agent.0;
        let renewed = roster::record_renewal(&state.store, member, stored, &issued).await;
        let (issued, generation) = match renewed {
            Ok(member) => (issued, member.generation),
            // Reuse the generation, or a disk that is full for a day would let every certificate
            // expire. This needs no write and cannot trigger copy detection.
            Err(RosterError::Store(error)) if !has_expired => {
                capped!(warn, state.agents.log_caps, agent, "cannot store the renewal; issued the new certificate without incrementing the agent's renewal counter", %error);
                let request = &request.certificate_request;
                (
                    sign(
                        state,
                        &roots,
                        agent,
                        certificate.generation,
                        request,
                        telemetry::clock::wall_as_system_time(),
                    )?,
                    certificate.generation,
                )
            }
            Err(error) => return Err(reject(error)),
        };
        if has_expired {
            let ended_at = certificate.expires_at;
            capped!(warn, state.agents.log_caps, agent, "renewed an expired certificate; the agent proved that it holds the key", generation, %ended_at, recovered);
        } else {
            capped!(
                info,
                state.agents.log_caps,
                agent,
                "certificate renewed",
                generation
            );
        }
        Ok(Response::new(v1::RenewResponse {
            certificate_chain: chain(&issued),
            authorities: trusted_roots(&roots),
            generation,
        }))
    }
}

fn sign(
    state: &AppState,
    roots: &Roots,
    agent: &str,
    generation: u64,
    request: &[u8],
    now: SystemTime,
) -> Result<IssuedCertificate, Status> {
    let signed = roots.issue(
        agent,
        generation,
        request,
        now,
        state.options.certificate_lifetime,
    );
    signed.map_err(|error| match error {
        CaError::Sign(error) => Status::invalid_argument(format!("certificate_request: {error}")),
        CaError::Store(_) | CaError::Corrupt(_) | CaError::Contended => {
            Status::internal(error.to_string())
        }
    })
}

fn chain(issued: &IssuedCertificate) -> Vec<Vec<u8>> {
    let chain = issued.chain.iter();
    chain.map(|certificate| certificate.to_vec()).collect()
}

fn trusted_roots(roots: &Roots) -> Vec<Vec<u8>> {
    roots.certificates().map(|root| root.to_vec()).collect()
}
