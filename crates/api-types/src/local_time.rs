//! Reads a time that a person typed, without guessing.

use jiff::fmt::temporal::Pieces;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Timestamp, civil};
pub use resource::time_zone;

use crate::date_or_time::DateOrTime;

/// Reads a timestamp, a date and time in `zone`, or a date. A date begins in `zone`, or else in UTC.
///
/// # Errors
/// Returns why the text does not name exactly one moment, and the fix.
pub fn local_time(text: &str, zone: Option<&TimeZone>) -> Result<Timestamp, String> {
    let fail = |cause: &str| format!("`{}` {cause}", model::text::line(text, 40));
    let typed = text;
    let text = normalise(text);
    if let Ok(time) = text.parse() {
        return offset_problem(&text, typed.contains(" -"), time, zone)
            .map_or(Ok(time), |it| Err(fail(it)));
    }
    if text.eq_ignore_ascii_case("now") {
        return Err(fail("is not a date; leave the start out to begin now"));
    }
    let Some(local) = text
        .parse::<civil::DateTime>()
        .ok()
        .filter(|_| !text.contains('['))
    else {
        let is_local = |it: &str| it.contains(':') && it.parse::<civil::DateTime>().is_ok();
        return Err(fail(
            if text.trim_end_matches('Z').parse::<civil::Time>().is_ok() && !text.contains('[') {
                "has no date; write it as in 2026-12-24T22:00Z"
            } else if text
                .rsplit_once([' ', '['])
                .is_some_and(|(start, _)| is_local(start))
            {
                "ends with text that could be misread; use the 24-hour clock, and an offset such as +01:00 or a separate time zone"
            } else if text.contains('/') {
                "could have the day or the month first; write it as in 2026-12-24T22:00Z"
            } else {
                "is not a valid time; use a date such as 2026-12-24, or a timestamp such as 2026-12-24T22:00:00Z"
            },
        ));
    };
    let zone = zone
        .cloned()
        .or_else(|| (!text.contains(['T', 't', ' '])).then_some(TimeZone::UTC));
    let zone = zone.ok_or_else(|| {
        fail("has no time zone; add Z for UTC, or an offset such as +01:00, or set the time zone")
    })?;
    match zone.to_ambiguous_timestamp(local).offset() {
        AmbiguousOffset::Unambiguous { offset } => offset
            .to_timestamp(local)
            .map_err(|_| fail("is out of range")),
        AmbiguousOffset::Gap { .. } => Err(fail(
            "does not exist in this time zone, because the clocks go forward; choose another time",
        )),
        AmbiguousOffset::Fold { before, after } => Err(fail(&format!(
            "occurs twice in this time zone, because the clocks go back from {before} to {after}; give the time in UTC"
        ))),
    }
}

/// Like [`local_time`], for the end of a period that begins at `start`. See [`DateOrTime::end`].
///
/// # Errors
/// Returns why the text does not name exactly one moment, and the fix.
pub fn local_end(
    text: &str,
    start: Option<&str>,
    zone: Option<&TimeZone>,
) -> Result<Timestamp, String> {
    let parse = |text: &str| text.trim().parse::<DateOrTime>().ok();
    match parse(text) {
        Some(date @ DateOrTime::Date(_)) => {
            Ok(date.end(start.and_then(parse), zone.unwrap_or(&TimeZone::UTC)))
        }
        Some(DateOrTime::Time(_)) | None => local_time(text, zone),
    }
}

/// Rewrites spaces, `UTC` and an hour with one digit as RFC 3339 has them.
fn normalise(text: &str) -> String {
    let pad = |word: &str| {
        if word.find(':') == Some(1) {
            format!("0{word}")
        } else {
            word.to_owned()
        }
    };
    let text = Vec::from_iter(text.split_whitespace().map(pad)).join(" ");
    text.replace(" UTC", "Z")
        .replace(" +", "+")
        .replace(" -", "-")
        .replace("Z+", "+")
        .replace("Z-", "-")
}

/// Returns why the offset in a timestamp is probably a mistake, such as the end of a range.
fn offset_problem(
    text: &str,
    is_spaced: bool,
    time: Timestamp,
    zone: Option<&TimeZone>,
) -> Option<&'static str> {
    let pieces = Pieces::parse(text).ok()?;
    let (offset, clock) = (pieces.to_numeric_offset()?, pieces.time()?);
    let minutes = offset.seconds() / 60;
    let has_seconds = text
        .rsplit_once(['+', '-'])
        .is_some_and(|(local, _)| local.matches(':').count() >= 2);
    // People write a range without a `T` and without seconds.
    let could_be_range = !has_seconds && !text.contains(['T', 't']);
    let is_later = -minutes > i32::from(clock.hour()) * 60 + i32::from(clock.minute())
        || text.ends_with("-00:00");
    if !(-12 * 60..=14 * 60).contains(&minutes) || minutes % 15 != 0 {
        Some(
            "ends with an offset that does not exist; for a range, give the start and the end separately",
        )
    } else if !could_be_range || zone.is_some_and(|it| it.to_offset(time) == offset) {
        None
    } else if !is_spaced && is_later {
        Some(
            "could be a range or an offset; give the start and the end separately, or put a T before the time",
        )
    } else {
        (zone.is_some() && minutes != 0).then_some("ends with an offset that the time zone does not have then; remove it, and give the end of a range separately")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In the EU, clocks change at 01:00 UTC on the last Sundays of March and October.
    #[test]
    fn a_time_is_exact_or_has_an_error_that_names_the_cause() {
        let berlin = time_zone("Europe/Berlin").unwrap();
        for (text, zone, expected) in [
            ("2027-07-01 22:00", Some(&berlin), "2027-07-01T20:00:00Z"),
            (
                "2027-10-31T02:30+01:00",
                Some(&berlin),
                "2027-10-31T01:30:00Z",
            ),
            ("2027-07-01 22:00 UTC", None, "2027-07-01T22:00:00Z"),
            ("2027-07-01", None, "2027-07-01T00:00:00Z"),
            ("2027-10-31 02:30", Some(&berlin), "occurs twice"),
            ("2027-03-28 02:30", Some(&berlin), "does not exist"),
            ("2027-07-01 22:00", None, "has no time zone"),
            ("22:00", Some(&berlin), "has no date"),
            (
                "2027-01-10T22:00:00-05:00",
                Some(&berlin),
                "2027-01-11T03:00:00Z",
            ),
            ("9:00", Some(&berlin), "has no date"),
            ("now", None, "leave the start out"),
            (
                "2027-01-10\u{a0}9:00",
                Some(&berlin),
                "2027-01-10T08:00:00Z",
            ),
            ("2027-01-10 22:00 +01:00", None, "2027-01-10T21:00:00Z"),
            ("2027-01-10 02:00 -04:00", None, "2027-01-10T06:00:00Z"),
            ("2027-01-10T22:00Z", Some(&berlin), "2027-01-10T22:00:00Z"),
            (
                "2027-01-10 14:00-16:00",
                Some(&berlin),
                "offset that does not exist",
            ),
            ("2027-01-10 22-23", None, "offset that does not exist"),
            ("2027-01-10 02:00-04:00", None, "could be a range"),
            ("2027-01-10 22:00-00:00", Some(&berlin), "could be a range"),
            (
                "2027-01-10 22:00-02:00",
                Some(&berlin),
                "time zone does not have",
            ),
            ("2027-07-01 22:00 CST", None, "could be misread"),
            (
                "2027-07-01T22:00[Asia/Tokyo]",
                Some(&berlin),
                "could be misread",
            ),
            ("01/07/2027 22:00", None, "day or the month"),
        ] {
            let result = local_time(text, zone).map_or_else(|error| error, |it| it.to_string());
            assert!(result.contains(expected), "{text}: {result}");
        }
        assert!(time_zone("EST").is_err());
    }
}
