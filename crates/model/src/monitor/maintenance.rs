//! Planned maintenance windows of a monitor.

use std::time::Duration;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FieldError, MonitorDefinition};
use crate::period::Period;

/// Maximum number of windows per monitor.
const MAX_WINDOWS: usize = 16;
/// Maximum length of a maintenance reason.
const MAX_REASON_BYTES: usize = 200;
/// Maximum length of a maintenance window. For a longer pause, the monitor should be deleted.
pub(crate) const LONGEST_MAINTENANCE: Duration = Duration::from_secs(7 * 24 * 3600);

/// A maintenance window. Set `from` and `until` for a one-off window, or `cron` and `for` for a
/// recurring one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WindowSpec {
    /// Start of a one-off window (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// End of a one-off window (RFC 3339), at most 7 days after `from`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Start times of a recurring window, as a cron expression: minute, hour, day of month, month
    /// and day of week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// Time zone of `cron`, such as `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// Duration of each recurring window, 1 min to 24 h.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Period>,
    /// Reason to show to users. A single line of at most 200 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// Returns an error message if a maintenance reason is too long or has control characters.
#[must_use]
pub fn reason_problem(reason: &str) -> Option<String> {
    let is_line = reason.len() <= MAX_REASON_BYTES && !reason.chars().any(char::is_control);
    (!is_line).then(|| format!("must be a single line of at most {MAX_REASON_BYTES} bytes"))
}

/// Returns an error message if a window does not end after it starts or is longer than
/// [`LONGEST_MAINTENANCE`].
#[must_use]
pub fn length_problem(from: Timestamp, until: Timestamp) -> Option<String> {
    if until <= from {
        return Some(format!("{until} must be later than the start time, {from}"));
    }
    let lasts = until.duration_since(from).unsigned_abs();
    (lasts > LONGEST_MAINTENANCE).then(|| {
        "must be at most 7 days after the start; for a longer pause, delete the monitor".to_owned()
    })
}

fn is_surplus(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_digit() || b"#LW*?".contains(&byte))
}

/// Removes the text after `W`.
fn corrected_day(day: &str) -> &str {
    match day.split_once('W') {
        Some((number, rest)) if is_surplus(rest) => &day[..=number.len()],
        Some(_) | None => day,
    }
}

/// Removes the text between a weekday and a final `L`. No weekday's name has an `L`.
fn corrected_weekday(weekday: &str) -> String {
    let parts = weekday.strip_suffix('L');
    let parts = parts.and_then(|start| Some(start.split_at(start.find(['#', 'L'])?)));
    match parts {
        Some((name, between)) if between != "#" && is_surplus(between) => format!("{name}L"),
        Some(_) | None => weekday.to_owned(),
    }
}

impl WindowSpec {
    /// Returns the start and end of a one-off window, or `None` if either is missing or invalid.
    #[must_use]
    pub fn once(&self) -> Option<(Timestamp, Timestamp)> {
        let time = |text: &Option<String>| text.as_ref()?.parse::<Timestamp>().ok();
        Some((time(&self.from)?, time(&self.until)?))
    }

    /// Returns `cron` without the surplus text in days such as `15W5` and `5#2L`, or `None` if it has
    /// none. Stored windows have such days, which have always meant `15W` and `5L`.
    #[must_use]
    pub fn corrected_cron(&self) -> Option<String> {
        let cron = self.cron.as_ref()?.to_ascii_uppercase();
        let written = Vec::from_iter(cron.split_whitespace());
        let [minute, hour, days, month, weekdays] = written[..] else {
            return None;
        };
        let days = Vec::from_iter(days.split(',').map(corrected_day)).join(",");
        let weekdays = Vec::from_iter(weekdays.split(',').map(corrected_weekday)).join(",");
        let corrected = [minute, hour, &days, month, &weekdays];
        (written != corrected).then(|| corrected.join(" "))
    }

    /// Validates the field values. The syntax of `cron` and `time_zone` is validated outside this
    /// crate.
    fn problems(&self, pointer: &str, problems: &mut Vec<FieldError>) {
        let mut problem = |field: &str, detail: String| {
            problems.push(FieldError::new(format!("{pointer}{field}"), detail));
        };
        let is_one_off = self.from.is_some() || self.until.is_some();
        let is_recurring = self.cron.is_some() || self.lasts.is_some() || self.time_zone.is_some();
        if is_one_off == is_recurring {
            problem(
                "",
                "set either `from` and `until`, or `cron` and `for`".to_owned(),
            );
            return;
        }
        for (field, text) in [("/from", &self.from), ("/until", &self.until)] {
            let is_time = text.as_ref().map(|text| text.parse::<Timestamp>().is_ok());
            if is_one_off && is_time != Some(true) {
                let detail = "must be an RFC 3339 timestamp, such as 2026-12-24T22:00:00Z";
                problem(field, detail.to_owned());
            }
        }
        if let Some(detail) = self
            .once()
            .and_then(|(from, until)| length_problem(from, until))
        {
            problem("/until", detail);
        }
        if is_recurring && self.cron.is_none() {
            problem(
                "/cron",
                "is required for a recurring window, for example `0 2 * * SUN`".to_owned(),
            );
        }
        let is_long_enough = |lasts: Period| lasts.duration() >= Duration::from_secs(60);
        if is_recurring && !self.lasts.is_some_and(is_long_enough) {
            problem(
                "/for",
                "must be set to a duration between 1m and 24h".to_owned(),
            );
        }
        if let Some(detail) = self.reason.as_deref().and_then(reason_problem) {
            problem("/reason", detail);
        }
    }
}

impl MonitorDefinition {
    pub(super) fn maintenance_problems(&self, problems: &mut Vec<FieldError>) {
        let count = self.maintenance.len();
        if count > MAX_WINDOWS {
            let detail = format!("has {count} entries; the limit is {MAX_WINDOWS}");
            problems.push(FieldError::new("/maintenance", detail));
        }
        for (n, window) in self.maintenance.iter().enumerate() {
            window.problems(&format!("/maintenance/{n}"), problems);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_one_off_and_recurring_windows() {
        let table: &[(&str, &[&str])] = &[
            (
                r#"{"from":"2026-12-24T22:00:00Z","until":"2026-12-25T02:00:00+01:00"}"#,
                &[],
            ),
            (
                r#"{"cron":"0 2 * * SUN","for":"2h","time_zone":"Europe/Berlin"}"#,
                &[],
            ),
            ("{}", &[""]),
            (r#"{"from":"2026-12-24T22:00:00Z","for":"1h"}"#, &[""]),
            (r#"{"from":"2026-12-24T22:00:00Z"}"#, &["/until"]),
            (
                r#"{"from":"tomorrow","until":"2026-12-25T00:00:00Z"}"#,
                &["/from"],
            ),
            (
                r#"{"from":"2026-12-24T22:00:00Z","until":"2026-12-24T21:00:00Z"}"#,
                &["/until"],
            ),
            (
                r#"{"from":"2026-12-24T22:00:00Z","until":"2027-12-24T22:00:00Z"}"#,
                &["/until"],
            ),
            (r#"{"cron":"0 2 * * SUN"}"#, &["/for"]),
            (r#"{"cron":"0 2 * * SUN","for":"30s"}"#, &["/for"]),
            (r#"{"for":"2h"}"#, &["/cron"]),
            (
                r#"{"cron":"0 2 * * *","for":"2h","reason":"a\nb"}"#,
                &["/reason"],
            ),
        ];
        for (text, expected) in table {
            let window: WindowSpec = serde_json::from_str(text).unwrap();
            let mut problems = Vec::new();
            window.problems("", &mut problems);
            let pointers: Vec<_> = problems.iter().map(|p| p.pointer.as_str()).collect();
            assert_eq!(pointers, *expected, "{text}");
        }
    }
}
