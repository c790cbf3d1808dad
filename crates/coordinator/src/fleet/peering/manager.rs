//! The background task that checks agents' reachability and distributes peer lists.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use peer::Client;
use store::{DynStore, StoreError};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::base::sync::ChangeSignal;
use crate::fleet::commands::Commands;
use crate::fleet::peering::Peering;
use crate::identity::roster;

/// How often the peer lists are updated if the roster does not change.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of reachability checks in one update.
const MAX_CONCURRENT_CHECKS: usize = 32;

/// Tests which agents are reachable, and sends each agent its list of peers.
#[derive(Debug)]
pub(crate) struct PeerManager {
    pub(crate) store: DynStore,
    pub(crate) peering: Arc<Peering>,
    pub(crate) commands: Arc<Commands>,
    pub(crate) roster_changes: ChangeSignal,
}

impl PeerManager {
    /// Keeps the peer lists up to date until the task is stopped.
    pub(crate) async fn run(self: Arc<Self>) {
        // No client certificate is needed to check that an agent answers and has the right key.
        let client = match Client::new(None) {
            Ok(client) => Arc::new(client),
            Err(error) => {
                tracing::warn!(%error, "cannot open a UDP socket; agents will not measure the network paths between them");
                // The coordinator can run without peering. Returning would stop it.
                return std::future::pending().await;
            }
        };
        let mut changes = self.roster_changes.subscribe();
        loop {
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                changed = changes.changed() => if changed.is_err() {
                    return;
                },
            }
            self.update(&client).await;
        }
    }

    async fn update(self: &Arc<Self>, client: &Arc<Client>) {
        let now = || Instant::now().into_std();
        match self.members().await {
            Ok(members) => self.peering.retain_members(&members, now()),
            Err(error) => {
                tracing::warn!(%error, "cannot read the agent roster; peer lists were not updated");
                return;
            }
        }
        let mut checks = JoinSet::new();
        for check in self.peering.due_checks(MAX_CONCURRENT_CHECKS, now()) {
            let client = Arc::clone(client);
            checks.spawn(async move {
                let opened = client.open(check.address, check.key).await;
                (check, opened.map(|_| ()))
            });
        }
        while let Some(joined) = checks.join_next().await {
            let Ok((check, opened)) = joined else {
                continue; // The task panicked. The check is retried later.
            };
            if let Err(error) = &opened {
                let (agent, address) = (&check.agent, check.address);
                tracing::info!(%agent, %address, %error, "cannot reach the agent's peer address; other agents measure the path to it only if it answered in the last hour");
            }
            self.peering.record_check(&check, opened.is_ok(), now());
        }
        for (agent, list) in self.peering.pending_lists() {
            if !self.commands.send_peers(&agent, list) {
                self.peering.mark_unsent(&agent);
            }
        }
    }

    /// Returns the key hashes of all agents that are not revoked, by name.
    async fn members(&self) -> Result<BTreeMap<String, String>, StoreError> {
        let members = roster::members(&self.store).await?.into_iter();
        let members = members.filter(|member| member.revoked_at_ms.is_none());
        let keyed = members.map(|member| (member.location.agent, member.key_sha256));
        Ok(keyed.collect())
    }
}
