//! Parses the `--since` and `--until` options.

use std::str::FromStr;

use api_types::DateOrTime;
use input::duration::DurationError;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, civil};

/// A point in time, given as an age (`90m`, `1d12h`), a date (`2026-12-24`, which starts at 00:00
/// UTC) or a timestamp (`2026-12-24T22:00:00Z`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeArg {
    Ago(SignedDuration),
    At(DateOrTime),
}

/// The text is not a point in time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TimeArgError {
    #[error(
        "`{0}` is not a valid time; use an age such as 90m, 24h or 7d, a date such as 2026-12-24, \
         or a timestamp such as 2026-12-24T22:00:00Z"
    )]
    Malformed(String),
    /// The user may mean local time or UTC.
    #[error("`{0}` has no time zone; add Z for UTC, or an offset such as +01:00")]
    NoZone(String),
}

impl TimeArg {
    /// Converts the value to a timestamp relative to `now`. An age that is out of range gives the
    /// Unix epoch.
    pub(crate) fn resolve(self, now: Timestamp) -> Timestamp {
        self.absolute(now).start(&TimeZone::UTC)
    }

    /// Returns the ends of a period, whose dates are in `zone`. See [`DateOrTime::end`].
    pub(crate) fn period(
        since: Option<Self>,
        until: Option<Self>,
        now: Timestamp,
        zone: &TimeZone,
    ) -> (Option<Timestamp>, Option<Timestamp>) {
        let since = since.map(|since| since.absolute(now));
        let until = until.map(|until| until.absolute(now).end(since, zone));
        (since.map(|since| since.start(zone)), until)
    }

    fn absolute(self, now: Timestamp) -> DateOrTime {
        match self {
            Self::Ago(age) => {
                DateOrTime::Time(now.checked_sub(age).unwrap_or(Timestamp::UNIX_EPOCH))
            }
            Self::At(at) => at,
        }
    }
}

impl FromStr for TimeArg {
    type Err = TimeArgError;

    fn from_str(text: &str) -> Result<Self, TimeArgError> {
        match input::duration::parse(text) {
            Ok(age) => Ok(Self::Ago(age.try_into().unwrap_or(SignedDuration::MAX))),
            Err(DurationError::TooLarge) => Err(TimeArgError::Malformed(shown(text))),
            Err(_) => absolute(text).map(Self::At),
        }
    }
}

fn absolute(text: &str) -> Result<DateOrTime, TimeArgError> {
    let text = input::text::trim(text);
    if let Ok(time) = text.parse() {
        return Ok(time);
    }
    Err(match text.parse::<civil::DateTime>() {
        Ok(_) => TimeArgError::NoZone(shown(text)),
        Err(_) => TimeArgError::Malformed(shown(text)),
    })
}

fn shown(text: &str) -> String {
    model::text::line(text, 40)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ages_and_timestamps() {
        let now: Timestamp = "2026-12-24T22:00:00Z".parse().unwrap();
        let table = [
            ("90m", "2026-12-24T20:30:00Z"),
            ("7d", "2026-12-17T22:00:00Z"),
            ("1d12h", "2026-12-23T10:00:00Z"),
            ("0d", "2026-12-24T22:00:00Z"),
            ("2026-12-01", "2026-12-01T00:00:00Z"),
            ("2026-12-01 10:00Z\u{a0}", "2026-12-01T10:00:00Z"),
            ("2w", "2026-12-10T22:00:00Z"),
            ("2026-01-01T00:00:00+01:00", "2025-12-31T23:00:00Z"),
            ("9000000000000d", "1970-01-01T00:00:00Z"),
        ];
        for (text, expected) in table {
            let when: TimeArg = text.parse().unwrap();
            assert_eq!(when.resolve(now).to_string(), expected, "{text}");
        }
        for text in [
            "",
            "7",
            "d",
            "01/02/2026",
            "2026-02-30",
            "yesterday",
            "99999999999999999999d",
            "-1d",
        ] {
            let error = text.parse::<TimeArg>().unwrap_err().to_string();
            assert!(
                error.contains("is not a valid time; use an age such as 90m"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_time_of_day_needs_a_zone() {
        let error = absolute("2026-12-01 10:00").unwrap_err().to_string();
        assert!(error.contains("has no time zone; add Z"), "{error}");
    }

    #[test]
    fn one_date_as_both_ends_is_that_day() {
        let day = "2027-03-12".parse().ok();
        let ends = TimeArg::period(day, day, Timestamp::MAX, &TimeZone::UTC);
        let expected = ["2027-03-12T00:00Z", "2027-03-13T00:00Z"].map(|text| text.parse().ok());
        assert_eq!(ends, expected.into());
    }
}
