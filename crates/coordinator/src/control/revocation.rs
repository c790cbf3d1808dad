//! Revokes agents. A revocation takes effect at once even if the store rejects the write, and is
//! retried until it is stored.

use std::sync::Arc;
use std::time::Duration;

use store::DynStore;

use crate::access::keys::ApiKeys;
use crate::access::sessions::Sessions;
use crate::base::clock::unix_ms;
use crate::base::sync::{ChangeSignal, WriteLock};
use crate::fleet::connections::Fleet;
use crate::identity::roster::{self, RosterError};
use crate::scheduling::placement::{Placement, Update};

/// How often unstored revocations are retried. Also the time limit of the last attempt at shutdown.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Revokes agents, and retries the agent revocations, key removals and logouts that the store rejected.
#[derive(Debug)]
pub(crate) struct Revocations {
    pub(crate) store: DynStore,
    pub(crate) placement: Arc<Placement>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) keys: Arc<ApiKeys>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) writes: WriteLock,
    pub(crate) roster_changes: ChangeSignal,
}

impl Revocations {
    /// Revokes an agent and its enrolment tokens. Returns `false` if there was nothing to revoke.
    ///
    /// # Errors
    /// Returns an error if the store rejects the write. The agent then stays blocked until a retry
    /// succeeds or this coordinator stops.
    pub(crate) async fn revoke(&self, agent: &str) -> Result<bool, RosterError> {
        let revoked = self.store_revocation(agent).await;
        if matches!(revoked, Ok(false)) {
            return revoked;
        }
        self.placement.send(Update::RemoveAgent(agent.to_owned()));
        self.fleet.remove(agent);
        self.roster_changes.notify();
        revoked
    }

    /// Stores an agent's revocation if an earlier attempt to store it failed.
    ///
    /// # Errors
    /// Returns an error if the store still rejects the write.
    pub(crate) async fn finish(&self, agent: &str) -> Result<(), RosterError> {
        let _guard = self.writes.lock().await;
        // Check under the lock, so that a token that was created in the meantime is not revoked.
        if self.fleet.is_blocked(agent) {
            self.store_revocation(agent).await?;
            tracing::info!(%agent, "stored a pending agent revocation");
        }
        Ok(())
    }

    /// Calls [`Self::finish`] for every agent whose revocation is not stored yet.
    pub(crate) async fn finish_all(&self) {
        for agent in self.fleet.blocked_agents() {
            if let Err(refusal) = self.finish(&agent).await {
                tracing::debug!(%agent, %refusal, "cannot store a pending agent revocation yet");
            }
        }
    }

    async fn store_revocation(&self, agent: &str) -> Result<bool, RosterError> {
        let now = unix_ms(telemetry::clock::wall());
        let revoked = roster::revoke(&self.store, agent, now).await;
        self.fleet.set_blocked(agent, revoked.is_err());
        revoked
    }

    /// Retries unstored agent revocations, key removals and logouts until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.retry().await;
        }
    }

    async fn retry(&self) {
        self.finish_all().await;
        self.keys.retry_removals().await;
        self.sessions.retry_deletions().await;
    }

    /// Retries once more at shutdown, and logs the agents and keys that a restart will reinstate.
    pub(crate) async fn retry_before_exit(&self) {
        // A store that hangs must not prevent the shutdown.
        let _ = tokio::time::timeout(RETRY_INTERVAL, self.retry()).await;
        let sessions = self.sessions.undeleted();
        if sessions > 0 {
            tracing::error!(
                sessions,
                "logouts could not be stored, so those web sessions are valid again after a restart; rotate their keys to end them"
            );
        }
        for agent in self.fleet.blocked_agents() {
            tracing::error!(%agent, "the agent's revocation could not be stored, so the agent is accepted again after a restart; revoke it again");
        }
        for key in self.keys.access.disabled_keys() {
            tracing::error!(%key, "the API key's removal could not be stored, so the key is valid again after a restart; remove it again");
        }
    }
}
