//! Rotates the root certificate of the mesh's CA without manual changes on the agents.
//!
//! When a rotation begins, each agent is asked to renew its certificate and receives both roots
//! with it. The old root can be removed once every agent has presented a certificate from the new
//! one. Each agent is then asked to renew again, after which it trusts only the new root.
//! [`crate::identity::ca::Roots`] describes which roots are trusted in each phase.

use std::sync::Arc;
use std::time::Duration;

use api_types::authority::RotationStep;
use rpc::v1::RenewalRequest;
use store::DynStore;

use crate::base::clock::unix_ms;
use crate::base::sync::WriteLock;
use crate::fleet::commands::Commands;
use crate::fleet::connections::Fleet;
use crate::identity::ca::{CaError, CaManager};
use crate::identity::roster;
use crate::identity::tls::AgentCertificate;

/// Each connected agent extends the renewal window by this much, so that the coordinator signs
/// about 50 certificates per second.
const RENEWAL_WINDOW_PER_AGENT: Duration = Duration::from_millis(20);

/// The progress of a root rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RotationStatus {
    /// Whether the CA currently has two roots.
    pub(crate) in_progress: bool,
    /// Agents that would be locked out if the old root were removed now.
    pub(crate) without_new_root: Vec<String>,
    /// Agents that still trust the old root although it has been removed.
    pub(crate) trusting_previous_root: Vec<String>,
}

/// The reason why a rotation step was rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RotationError {
    /// Finishing now would lock these agents out.
    #[error("{} not presented a certificate from the new root yet and would be locked out: {}; wait for the renewals, or send `finish` with `force` and then enrol each listed agent again", agents_have(.0.len()), .0.join(", "))]
    AgentsWithoutRoot(Vec<String>),
    /// `begin` was requested during a rotation.
    #[error("step: a root rotation is already in progress; use `finish` to complete it")]
    AlreadyStarted,
    /// `finish` was requested before `begin`.
    #[error("step: no root rotation is in progress; use `begin` to start one")]
    NotStarted,
    /// A store or key operation failed.
    #[error(transparent)]
    Authority(#[from] CaError),
}

fn agents_have(agents: usize) -> String {
    match agents {
        1 => "1 agent has".to_owned(),
        more => format!("{more} agents have"),
    }
}

/// Replaces the root certificate of the mesh without manual changes on the agents.
#[derive(Debug)]
pub(crate) struct CaRotation {
    pub(crate) store: DynStore,
    pub(crate) ca: Arc<CaManager>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) writes: WriteLock,
    /// How long a new agent certificate is valid.
    pub(crate) certificate_lifetime: Duration,
}

impl CaRotation {
    /// Returns the progress of the current or most recent rotation.
    pub(crate) async fn status(&self) -> Result<RotationStatus, CaError> {
        let roots = self.ca.roots();
        let Some(next) = roots.next() else {
            return Ok(RotationStatus {
                in_progress: false,
                without_new_root: Vec::new(),
                trusting_previous_root: roster::agents_trusting_previous_root(&self.store).await?,
            });
        };
        let now = unix_ms(telemetry::clock::wall());
        Ok(RotationStatus {
            in_progress: true,
            without_new_root: roster::agents_without_root(&self.store, &next.pin(), now).await?,
            trusting_previous_root: Vec::new(),
        })
    }

    /// Creates a new root, or removes the old one once no agent needs it. With `force`, removes the
    /// old root even if agents still need it.
    pub(crate) async fn advance(
        &self,
        step: Option<RotationStep>,
        force: bool,
    ) -> Result<(), RotationError> {
        // Of two concurrent requests, the second must see the effect of the first.
        let _guard = self.writes.lock().await;
        let status = self.status().await?;
        let left_out = status.without_new_root.join(", ");
        let step = resolve_step(step, force, status)?;
        let now = telemetry::clock::wall_as_system_time();
        self.ca.rotate(&self.store, step, now).await?;
        match step {
            RotationStep::Begin => {
                tracing::info!("root rotation started; asking agents to renew their certificates");
            }
            RotationStep::Finish => tracing::info!(
                %left_out, "root rotation finished; asking agents to renew their certificates so that they stop trusting the old root"
            ),
        }
        self.commands.request_renewal(None, self.request());
        Ok(())
    }

    /// Asks an agent that has just connected to renew its certificate if it missed an earlier
    /// request: it has no certificate from the new root, or it still trusts a removed root.
    ///
    /// Also asks if the certificate remains valid for longer than a new one would. That means the
    /// coordinator's clock was ahead when it issued the certificate.
    pub(crate) fn request_renewal_if_due(&self, certificate: &AgentCertificate) {
        let roots = self.ca.roots();
        let is_due = roots.next().map_or(certificate.has_previous_root, |next| {
            certificate.root != Some(next.pin())
        });
        let longest = self.certificate_lifetime + rpc::limits::BACKDATED;
        if is_due || certificate.remaining(telemetry::clock::wall()) > longest {
            self.commands
                .request_renewal(Some(&certificate.agent.0), self.request());
        }
    }

    /// Returns a renewal request whose window grows with the fleet. Many agents can be asked at
    /// once, for example when they reconnect after a restart.
    fn request(&self) -> RenewalRequest {
        let agents = u32::try_from(self.fleet.connected()).unwrap_or(u32::MAX);
        let within = RENEWAL_WINDOW_PER_AGENT.saturating_mul(agents);
        RenewalRequest {
            within_ms: u32::try_from(within.as_millis()).unwrap_or(u32::MAX),
        }
    }
}

/// Returns the step to take, or an error if it is not allowed now.
///
/// A request without a step means the next step. Its `force` is ignored, because the request could
/// be a retry of `begin` whose response was lost.
fn resolve_step(
    step: Option<RotationStep>,
    force: bool,
    status: RotationStatus,
) -> Result<RotationStep, RotationError> {
    match (step, status.in_progress) {
        (Some(RotationStep::Begin), true) => Err(RotationError::AlreadyStarted),
        (Some(RotationStep::Finish), false) => Err(RotationError::NotStarted),
        (_, false) => Ok(RotationStep::Begin),
        (_, true) if status.without_new_root.is_empty() || (force && step.is_some()) => {
            Ok(RotationStep::Finish)
        }
        (_, true) => Err(RotationError::AgentsWithoutRoot(status.without_new_root)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Retrying a request whose response was lost must not finish the rotation that it began.
    #[test]
    fn steps_are_accepted_only_once_and_in_order() {
        let status = |in_progress, lacking: &[&str]| RotationStatus {
            in_progress,
            without_new_root: lacking.iter().map(|name| (*name).to_owned()).collect(),
            trusting_previous_root: Vec::new(),
        };
        let (begin, finish) = (Some(RotationStep::Begin), Some(RotationStep::Finish));
        let (none, lacks) = (&[][..], &["eu-1"][..]);
        let table = [
            (begin, false, false, none, Ok(RotationStep::Begin)),
            (begin, true, false, none, Ok(RotationStep::Begin)),
            (begin, true, true, lacks, Err("already in progress")),
            (begin, false, true, none, Err("already in progress")),
            (finish, true, false, none, Err("no root rotation")),
            (finish, false, true, none, Ok(RotationStep::Finish)),
            (finish, false, true, lacks, Err("locked out: eu-1;")),
            (finish, true, true, lacks, Ok(RotationStep::Finish)),
            // The step is optional.
            (None, true, false, none, Ok(RotationStep::Begin)),
            (None, true, true, lacks, Err("locked out: eu-1;")),
            (None, false, true, none, Ok(RotationStep::Finish)),
        ];
        for (step, force, in_progress, lacking, expected) in table {
            let found = resolve_step(step, force, status(in_progress, lacking));
            let case = format!("{step:?} {force} {in_progress} {lacking:?}: {found:?}");
            match (found, expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{case}"),
                (Err(found), Err(part)) => assert!(found.to_string().contains(part), "{case}"),
                _ => panic!("{case}"),
            }
        }
    }
}
