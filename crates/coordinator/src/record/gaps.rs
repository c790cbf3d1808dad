//! Records and stores the time in which the coordinator, or a shard of a cluster, observed nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use record::{Gaps, Progress};
use store::{DynStore, Store as _, StoreError, Transaction};
use verdict::Ms;

use crate::base::clock::unix_ms;
use crate::base::table::{OnCorrupt, Table};
use crate::status::reader::StatusReader;

const GAPS: Table<Gaps> = Table::named("status-page-gaps", OnCorrupt::Skip);
/// The progress in the row of [`GAPS`], and the later one that replaces it. The first shows whether
/// an older release has written that row since.
const PROGRESS: Table<(Progress, Progress)> = Table::named("ticks-unsynced", OnCorrupt::Ignore);
const ID: &str = "coordinator";
/// The gaps of the shards that have had any, by number.
const SHARD_GAPS: Table<Gaps> = Table::named("record-shard-gaps", OnCorrupt::Skip);
const TICK: Duration = Duration::from_secs(1);
/// The progress is stored every this many ticks, so a killed coordinator's gap starts up to 5 s early.
const PROGRESS_TICKS: u64 = 5;

#[derive(Debug)]
pub(super) struct GapRecorder {
    current: Mutex<Gaps>,
    /// The row of [`GAPS`], or `None` if a write of it may have failed.
    stored: Mutex<Option<Gaps>>,
    shards: Mutex<BTreeMap<u16, Gaps>>,
    unstored_shards: Mutex<BTreeSet<u16>>,
}

impl GapRecorder {
    pub(super) async fn load(store: &DynStore) -> Result<Self, StoreError> {
        let mut gaps = GAPS.get(store, ID).await?.unwrap_or_default();
        if let Some((base, progress)) = PROGRESS.get(store, ID).await?
            && base == gaps.progress()
        {
            gaps.set_progress(progress);
        }
        let shards: Vec<(String, Gaps)> = SHARD_GAPS.scan(store, "").collect().await?;
        let shards = shards
            .into_iter()
            .filter_map(|(id, gaps)| Some((id.parse().ok()?, gaps)));
        Ok(Self {
            current: Mutex::new(gaps),
            stored: Mutex::default(),
            shards: Mutex::new(shards.collect()),
            unstored_shards: Mutex::default(),
        })
    }

    /// Records until it is aborted. Unstored changes are retried with the next tick.
    pub(super) async fn run(&self, store: &DynStore, status: &StatusReader) {
        // The ticks do not wait for the store, because its delays must not count as a gap.
        let tick = async {
            loop {
                let (_, now) = self.tick(status);
                self.follow_shards(&status.unserved_shards(), now);
                tokio::time::sleep(TICK).await;
            }
        };
        let write = async {
            let mut was_ok = true;
            for tick in (0..PROGRESS_TICKS).cycle() {
                let own = self.store(store, tick == 0).await;
                let result = own.and(self.store_shards(store).await);
                if let Some(error) = result.as_ref().err().filter(|_| was_ok) {
                    tracing::warn!(%error, "cannot record that the coordinator is running; retrying");
                }
                was_ok = result.is_ok();
                tokio::time::sleep(TICK).await;
            }
        };
        tokio::join!(tick, write);
    }

    fn follow_shards(&self, unserved: &BTreeSet<u16>, now: Ms) {
        let mut shards = self.shards.lock();
        for shard in unserved {
            shards.entry(*shard).or_default();
        }
        for (shard, gaps) in shards.iter_mut() {
            if gaps.handle_evaluation(!unserved.contains(shard), now) {
                self.unstored_shards.lock().insert(*shard);
            }
        }
    }

    async fn store_shards(&self, store: &DynStore) -> Result<(), StoreError> {
        let shards = std::mem::take(&mut *self.unstored_shards.lock());
        if shards.is_empty() {
            return Ok(());
        }
        let mut transaction = Transaction::new();
        for shard in &shards {
            transaction = SHARD_GAPS.put(transaction, shard.to_string(), &self.of_shard(*shard))?;
        }
        let outcome = store.commit(transaction).await;
        outcome
            .map(drop)
            .inspect_err(|_| self.unstored_shards.lock().extend(shards))
    }

    pub(super) fn has_gap_after(&self, shard: u16, at: Ms) -> bool {
        let now = super::now();
        let in_shard = self
            .shards
            .lock()
            .get(&shard)
            .is_some_and(|gaps| gaps.has_any_after(at, now));
        in_shard || self.current.lock().has_any_after(at, now)
    }

    pub(super) fn of_shard(&self, shard: u16) -> Gaps {
        self.shards.lock().get(&shard).cloned().unwrap_or_default()
    }

    pub(super) fn current(&self) -> Gaps {
        self.current.lock().clone()
    }

    /// Records that the coordinator is running. Returns the gaps, and the time to which they apply.
    pub(super) fn tick(&self, status: &StatusReader) -> (Gaps, Ms) {
        let age = status
            .last_evidence()
            .map(|at| status.now().saturating_sub(at));
        let mut gaps = self.current.lock();
        let now = unix_ms(telemetry::clock::wall());
        gaps.handle_tick(age.map(|age| now.saturating_sub(age)), now);
        (gaps.clone(), now)
    }

    /// Stores a new gap or step. Otherwise stores the progress if `with_progress` is set.
    async fn store(&self, store: &DynStore, with_progress: bool) -> Result<(), StoreError> {
        let current = self.current();
        let unchanged = self.stored.lock().take().filter(|stored| {
            let mut advanced = stored.clone();
            advanced.set_progress(current.progress());
            advanced == current
        });

        let transaction = match &unchanged {
            Some(stored) if with_progress => PROGRESS.put(
                Transaction::new(),
                ID,
                &(stored.progress(), current.progress()),
            )?,
            Some(_) => Transaction::new(),
            None => GAPS.put(Transaction::new(), ID, &current)?,
        };
        if !transaction.is_empty() {
            let _ = store.commit(transaction).await?;
        }
        *self.stored.lock() = Some(unchanged.unwrap_or(current));
        Ok(())
    }
}
