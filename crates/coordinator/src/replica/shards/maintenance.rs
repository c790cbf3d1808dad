//! Starts and ends the stored maintenance of the monitors that no leader directs. Planned work would
//! otherwise page while a new leader loads.

use std::convert::Infallible;
use std::sync::atomic::Ordering;

use model::MonitorId;
use store::StoreError;

use super::{Phase, RETRY_DELAY, Shards};
use crate::scheduling::placement::Update;

impl Shards {
    pub(super) async fn load_maintenance(&self) -> Result<(), StoreError> {
        let is_own = |id: &MonitorId| self.has(id.shard());
        self.maintenance.load(&self.store, is_own).await
    }

    pub(super) async fn follow_stored_maintenance(&self) -> Infallible {
        loop {
            tokio::time::sleep(RETRY_DELAY).await;
            if !self.await_leader() {
                continue;
            }
            if self.is_maintenance_stale.swap(false, Ordering::SeqCst)
                && let Err(error) = self.load_maintenance().await
            {
                tracing::warn!(%error, "cannot read the stored maintenance; retrying");
                self.is_maintenance_stale.store(true, Ordering::SeqCst);
                continue;
            }
            let (due, _) = self.maintenance.poll(telemetry::clock::wall());
            for (id, is_declared) in due {
                // The lock keeps this from overtaking the leader's decision.
                let shards = self.shards.lock();
                let is_undirected = match shards.get(&id.shard()).map(|it| &it.phase) {
                    Some(Phase::Unsubscribed) => true,
                    Some(Phase::Subscribing(_, received)) => !received.contains(&id),
                    Some(Phase::Claimed | Phase::Listed(_) | Phase::Following) | None => false,
                };
                if is_undirected {
                    self.placement
                        .apply(Update::Maintenance { id, is_declared });
                }
            }
        }
    }
}
