//! Maintenance that is planned through the API. Each monitor stores its own copy of a plan, so that it
//! can leave the plan early and its part is deleted with it.

mod changes;

use std::collections::{BTreeMap, BTreeSet};

use api_types::maintenance::{MaintenancePeriod, MaintenancePlan, MaintenanceRequest, Recurrence};
use api_types::{Time, local_end, local_time, time_zone};
use jiff::{SignedDuration, Timestamp};
use model::MonitorId;
use model::monitor::FieldError;
use serde::{Deserialize, Serialize};

use super::calendar::Span;
use super::{MaintenanceSchedule, requested_span};
use crate::base::table::{OnCorrupt, Table};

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
const HOW_TO_CORRECT: &str = "To correct the past, use `parallax maintenance --past`, Corrections \
    in the web UI, or POST /api/v1/corrections";

/// One period of one monitor. Periods are ordered by their start.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) from: Time,
    pub(crate) until: Time,
    pub(super) id: Option<String>,
    reason: Option<String>,
    pub(crate) public_text: Option<String>,
    pub(crate) planned_at: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    time_zone: Option<String>,
    /// If this is set, the stored times are those of the first period.
    #[serde(skip_serializing_if = "Option::is_none")]
    repeat: Option<Recurrence>,
    /// The end of the latest period of a repeating plan that was ended early.
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped_until: Option<Time>,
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
            time_zone: None,
            repeat: None,
            skipped_until: None,
        }
    }

    /// Validates the times and texts of a request. An edit can keep its `old_start`, even in the past.
    fn read(
        request: MaintenancePlan,
        old_start: Option<Timestamp>,
        now: Timestamp,
    ) -> Result<Self, Vec<FieldError>> {
        let invalid = |pointer: &str, detail: String| vec![FieldError::new(pointer, detail)];
        let zone = request
            .time_zone
            .as_deref()
            .map(time_zone)
            .transpose()
            .map_err(|it| invalid("/time_zone", it))?;
        let start = request.from.as_deref();
        let from = start.map_or(Ok(now), |text| local_time(text, zone.as_ref()));
        let from = from.map_err(|it| invalid("/from", it))?;
        if now.duration_since(from) > LATE_START && old_start != Some(from) {
            return Err(invalid(
                "/from",
                format!(
                    "{from} is in the past; check the date and the time zone, or omit it to start now. {HOW_TO_CORRECT}"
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
        let until = request
            .until
            .map(|text| local_end(&text, start, zone.as_ref()));
        let until = until.transpose().map_err(|it| invalid("/until", it))?;
        let span = requested_span(
            MaintenanceRequest {
                until: until.map(|it| it.to_string()),
                duration: request.duration,
                reason: request.reason,
            },
            from,
        )?;
        if span.until <= now {
            return Err(invalid(
                "/until",
                format!(
                    "{} has passed; choose a later end. {HOW_TO_CORRECT}",
                    span.until
                ),
            ));
        }
        Self {
            public_text,
            time_zone: request.time_zone,
            repeat: request.repeat,
            ..Self::new(span, None)
        }
        .check_repeat()
    }

    fn check_repeat(self) -> Result<Self, Vec<FieldError>> {
        // A day has 23 hours when the clocks go forward.
        let limit = self.repeat.map(|it| it.days() * 24 - 1);
        let hours = self.until.0.duration_since(self.from.0).as_hours();
        if let Some(limit) = limit.filter(|it| hours >= *it) {
            let detail =
                format!("would leave no time between the periods; make each shorter than {limit}h");
            return Err(vec![FieldError::new("/repeat", detail)]);
        }
        Ok(self)
    }

    /// Returns the active or next period, or `None` if the plan has finished.
    pub(super) fn current(&self, now: Timestamp) -> Option<Self> {
        let Some(days) = self.repeat.map(Recurrence::days) else {
            return (now < self.until.0).then(|| self.clone());
        };
        let now = self.skipped_until.map_or(now, |it| now.max(it.0));
        let first = self
            .from
            .0
            .in_tz(self.time_zone.as_deref().unwrap_or("UTC"))
            .ok()?;
        let length = self.until.0.duration_since(self.from.0);
        let finished = (now.duration_since(self.until.0).as_hours() / 24 / days).max(0);
        let mut periods = (finished..).map_while(|number| {
            let from = first
                .checked_add(jiff::Span::new().try_days(number * days).ok()?)
                .ok()?
                .timestamp();
            Some((from, from.checked_add(length).ok()?))
        });
        let (from, until) = periods.find(|(_, until)| now < *until)?;
        Some(Self {
            from: from.into(),
            until: until.into(),
            skipped_until: None,
            ..self.clone()
        })
    }

    /// Returns whether this period comes from `PUT /monitors/{name}/maintenance`.
    fn is_manual(&self) -> bool {
        self.id
            .as_ref()
            .is_some_and(|id| id.starts_with(MANUAL_PREFIX))
    }

    /// Returns whether `other` came from the same request. Releases derive different IDs from one.
    fn is_same_as(&self, other: &Self) -> bool {
        let terms = |it: &Self| {
            (
                it.from,
                it.until,
                it.repeat,
                it.reason.clone(),
                it.public_text.clone(),
            )
        };
        self.id == other.id || terms(self) == terms(other)
    }

    /// Returns this edit of a series whose start has not moved. It keeps the series' time of day, which a change of
    /// the clocks can shift for one period, and a period that was ended early.
    fn continuing(&self, old: &Self) -> Self {
        if (self.repeat, &self.time_zone) != (old.repeat, &old.time_zone) {
            return self.clone();
        }
        let length = |it: &Self| it.until.0.duration_since(it.from.0);
        let end = |it: Time| Time::from(it.0 + (length(self) - length(old)));
        Self {
            from: old.from,
            until: end(old.until),
            skipped_until: old.skipped_until.map(end),
            ..self.clone()
        }
    }

    /// Ends the active period, if there is one. Returns `true` if a later period remains.
    pub(super) fn end_active(&mut self, now: Timestamp) -> bool {
        let Some(active) = self.current(now).filter(|it| it.from.0 <= now) else {
            return true;
        };
        self.skipped_until = Some(active.until);
        self.repeat.is_some()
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
        period.time_zone = self.time_zone;
        period.repeat = self.repeat.map(|it| it.as_str().to_owned());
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
        plans.extend(manual.map(|span| Plan {
            planned_at: Some(span.from.into()),
            ..Plan::new(span, Some(format!("{MANUAL_PREFIX}{id}")))
        }));
        plans.extend(windows.iter().filter_map(|window| {
            let (active, next) = window.at(now);
            Some(Plan::new(active.or_else(|| window.at(next?).0)?, None))
        }));
        plans.iter().filter_map(|it| it.current(now)).collect()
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
        plans
            .filter(|it| it.current(now).is_some())
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeating_plan_keeps_its_local_time_when_the_clocks_change() {
        let at = |time: &str| format!("2027-{time}:00Z").parse::<Timestamp>().unwrap();
        let request = serde_json::json!({ "from": "2027-03-21 02:30", "time_zone": "Europe/Berlin", "for": "1h", "repeat": "weekly" });
        let plan = Plan::read(
            serde_json::from_value(request).unwrap(),
            None,
            at("03-01T00:00"),
        )
        .unwrap();
        for (now, from) in [
            ("03-01T00:00", "03-21T01:30"),
            ("03-21T02:30", "03-28T01:30"),
            ("04-04T01:29", "04-04T00:30"),
            ("04-04T01:30", "04-11T00:30"),
            ("11-07T02:29", "11-07T01:30"),
        ] {
            assert_eq!(plan.current(at(now)).unwrap().from.0, at(from), "{now}");
        }
        let edited = plan.current(at("03-22T00:00")).unwrap().continuing(&plan);
        assert_eq!(
            edited.current(at("04-01T00:00")).unwrap().from.0,
            at("04-04T00:30")
        );
    }

    #[test]
    fn a_plan_applies_only_between_its_times_even_if_the_clock_is_set_back() {
        let at = |time: &str| format!("2027-01-10T{time}:00Z").parse().unwrap();
        let request = serde_json::json!({ "from": "2027-01-10 23:00", "time_zone": "Europe/Berlin", "for": "1h" });
        let plan = Plan::read(serde_json::from_value(request).unwrap(), None, at("12:00")).unwrap();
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
