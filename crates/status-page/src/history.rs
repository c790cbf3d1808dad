//! Converts changes of state into daily durations and uptime.

use std::collections::BTreeMap;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use crate::State;

const DAY_MS: i64 = 86_400_000;
/// A day is marked as degraded from this duration, at which degradation also opens an incident.
const MIN_DEGRADED: SignedDuration = SignedDuration::from_mins(10);

/// The time from which a source of data, such as a monitor, had a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// When the state began.
    pub at: Timestamp,
    /// The new state.
    pub state: State,
}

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

    pub(crate) fn add(&mut self, state: State, duration: SignedDuration) {
        match state {
            State::Operational => self.operational += duration,
            State::NoData => {}
            State::Maintenance => self.maintenance += duration,
            State::Degraded => self.degraded += duration,
            State::PartialOutage => self.partial_outage += duration,
            State::Outage => self.outage += duration,
        }
    }
}

/// Returns the last `count` days up to `now`, oldest first.
///
/// Each source lists its changes oldest first, and has no data before the first. At every moment,
/// the worst state among the sources that have data applies, so overlapping outages count once.
#[must_use]
pub fn days(sources: &[&[Change]], now: Timestamp, count: usize) -> Vec<Day> {
    let end = now.as_millisecond();
    let first = end.div_euclid(DAY_MS) + 1 - i64::try_from(count).unwrap_or(0);
    let day = |number: i64| {
        let start = Timestamp::from_millisecond(number * DAY_MS).unwrap_or_default();
        Day {
            date: TimeZone::UTC.to_datetime(start).date(),
            ..Day::default()
        }
    };
    let mut days: Vec<Day> = (first..).take(count).map(day).collect();

    let mut events = Vec::new();
    for (source, changes) in sources.iter().enumerate() {
        // A clock that was set back must not reorder a source's changes.
        let mut at = first * DAY_MS;
        for change in *changes {
            at = at.max(change.at.as_millisecond()).min(end);
            events.push((at, source, change.state));
        }
    }
    events.sort_by_key(|(at, ..)| *at);

    let mut states = vec![State::NoData; sources.len()];
    // The number of sources in each state.
    let mut counts = BTreeMap::from([(State::NoData, sources.len())]);
    let ends = events.iter().skip(1).map(|(at, ..)| *at).chain([end]);
    for (&(mut from, source, state), until) in events.iter().zip(ends) {
        let previous = std::mem::replace(&mut states[source], state);
        *counts.entry(state).or_default() += 1;
        *counts.entry(previous).or_default() -= 1;
        let present = counts.iter().filter(|(_, count)| **count > 0);
        let present = present.map(|(state, _)| *state);
        let worst = State::worst(present.filter(|state| *state != State::NoData));
        while from < until {
            let number = from.div_euclid(DAY_MS);
            let stop = until.min((number + 1) * DAY_MS);
            let index = usize::try_from(number - first).ok();
            if let Some(day) = index.and_then(|index| days.get_mut(index)) {
                day.add(worst, SignedDuration::from_millis(stop - from));
            }
            from = stop;
        }
    }
    days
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

/// Returns the percentage of time without an outage, or `None` if nothing was measured. Maintenance
/// and time without data are excluded. The result is rounded down to two decimals, so any outage
/// makes it less than 100.
pub fn uptime<'a>(days: impl IntoIterator<Item = &'a Day>) -> Option<f64> {
    let (mut measured, mut outage) = (0, 0);
    for day in days {
        measured += day.measured().as_millis();
        outage += day.outage.as_millis();
    }
    let hundredths = ((measured - outage) * 10_000).checked_div(measured)?;
    Some(f64::from(i32::try_from(hundredths).ok()?) / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(time: &str) -> Timestamp {
        format!("2026-03-{time}:00Z").parse().unwrap()
    }

    fn changes<const N: usize>(list: [(&str, State); N]) -> [Change; N] {
        list.map(|(time, state)| Change {
            at: at(time),
            state,
        })
    }

    fn states(days: &[Day]) -> Vec<State> {
        days.iter().map(Day::state).collect()
    }

    #[test]
    fn days_before_the_first_change_have_no_data() {
        let source = changes([("09T12:00", State::Operational)]);
        let days = days(&[&source], at("10T06:00"), 3);
        assert_eq!(
            states(&days),
            [State::NoData, State::Operational, State::Operational]
        );
        assert_eq!(days[0].date.to_string(), "2026-03-08");
        assert_eq!(uptime(&days), Some(100.0));
        assert_eq!(uptime(&days[..1]), None);
    }

    #[test]
    fn overlapping_outages_count_once_and_split_at_midnight() {
        let (up, down) = (State::Operational, State::Outage);
        let a = changes([("01T00:00", up), ("09T23:00", down), ("10T01:00", up)]);
        let b = changes([("10T00:30", down), ("10T02:00", State::NoData)]);
        let days = days(&[&a, &b], at("10T06:00"), 2);
        let hours: Vec<i64> = days.iter().map(|day| day.outage.as_hours()).collect();
        assert_eq!(hours, [1, 2]);
        // 3 of 30 hours.
        assert_eq!(uptime(&days), Some(90.0));
    }

    #[test]
    fn uptime_excludes_maintenance_and_gaps() {
        let source = changes([
            ("10T00:00", State::Operational),
            ("10T02:00", State::Maintenance),
            ("10T05:00", State::NoData),
            ("10T09:00", State::Outage),
        ]);
        assert_eq!(uptime(&days(&[&source], at("10T10:00"), 1)), Some(66.66));
    }

    #[test]
    fn short_outage_is_not_rounded_away() {
        let (up, down) = (State::Operational, State::Outage);
        let source = changes([("01T00:00", up), ("05T00:00", down), ("05T00:01", up)]);
        assert_eq!(uptime(&days(&[&source], at("31T00:00"), 90)), Some(99.99));
    }

    #[test]
    fn changes_from_a_clock_that_was_set_back_stay_in_order() {
        let source = changes([
            ("10T05:00", State::Outage),
            ("10T04:00", State::Operational),
            ("12T00:00", State::Outage),
        ]);
        assert_eq!(
            states(&days(&[&source], at("10T06:00"), 1)),
            [State::Operational]
        );
    }
}
