//! The period that a monitor's charts and probes cover.

use api_types::incidents::Incident;
use api_types::{DateOrTime, FieldError, Time};
use jiff::{SignedDuration, Timestamp, civil, tz};

/// The name, length and chart step of each period that ends now, in seconds.
pub(super) const LAST: [(&str, i64, u64); 4] = [
    ("1h", 3600, 60),
    ("24h", 86_400, 900),
    ("7d", 7 * 86_400, 3600),
    ("30d", 30 * 86_400, 6 * 3600),
];
/// The time that is shown before and after an incident is half its length, within these limits.
const MARGIN_SECONDS: (i64, i64) = (1800, 86_400);

/// A period of a monitor's page.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Period {
    kind: Kind,
    /// Start of the period.
    pub from: Time,
    /// End of the period, which is not in the future.
    pub to: Time,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Kind {
    /// The name and the step.
    Last(&'static str, u64),
    Incident(u64),
    #[default]
    Custom,
}

fn shifted(time: Time, seconds: i64) -> Time {
    let shifted = time.0.checked_add(SignedDuration::from_secs(seconds));
    shifted.map_or(time, Time)
}

fn invalid(name: &str, detail: &str) -> FieldError {
    FieldError {
        pointer: format!("/{name}"),
        detail: detail.to_owned(),
    }
}

impl Period {
    /// Returns the period of a name such as `7d` that ends at `now`.
    #[must_use]
    pub fn last(name: &str, now: Time) -> Option<Self> {
        let (name, seconds, step) = LAST.into_iter().find(|row| row.0 == name)?;
        Some(Self {
            kind: Kind::Last(name, step),
            from: shifted(now, -seconds),
            to: now,
        })
    }

    /// Returns an incident's period, with some time before and after it for comparison.
    #[must_use]
    pub fn around(incident: &Incident, now: Time) -> Self {
        let (start, end) = (incident.since.min(now), incident.resolved_at.unwrap_or(now));
        let half = (end.0.as_second() - start.0.as_second()) / 2;
        let margin = half.clamp(MARGIN_SECONDS.0, MARGIN_SECONDS.1);
        Self {
            kind: Kind::Incident(incident.id),
            from: shifted(start, -margin),
            to: shifted(end, margin).min(now),
        }
    }

    /// Parses a time, which is in UTC unless it has an offset.
    ///
    /// # Errors
    /// Returns an error about the parameter `name`.
    pub fn time(name: &str, text: &str) -> Result<Time, FieldError> {
        let in_utc = |_| tz::Offset::UTC.to_timestamp(text.parse::<civil::DateTime>()?);
        let time = text.parse::<Timestamp>().or_else(in_utc);
        time.map(Time)
            .map_err(|_| invalid(name, "must be a time such as 2026-11-20T14:00Z"))
    }

    /// Like [`Self::time`], for the end of a period that begins at `from`. See [`DateOrTime::end`].
    ///
    /// # Errors
    /// Returns an error about the parameter `to`.
    pub fn end(from: &str, to: &str) -> Result<Time, FieldError> {
        match to.parse::<DateOrTime>() {
            Ok(to) => Ok(Time(to.end(from.parse().ok(), &tz::TimeZone::UTC))),
            Err(_) => Self::time("to", to),
        }
    }

    /// Parses the ends of a period. A time without an offset is in UTC, and an empty `to` is now.
    ///
    /// # Errors
    /// Returns an error that names the parameter.
    pub fn between(from: &str, to: &str, now: Time) -> Result<Self, FieldError> {
        let start = Self::time("from", from)?.max(Time::default());
        let to = if to.is_empty() {
            now
        } else {
            Self::end(from, to)?
        }
        .min(now);
        if start.0.as_second() >= to.0.as_second() {
            return Err(invalid("from", "must be in the past and earlier than `to`"));
        }
        Ok(Self {
            kind: Kind::Custom,
            from: start,
            to,
        })
    }

    /// Returns the query string that selects this period.
    #[must_use]
    pub fn query(&self) -> String {
        match self.kind {
            Kind::Last(name, _) => format!("range={name}"),
            Kind::Incident(id) => format!("incident={id}"),
            Kind::Custom => format!("from={:.0}&to={:.0}", self.from.0, self.to.0),
        }
    }

    /// Returns the step that suits the charts of a period that ends now. Others use the default.
    #[must_use]
    pub const fn step_seconds(&self) -> Option<u64> {
        match self.kind {
            Kind::Last(_, step) => Some(step),
            Kind::Incident(_) | Kind::Custom => None,
        }
    }

    /// Returns whether the period is named by its length, and moves with the clock.
    #[must_use]
    pub const fn is_rolling(&self) -> bool {
        matches!(self.kind, Kind::Last(..))
    }

    pub(super) fn is_named(&self, other: &str) -> bool {
        matches!(self.kind, Kind::Last(name, _) if name == other)
    }

    pub(super) const fn incident(&self) -> Option<u64> {
        match self.kind {
            Kind::Incident(id) => Some(id),
            Kind::Last(..) | Kind::Custom => None,
        }
    }

    /// Returns the parameter, label and time of each end.
    pub(super) const fn ends(&self) -> [(&'static str, &'static str, Time); 2] {
        [("from", "From", self.from), ("to", "To", self.to)]
    }

    /// Returns words such as `in the last 1h`.
    pub(super) fn words(&self) -> String {
        match self.kind {
            Kind::Last(name, _) => format!("in the last {name}"),
            Kind::Incident(id) => format!("around incident #{id}"),
            Kind::Custom => "in this period".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn custom_period_is_utc_unless_it_has_an_offset() {
        let now = Time("2026-11-20T14:00:00Z".parse().unwrap());
        let query = |from, to| {
            Period::between(from, to, now)
                .map(|period| period.query())
                .map_err(|error| format!("{}:", &error.pointer[1..]))
        };
        let expected = Ok("from=2026-11-20T10:00:00Z&to=2026-11-20T14:00:00Z".to_owned());
        assert_eq!(query("2026-11-20T10:00", ""), expected);
        assert_eq!(query("2026-11-20T15:30+05:30", "2027-01-01"), expected);
        for (from, to, field) in [
            ("", "", "from:"),
            ("2026-11-20T10:00", "noon", "to:"),
            ("2026-11-20T10:00", "2026-11-20T09:00", "from:"),
            ("2026-11-21T10:00", "2026-11-22T09:00", "from:"),
        ] {
            assert!(
                query(from, to).unwrap_err().starts_with(field),
                "{from} {to}"
            );
        }
    }
}
