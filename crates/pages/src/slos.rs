//! The list of SLOs and the page of one SLO.

use api_types::slos::{BurnAlert, SloExclusions, SloFigures, SloReport, SloStatus};
use api_types::{is_partly_observed, observed_words};
use askama::Template;
use jiff::ToSpan as _;
use jiff::civil::Date;
use jiff::tz::Offset;

use crate::charts::{Chart, Trend};
use crate::format::{Moment as _, Number as _, Text as _};
use crate::state::{State, Stateful, Tone};
use crate::{Frame, Notice};

/// An SLO is shown as burning from this burn rate over 1 hour, even if no alert is firing.
const HIGH_BURN_RATE: f64 = 6.0;

/// The budget is shown as time only if the data spans this share of the period, because it is
/// compared with the budget of the whole period.
const MIN_COVERAGE: f64 = 0.9;

/// From this many bad probes, a small sample is judged too. A burn-rate alert needs as many.
const MIN_BAD_PROBES: u64 = 6;

/// Returns the number of probes among which the objective allows one bad probe.
fn needed_probes(slo: &SloStatus) -> u64 {
    (100.0 / (100.0 - slo.objective)).round() as u64
}

/// Returns whether one bad probe would spend the whole budget, and only a few are bad.
fn is_small_sample(slo: &SloStatus, figures: &SloFigures) -> bool {
    figures.budget_remaining.is_some()
        && figures.total < needed_probes(slo)
        && figures.failed + figures.slow < MIN_BAD_PROBES
}

/// Returns whether the rolling window has too few probes to tell if the objective is met.
pub(crate) fn has_too_few_probes(slo: &SloStatus) -> bool {
    slo.alerts.is_empty() && is_small_sample(slo, &slo.figures)
}

/// Returns the state of a day or a month in an SLO's report.
fn period_state(slo: &SloStatus, figures: &SloFigures) -> State {
    let has_same_objective = slo.report_objective().total_cmp(&slo.objective).is_eq();
    if has_same_objective && has_too_few_probes(slo) && is_small_sample(slo, figures) {
        slo.shown()
    } else {
        figures.shown()
    }
}

impl Stateful for SloFigures {
    fn shown(&self) -> State {
        match self.budget_remaining {
            None => Tone::Unknown.named("No data"),
            Some(..0.0) => Tone::Down.named("Missed"),
            Some(_) => match self.observed_percent() {
                Some(percent) if is_partly_observed(percent) => {
                    Tone::Unknown.named(observed_words(percent).capitalized())
                }
                Some(_) => Tone::Up.named("Met"),
                None => Tone::Degraded.named("Budget spent"),
            },
        }
    }
}

impl Stateful for SloStatus {
    fn shown(&self) -> State {
        let is_burning = self
            .burn_rate("1h")
            .is_some_and(|rate| rate >= HIGH_BURN_RATE);
        match self.figures.budget_remaining {
            None => Tone::Unknown.named("No data"),
            Some(_) if has_too_few_probes(self) => Tone::Unknown.named("Too few probes"),
            Some(..=0.0) => Tone::Down.named("Budget spent"),
            Some(_) if self.alerts.iter().any(|alert| alert.critical) => {
                Tone::Down.named("Burning fast")
            }
            Some(_) if is_burning || !self.alerts.is_empty() => Tone::Warn.named("Burning"),
            Some(..0.25) => Tone::Degraded.named("Budget low"),
            Some(_) => Tone::Up.named("On track"),
        }
    }
}

/// Formats the share of the error budget that is left, or says why there is no such figure.
fn share_left(slo: &SloStatus) -> String {
    let figures = &slo.figures;
    if has_too_few_probes(slo) {
        "Too early".to_owned()
    } else if figures.is_exhausted() {
        "Spent".to_owned()
    } else {
        figures.budget_remaining.share()
    }
}

/// Describes how much of the rolling window was observed.
fn window_coverage(slo: &SloStatus) -> String {
    slo.figures
        .observed_percent()
        .map(observed_words)
        .unwrap_or_default()
}

/// Describes the budget of the rolling window. The burn-down starts in the first hour with data.
fn window_budget(slo: &SloStatus) -> String {
    let seconds = slo
        .burn_down
        .first()
        .map_or(0, |first| slo.as_of.0.as_second() - first.at.0.as_second());
    let coverage = seconds as f64 / (f64::from(slo.window_days) * 86_400.0);
    budget(&slo.figures, coverage >= MIN_COVERAGE)
}

/// Describes the budget of a report's month.
fn month_budget(report: &SloReport) -> String {
    let days = report.days.iter().filter(|day| day.figures.total > 0);
    let coverage = days.count() as f64 / report.days.len() as f64;
    budget(&report.figures, report.complete && coverage >= MIN_COVERAGE)
}

/// Describes the error budget as time, such as `26m of 43m left`. Returns the number of bad probes
/// instead if the data does not cover the period.
fn budget(figures: &SloFigures, is_covered: bool) -> String {
    let time = |minutes: f64| (minutes.abs() * 60.0).duration();
    match figures.budget_remaining_minutes {
        None if figures.total > 0 => "no current data".to_owned(),
        None => "no probes counted".to_owned(),
        Some(_) if !is_covered => {
            let bad = figures.failed + figures.slow;
            format!("{} bad of {}", bad.grouped(), figures.total.of("probe"))
        }
        Some(left @ ..0.0) => format!("{} over budget", time(left)),
        Some(left) => format!("{} of {} left", time(left), time(figures.budget_minutes)),
    }
}

fn burn_down(slo: &SloStatus) -> Option<Chart> {
    slo.figures.budget_remaining?;
    let points = slo
        .burn_down
        .iter()
        .map(|point| (point.at, point.budget_remaining));
    Chart::burn_down(&points.collect::<Vec<_>>())
}

fn trend(slo: &SloStatus) -> Option<Trend> {
    burn_down(slo).map(Trend)
}

fn severity(alert: &BurnAlert) -> State {
    if alert.critical {
        Tone::Down.named("Critical")
    } else {
        Tone::Warn.named("Warning")
    }
}

/// `GET /ui/slos`.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "slos.html")]
pub struct SlosPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The SLOs. Those that have a `burn_down` get a small chart. They need no `report`.
    pub slos: &'a [SloStatus],
}

impl SlosPage<'_> {
    fn sorted(&self) -> Vec<&SloStatus> {
        let mut slos: Vec<_> = self.slos.iter().collect();
        slos.sort_by_key(|slo| slo.tone());
        slos
    }
}

/// `GET /ui/slos/{name}?month=YYYY-MM`. It links to `GET /ui/slos/{name}/report.csv?month=YYYY-MM`,
/// and the list links to the same URL without a month.
#[derive(Debug, Clone, Copy, Template)]
#[template(path = "slo.html")]
pub struct SloPage<'a> {
    /// The session.
    pub frame: Frame<'a>,
    /// The SLO, with `burn_down` and `report`.
    pub slo: &'a SloStatus,
    /// The names of those monitors.
    pub login_only: &'a [String],
}

impl SloPage<'_> {
    /// Returns each cause of exclusion with its counts in the window and in the report's month.
    fn exclusions(&self) -> [(&'static str, u64, Option<u64>); 8] {
        let row = |cause, count: fn(&SloExclusions) -> u64| {
            let month = self
                .slo
                .report
                .as_ref()
                .map(|report| count(&report.figures.excluded));
            (cause, count(&self.slo.figures.excluded), month)
        };
        [
            row("Maintenance", |all| all.maintenance),
            row("False alarms", |all| all.false_alarm),
            row("Regional network faults", |all| all.regional),
            row("Access denied or rate limited", |all| all.blocked),
            row("Agent had no vote", |all| all.no_vote),
            row("Inconclusive probes", |all| all.inconclusive),
            row("Mesh anomalies", |all| all.mesh_anomaly),
            row("Total", SloExclusions::total),
        ]
    }

    /// Formats the month that is `offset` months after the report's. Returns `None` for a month in
    /// the future.
    fn month(&self, offset: i32, pattern: &str) -> Option<String> {
        let first: Date = format!("{}-01", self.slo.report.as_ref()?.month)
            .parse()
            .ok()?;
        let first = first.checked_add(offset.months()).ok()?;
        let today = Offset::UTC.to_datetime(self.frame.now.0).date();
        (first <= today).then(|| first.strftime(pattern).to_string())
    }

    /// Returns the length of a burn rate's bar, which is full for the highest rate or for 2×.
    fn relative(&self, rate: &Option<f64>) -> Option<f64> {
        let rates = self.slo.burn_rates.iter().filter_map(|burn| burn.rate);
        Some((*rate)? / rates.fold(2.0, f64::max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_observed_month_is_met() {
        for (minutes, is_met) in [(43.2, true), (2.88, false)] {
            let figures = SloFigures {
                total: 100,
                budget_minutes: 43.2,
                budget_remaining: Some(1.0),
                budget_remaining_minutes: Some(minutes),
                ..SloFigures::default()
            };

            assert_eq!(matches!(figures.shown().tone, Tone::Up), is_met);
        }
    }
}
