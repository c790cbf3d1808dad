//! Tracks the maintenance periods of monitors, and notifies their evaluators when one begins or
//! ends. Probing continues during maintenance.

mod calendar;
mod occurrences;
pub(crate) mod overlaps;
pub(crate) mod plans;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api_types::maintenance::{
    DeclaredBy, Maintenance as ActiveMaintenance, MaintenanceRequest, StartedMaintenance,
};
use jiff::{SignedDuration, Timestamp};
use model::monitor::{FieldError, length_problem, reason_problem};
use model::{Monitor, MonitorId};
use parking_lot::{Mutex, MutexGuard};
use store::{DynStore, Store as _, StoreError};
use tokio::sync::Notify;

use crate::base::sync::WriteLock;
use crate::monitors::registry::RegistryError;
use crate::scheduling::assignment::Assignments;
use crate::scheduling::placement::{Placement, Update};
use calendar::{Span, Window};
use occurrences::Reports;
use plans::Plan;

pub(crate) use calendar::problems;
pub(crate) use occurrences::Occurrences;

/// Maximum time between checks, so that a change of the wall clock is noticed.
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(30);

fn active_maintenance(span: Span, declared_by: DeclaredBy) -> ActiveMaintenance {
    ActiveMaintenance {
        from: span.from.into(),
        until: span.until.into(),
        reason: span.reason,
        declared_by: declared_by.into(),
    }
}

/// Returns the explanation that is shown with the `maintenance` verdict.
pub(crate) fn explanation(maintenance: &ActiveMaintenance) -> String {
    let until = maintenance.until;
    match &maintenance.reason {
        Some(reason) => format!("The monitor is in maintenance until {until:.0}: {reason}"),
        None => format!("The monitor is in maintenance until {until:.0}"),
    }
}

/// Validates a request and returns the period that starts at `now`.
pub(crate) fn requested_span(
    request: MaintenanceRequest,
    now: Timestamp,
) -> Result<Span, Vec<FieldError>> {
    // Truncate to whole seconds, which are easier to read.
    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    let problem = |field: &str, detail: String| vec![FieldError::new(field, detail)];
    let until = match (request.until, request.duration) {
        (Some(until), None) => until.parse::<Timestamp>().map_err(|_| {
            let detail = "must be an RFC 3339 timestamp, such as 2026-12-24T22:00:00Z";
            problem("/until", detail.to_owned())
        })?,
        (None, Some(duration)) => {
            let duration = SignedDuration::try_from(duration.duration()).unwrap_or_default();
            now.checked_add(duration).unwrap_or(Timestamp::MAX)
        }
        (None, None) | (Some(_), Some(_)) => {
            let detail = "set exactly one of `until` (a timestamp) and `for` (such as 30m)";
            return Err(problem("/until", detail.to_owned()));
        }
    };
    if let Some(detail) = length_problem(now, until) {
        return Err(problem("/until", detail));
    }
    if let Some(detail) = request.reason.as_deref().and_then(reason_problem) {
        return Err(problem("/reason", detail));
    }
    Ok(Span {
        from: now,
        until,
        reason: request.reason,
    })
}

/// The maintenance windows and manually declared maintenance of all monitors.
#[derive(Debug, Default)]
pub(crate) struct MaintenanceSchedule {
    state: Mutex<State>,
    /// Notified when maintenance is declared, changed or cancelled.
    changed: Notify,
    /// Notified when occurrences are reported.
    reported: Notify,
}

#[derive(Debug, Default)]
struct State {
    monitors: BTreeMap<MonitorId, MonitorMaintenance>,
    /// When each monitor must next be checked.
    due: BTreeSet<(Timestamp, MonitorId)>,
    /// The monitors with a stored window that cannot be read, and is therefore not in effect.
    unreadable: BTreeSet<MonitorId>,
    /// Time of the latest check.
    checked: Timestamp,
    /// `None` in a replica that only follows the schedule.
    reports: Option<Reports>,
}

#[derive(Debug, Default)]
struct MonitorMaintenance {
    windows: Vec<Window>,
    manual: Option<Span>,
    plans: Vec<Plan>,
    due: Option<Timestamp>,
}

impl MonitorMaintenance {
    /// Returns the maintenance that is active at `now`, and the next time at which that may change.
    /// Manually declared maintenance takes precedence over windows.
    fn at(&self, now: Timestamp) -> (Option<ActiveMaintenance>, Option<Timestamp>) {
        let planned = self
            .plans
            .iter()
            .filter_map(|it| Some(it.current(now)?.span()));
        let manual = Vec::from_iter(
            self.manual
                .clone()
                .into_iter()
                .chain(planned)
                .map(Window::Once),
        );
        let manual = manual.iter().map(|window| (window, DeclaredBy::Api));
        let windows = self.windows.iter();
        let windows = windows.map(|window| (window, DeclaredBy::Monitor));
        let (mut active, mut next) = (None, None::<Timestamp>);
        for (window, by) in manual.chain(windows) {
            let (span, changes) = window.at(now);
            active = active.or(span.map(|span| active_maintenance(span, by)));
            next = next.into_iter().chain(changes).min();
        }
        (active, next)
    }
}

impl State {
    /// Marks every monitor for a recheck after the clock was set back, because windows that seemed
    /// to be over may be active or upcoming again. Manually declared maintenance that would now
    /// start in the future is moved to start at `now`, with the same duration.
    fn handle_clock_set_back(&mut self, now: Timestamp) {
        self.due.clear();
        for (id, known) in &mut self.monitors {
            if let Some(span) = known.manual.as_mut().filter(|span| span.from > now) {
                let duration = span.until.duration_since(span.from);
                (span.from, span.until) = (now, now.saturating_add(duration).unwrap_or(now));
            }
            known.due = Some(Timestamp::MIN);
            self.due.insert((Timestamp::MIN, id.clone()));
        }
    }
}

impl MaintenanceSchedule {
    /// Sets a monitor's maintenance windows from its spec.
    pub(crate) fn set(&self, monitor: &Monitor) {
        let windows = monitor.spec.maintenance.iter();
        let windows: Vec<Window> = windows.filter_map(|spec| Window::read(spec).ok()).collect();
        if windows.len() < monitor.spec.maintenance.len() {
            self.lock().unreadable.insert(monitor.id.clone());
        } else {
            self.lock().unreadable.remove(&monitor.id);
        }
        if windows.is_empty() && !self.lock().monitors.contains_key(&monitor.id) {
            return; // most monitors have no maintenance
        }
        self.change(&monitor.id, |known| known.windows = windows);
    }

    /// Returns the monitors that have a window that cannot be read.
    pub(crate) fn unreadable(&self) -> BTreeSet<MonitorId> {
        self.lock().unreadable.clone()
    }

    /// Removes a deleted monitor.
    pub(crate) fn remove(&self, id: &MonitorId) {
        let mut state = self.lock();
        state.unreadable.remove(id);
        if let Some(due) = state.monitors.remove(id).and_then(|known| known.due) {
            state.due.remove(&(due, id.clone()));
        }
    }

    /// Returns the maintenance that is active at `now`.
    pub(crate) fn view(&self, id: &MonitorId, now: Timestamp) -> Option<ActiveMaintenance> {
        self.lock().monitors.get(id)?.at(now).0
    }

    fn set_manual(&self, id: &MonitorId, span: Option<Span>) {
        self.change(id, |known| known.manual = span);
    }

    fn change(&self, id: &MonitorId, change: impl FnOnce(&mut MonitorMaintenance)) {
        let mut state = self.lock();
        let known = state.monitors.entry(id.clone()).or_default();
        change(known);
        let before = known.due.replace(Timestamp::MIN);
        if let Some(before) = before {
            state.due.remove(&(before, id.clone()));
        }
        state.due.insert((Timestamp::MIN, id.clone()));
        drop(state);
        self.changed.notify_one();
    }

    /// Returns the monitors that are due for a check, each with whether it is in maintenance, and
    /// the time of the next check.
    pub(crate) fn poll(&self, now: Timestamp) -> (Vec<(MonitorId, bool)>, Option<Timestamp>) {
        let state = &mut *self.lock();
        let stopped_at = state
            .reports
            .as_mut()
            .and_then(|reports| reports.stopped_at.take());
        if now < state.checked {
            state.handle_clock_set_back(now);
        }
        state.checked = now;
        let mut checked = Vec::new();
        while let Some((due, id)) = state.due.first().cloned().filter(|(due, _)| *due <= now) {
            state.due.remove(&(due, id.clone()));
            let Some(known) = state.monitors.get_mut(&id) else {
                continue;
            };
            let (active, next) = known.at(now);
            known.due = next;
            if let Some(reports) = &mut state.reports {
                // A check is late if the process was suspended. A change applies from now on.
                let since = stopped_at.unwrap_or(if due == Timestamp::MIN { now } else { due });
                reports
                    .unstored
                    .push((id.clone(), known.occurrences(since, now)));
                self.reported.notify_one();
            }
            checked.push((id.clone(), active.is_some()));
            let is_over =
                known.windows.is_empty() && known.manual.is_none() && known.plans.is_empty();
            if let Some(next) = next {
                state.due.insert((next, id));
            } else if is_over {
                state.monitors.remove(&id); // no maintenance is left to track
            }
        }
        (checked, state.due.first().map(|(due, _)| *due))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Stores maintenance that is declared through the API, and applies all maintenance to verdicts.
#[derive(Debug)]
pub(crate) struct Maintenance {
    pub(crate) store: DynStore,
    pub(crate) schedule: Arc<MaintenanceSchedule>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) placement: Arc<Placement>,
    pub(crate) writes: WriteLock,
}

impl Maintenance {
    /// Starts maintenance for a monitor, even if a file manages it. Replaces the active
    /// maintenance from the API, and is durable when it returns.
    pub(crate) async fn declare(
        &self,
        id: &MonitorId,
        request: MaintenanceRequest,
    ) -> Result<StartedMaintenance, RegistryError> {
        let span =
            requested_span(request, telemetry::clock::wall()).map_err(RegistryError::Fields)?;
        let _writing = self.writes.lock().await;
        let known = self.store.monitor(id).await?;
        known.ok_or_else(|| RegistryError::Unknown(id.clone()))?;
        let monitors = BTreeSet::from([id.clone()]);
        let mut warnings = self.schedule.replaced(&monitors, span.from, |_| true);
        stored::write(&self.store, id, Some(&span)).await?;
        self.schedule.set_manual(id, Some(span.clone()));
        self.edit_plans([id], |_, plans| {
            plans.retain_mut(|it| it.end_active(span.from))
        })
        .await?;
        warnings.extend(self.schedule.continued(&monitors, span.until).await);
        Ok(StartedMaintenance::new(
            active_maintenance(span, DeclaredBy::Api),
            warnings,
        ))
    }

    /// Ends active maintenance from the API. Returns the maintenance that is still active because of
    /// a window in the monitor's spec, if any.
    pub(crate) async fn end(
        &self,
        id: &MonitorId,
    ) -> Result<Option<ActiveMaintenance>, RegistryError> {
        let _writing = self.writes.lock().await;
        let known = self.store.monitor(id).await?;
        known.ok_or_else(|| RegistryError::Unknown(id.clone()))?;
        stored::write(&self.store, id, None).await?;
        self.schedule.set_manual(id, None);
        let now = telemetry::clock::wall();
        self.edit_plans([id], |_, plans| plans.retain_mut(|it| it.end_active(now)))
            .await?;
        Ok(self.schedule.view(id, telemetry::clock::wall()))
    }

    /// Ends the maintenance from [`Self::declare`]. The caller must hold the write lock.
    async fn end_manual(&self, id: &MonitorId) -> Result<(), StoreError> {
        let has_manual = self
            .schedule
            .lock()
            .monitors
            .get(id)
            .is_some_and(|it| it.manual.is_some());
        if has_manual {
            stored::write(&self.store, id, None).await?;
            self.schedule.set_manual(id, None);
        }
        Ok(())
    }

    /// Loads manually declared maintenance at startup, and applies it before any verdict is
    /// evaluated.
    pub(crate) async fn restore(&self) -> Result<(), StoreError> {
        let unreadable = self.store.unreadable_monitors().await?;
        let exists = |id: &MonitorId| self.assignments.contains(id) || unreadable.contains(id);
        self.schedule.load(&self.store, exists).await?;
        self.apply_due();
        Ok(())
    }

    /// Notifies the evaluators of maintenance that has begun or ended. Returns the time of the next
    /// check. Only one task calls this, so updates cannot be applied out of order.
    fn apply_due(&self) -> Option<Timestamp> {
        let (checked, next) = self.schedule.poll(telemetry::clock::wall());
        for (id, is_declared) in checked {
            self.placement.send(Update::Maintenance { id, is_declared });
        }
        next
    }

    /// Starts and ends maintenance on schedule. Runs until it is aborted.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            let next = self.apply_due();
            let wait = next.map(|next| next.duration_since(telemetry::clock::wall()));
            // A check that is overdue gives a negative duration, which becomes zero.
            let wait = wait.map(|wait| Duration::try_from(wait).unwrap_or_default());
            // Add a millisecond in order to wake up after the deadline, not just before it.
            let wait = wait.unwrap_or(MAX_CHECK_INTERVAL).min(MAX_CHECK_INTERVAL)
                + Duration::from_millis(1);
            tokio::select! {
                () = self.schedule.changed.notified() => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::MonitorDefinition;

    use super::*;

    #[test]
    fn manual_maintenance_survives_a_clock_that_is_set_back() {
        let at = |time: &str| {
            format!("2026-12-24T{time}:00Z")
                .parse::<Timestamp>()
                .unwrap()
        };
        let (maintenance, id) = (MaintenanceSchedule::default(), "docs".parse().unwrap());
        assert!(maintenance.poll(at("05:00")).0.is_empty());
        let span = Span {
            from: at("05:00"),
            until: at("06:00"),
            reason: None,
        };
        maintenance.set_manual(&id, Some(span));
        for (time, is_active) in [("05:10", true), ("03:10", true), ("04:10", false)] {
            assert_eq!(
                maintenance.poll(at(time)).0,
                [(id.clone(), is_active)],
                "{time}"
            );
        }
    }

    /// A host's clock can be hours ahead until it is synchronised.
    #[test]
    fn reevaluates_windows_when_the_clock_is_set_back() {
        let mut spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        let daily = r#"{"cron":"0 3 * * *","for":"1h"}"#;
        let once = r#"{"from":"2026-12-24T03:00:00Z","until":"2026-12-24T04:00:00Z"}"#;
        for window in [daily, once] {
            spec.maintenance = vec![serde_json::from_str(window).unwrap()];
            let maintenance = MaintenanceSchedule::default();
            let id: MonitorId = "docs".parse().unwrap();
            maintenance.set(&Monitor {
                id: id.clone(),
                generation: 1,
                spec: spec.clone(),
            });
            let table = [
                ("03:10", Some(true)),
                ("01:10", Some(false)),
                ("01:20", None),
                ("04:30", Some(false)),
                ("02:30", Some(false)),
                ("03:00", Some(true)),
            ];
            for (time, expected) in table {
                let now = format!("2026-12-24T{time}:00Z").parse().unwrap();
                let checked = maintenance.poll(now).0;
                let expected = expected.map(|is_active| (id.clone(), is_active));
                assert_eq!(checked, Vec::from_iter(expected), "{window} {time}");
            }
        }
    }
}
