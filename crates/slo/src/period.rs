//! The result of an SLO over any period.

use std::ops::Range;

use api_types::slos::SloResult;

use crate::past::Past;
use crate::{DAY, HOUR, Level, Objective, Series};

impl Past {
    /// Returns the objective at the `end` of a period, or the `current` one if the period is not over.
    #[must_use]
    pub fn objective_before(&self, end: u64, current: Objective, now: u64) -> Objective {
        match self.terms_before(end) {
            Some(terms) if end <= now => Objective {
                percent: terms.objective,
                ..current
            },
            Some(_) | None => current,
        }
    }

    /// Returns the result of the SLO `name` over a period that is not empty.
    ///
    /// The ends are widened to whole hours. Where only days are retained, an end is moved to the nearest
    /// midnight in UTC, so that adjacent months of any time zone share no day.
    #[must_use]
    pub fn result(
        &self,
        name: &str,
        current: Objective,
        series: &Series,
        time: &Range<u64>,
        now: u64,
    ) -> SloResult {
        let hours_since = self.hours_since(now);
        let nearest_midnight = |at: u64| Level::Day.start(at + DAY / 2).min(hours_since);
        let mut days = nearest_midnight(time.start)..nearest_midnight(time.end);
        if days.is_empty() && time.end <= hours_since {
            let day = Level::Day.start(time.start.midpoint(time.end));
            days = day..day + DAY;
        }

        let mut counts = series.sum(Level::Day, days);
        let first_hour = Level::Hour.start(time.start).max(hours_since);
        let end = time.end.next_multiple_of(HOUR).max(first_hour);
        counts.add_totals(&series.sum(Level::Hour, first_hour..end));

        let objective = self.objective_before(time.end, current, now);
        let figures = objective.figures(&counts, time.end - time.start);
        SloResult {
            name: name.to_owned(),
            objective: objective.percent,
            indicator: figures.indicator,
            met: figures.budget_remaining.map(|left| left >= 0.0),
            estimated: figures.estimated,
        }
    }
}
