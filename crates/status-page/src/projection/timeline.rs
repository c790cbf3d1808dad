//! One monitor's public states, for periods other than a page's days.

use std::ops::Range;

use api_types::Time;
use api_types::internal::{Availability, Outage, observed_percent};
use jiff::SignedDuration;
use verdict::Ms;

use super::{Gaps, Log, days, log};
use crate::{Day, State, uptime};

/// A monitor's states, oldest first. Neighbours differ.
#[derive(Debug)]
pub struct Timeline(Vec<(Range<Ms>, State)>);

impl Timeline {
    /// Returns the states that a status page would show up to `now`.
    #[must_use]
    pub fn new(log: &Log, gaps: &Gaps, now: Ms) -> Self {
        let changes = days::timeline(log, None, gaps, now);
        let ends = changes
            .iter()
            .skip(1)
            .map(|(at, _)| now.min(*at))
            .chain([now]);

        let mut spans: Vec<(Range<Ms>, State)> = Vec::new();
        for ((start, service), end) in changes
            .iter()
            .zip(ends)
            .filter(|((start, _), end)| start < end)
        {
            let state = log::state(*service);
            match spans.last_mut() {
                Some((span, last)) if *last == state => span.end = end,
                Some(_) | None => spans.push((*start..end, state)),
            }
        }
        Self(spans)
    }

    fn within(&self, period: &Range<Ms>) -> impl Iterator<Item = (Range<Ms>, State)> {
        self.0
            .iter()
            .map(|(span, state)| {
                (
                    span.start.max(period.start)..span.end.min(period.end),
                    *state,
                )
            })
            .filter(|(span, _)| !span.is_empty())
    }

    /// Returns the figures of a period.
    #[must_use]
    pub fn availability(&self, period: &Range<Ms>) -> Availability {
        let mut total = Day::default();
        for (span, state) in self.within(period) {
            total.add(
                state,
                SignedDuration::from_millis((span.end - span.start).cast_signed()),
            );
        }

        let ms = |duration: SignedDuration| Ms::try_from(duration.as_millis()).unwrap_or(0);
        let length = period.end.saturating_sub(period.start);
        let known = ms(total.measured() + total.maintenance);
        Availability {
            uptime_percent: uptime([&total]),
            observed_percent: observed_percent(known, length),
            outage_seconds: ms(total.outage) / 1000,
            partial_outage_seconds: ms(total.partial_outage) / 1000,
            maintenance_seconds: ms(total.maintenance) / 1000,
            unobserved_seconds: (length - known) / 1000,
        }
    }

    /// Returns the full and partial outages in a period.
    #[must_use]
    pub fn outages(&self, period: &Range<Ms>) -> Vec<Outage> {
        self.within(period)
            .filter(|(_, state)| matches!(state, State::Outage | State::PartialOutage))
            .map(|(span, state)| Outage {
                from: Time::from_unix_ms(span.start),
                to: Time::from_unix_ms(span.end),
                is_partial: state == State::PartialOutage,
            })
            .collect()
    }
}
