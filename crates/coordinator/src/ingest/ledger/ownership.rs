//! Which lanes this coordinator owns.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use model::monitor::LANES;
use store::{DynStore, Store as _, StoreError};
use tokio::sync::{Mutex, watch};

use super::Ledger;
use super::lane::Spools;

/// One lane of all spools.
#[derive(Debug, Default)]
pub(super) struct Shard {
    /// The token of the latest takeover, or 0 if there was none. It changes under `spools`' lock.
    fence: AtomicU64,
    is_owned: AtomicBool,
    /// Locked while a slice is applied, because a lane's records must be applied in order.
    pub(super) spools: Mutex<Spools>,
}

impl Shard {
    /// Returns the fencing token if the shard is owned.
    pub(super) fn current_fence(&self) -> Option<u64> {
        let is_owned = self.is_owned.load(Ordering::SeqCst);
        is_owned.then(|| self.fence.load(Ordering::SeqCst))
    }
}

impl Ledger {
    /// Creates the ledger of a single coordinator, and takes ownership of all shards.
    pub(crate) async fn open(store: &DynStore) -> Result<Self, StoreError> {
        let mut lanes = Vec::new();
        for lane in 0..LANES {
            lanes.push((lane, store.take_shard(lane).await?));
        }
        let mut ledger = Self::unowned();
        ledger.is_shared = false;
        ledger.acquire(&lanes).await;
        Ok(ledger)
    }

    /// Creates the ledger of a replica, which owns no lanes at first.
    pub(crate) fn unowned() -> Self {
        Self {
            lanes: (0..LANES).map(|_| Shard::default()).collect(),
            is_shared: true,
            acquisitions: watch::Sender::new(0),
            takeover: Default::default(),
            spools: parking_lot::Mutex::default(),
            appended: AtomicU64::default(),
            stalled: watch::Sender::new(false),
        }
    }

    /// Starts applying the records of lanes, each under its fencing token. Their monitors must
    /// already be assigned, because records of unknown monitors are acknowledged and dropped.
    pub(crate) async fn acquire(&self, lanes: &[(u16, u64)]) {
        self.set_fences(lanes).await;
        for shard in lanes.iter().filter_map(|(lane, _)| self.shard(*lane)) {
            shard.is_owned.store(true, Ordering::SeqCst);
        }
        self.acquisitions.send_modify(|count| *count += 1);
    }

    /// Records the fencing tokens of lanes whose records are not applied yet.
    pub(crate) async fn set_fences(&self, lanes: &[(u16, u64)]) {
        for (lane, fence) in lanes {
            let Some(shard) = self.shard(*lane) else {
                continue;
            };
            let mut spools = shard.spools.lock().await;
            // A different token means that another owner may have applied records.
            if shard.fence.swap(*fence, Ordering::SeqCst) != *fence {
                *spools = Spools::default();
            }
        }
    }

    /// Stops applying the records of `lanes`, and waits until all appended records are durable. The
    /// lanes stay released if the wait is cancelled.
    ///
    /// # Errors
    /// Fails if the store closes first.
    pub(crate) async fn release(&self, store: &DynStore, lanes: &[u16]) -> Result<(), StoreError> {
        let shards: Vec<&Shard> = lanes.iter().filter_map(|lane| self.shard(*lane)).collect();
        for shard in &shards {
            shard.is_owned.store(false, Ordering::SeqCst);
        }
        for shard in shards {
            // Waits for the slice that is being applied.
            drop(shard.spools.lock().await);
        }
        let (appended, mut durable) = (self.appended(), store.durable());
        let reached = durable.wait_for(|durable| *durable >= appended).await;
        reached.map(drop).map_err(|_| StoreError::Closed)
    }

    /// Returns whether records of `lane` are applied here.
    pub(crate) fn owns(&self, lane: u16) -> bool {
        self.shard(lane).and_then(Shard::current_fence).is_some()
    }

    /// Returns the fencing token of a shard, or `None` if it was never owned. The token is still
    /// returned after a release, so that pending transitions can be stored.
    pub(crate) fn fence(&self, shard: u16) -> Option<u64> {
        let fence = self.shard(shard)?.fence.load(Ordering::SeqCst);
        (fence != 0).then_some(fence)
    }

    /// Returns a receiver that changes whenever lanes have been acquired.
    pub(crate) fn acquisitions(&self) -> watch::Receiver<u64> {
        self.acquisitions.subscribe()
    }

    fn shard(&self, lane: u16) -> Option<&Shard> {
        self.lanes.get(usize::from(lane))
    }
}
