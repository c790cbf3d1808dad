//! The ends of a period, as people give them.

use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

/// A date such as `2026-12-24`, or an RFC 3339 timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DateOrTime {
    /// A day, whose times depend on a time zone.
    Date(Date),
    /// An exact time.
    Time(Timestamp),
}

impl DateOrTime {
    /// Returns the time, or when the date begins in `zone`.
    #[must_use]
    pub fn start(self, zone: &TimeZone) -> Timestamp {
        match self {
            Self::Date(date) => zone.to_timestamp(date.into()).unwrap_or(Timestamp::MAX),
            Self::Time(time) => time,
        }
    }

    /// Returns the end of the period from `start` to this. A date that is both ends means that whole
    /// day. Otherwise the period ends when the date begins.
    #[must_use]
    pub fn end(self, start: Option<Self>, zone: &TimeZone) -> Timestamp {
        match self {
            Self::Date(date) if start == Some(self) => {
                Self::Date(date.tomorrow().unwrap_or(date)).start(zone)
            }
            Self::Date(_) | Self::Time(_) => self.start(zone),
        }
    }
}

impl FromStr for DateOrTime {
    type Err = jiff::Error;

    fn from_str(text: &str) -> Result<Self, jiff::Error> {
        // `Date` would also accept a time of day without a zone, and drop it.
        match format!("{text}T00:00:00Z").parse() {
            Ok(midnight) => Ok(Self::Date(TimeZone::UTC.to_datetime(midnight).date())),
            Err(_) => text.parse().map(Self::Time),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Berlin's 28 March 2027 has 23 hours.
    #[test]
    fn only_a_date_that_is_both_ends_means_the_whole_day() {
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        for (start, end, expected) in [
            ("2027-03-28", "2027-03-28", "2027-03-28T22:00:00Z"),
            ("2027-03-01", "2027-03-28", "2027-03-27T23:00:00Z"),
            (
                "2027-03-28T00:00Z",
                "2027-03-28T00:00Z",
                "2027-03-28T00:00:00Z",
            ),
        ] {
            let end: DateOrTime = end.parse().unwrap();
            assert_eq!(end.end(start.parse().ok(), &berlin).to_string(), expected);
        }
        assert!("2027-03-28T10:00".parse::<DateOrTime>().is_err());
    }
}
