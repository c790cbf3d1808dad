//! Maintenance that is planned through the API. Each monitor stores its own copy of a plan, so that it
//! can leave the plan early and its part is deleted with it.

use std::collections::{BTreeMap, BTreeSet};

use api_types::Time;
use api_types::internal::{local_time, time_zone};
use api_types::maintenance::{MaintenancePeriod, MaintenancePlan, MaintenanceRequest};
use jiff::{SignedDuration, Timestamp};
use model::MonitorId;
use model::monitor::FieldError;
use serde::{Deserialize, Serialize};
use store::{Store as _, StoreError, Transaction};

use super::calendar::Span;
use super::{Maintenance, MaintenanceSchedule, requested_span, write};
use crate::base::table::{OnCorrupt, Table};
use crate::base::token_hash;
use crate::monitors::registry::RegistryError;

/// The plans of each monitor.
pub(crate) const PLANS: Table<Vec<Plan>> = Table::named("maintenance-plans", OnCorrupt::Skip);
/// Starts the ID of maintenance from `PUT /monitors/{name}/maintenance`. The name follows.
const MANUAL_PREFIX: &str = "now-";
/// Maximum number of unfinished plans for one monitor.
const MAX_PLANS: usize = 20;
const MAX_TEXT_CHARS: usize = 500;
/// A start that is this recent is accepted, because filling in a form takes time.
const LATE_START: SignedDuration = SignedDuration::from_mins(10);
const MAX_NOTICE: SignedDuration = SignedDuration::from_hours(366 * 24);

/// One period of one monitor. Periods are ordered by their start.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) from: Time,
    pub(crate) until: Time,
    id: Option<String>,
    reason: Option<String>,
    pub(crate) public_text: Option<String>,
    pub(crate) planned_at: Option<Time>,
}

impl Plan {
    fn new(span: Span, id: Option<String>) -> Self {
        Self {
            from: span.from.into(),
            until: span.until.into(),
            id,
            reason: span.reason,
            public_text: None,
            planned_at: None,
        }
    }

    /// Validates the times and texts of a request.
    fn read(request: MaintenancePlan, now: Timestamp) -> Result<Self, Vec<FieldError>> {
        let invalid = |pointer: &str, detail: String| vec![FieldError::new(pointer, detail)];
        let zone = request
            .time_zone
            .as_deref()
            .map(time_zone)
            .transpose()
            .map_err(|it| invalid("/time_zone", it))?;
        let time = |pointer, text: Option<String>| {
            text.map(|it| local_time(&it, zone.as_ref()))
                .transpose()
                .map_err(|it| invalid(pointer, it))
        };
        let from = time("/from", request.from)?.unwrap_or(now);
        if now.duration_since(from) > LATE_START {
            return Err(invalid(
                "/from",
                format!(
                    "{from} is in the past; check the date and the time zone, or omit it to start now"
                ),
            ));
        }
        if from.duration_since(now) > MAX_NOTICE {
            return Err(invalid(
                "/from",
                format!("{from} is more than a year from now; check the year"),
            ));
        }
        let public_text = request
            .public_text
            .map(|it| it.trim().to_owned())
            .filter(|it| !it.is_empty());
        if public_text
            .as_ref()
            .is_some_and(|it| it.chars().count() > MAX_TEXT_CHARS)
        {
            return Err(invalid(
                "/public_text",
                format!("is too long; shorten it to {MAX_TEXT_CHARS} characters"),
            ));
        }
        let until = time("/until", request.until)?.map(|it| it.to_string());
        let span = requested_span(
            MaintenanceRequest {
                until,
                duration: request.duration,
                reason: request.reason,
            },
            from,
        )?;
        if span.until <= now {
            return Err(invalid(
                "/until",
                format!("{} has passed; choose a later end", span.until),
            ));
        }
        Ok(Self {
            public_text,
            ..Self::new(span, None)
        })
    }

    pub(super) fn span(&self) -> Span {
        Span {
            from: self.from.0,
            until: self.until.0,
            reason: self.reason.clone(),
        }
    }

    fn into_period(self, monitors: &BTreeSet<MonitorId>) -> MaintenancePeriod {
        let mut period = MaintenancePeriod::default();
        (period.id, period.from, period.until) = (self.id, self.from, self.until);
        (period.reason, period.public_text) = (self.reason, self.public_text);
        period.monitors = monitors.iter().map(MonitorId::to_string).collect();
        period
    }
}

impl MaintenanceSchedule {
    /// Returns a monitor's unfinished maintenance, with the active or next period of each window.
    pub(crate) fn periods(&self, id: &MonitorId, now: Timestamp) -> Vec<Plan> {
        let known = self
            .lock()
            .monitors
            .get(id)
            .map(|it| (it.plans.clone(), it.manual.clone(), it.windows.clone()));
        let (mut plans, manual, windows) = known.unwrap_or_default();
        plans.extend(manual.map(|span| Plan::new(span, Some(format!("{MANUAL_PREFIX}{id}")))));
        plans.extend(windows.iter().filter_map(|window| {
            let (active, next) = window.at(now);
            Some(Plan::new(active.or_else(|| window.at(next?).0)?, None))
        }));
        plans.retain(|it| now < it.until.0);
        plans
    }

    /// Returns the periods of the selected monitors, earliest first.
    pub(crate) async fn list(
        &self,
        is_selected: impl Fn(&MonitorId) -> bool,
        now: Timestamp,
    ) -> Vec<MaintenancePeriod> {
        let monitors = Vec::from_iter(
            self.lock()
                .monitors
                .keys()
                .filter(|it| is_selected(it))
                .cloned(),
        );
        let mut all = BTreeMap::<Plan, BTreeSet<MonitorId>>::new();
        for id in monitors {
            for plan in self.periods(&id, now) {
                all.entry(plan).or_default().insert(id.clone());
            }
            tokio::task::coop::consume_budget().await;
        }
        all.into_iter()
            .map(|(plan, monitors)| plan.into_period(&monitors))
            .collect()
    }

    fn unfinished_plans(&self, id: &MonitorId) -> Vec<Plan> {
        let (state, now) = (self.lock(), telemetry::clock::wall());
        let plans = state.monitors.get(id).into_iter().flat_map(|it| &it.plans);
        plans.filter(|it| now < it.until.0).cloned().collect()
    }
}

impl Maintenance {
    /// Plans maintenance for all of `monitors`, or for none. One that starts now replaces their active
    /// plans, so that the end that its author sees is the real one.
    pub(crate) async fn plan(
        &self,
        monitors: &BTreeSet<MonitorId>,
        request: MaintenancePlan,
    ) -> Result<MaintenancePeriod, RegistryError> {
        let mut plan =
            Plan::read(request, telemetry::clock::wall()).map_err(RegistryError::Fields)?;
        plan.id = Some(format!(
            "{:.10}",
            token_hash::hash(&format!("{plan:?} {monitors:?}"))
        ));
        let now = telemetry::clock::wall();
        plan.planned_at = Some(now.into());
        let _writing = self.writes.lock().await;
        for id in monitors {
            if !self.assignments.contains(id) {
                return Err(RegistryError::Unknown(id.clone()));
            }
            if self.schedule.unfinished_plans(id).len() >= MAX_PLANS {
                let detail = format!(
                    "{id} has {MAX_PLANS} planned periods, which is the limit; cancel one, or use a recurring window"
                );
                return Err(RegistryError::Fields(vec![FieldError::new(
                    "/monitors",
                    detail,
                )]));
            }
        }
        self.edit_plans(monitors, |plans| {
            plans.retain(|it| it.id != plan.id && now < it.from.max(plan.from).0);
            plans.push(plan.clone());
        })
        .await?;
        Ok(plan.into_period(monitors))
    }

    /// Ends or cancels a period that has an ID.
    pub(crate) async fn cancel(&self, period: &MaintenancePeriod) -> Result<(), StoreError> {
        let monitors: Vec<MonitorId> = period
            .monitors
            .iter()
            .filter_map(|it| it.parse().ok())
            .collect();
        let _writing = self.writes.lock().await;
        if let ([monitor], Some(id)) = (&monitors[..], &period.id)
            && id.starts_with(MANUAL_PREFIX)
        {
            write(&self.store, monitor, None).await?;
            self.schedule.set_manual(monitor, None);
        }
        self.edit_plans(&monitors, |plans| plans.retain(|it| it.id != period.id))
            .await
    }

    /// Changes the plans of monitors in one transaction. The caller must hold the write lock.
    pub(super) async fn edit_plans<'a>(
        &self,
        monitors: impl IntoIterator<Item = &'a MonitorId>,
        edit: impl Fn(&mut Vec<Plan>),
    ) -> Result<(), StoreError> {
        let (mut transaction, mut changed) = (Transaction::new(), Vec::new());
        for id in monitors {
            let before = self.schedule.unfinished_plans(id);
            let mut plans = before.clone();
            edit(&mut plans);
            if plans != before {
                transaction = PLANS.write(
                    transaction,
                    id.as_str(),
                    Some(&plans).filter(|it| !it.is_empty()),
                )?;
                changed.push((id, plans));
            }
        }
        if !changed.is_empty() {
            // A transaction without preconditions cannot conflict.
            self.store.commit(transaction).await.map(drop)?;
        }
        for (id, plans) in changed {
            self.schedule.change(id, |known| known.plans = plans);
        }
        Ok(())
    }

    pub(super) async fn restore_plans(&self) -> Result<(), StoreError> {
        let mut rows = PLANS.scan(&self.store, "");
        while let Some((name, plans)) = rows.next().await? {
            if let Some(id) = name.parse().ok().filter(|id| self.assignments.contains(id)) {
                self.schedule.change(&id, |known| known.plans = plans);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_applies_only_between_its_times_even_if_the_clock_is_set_back() {
        let at = |time: &str| format!("2027-01-10T{time}:00Z").parse().unwrap();
        let request = serde_json::json!({ "from": "2027-01-10 23:00", "time_zone": "Europe/Berlin", "for": "1h" });
        let plan = Plan::read(serde_json::from_value(request).unwrap(), at("12:00")).unwrap();
        let (schedule, id) = (MaintenanceSchedule::default(), "docs".parse().unwrap());
        schedule.change(&id, |known| known.plans.push(plan));
        for (time, is_active) in [
            ("12:00", false),
            ("11:00", false),
            ("22:00", true),
            ("23:00", false),
        ] {
            assert_eq!(
                schedule.poll(at(time)).0,
                [(id.clone(), is_active)],
                "{time}"
            );
        }
        assert_eq!(schedule.periods(&id, at("23:00")), []);
    }
}
