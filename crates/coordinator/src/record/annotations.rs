//! Reads the annotations that people have added to the past.

use std::collections::BTreeMap;
use std::ops::Range;

use record::Annotations;
use serde::Deserialize;
use store::{Collection, StoreError};
use verdict::Ms;

use super::Record;
use crate::base::table::{OnCorrupt, Table};

/// The marks of false alarms. Incidents write them.
pub(crate) const FALSE_ALARMS: Collection = Collection::named("false-alarms");
const MARKS: Table<Mark> = Table::new(FALSE_ALARMS, OnCorrupt::Skip);

/// The part of a mark that the record needs.
#[derive(Debug, Deserialize)]
struct Mark {
    periods: BTreeMap<String, Range<Ms>>,
}

impl Record {
    /// Reads the stored annotations. Call this after each change of them.
    pub(crate) async fn reload_annotations(&self) -> Result<(), StoreError> {
        let _annotating = self.annotating.lock().await;
        let mut all = BTreeMap::<String, Annotations>::new();
        let mut marks = MARKS.scan(&self.sources.store, "");
        while let Some((_, mark)) = marks.next().await? {
            for (monitor, period) in mark.periods {
                all.entry(monitor).or_default().false_alarms.push(period);
            }
        }
        *self.annotations.write() = all;
        Ok(())
    }
}
