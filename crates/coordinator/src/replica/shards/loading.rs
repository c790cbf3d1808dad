//! Loads claimed shards from the store.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::{StreamExt as _, stream};
use model::MonitorId;
use store::{Store as _, StoreError};
use tokio::time::{Instant, sleep, timeout};

use super::{Phase, RETRY_DELAY, Shards};
use crate::base::clock::Stopwatch;
use crate::base::sync::yield_after_slice;
use crate::control::replay::replay_shards;
use crate::deploys;
use crate::identity::roster;
use crate::monitors::contracts;
use crate::scheduling::assignment::{PAGE_SIZE, StoredPlacement};
use crate::scheduling::placement::Update;

/// Shards are served in groups of about this many monitors. Each group makes the agents send their
/// unacknowledged results again, so smaller ones would cost more than they save.
const GROUP_SIZE: usize = 20_000;
/// Number of pages that are read at once. Each needs two database connections.
const CONCURRENT_READS: usize = 3;
const IDS_PER_READ: usize = 20_000;

impl Shards {
    /// Loads shards, and stores what admission must remember. Returns a permanent error.
    pub(super) async fn keep_loading(&self) -> StoreError {
        loop {
            let _ = timeout(RETRY_DELAY, self.to_load.notified()).await;
            let loaded = self.load().await;
            match loaded.and(self.placement.flush(&self.store).await) {
                Ok(()) => {}
                Err(error) if error.is_retryable() => {
                    tracing::warn!(%error, "cannot load shards yet; retrying");
                }
                Err(error) => return error,
            }
        }
    }

    /// Reads the evidence that the replays have omitted, once the takeover is complete.
    pub(super) async fn keep_backfilling(&self) -> Infallible {
        loop {
            let next = || {
                self.shards
                    .lock()
                    .values_mut()
                    .find_map(|it| it.omitted.take())
            };
            match self.are_followed().then(next).flatten() {
                Some(omitted) => {
                    omitted
                        .backfill(&self.store, &self.states, &self.admission)
                        .await
                }
                None => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Loads all shards that are not served. A group that fails does not hold up the others.
    async fn load(&self) -> Result<(), StoreError> {
        self.list_monitors().await?;
        let (mut groups, mut size, mut total) = (Vec::<Vec<u16>>::new(), GROUP_SIZE, 0);
        for (number, shard) in &*self.shards.lock() {
            if let Phase::Listed(ids) = &shard.phase {
                match groups.last_mut() {
                    Some(group) if size < GROUP_SIZE => group.push(*number),
                    _ => {
                        groups.push(vec![*number]);
                        size = 0;
                    }
                }
                size += ids.len();
                total += ids.len();
            }
        }
        let mut result = Ok(());
        for group in groups {
            result = result.and(self.load_group(&group, total).await);
        }
        result
    }

    /// Finds the monitors of the claimed shards. The store has no index by shard.
    async fn list_monitors(&self) -> Result<(), StoreError> {
        let claimed = self.in_phase(|phase| matches!(phase, Phase::Claimed));
        let mut found = BTreeMap::from_iter(claimed.into_iter().map(|it| (it, Vec::new())));
        let (mut after, mut has_more) = (None, !found.is_empty());
        while has_more {
            let page = self.store.monitor_ids(after.as_ref(), IDS_PER_READ).await?;
            (after, has_more) = (page.last().cloned(), page.len() == IDS_PER_READ);
            for id in page {
                found.entry(id.shard()).and_modify(|ids| ids.push(id));
            }
        }
        let mut shards = self.shards.lock();
        for (number, ids) in found {
            shards
                .entry(number)
                .and_modify(|it| it.phase = Phase::Listed(ids));
        }
        Ok(())
    }

    async fn load_group(&self, group: &[u16], takeover_size: usize) -> Result<(), StoreError> {
        let _loading = self.loading.lock().await;
        let (mut fences, mut ids) = (Vec::new(), Vec::new());
        for (number, shard) in &*self.shards.lock() {
            // A shard may have been released in the meantime.
            if let Phase::Listed(listed) = &shard.phase
                && group.contains(number)
            {
                fences.push((*number, shard.fence));
                ids.extend_from_slice(listed);
            }
        }
        if fences.is_empty() {
            return Ok(());
        }
        let numbers = Vec::from_iter(fences.iter().map(|(number, _)| *number));
        let mut stopwatch = Stopwatch::start();
        // Ending the replay can produce transitions, which need the fencing tokens.
        self.ledger.set_fences(&fences).await;
        // Neighbouring names share pages of the database's indexes.
        ids.sort_unstable();
        self.place(&ids).await?;
        let monitors_ms = stopwatch.lap_ms();
        contracts::restore_shards(&self.store, &self.states, &numbers).await?;
        let contracts_ms = stopwatch.lap_ms();
        let (store, states) = (&self.store, &self.states);
        let omitted =
            replay_shards(store, states, &self.admission, &numbers, takeover_size).await?;
        let replay_ms = stopwatch.lap_ms();
        let mut omitted = BTreeMap::from_iter(omitted.into_iter().map(|it| (it.shard, it)));
        for number in &numbers {
            self.admission.finish_takeover(*number);
            self.shards.lock().entry(*number).and_modify(|shard| {
                (shard.phase, shard.omitted) = (Phase::Unsubscribed, omitted.remove(number));
            });
        }
        self.is_maintenance_stale.store(true, Ordering::SeqCst);
        self.ledger.acquire(&fences).await;
        tracing::info!(
            added = numbers.len(),
            shards = self.serving().len(),
            monitors = ids.len(),
            monitors_ms,
            contracts_ms,
            replay_ms,
            "serving shards"
        );
        self.changes.notify();
        Ok(())
    }

    /// Adds monitors to the data plane as the store describes them. They are not evaluated yet.
    async fn place(&self, ids: &[MonitorId]) -> Result<(), StoreError> {
        let roster = roster::members(&self.store).await?;
        let quarantined = roster.iter().filter(|it| it.quarantined_at_ms.is_some());
        for member in quarantined.filter(|it| it.revoked_at_ms.is_none()) {
            let has_quarantines = self.has_quarantines.lock();
            if !*has_quarantines {
                self.placement.quarantine(&member.location.agent, true);
            }
        }
        let placement = Arc::new(StoredPlacement::load(&self.store, roster, &self.fleet).await?);
        let deploys = deploys::running_since(&self.store).await?;
        self.load_maintenance().await?;
        let read = |page: Vec<MonitorId>| {
            let (placement, store) = (Arc::clone(&placement), self.store.clone());
            tokio::spawn(async move { placement.read(&store, &page).await })
        };
        let pages = Vec::from_iter(ids.chunks(PAGE_SIZE).map(<[_]>::to_vec));
        let mut pages = stream::iter(pages).map(read).buffered(CONCURRENT_READS);
        while let Some(page) = pages.next().await {
            for updates in page.map_err(StoreError::permanent)?? {
                updates.into_iter().for_each(|it| self.apply_stored(it));
                yield_after_slice().await;
            }
        }
        for id in ids {
            if let Some(&since) = deploys.get(id.as_str()) {
                let (id, running_since) = (id.clone(), Some(since));
                self.placement.apply(Update::Deploy { id, running_since });
            }
        }
        Ok(())
    }

    fn apply_stored(&self, update: Update) {
        let now = Instant::now().into_std();
        if let Update::Spec(placed) = &update {
            let monitor = &placed.monitor;
            let id = monitor.id.clone();
            self.maintenance.set(monitor);
            self.placement.apply(update);
            self.states.suspend(id.as_str());
            let active = self.maintenance.view(&id, telemetry::clock::wall());
            return self
                .states
                .set_maintenance(id.as_str(), active.is_some(), now);
        }
        if let Update::Agents { witnesses, .. } = &update {
            // An agent that this replica has never seen is not silent before it could connect.
            for agent in witnesses.iter().map(|it| &it.agent) {
                if self.states.fault(agent).1.is_none() {
                    self.states.record_activity(agent, now);
                }
            }
        }
        self.placement.apply(update);
    }
}
