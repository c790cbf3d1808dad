//! Repeating maintenance, as an entry of a file.

use std::collections::BTreeSet;

use api_types::maintenance::{MaintenanceList, MaintenancePeriod, MaintenancePlan, Recurrence};
use api_types::{local_time, time_zone};
use jiff::{SignedDuration, Span, Timestamp, ZonedDateTime};
use model::MonitorId;
use model::monitor::FieldError;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::{Error, Options, Request};

pub(crate) const PATH: &str = "/api/v1/maintenance";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    monitors: BTreeSet<MonitorId>,
    repeat: Recurrence,
    from: String,
    until: String,
    time_zone: Option<String>,
    reason: Option<String>,
    public_text: Option<String>,
}

/// A validated entry.
pub(crate) struct Series {
    fields: Fields,
    first_start: ZonedDateTime,
    length: SignedDuration,
}

/// Returns the current or next period of every series.
pub(crate) async fn list(api: &Options) -> Result<Vec<MaintenancePeriod>, Error> {
    let list: MaintenanceList = api.call(&Request::get(PATH)).await?;
    let mut all = Vec::<MaintenancePeriod>::new();
    // A series is listed in parts while some of its monitors have ended a period early.
    for period in list.periods.into_iter().filter(|it| it.repeat.is_some()) {
        match all.iter_mut().find(|it| it.id == period.id) {
            Some(first) => {
                first.monitors.extend(period.monitors);
                first.monitors.sort();
            }
            None => all.push(period),
        }
    }
    Ok(all)
}

/// Returns the entry for the series to which a period belongs.
pub(crate) fn entry(period: &MaintenancePeriod) -> Value {
    let mut fields = json!({ "monitors": period.monitors, "repeat": period.repeat, "from": period.from, "until": period.until });
    for (name, value) in [
        ("time_zone", &period.time_zone),
        ("reason", &period.reason),
        ("public_text", &period.public_text),
    ] {
        if let Some(value) = value {
            fields[name] = json!(value);
        }
    }
    fields
}

impl Series {
    pub(crate) fn read(entry: Value) -> Result<Self, FieldError> {
        let mut fields: Fields =
            model::fields::read(entry).map_err(|it| FieldError::new(it.pointer(), it.detail()))?;
        let zone = fields
            .time_zone
            .as_deref()
            .map(time_zone)
            .transpose()
            .map_err(|it| FieldError::new("/time_zone", it))?;
        let time = |pointer: &str, text: &str| {
            local_time(text, zone.as_ref()).map_err(|it| FieldError::new(pointer, it))
        };
        let from = time("/from", &fields.from)?;
        let length = time("/until", &fields.until)?.duration_since(from);
        if !length.is_positive() || length.as_hours() >= fields.repeat.days() * 24 - 1 {
            return Err(FieldError::new(
                "/until",
                "must be after `from`, and over an hour before the next period",
            ));
        }
        if fields.monitors.is_empty() {
            return Err(FieldError::new(
                "/monitors",
                "is empty; name at least one monitor",
            ));
        }
        if let Some(problem) = fields
            .reason
            .as_deref()
            .and_then(model::monitor::reason_problem)
        {
            return Err(FieldError::new("/reason", problem));
        }
        // The coordinator stores the text in this form.
        fields.public_text = fields
            .public_text
            .map(|it| it.trim().to_owned())
            .filter(|it| !it.is_empty());
        let first_start = from.to_zoned_datetime(zone.unwrap_or(jiff::tz::TimeZone::UTC));
        Ok(Self {
            fields,
            first_start,
            length,
        })
    }

    pub(crate) const fn monitors(&self) -> &BTreeSet<MonitorId> {
        &self.fields.monitors
    }

    pub(crate) fn rename_monitors(&mut self, rename: impl Fn(&MonitorId) -> MonitorId) {
        self.fields.monitors = self.monitors().iter().map(rename).collect();
    }

    /// Returns the first start that is not before `time`.
    pub(crate) fn next_start(&self, time: Timestamp) -> Timestamp {
        let starts = (0..).map_while(|n| {
            let days = Span::new().try_days(n * self.fields.repeat.days()).ok()?;
            self.first_start.checked_add(days).ok()
        });
        // A start in the hour that summer time skips would move the whole series.
        let usual =
            starts.filter(|it| it.time() == self.first_start.time() || it.timestamp() == time);
        usual
            .map(|it| it.timestamp())
            .find(|it| *it >= time)
            .unwrap_or(time)
    }

    /// Returns whether a period has this series' monitors and one of its starts.
    pub(crate) fn includes(&self, period: &MaintenancePeriod) -> bool {
        period.repeat.as_deref() == Some(self.fields.repeat.as_str())
            && self
                .monitors()
                .iter()
                .map(MonitorId::as_str)
                .eq(&period.monitors)
            && self.next_start(period.from.0) == period.from.0
    }

    /// Returns whether a period also has this series' length, zone and texts.
    pub(crate) fn has_details_of(&self, period: &MaintenancePeriod) -> bool {
        period.until.0.duration_since(period.from.0) == self.length
            && period.time_zone == self.fields.time_zone
            && period.reason == self.fields.reason
            && period.public_text == self.fields.public_text
    }

    /// Returns the request that plans the series from `start` on.
    pub(crate) fn plan(&self, start: Timestamp) -> MaintenancePlan {
        let mut plan = MaintenancePlan::default();
        plan.monitors = self.monitors().iter().cloned().collect();
        plan.from = Some(start.to_string());
        plan.until = start.checked_add(self.length).ok().map(|it| it.to_string());
        plan.repeat = Some(self.fields.repeat);
        plan.time_zone.clone_from(&self.fields.time_zone);
        plan.reason.clone_from(&self.fields.reason);
        plan.public_text.clone_from(&self.fields.public_text);
        plan
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_entry_keeps_its_weekday_and_local_time() {
        let entry = json!({ "monitors": ["docs"], "repeat": "weekly", "time_zone": "Europe/Berlin", "from": "2026-01-04T01:30Z", "until": "2026-01-04T02:00Z" });
        let series = Series::read(entry).unwrap();
        let next = |time: &str| series.next_start(time.parse().unwrap()).to_string();
        assert_eq!(next("2026-07-01T00:00Z"), "2026-07-05T00:30:00Z");
        // Berlin has no 02:30 on 29 March.
        assert_eq!(next("2026-03-27T00:00Z"), "2026-04-05T00:30:00Z");
    }
}
