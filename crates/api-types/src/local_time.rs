//! Reads a time that a person typed, without guessing.

use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Timestamp, civil};

/// Looks up a time zone.
///
/// # Errors
/// Returns the problem and its fix.
pub fn time_zone(name: &str) -> Result<TimeZone, String> {
    // The database has `EST`, but without the summer time that its users expect.
    let is_name = name.len() > 4 || name.eq_ignore_ascii_case("UTC");
    let zone = TimeZone::get(name)
        .ok()
        .filter(|it| is_name && !it.is_unknown());
    zone.ok_or_else(|| {
        format!(
            "`{}` is not the name of one time zone; use a name such as Europe/Berlin or UTC",
            model::text::line(name, 64)
        )
    })
}

/// Reads a timestamp, a date and time in `zone`, or a date. A date begins in `zone`, or else in UTC.
///
/// # Errors
/// Returns why the text does not name exactly one moment, and the fix.
pub fn local_time(text: &str, zone: Option<&TimeZone>) -> Result<Timestamp, String> {
    let fail = |cause: &str| format!("`{}` {cause}", model::text::line(text, 40));
    let text = text.trim().replace(" UTC", "Z");
    if let Ok(time) = text.parse() {
        return Ok(time);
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
