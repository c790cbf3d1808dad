//! The daily durations of states, and the uptime that follows from them.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use crate::State;

/// A day is marked as degraded from this duration, at which degradation also opens an incident.
const MIN_DEGRADED: SignedDuration = SignedDuration::from_mins(10);

/// The time that a component spent in each state on one day in UTC. The rest has no data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Day {
    /// The day.
    pub date: Date,
    /// Time in [`State::Operational`].
    pub operational: SignedDuration,
    /// Time in [`State::Maintenance`].
    pub maintenance: SignedDuration,
    /// Time in [`State::Degraded`].
    pub degraded: SignedDuration,
    /// Time in [`State::PartialOutage`].
    pub partial_outage: SignedDuration,
    /// Time in [`State::Outage`].
    pub outage: SignedDuration,
    /// What uptime loses outside outages, because some requests failed.
    pub lost: SignedDuration,
}

impl Day {
    /// Returns the state of the day's bar.
    #[must_use]
    pub fn state(&self) -> State {
        if self.outage.is_positive() {
            State::Outage
        } else if self.partial_outage.is_positive() {
            State::PartialOutage
        } else if self.degraded >= MIN_DEGRADED {
            State::Degraded
        } else if self.maintenance.is_positive() {
            State::Maintenance
        } else if self.measured().is_positive() {
            State::Operational
        } else {
            State::NoData
        }
    }

    /// Returns the time that counts towards uptime.
    pub(crate) fn measured(&self) -> SignedDuration {
        self.operational + self.degraded + self.partial_outage + self.outage
    }
}

/// Returns the percentage of the time from the first of `days` to `now` whose state is known,
/// rounded down to two decimals.
#[must_use]
pub fn observed(days: &[Day], now: Timestamp) -> f64 {
    let known: SignedDuration = days
        .iter()
        .map(|day| day.measured() + day.maintenance)
        .sum();
    let elapsed = days.first().map_or(0, |first| {
        TimeZone::UTC
            .to_datetime(now)
            .duration_since(first.date.into())
            .as_millis()
    });
    let hundredths = (known.as_millis() * 10_000)
        .checked_div(elapsed)
        .unwrap_or(0);
    f64::from(i32::try_from(hundredths.min(10_000)).unwrap_or(0)) / 100.0
}

/// Returns the percentage of time in which users were served, or `None` if nothing was measured. Maintenance
/// and time without data are excluded. The result is rounded down to two decimals, so any outage
/// makes it less than 100.
pub fn uptime<'a>(days: impl IntoIterator<Item = &'a Day>) -> Option<f64> {
    let (mut measured, mut outage) = (0, 0);
    for day in days {
        measured += day.measured().as_millis();
        outage += (day.outage + day.lost).as_millis();
    }
    let hundredths = ((measured - outage) * 10_000).checked_div(measured)?;
    Some(f64::from(i32::try_from(hundredths).ok()?) / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(operational: i64, outage: i64, lost: i64) -> Day {
        Day {
            operational: SignedDuration::from_mins(operational),
            outage: SignedDuration::from_mins(outage),
            lost: SignedDuration::from_mins(lost),
            maintenance: SignedDuration::from_hours(3),
            ..Day::default()
        }
    }

    #[test]
    fn uptime_excludes_maintenance_and_loses_the_share_of_failed_requests() {
        assert_eq!(uptime(&[day(120, 60, 0)]), Some(66.66));
        assert_eq!(uptime(&[day(50, 0, 5), day(40, 10, 0)]), Some(85.0));
        assert_eq!(uptime(&[day(0, 0, 0)]), None);
    }

    #[test]
    fn short_outage_is_not_rounded_away() {
        assert_eq!(uptime(&[day(43_200, 1, 0)]), Some(99.99));
    }
}
