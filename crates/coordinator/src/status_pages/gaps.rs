//! Records and stores the time in which the coordinator observed nothing.

use std::collections::BTreeMap;

use jiff::SignedDuration;
use parking_lot::Mutex;
use status_page::Incident;
use status_page::internal::{Gaps, Progress};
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
/// How often [`GAPS`] is written without a new gap. Releases up to 0.6.0 read only that table.
const REWRITE_INTERVAL: Ms = 600_000;
/// A shorter interruption counts towards an incident's public duration.
const MIN_UNOBSERVED: Ms = 300_000;

#[derive(Debug)]
pub(super) struct GapRecorder {
    current: Mutex<Gaps>,
    /// The row of [`GAPS`], or `None` if a write of it may have failed.
    stored: Mutex<Option<Gaps>>,
}

impl GapRecorder {
    pub(super) async fn load(store: &DynStore) -> Result<Self, StoreError> {
        let mut gaps = GAPS.get(store, ID).await?.unwrap_or_default();
        if let Some((base, progress)) = PROGRESS.get(store, ID).await?
            && base == gaps.progress()
        {
            gaps.set_progress(progress);
        }
        Ok(Self {
            current: Mutex::new(gaps),
            stored: Mutex::default(),
        })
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
    pub(super) async fn store(
        &self,
        store: &DynStore,
        with_progress: bool,
    ) -> Result<(), StoreError> {
        let current = self.current();
        let unchanged = self.stored.lock().take().filter(|stored| {
            let mut advanced = stored.clone();
            advanced.set_progress(current.progress());
            advanced == current
                && current.last_tick() < stored.last_tick().map(|at| at + REWRITE_INTERVAL)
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

    /// Returns the unobserved time of each incident that has much of it.
    pub(super) fn unobserved(
        &self,
        incidents: &[Incident],
        now: Ms,
    ) -> BTreeMap<String, SignedDuration> {
        let gaps = self.current();
        let found = incidents.iter().filter_map(|incident| {
            let missing = gaps.interrupted(
                &(unix_ms(incident.started)..incident.resolved.map_or(now, unix_ms)),
                now,
            );
            (missing >= MIN_UNOBSERVED).then(|| {
                (
                    incident.id.clone(),
                    SignedDuration::from_millis(missing.cast_signed()),
                )
            })
        });
        found.collect()
    }
}
