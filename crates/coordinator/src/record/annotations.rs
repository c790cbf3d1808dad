//! Stores what people have declared about the past, and which periods that has revised.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use record::{Annotations, Correction};
use serde::{Deserialize, Serialize};
use store::{Collection, Store as _, StoreError, Transaction};
use verdict::Ms;

use super::Record;
use crate::base::table::{OnCorrupt, Table};
use crate::base::token_hash;

/// The marks of false alarms. Incidents write them.
pub(crate) const FALSE_ALARMS: Collection = Collection::named("false-alarms");
const MARKS: Table<Mark> = Table::new(FALSE_ALARMS, OnCorrupt::Skip);
/// The corrections by their IDs.
pub(super) const CORRECTIONS: Table<StoredCorrection> =
    Table::named("record-corrections", OnCorrupt::Skip);
/// The revisions that SLOs have not counted again, with random IDs.
pub(crate) const REVISIONS: Table<Revision> = Table::named("record-revisions", OnCorrupt::Skip);

/// The part of a mark that the record needs.
#[derive(Debug, Deserialize)]
struct Mark {
    periods: BTreeMap<String, Range<Ms>>,
}

/// A person's correction of the past. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredCorrection {
    pub(crate) id: String,
    pub(crate) kind: Correction,
    pub(crate) monitors: BTreeSet<String>,
    pub(crate) period: Range<Ms>,
    pub(crate) author: String,
    pub(crate) reason: String,
    /// When it was declared.
    pub(crate) at: Ms,
}

/// A past period whose probes may now count differently. This is a stored format.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Revision {
    pub(crate) monitor: String,
    pub(crate) period: Range<Ms>,
}

/// Adds a [`Revision`] to `transaction`.
pub(crate) fn revise(
    transaction: Transaction,
    monitor: &str,
    period: Range<Ms>,
) -> Result<Transaction, StoreError> {
    let id = token_hash::new_id().map_err(StoreError::permanent)?;
    let monitor = monitor.to_owned();
    REVISIONS.put(transaction, id, &Revision { monitor, period })
}

/// The annotations as they were last read.
#[derive(Debug, Default)]
pub(super) struct Loaded {
    pub(super) by_monitor: BTreeMap<String, Annotations>,
    /// Oldest first.
    corrections: Vec<StoredCorrection>,
}

impl Record {
    /// Reads the stored annotations. Call this after each change of them.
    pub(crate) async fn reload_annotations(&self) -> Result<(), StoreError> {
        let (store, mut loaded) = (&self.sources.store, Loaded::default());
        let _annotating = self.annotating.lock().await;
        let mut marks = MARKS.scan(store, "");
        while let Some((_, mark)) = marks.next().await? {
            for (monitor, period) in mark.periods {
                loaded
                    .by_monitor
                    .entry(monitor)
                    .or_default()
                    .false_alarms
                    .push(period);
            }
        }

        let mut rows = CORRECTIONS.scan(store, "");
        while let Some((_, correction)) = rows.next().await? {
            loaded.corrections.push(correction);
        }
        loaded.corrections.sort_by_key(|correction| correction.at);
        for correction in &loaded.corrections {
            for monitor in &correction.monitors {
                let own = loaded.by_monitor.entry(monitor.clone()).or_default();
                own.corrections
                    .push((correction.kind, correction.period.clone()));
            }
        }
        *self.annotations.write() = loaded;
        Ok(())
    }

    /// Returns the corrections, oldest first.
    pub(crate) fn corrections(&self) -> Vec<StoredCorrection> {
        self.annotations.read().corrections.clone()
    }

    /// Stores a correction, which applies at once.
    pub(crate) async fn add_correction(
        &self,
        correction: &StoredCorrection,
    ) -> Result<(), StoreError> {
        let transaction = CORRECTIONS.put(Transaction::new(), &correction.id, correction)?;
        self.commit_correction(transaction, correction).await
    }

    /// Deletes a correction, which restores the figures.
    pub(crate) async fn withdraw_correction(
        &self,
        correction: &StoredCorrection,
    ) -> Result<(), StoreError> {
        let transaction = CORRECTIONS.delete(Transaction::new(), &correction.id);
        self.commit_correction(transaction, correction).await
    }

    async fn commit_correction(
        &self,
        mut transaction: Transaction,
        correction: &StoredCorrection,
    ) -> Result<(), StoreError> {
        for monitor in &correction.monitors {
            transaction = revise(transaction, monitor, correction.period.clone())?;
        }
        // A transaction without preconditions cannot conflict.
        let _ = self.sources.store.commit(transaction).await?;
        self.reload_annotations().await
    }
}
