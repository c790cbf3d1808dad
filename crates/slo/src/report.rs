//! The monthly report and its CSV form.

use std::fmt;
use std::str::FromStr;

use api_types::slos::{SloDay, SloExclusions, SloFigures, SloReport, SloStatus};
use jiff::civil::Date;
use jiff::tz::Offset;

use crate::{DAY, Level, Objective, Series};

/// A calendar month in UTC, written as `YYYY-MM`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month {
    first_day: Date,
}

impl Month {
    /// Returns the month that contains a time.
    #[must_use]
    pub fn containing(at: u64) -> Self {
        let at = jiff::Timestamp::from_second(at.cast_signed()).unwrap_or_default();
        Self {
            first_day: Offset::UTC.to_datetime(at).date().first_of_month(),
        }
    }

    /// Returns the month's start and end, in seconds since the Unix epoch.
    #[must_use]
    pub fn seconds(self) -> std::ops::Range<u64> {
        self.start()..self.start() + u64::from(self.first_day.days_in_month().unsigned_abs()) * DAY
    }

    fn start(self) -> u64 {
        let since_epoch = self.first_day.duration_since(Date::constant(1970, 1, 1));
        since_epoch.as_secs().unsigned_abs()
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.first_day.strftime("%Y-%m").fmt(f)
    }
}

/// The error for text that is not a month.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InvalidMonth;

impl fmt::Display for InvalidMonth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("is not a month; use YYYY-MM, such as 2026-11")
    }
}

impl std::error::Error for InvalidMonth {}

impl FromStr for Month {
    type Err = InvalidMonth;

    fn from_str(text: &str) -> Result<Self, InvalidMonth> {
        let first_day: Date = format!("{text}-01").parse().map_err(|_| InvalidMonth)?;
        let month = Self { first_day };
        let is_valid = first_day.year() >= 1970 && month.to_string() == text;
        is_valid.then_some(month).ok_or(InvalidMonth)
    }
}

impl Objective {
    /// Returns the report for a month, with a row for each day that has begun by `now`.
    #[must_use]
    pub fn report(self, series: &Series, month: Month, now: u64) -> SloReport {
        let day_count = u64::from(month.first_day.days_in_month().unsigned_abs());
        let (start, length) = (month.start(), day_count * DAY);
        let starts = (0..day_count).map(|index| (index + 1, start + index * DAY));
        let begun = starts.take_while(|(_, start)| *start <= now);
        let days = begun.map(|(number, start)| SloDay {
            date: format!("{month}-{number:02}"),
            figures: self.figures(&series.sum(Level::Day, start..start + DAY), DAY),
        });
        SloReport {
            month: month.to_string(),
            objective: Some(self.percent),
            complete: now >= start + length,
            figures: self.figures(&series.sum(Level::Day, start..start + length), length),
            days: days.collect(),
        }
    }
}

/// The columns before those of the exclusions.
const COLUMNS: [&str; 10] = [
    "slo",
    "date",
    "objective",
    "indicator",
    "total",
    "good",
    "failed",
    "slow",
    "budget_remaining",
    "budget_remaining_minutes",
];

/// The index of the column `estimated`. It follows the columns of release 0.10.0, so that further
/// causes of exclusion can be appended.
const ESTIMATED_COLUMN: usize = 16;

/// Returns the report in `status` as CSV: a header, a row for each day, and a row with the date
/// `total` for the month. A figure without data is an empty cell.
#[must_use]
pub fn to_csv(status: &SloStatus) -> String {
    let causes = SloExclusions::default().by_cause();
    let mut header: Vec<String> = COLUMNS.map(str::to_owned).into();
    header.extend(causes.map(|(cause, _)| format!("excluded_{cause}")));
    header.insert(ESTIMATED_COLUMN, "estimated".to_owned());
    let mut rows = vec![header];
    if let Some(report) = &status.report {
        let days = report.days.iter();
        rows.extend(days.map(|day| row(status, &day.date, &day.figures)));
        rows.push(row(status, "total", &report.figures));
    }
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        // The rows have equal lengths and are written to memory, so this cannot fail.
        let _ = writer.write_record(row);
    }
    String::from_utf8_lossy(&writer.into_inner().unwrap_or_default()).into_owned()
}

fn row(status: &SloStatus, date: &str, figures: &SloFigures) -> Vec<String> {
    let number = |value: Option<f64>| value.map(|value| value.to_string()).unwrap_or_default();
    let mut cells = vec![
        text_cell(&status.name),
        text_cell(date),
        status.report_objective().to_string(),
        number(figures.indicator),
        figures.total.to_string(),
        figures.good.to_string(),
        figures.failed.to_string(),
        figures.slow.to_string(),
        number(figures.budget_remaining),
        number(figures.budget_remaining_minutes),
    ];
    let excluded = figures.excluded.by_cause();
    cells.extend(excluded.map(|(_, count)| count.to_string()));
    cells.insert(ESTIMATED_COLUMN, figures.estimated.to_string());
    cells
}

/// Prefixes an apostrophe to text that a spreadsheet would evaluate as a formula.
fn text_cell(text: &str) -> String {
    if text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        format!("'{text}")
    } else {
        text.to_owned()
    }
}
