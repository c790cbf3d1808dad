//! The stored form of logs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::MonitorId;
use record::{ClockSteps, Day, DayNumber, Head, Log, PageLog};
use serde::{Deserialize, Serialize};
use store::{DynStore, StoreError, Transaction};
use verdict::Ms;

use super::history::{Cursor, History, Name};
use crate::base::table::{OnCorrupt, Table};

/// The heads by monitor name.
pub(super) const HEADS: Table<StoredHead> = Table::named("record-heads", OnCorrupt::Skip);
/// The days by [`day_id`].
pub(super) const DAYS: Table<Day> = Table::named("record-days", OnCorrupt::Skip);
/// The monitors whose faults remain to be measured, each with the time since when.
pub(super) const UNMEASURED: Table<Ms> = Table::named("record-unmeasured", OnCorrupt::Skip);
/// The logs of releases up to 0.10.0, by monitor name. They stay, because a leader of that release uses them.
pub(super) const PAGE_LOGS: Table<StoredPageLog> =
    Table::named("status-page-logs", OnCorrupt::Skip);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredHead {
    pub(super) name: Name,
    pub(super) log: Head,
}

#[derive(Debug, Deserialize)]
pub(super) struct StoredPageLog {
    pub(super) log: PageLog,
    pub(super) cursor: Option<Cursor>,
}

pub(super) fn day_id(monitor: &str, day: DayNumber) -> String {
    format!("{monitor} {day}")
}

/// A history, and the rows from which it was read.
#[derive(Debug)]
pub(super) struct Window {
    pub(super) history: History,
    /// `None` if the name has no log yet.
    head: Option<StoredHead>,
    numbers: BTreeSet<DayNumber>,
    days: BTreeMap<DayNumber, Day>,
}

impl Window {
    /// Reads the days that a period needs.
    pub(super) async fn read(
        store: &DynStore,
        monitor: &MonitorId,
        period: &Range<Ms>,
        steps: &ClockSteps,
        now: Ms,
    ) -> Result<Self, StoreError> {
        let mut head = HEADS.get(store, monitor.as_str()).await?;
        loop {
            let StoredHead { name, log } = head.clone().unwrap_or_default();
            let numbers = log.days_for(period, steps, now);
            let mut days = BTreeMap::new();
            if !numbers.is_empty() {
                let ids = Vec::from_iter(numbers.iter().map(|day| day_id(monitor.as_str(), *day)));
                let rows = numbers.iter().zip(DAYS.get_all(store, &ids).await?);
                days.extend(rows.filter_map(|(number, row)| Some((*number, row?))));

                // A write in between can have added a day.
                let latest = HEADS.get(store, monitor.as_str()).await?;
                if latest != head {
                    head = latest;
                    continue;
                }
            }

            let history = History {
                monitor: monitor.clone(),
                name,
                log: Log::new(log, days.values()),
                deletion_noticed_at: None,
            };
            return Ok(Self {
                history,
                head,
                numbers,
                days,
            });
        }
    }

    /// Returns whether the name has a stored log.
    pub(super) const fn exists(&self) -> bool {
        self.head.is_some()
    }

    /// Returns the writes that store the history, or `None` if it reaches into a day that was not read.
    pub(super) fn into_writes(self, now: Ms) -> Result<Option<Transaction>, StoreError> {
        let History {
            monitor, name, log, ..
        } = self.history;
        let (log, rows) = log.into_rows(&self.numbers, now);
        let before = self.head.unwrap_or_default();
        if before
            .log
            .days()
            .any(|day| rows.contains_key(&day) && !self.numbers.contains(&day))
        {
            return Ok(None);
        }

        let mut writes = Transaction::new();
        for number in BTreeSet::from_iter(self.numbers.iter().chain(rows.keys())) {
            if rows.get(number) != self.days.get(number) {
                writes = DAYS.write(writes, day_id(monitor.as_str(), *number), rows.get(number))?;
            }
        }
        if log.unmeasured_since() != before.log.unmeasured_since() {
            writes = UNMEASURED.write(writes, monitor.as_str(), log.unmeasured_since().as_ref())?;
        }
        let head = StoredHead { name, log };
        if head != before {
            writes = HEADS.put(writes, monitor.as_str(), &head)?;
        }
        Ok(Some(writes))
    }
}

/// Returns the writes that delete a name's log.
pub(super) fn deletion(monitor: &str, head: &Head) -> Transaction {
    let writes = HEADS.delete(Transaction::new(), monitor);
    let writes = UNMEASURED.delete(writes, monitor);
    let writes = PAGE_LOGS.delete(writes, monitor);
    head.days().fold(writes, |writes, day| {
        DAYS.delete(writes, day_id(monitor, day))
    })
}
