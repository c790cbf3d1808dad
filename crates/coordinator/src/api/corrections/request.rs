//! Validates the period and the reason of a correction.

use std::ops::Range;

use api_types::{NewCorrection, local_end, local_time, time_zone};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use model::monitor::FieldError;
use verdict::Ms;

use crate::base::clock::unix_ms;

/// A log does not reach further back.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(400 * 24);
const MAX_REASON_CHARS: usize = 500;

/// Returns the period and the reason of a request.
pub(super) fn validate(
    request: &NewCorrection,
    now: Timestamp,
) -> Result<(Range<Ms>, String), Vec<FieldError>> {
    match (period(request, now), reason(&request.reason)) {
        (Ok(period), Ok(reason)) => Ok((period, reason)),
        (period, reason) => Err(period.err().into_iter().chain(reason.err()).collect()),
    }
}

fn reason(text: &str) -> Result<String, FieldError> {
    let text = text.trim();
    let detail = match text.chars().count() {
        0 => "is required; state why the past is corrected".to_owned(),
        1..=MAX_REASON_CHARS => return Ok(model::text::line(text, 2 * MAX_REASON_CHARS)),
        length => format!("has {length} characters; shorten it to at most {MAX_REASON_CHARS}"),
    };
    Err(FieldError::new("/reason", detail))
}

fn period(request: &NewCorrection, now: Timestamp) -> Result<Range<Ms>, FieldError> {
    let zone = request.time_zone.as_deref().map(time_zone).transpose();
    let zone = zone.map_err(|detail| FieldError::new("/time_zone", detail))?;
    let from = start(request.from.trim(), zone.as_ref(), now)
        .map_err(|detail| FieldError::new("/from", detail))?;

    let pointer = if request.duration.is_some() {
        "/for"
    } else {
        "/until"
    };
    let until = end(request, from, zone.as_ref(), now)
        .map_err(|detail| FieldError::new(pointer, detail))?;
    Ok(unix_ms(from)..unix_ms(until))
}

fn start(text: &str, zone: Option<&TimeZone>, now: Timestamp) -> Result<Timestamp, String> {
    if text.is_empty() || text.eq_ignore_ascii_case("now") {
        return Err("must be a past time, such as 2026-12-24T22:00Z".to_owned());
    }
    let from = local_time(text, zone)?;
    if from >= now {
        return Err(format!(
            "{from:.0} is not in the past; check the date and the time zone"
        ));
    }
    if now.duration_since(from) > MAX_AGE {
        return Err(format!(
            "{from:.0} is more than 400 days ago, and no log is that old; choose a later start"
        ));
    }
    Ok(from)
}

fn end(
    request: &NewCorrection,
    from: Timestamp,
    zone: Option<&TimeZone>,
    now: Timestamp,
) -> Result<Timestamp, String> {
    let until = match (request.until.as_deref().map(str::trim), request.duration) {
        (Some(text), None) if text.eq_ignore_ascii_case("now") => now,
        (Some(text), None) => local_end(text, Some(&request.from), zone)?,
        (None, Some(length)) => from
            .checked_add(length.duration())
            .unwrap_or(Timestamp::MAX),
        (None, None) | (Some(_), Some(_)) => {
            return Err("give either an end or a duration, such as 30m".to_owned());
        }
    };
    if unix_ms(until) <= unix_ms(from) {
        return Err(format!(
            "{until:.0} is not after the start, {from:.0}; choose a later end"
        ));
    }
    if until > now {
        return Err(format!(
            "the end, {until:.0}, has not passed yet; check the time zone, or choose an earlier end"
        ));
    }
    Ok(until)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Validates an outage from 10:00 on January 9, with `changes`, at noon on January 10.
    fn check(changes: &Value) -> Result<(Range<Ms>, String), Vec<FieldError>> {
        let mut request = json!({ "kind": "outage", "from": "2027-01-09T10:00Z", "reason": "DNS" });
        for (name, value) in changes.as_object().unwrap() {
            request[name] = value.clone();
        }
        let now = "2027-01-10T12:00Z".parse().unwrap();
        validate(&serde_json::from_value(request).unwrap(), now)
    }

    #[test]
    fn accepts_the_times_of_planned_maintenance_and_a_whole_day() {
        let at = |time: &str| unix_ms(format!("2027-01-{time}Z").parse().unwrap());
        let day =
            json!({ "from": "2027-01-09", "until": "2027-01-09", "time_zone": "Europe/Berlin" });
        let local = json!({ "from": "2027-01-09 9:00", "for": "1h", "time_zone": "Asia/Tokyo" });
        for (changes, from, until) in [
            (json!({ "for": "30m" }), "09T10:00", "09T10:30"),
            (json!({ "until": "2027-01-10" }), "09T10:00", "10T00:00"),
            (json!({ "until": "now" }), "09T10:00", "10T12:00"),
            (day, "08T23:00", "09T23:00"),
            (local, "09T00:00", "09T01:00"),
        ] {
            assert_eq!(check(&changes).unwrap().0, at(from)..at(until), "{changes}");
        }
    }

    #[test]
    fn errors_name_the_field_and_the_fix() {
        for (changes, pointer, fix) in [
            (json!({}), "/until", "an end or a duration"),
            (
                json!({ "until": "2027-01-09T10:00Z" }),
                "/until",
                "a later end",
            ),
            (json!({ "until": "2027-01-11" }), "/until", "an earlier end"),
            (
                json!({ "from": "2027-01-10", "for": "13h" }),
                "/for",
                "an earlier end",
            ),
            (
                json!({ "from": "2027-01-11", "for": "1h" }),
                "/from",
                "check the date",
            ),
            (
                json!({ "from": "2025-12-06", "for": "1h" }),
                "/from",
                "400 days",
            ),
            (
                json!({ "from": "2027-01-09 10:00", "for": "1h" }),
                "/from",
                "add Z",
            ),
            (
                json!({ "for": "1h", "reason": " " }),
                "/reason",
                "state why",
            ),
            (
                json!({ "for": "1h", "reason": "é".repeat(501) }),
                "/reason",
                "at most 500",
            ),
        ] {
            let errors = check(&changes).unwrap_err();
            assert_eq!(
                (errors.len(), &*errors[0].pointer),
                (1, pointer),
                "{changes}"
            );
            assert!(errors[0].detail.contains(fix), "{errors:?}");
        }
    }
}
