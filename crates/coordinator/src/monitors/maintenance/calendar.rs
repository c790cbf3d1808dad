//! Computes when maintenance windows are active. The current time is always passed in.

use std::cmp::Ordering;

use croner::Cron;
use croner::errors::CronError;
use croner::parser::{CronParser, Seconds, Year};
use croner::time::{CivilDate, CivilDateTime, CivilTime, CronDateTime, Resolution, Weekday};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp, ZonedDateTime};
use model::monitor::{FieldError, WindowSpec};

/// Number of occurrences that are checked to verify that a window ends before it starts again.
const CHECKED_OCCURRENCES: usize = 50;
/// The check starts at this fixed time (2026-01-01), so that its result does not depend on the
/// current date. A leap day lies ahead of it.
const CHECK_START: Timestamp = Timestamp::constant(1_767_225_600, 0);

/// One period of maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Timestamp,
    pub(crate) until: Timestamp,
    pub(crate) reason: Option<String>,
}

/// A one-off or recurring maintenance window.
#[derive(Debug, Clone)]
pub(crate) enum Window {
    Once(Span),
    Recurring {
        cron: Box<Cron>,
        zone: TimeZone,
        duration: SignedDuration,
        reason: Option<String>,
    },
}

impl Window {
    /// Parses a window whose basic validation has already passed. An error consists of the field's
    /// JSON Pointer and a message.
    pub(crate) fn read(spec: &WindowSpec) -> Result<Self, (&'static str, String)> {
        let reason = spec.reason.clone();
        if let Some((from, until)) = spec.once() {
            return Ok(Self::Once(Span {
                from,
                until,
                reason,
            }));
        }
        let name = spec.time_zone.as_deref().unwrap_or("UTC");
        let zone = TimeZone::get(name).map_err(|_| {
            let shown = model::text::line(name, 64);
            let detail =
                format!("`{shown}` is not a known time zone; use a name such as Europe/Berlin");
            ("/time_zone", detail)
        })?;
        let cron_error = |error: &dyn std::fmt::Display| {
            let shown = model::text::line(&error.to_string(), 200);
            let hint = "use five fields (minute, hour, day of month, month, day of week), such \
                        as `0 2 * * SUN`";
            ("/cron", format!("{shown}; {hint}"))
        };
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .year(Year::Disallowed)
            .build();
        let corrected = spec.corrected_cron();
        let pattern = corrected.as_ref().or(spec.cron.as_ref());
        let pattern = pattern.map_or("", String::as_str);
        let cron = parser.parse(pattern).map_err(|error| cron_error(&error))?;
        let duration = spec
            .lasts
            .map(|duration| duration.duration())
            .unwrap_or_default();
        let duration = SignedDuration::try_from(duration).unwrap_or(SignedDuration::ZERO);
        let mut last: Option<Timestamp> = None;
        let mut at = Local(CHECK_START.to_zoned_datetime(zone.clone()));
        for _ in 0..CHECKED_OCCURRENCES {
            at = cron
                .find_next_occurrence(&at, false)
                .map_err(|_| cron_error(&"the schedule never matches any time"))?;
            let begins = at.0.timestamp();
            if last.is_some_and(|last| begins.duration_since(last) <= duration) {
                let detail = "the window starts again before it has ended, so the monitor would \
                              never leave maintenance; start it less often or shorten `for`";
                return Err(("/for", detail.to_owned()));
            }
            last = Some(begins);
        }
        Ok(Self::Recurring {
            cron: Box::new(cron),
            zone,
            duration,
            reason,
        })
    }

    /// Returns the period that is active at `now`, if any, and the next time at which that changes.
    pub(crate) fn at(&self, now: Timestamp) -> (Option<Span>, Option<Timestamp>) {
        match self {
            Self::Once(span) if now < span.from => (None, Some(span.from)),
            Self::Once(span) if now < span.until => (Some(span.clone()), Some(span.until)),
            Self::Once(_) => (None, None),
            Self::Recurring {
                cron,
                zone,
                duration,
                reason,
            } => {
                let local = Local(now.to_zoned_datetime(zone.clone()));
                let last = cron.find_previous_occurrence(&local, true);
                let last = last.map(|last| last.0.timestamp());
                let until = last
                    .ok()
                    .and_then(|from| Some((from, from.checked_add(*duration).ok()?)));
                if let Some((from, until)) = until.filter(|(_, until)| now < *until) {
                    let reason = reason.clone();
                    let span = Span {
                        from,
                        until,
                        reason,
                    };
                    return (Some(span), Some(until));
                }
                let next = cron.find_next_occurrence(&local, false);
                (None, next.ok().map(|next| next.0.timestamp()))
            }
        }
    }
}

/// Returns the validation errors of a spec's maintenance windows.
pub(crate) fn problems(windows: &[WindowSpec]) -> Vec<FieldError> {
    let read = windows.iter().enumerate();
    let problems = read.filter_map(|(n, window)| {
        let (field, detail) = Window::read(window).err()?;
        Some(FieldError::new(format!("/maintenance/{n}{field}"), detail))
    });
    problems.collect()
}

/// Adapts a zoned time to `croner`, including daylight saving time transitions.
#[derive(Debug, Clone)]
struct Local(ZonedDateTime);

fn to_jiff(civil: CivilDateTime) -> Option<jiff::civil::DateTime> {
    let small = |part: u32| i8::try_from(part).ok();
    let time = jiff::civil::Time::new(
        small(civil.hour())?,
        small(civil.minute())?,
        small(civil.second())?,
        0,
    );
    let year = i16::try_from(civil.year()).ok()?;
    let date = jiff::civil::Date::new(year, small(civil.month())?, small(civil.day())?);
    Some(date.ok()?.to_datetime(time.ok()?))
}

impl CronDateTime for Local {
    fn to_civil(&self) -> CivilDateTime {
        let part = |part: i8| u32::try_from(part).unwrap_or_default();
        let time = &self.0;
        // jiff has already validated these components.
        let (year, month, day) = (i32::from(time.year()), part(time.month()), part(time.day()));
        let (hour, minute, second) = (part(time.hour()), part(time.minute()), part(time.second()));
        CivilDateTime::new(
            CivilDate::from_parts_unchecked(year, month, day),
            CivilTime::from_parts_unchecked(hour, minute, second),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        let days = self.0.weekday().to_sunday_zero_offset();
        Weekday::from_days_from_sunday(u32::try_from(days).unwrap_or_default())
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let civil = to_jiff(civil).ok_or(CronError::InvalidDate)?;
        let found = self.0.time_zone().to_ambiguous_zoned_datetime(civil);
        let wrap = |zoned: Result<ZonedDateTime, jiff::Error>| {
            zoned.map(Self).map_err(|_| CronError::InvalidTime)
        };
        Ok(match found.offset() {
            AmbiguousOffset::Unambiguous { .. } => Resolution::Single(wrap(found.unambiguous())?),
            AmbiguousOffset::Fold { .. } => {
                let earlier = wrap(found.clone().earlier())?;
                Resolution::Ambiguous(earlier, wrap(found.later())?)
            }
            AmbiguousOffset::Gap { .. } => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        let added = self.0.checked_add(SignedDuration::from_secs(seconds));
        added.ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(text: &str) -> Window {
        Window::read(&serde_json::from_str(text).unwrap()).unwrap()
    }

    fn time(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    /// Returns whether the window is active, and when that next changes.
    fn at(window: &Window, now: &str) -> (bool, String) {
        let (span, next) = window.at(time(now));
        (
            span.is_some(),
            next.map(|next| next.to_string()).unwrap_or_default(),
        )
    }

    /// The meanings are those in the changelog of croner 5.1.0 and 5.1.2, which began to reject these days.
    #[test]
    fn days_with_surplus_text_keep_their_meaning() {
        for (days, expected) in [
            ("15W5 * *", "2026-02-16"),
            ("20,lw5 * *", "2026-02-20"),
            ("LW5 * *", "2026-02-27"),
            ("* * 5#2L", "2026-02-27"),
            ("* * 4LL", "2026-02-26"),
            ("* * SAT#L,wed#2L", "2026-02-25"),
            ("* * 2-3#1L", "2026-02-24"),
        ] {
            let window = window(&format!(r#"{{"cron":"0 3 {days}","for":"1h"}}"#));
            let next = at(&window, "2026-02-01T00:00:00Z").1;
            assert_eq!(next, format!("{expected}T03:00:00Z"), "{days}");
        }
    }

    #[test]
    fn both_spellings_of_the_first_wednesday_match_only_that_day() {
        for days in ["* * WED#1", "1-7 * +WED"] {
            let text = format!(r#"{{"cron":"0 0 {days}","for":"23h"}}"#);
            let Window::Recurring { cron, zone, .. } = window(&text) else {
                unreachable!();
            };
            let mut at = Local(
                jiff::civil::date(2026, 1, 1)
                    .to_zoned_datetime(zone)
                    .unwrap(),
            );
            for expected in ["2026-01-07", "2026-02-04", "2026-03-04"] {
                at = cron.find_next_occurrence(&at, false).unwrap();
                assert_eq!(at.0.date().to_string(), expected, "{days}");
            }
        }
    }

    #[test]
    fn one_off_window_is_active_only_between_its_times() {
        let once = window(r#"{"from":"2026-12-24T22:00:00Z","until":"2026-12-25T02:00:00Z"}"#);
        let table = [
            ("2026-12-24T21:59:59Z", (false, "2026-12-24T22:00:00Z")),
            ("2026-12-24T22:00:00Z", (true, "2026-12-25T02:00:00Z")),
            ("2026-12-25T02:00:00Z", (false, "")),
        ];
        for (now, (is_active, next)) in table {
            assert_eq!(at(&once, now), (is_active, next.to_owned()), "{now}");
        }
    }

    /// Daylight saving rules come from the time zone database: Berlin is at UTC+1 until 2026-03-29
    /// 01:00 UTC, then at UTC+2 until 2026-10-25 01:00 UTC.
    #[test]
    fn recurring_window_follows_local_time() {
        let weekly = r#"{"cron":"0 3 * * SUN","for":"2h","time_zone":"Europe/Berlin"}"#;
        let weekly = window(weekly);
        let table = [
            ("2026-03-22T01:59:00Z", (false, "2026-03-22T02:00:00Z")),
            ("2026-03-22T02:00:00Z", (true, "2026-03-22T04:00:00Z")),
            // On the night of the next window, clocks go forward from 02:00 to 03:00.
            ("2026-03-22T04:00:00Z", (false, "2026-03-29T01:00:00Z")),
            ("2026-06-07T02:30:00Z", (true, "2026-06-07T03:00:00Z")),
            ("2026-10-25T02:30:00Z", (true, "2026-10-25T04:00:00Z")),
        ];
        for (now, (is_active, next)) in table {
            assert_eq!(at(&weekly, now), (is_active, next.to_owned()), "{now}");
        }
        let daily = window(r#"{"cron":"30 23 * * *","for":"1h"}"#);
        assert!(
            at(&daily, "2026-01-02T00:10:00Z").0,
            "a window in UTC can span midnight"
        );
    }

    #[test]
    fn rejects_invalid_impossible_and_overlapping_windows() {
        let table = [
            (r#"{"cron":"0 3 * *","for":"2h"}"#, "/cron"),
            (r#"{"cron":"0 0 3 * * SUN","for":"2h"}"#, "/cron"),
            (r#"{"cron":"61 3 * * *","for":"2h"}"#, "/cron"),
            (r#"{"cron":"0 3 15W-20 * *","for":"2h"}"#, "/cron"),
            (r#"{"cron":"0 3 * * LL","for":"2h"}"#, "/cron"),
            (r#"{"cron":"0 0 30 2 *","for":"2h"}"#, "/cron"),
            (r#"{"cron":"* * * * *","for":"1m"}"#, "/for"),
            (r#"{"cron":"0 * * * *","for":"2h"}"#, "/for"),
            (
                r#"{"cron":"0 3 * * *","for":"2h","time_zone":"Berlin"}"#,
                "/time_zone",
            ),
        ];
        for (text, expected) in table {
            let spec: WindowSpec = serde_json::from_str(text).unwrap();
            let (field, detail) = Window::read(&spec).unwrap_err();
            assert_eq!(field, expected, "{text}: {detail}");
        }
    }
}
