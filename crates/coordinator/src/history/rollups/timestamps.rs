//! Converts the times in agents' records to the coordinator's clock.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Monitor, MonitorId};
use rpc::v1;
use store::{DynStore, Provenance, Store as _, StoreError};

use crate::base::clock::duration_ms;
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

/// A source of effective probe intervals. A replica that is not the leader has no budgets.
pub(crate) trait Intervals: std::fmt::Debug + Send + Sync {
    /// Returns a monitor's interval after throttling, if it is known.
    fn interval(&self, monitor: &MonitorId) -> Option<Duration>;
}

impl Intervals for RequestBudgets {
    fn interval(&self, monitor: &MonitorId) -> Option<Duration> {
        Self::interval(self, monitor)
    }
}

impl Intervals for MonitorStates {
    fn interval(&self, monitor: &MonitorId) -> Option<Duration> {
        Self::interval(self, monitor.as_str())
    }
}

/// Maximum age of a record that is dated by its slot, in milliseconds. An agent stops probing after
/// seven days without a coordinator. A slot number from a different interval rarely maps to a time
/// this recent.
const MAX_AGE_SAME_RUN_MS: u64 = 8 * 86_400_000;
/// The same limit for records from an earlier run of the agent, which may have been off for weeks.
const MAX_AGE_EARLIER_RUN_MS: u64 = 90 * 86_400_000;

/// Determines when the event in a record happened, as accurately as the record allows.
///
/// If the agent process that wrote the record is still running, the time follows from the record's
/// age. A record from an earlier run refers to a clock that no longer exists, so its time is
/// computed from its slot number instead.
#[derive(Debug)]
pub(crate) struct TimestampResolver<'a> {
    store: &'a DynStore,
    intervals: &'a dyn Intervals,
    /// The phase and interval of the slots, by monitor and agent. A throttled monitor has two
    /// candidates, because it may not have been throttled when the record was written.
    schedules: BTreeMap<(MonitorId, String), Vec<(Duration, Duration)>>,
}

impl<'a> TimestampResolver<'a> {
    pub(crate) const fn new(store: &'a DynStore, intervals: &'a dyn Intervals) -> Self {
        Self {
            store,
            intervals,
            schedules: BTreeMap::new(),
        }
    }

    /// Returns when a probe started, in milliseconds since the Unix epoch.
    pub(crate) async fn outcome(
        &mut self,
        from: &Provenance,
        boot: &str,
        monitor: &Monitor,
        outcome: &v1::ProbeOutcome,
    ) -> Result<u64, StoreError> {
        match by_age(from, boot, outcome.started_at_us) {
            Some(at) => Ok(at),
            None => {
                let at = self.of_earlier_run(from, monitor, outcome.slot).await?;
                Ok(at.unwrap_or(from.received_at_ms))
            }
        }
    }

    /// Returns when a slot of an earlier run of the agent started, or `None` if it cannot be dated.
    pub(crate) async fn of_earlier_run(
        &mut self,
        from: &Provenance,
        monitor: &Monitor,
        slot: u64,
    ) -> Result<Option<u64>, StoreError> {
        self.by_slot(from, monitor, slot, MAX_AGE_EARLIER_RUN_MS)
            .await
    }

    /// Returns the time of a missed slot. Uses the slot number, because the agent may have noticed
    /// the miss much later.
    pub(crate) async fn missed(
        &mut self,
        from: &Provenance,
        boot: &str,
        monitor: &Monitor,
        missed: &v1::Missed,
    ) -> Result<u64, StoreError> {
        let max_age_ms = if is_running(from, boot) {
            MAX_AGE_SAME_RUN_MS
        } else {
            MAX_AGE_EARLIER_RUN_MS
        };
        let at = self.by_slot(from, monitor, missed.slot, max_age_ms).await?;
        Ok(at.unwrap_or(from.received_at_ms))
    }

    /// Returns when a slot started. Returns `None` if the slot number does not fit the monitor's
    /// current schedule.
    async fn by_slot(
        &mut self,
        from: &Provenance,
        monitor: &Monitor,
        slot: u64,
        max_age_ms: u64,
    ) -> Result<Option<u64>, StoreError> {
        let at = (monitor.id.clone(), from.agent.clone());
        if !self.schedules.contains_key(&at) {
            let ordinal = self.store.ordinal(&monitor.id, &from.agent).await?;
            let configured = monitor.spec.interval.duration();
            let effective = self.intervals.interval(&monitor.id).unwrap_or(configured);
            let schedule_for = |interval| {
                let phase = schedule::slot::phase(monitor.id.as_str(), ordinal, interval);
                (phase, interval)
            };
            let mut schedules = vec![schedule_for(effective), schedule_for(configured)];
            schedules.dedup();
            self.schedules.insert(at.clone(), schedules);
        }
        let schedules = self.schedules.get(&at).into_iter().flatten();
        let begins = schedules
            .map(|(phase, interval)| duration_ms(schedule::slot::begin(slot, *phase, *interval)));
        let received = from.received_at_ms;
        let oldest = received.saturating_sub(max_age_ms);
        let mut begins = begins.filter(|begin| (oldest..=received).contains(begin));
        Ok(begins.next())
    }
}

/// Converts a time on the agent's clock by subtracting its age from the arrival time. Returns
/// `None` if the record is from an earlier run of the agent.
pub(crate) fn by_age(from: &Provenance, boot: &str, at_us: u64) -> Option<u64> {
    let age_ms = from.sent_at_us.saturating_sub(at_us) / 1000;
    is_running(from, boot).then(|| from.received_at_ms.saturating_sub(age_ms))
}

/// Returns whether the agent process that wrote a record is the one that uploaded it.
fn is_running(from: &Provenance, boot: &str) -> bool {
    boot.is_empty() || boot == from.boot_id
}
