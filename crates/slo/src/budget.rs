//! The indicator and the error budget, in which each probe weighs as much as its interval.

use api_types::Time;
use api_types::slos::{BudgetPoint, SloFigures};

use crate::{Counts, DAY, HOUR, Level, MINUTE, Series};

/// Time between two points of a burn-down series, in seconds.
const BURN_DOWN_STEP: u64 = 6 * HOUR;

/// The share of probes that must be good within a rolling window.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Objective {
    /// The objective in percent, above 0 and below 100.
    pub percent: f64,
    /// Length of the window, in days.
    pub window_days: u32,
}

impl Objective {
    /// Returns the figures of the rolling window that ends at `now`.
    #[must_use]
    pub fn window(self, series: &Series, now: u64) -> SloFigures {
        let length = self.window_seconds();
        self.figures(&series.last(length, now), length)
    }

    /// Returns how the budget of the window was spent, from its first counted probe to `now`. The
    /// last point is the budget that is left. Returns no points if there is no data.
    #[must_use]
    pub fn burn_down(self, series: &Series, now: u64) -> Vec<BudgetPoint> {
        let length = self.window_seconds();
        let total = series.last(length, now).weights.total();
        let oldest = Level::Hour.start(now.saturating_sub(length));
        let mut hours = series.range(Level::Hour, oldest..now + 1);
        let Some((first, _)) = hours.find(|(_, counts)| counts.total() > 0) else {
            return Vec::new();
        };
        let step = if now - first > 5 * DAY {
            BURN_DOWN_STEP
        } else {
            HOUR
        };
        let point = |at: u64, bad| BudgetPoint {
            at: Time::from_unix_ms(at.min(now) * 1000),
            budget_remaining: round(1.0 - self.burn_rate(bad, total).unwrap_or_default()),
        };
        let mut points = vec![point(first, 0)];
        let (mut start, mut bad) = (first, 0);
        while start <= now {
            let end = (start + step).min(now + 1);
            bad += series.sum(Level::Hour, start..end).weights.bad;
            points.push(point(end, bad));
            start = end;
        }
        points
    }

    /// Returns the figures of a period of `length` seconds.
    pub(crate) fn figures(self, counts: &Counts, length: u64) -> SloFigures {
        let weights = counts.weights;
        let total = weights.total();
        let budget_minutes = (length / MINUTE) as f64 * self.allowed_share();
        // A short sample says nothing about the rest of the period.
        let measured_budget = counts.measured.min(length / MINUTE) as f64 * self.allowed_share();
        let annotated = (counts.annotated * MINUTE).min(length) as f64 / length as f64;
        let remaining = self.burn_rate(weights.bad, total).map(|rate| 1.0 - rate);
        SloFigures {
            total: counts.total(),
            good: counts.good,
            failed: counts.failed,
            slow: counts.slow,
            indicator: (total > 0).then(|| round(100.0 * weights.good as f64 / total as f64)),
            budget_remaining: remaining.map(round),
            budget_minutes: round(budget_minutes),
            budget_remaining_minutes: remaining.map(|share| round(share * measured_budget)),
            annotated_percent: (annotated > 0.0).then(|| round(100.0 * annotated)),
            excluded: counts.excluded,
            estimated: counts.is_estimated,
        }
    }

    /// Returns the share of bad probes divided by the allowed share, or `None` if `total` is 0.
    pub(crate) fn burn_rate(self, bad: u64, total: u64) -> Option<f64> {
        (total > 0).then(|| round(bad as f64 / total as f64 / self.allowed_share()))
    }

    /// Returns the share of probes that may be bad.
    fn allowed_share(self) -> f64 {
        round(100.0 - self.percent) / 100.0
    }

    fn window_seconds(self) -> u64 {
        u64::from(self.window_days) * DAY
    }
}

/// Rounds to nine decimal places, so that a budget that is spent exactly is 0.
fn round(value: f64) -> f64 {
    // Adding 0 turns -0 into 0.
    (value * 1e9).round() / 1e9 + 0.0
}
