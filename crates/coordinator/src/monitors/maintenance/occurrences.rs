//! Reports when maintenance takes place, so that the record has it also while no verdict is evaluated.

use std::ops::Range;

use jiff::Timestamp;
use model::MonitorId;
use verdict::Ms;

use super::{MaintenanceSchedule, MonitorMaintenance};
use crate::base::clock::unix_ms;

/// Maximum number of starts and ends that are followed through one stop of the coordinator.
const MAX_CHANGES: usize = 2000;

/// A monitor's maintenance from some time on, up to the end of the period that is active.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Occurrences {
    pub(crate) since: Ms,
    /// Oldest first.
    pub(crate) periods: Vec<Range<Ms>>,
}

/// The occurrences that the record has not stored.
#[derive(Debug)]
pub(super) struct Reports {
    /// When the previous coordinator stopped, until the first check.
    pub(super) stopped_at: Option<Timestamp>,
    pub(super) unstored: Vec<(MonitorId, Occurrences)>,
}

impl MonitorMaintenance {
    pub(super) fn occurrences(&self, since: Timestamp, now: Timestamp) -> Occurrences {
        let (mut periods, mut at) = (Vec::new(), since);
        for count in 1.. {
            let (active, Some(next)) = self.at(at) else {
                break;
            };
            periods.extend(active.map(|_| unix_ms(at)..unix_ms(next)));
            if next > now || next <= at {
                break;
            }
            at = if count < MAX_CHANGES { next } else { now };
        }
        Occurrences {
            since: unix_ms(since),
            periods,
        }
    }
}

impl MaintenanceSchedule {
    /// Returns whether maintenance that is still defined covers all of a period.
    pub(crate) fn covers(&self, monitor: &MonitorId, period: &Range<Ms>) -> bool {
        let time = |at: Ms| api_types::Time::from_unix_ms(at).0;
        self.lock().monitors.get(monitor).is_some_and(|known| {
            let found = known
                .occurrences(time(period.start), time(period.end))
                .periods;
            let end = found.iter().try_fold(period.start, |at, next| {
                (next.start <= at).then_some(next.end)
            });
            end.is_some_and(|end| end >= period.end && !found.is_empty())
        })
    }

    /// Makes each check report its occurrences. The first goes back to `stopped_at`.
    pub(crate) fn report_occurrences(&self, stopped_at: Ms) {
        self.lock().reports = Some(Reports {
            stopped_at: Some(api_types::Time::from_unix_ms(stopped_at).0),
            unstored: Vec::new(),
        });
    }

    /// Returns the reported occurrences, oldest first.
    pub(crate) fn occurrences(&self) -> Vec<(MonitorId, Occurrences)> {
        let state = self.lock();
        state
            .reports
            .iter()
            .flat_map(|reports| &reports.unstored)
            .cloned()
            .collect()
    }

    /// Removes the oldest occurrences, because they have been stored.
    pub(crate) fn remove_occurrences(&self, count: usize) {
        if let Some(reports) = &mut self.lock().reports {
            reports.unstored.drain(..count);
        }
    }

    /// Waits until occurrences have been reported.
    pub(crate) async fn occurrences_changed(&self) {
        self.reported.notified().await;
    }
}
