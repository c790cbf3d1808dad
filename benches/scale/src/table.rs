//! Collects figures and prints them as Markdown. Progress goes to standard error.

use std::fmt;
use std::time::Duration;

/// The name of a figure and its target, which is empty if there is none.
pub(crate) type Row = (&'static str, &'static str);

/// A table with one column for each run.
pub(crate) struct Table {
    title: &'static str,
    rows: &'static [Row],
    columns: Vec<Column>,
}

struct Column {
    heading: String,
    cells: Vec<(Row, String)>,
}

impl Table {
    pub(crate) const fn new(title: &'static str, rows: &'static [Row]) -> Self {
        Self {
            title,
            rows,
            columns: Vec::new(),
        }
    }

    pub(crate) fn add_column(&mut self, heading: String) {
        progress(format_args!("{}: {heading}", self.title));
        let cells = Vec::new();
        self.columns.push(Column { heading, cells });
    }

    /// Prints a figure and adds it to the newest column.
    pub(crate) fn set(&mut self, row: Row, figure: String) {
        progress(format_args!("  {}: {figure}", row.0));
        if let Some(column) = self.columns.last_mut() {
            column.cells.push((row, figure));
        }
    }
}

impl Column {
    fn cell(&self, row: Row) -> Option<&str> {
        let cell = self.cells.iter().rfind(|(other, _)| *other == row);
        cell.map(|(_, figure)| figure.as_str())
    }
}

impl fmt::Display for Table {
    /// Writes the rows that have a figure in any column.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.columns.is_empty() {
            return Ok(());
        }
        write!(f, "\n| {} |", self.title)?;
        for column in &self.columns {
            write!(f, " {} |", column.heading)?;
        }
        writeln!(f, " Target |\n|{}", "---|".repeat(self.columns.len() + 2))?;
        for row in self.rows {
            let cells: Vec<_> = self
                .columns
                .iter()
                .map(|column| column.cell(*row))
                .collect();
            if cells.iter().any(Option::is_some) {
                let cells: Vec<&str> = cells.iter().map(|cell| cell.unwrap_or("–")).collect();
                writeln!(f, "| {} | {} | {} |", row.0, cells.join(" | "), row.1)?;
            }
        }
        Ok(())
    }
}

/// Prints a line with the time of day in UTC.
pub(crate) fn progress(text: impl fmt::Display) {
    eprintln!("{} {text}", telemetry::clock::wall().strftime("%T"));
}

/// Announces a phase with the process that it measures, so that a profiler can be attached.
pub(crate) fn phase(name: impl fmt::Display, pid: u32) {
    progress(format_args!("phase {name} (pid {pid})"));
}

/// Formats a duration with a unit that suits its size.
pub(crate) fn time(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    match duration.as_micros() {
        0..100 => format!("{:.1} µs", seconds * 1e6),
        100..1000 => format!("{:.0} µs", seconds * 1e6),
        1000..1_000_000 => format!("{:.1} ms", seconds * 1e3),
        _ => format!("{seconds:.1} s"),
    }
}

/// Formats a size in megabytes of 1,000,000 bytes.
pub(crate) fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

/// Formats a count with separators between the thousands.
pub(crate) fn count(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

/// Formats the median and the 99th percentile, by the nearest-rank method.
pub(crate) fn percentiles(mut samples: Vec<Duration>) -> String {
    if samples.is_empty() {
        return "no samples".to_owned();
    }
    samples.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| samples[(samples.len() * percent).div_ceil(100) - 1]);
    format!("p50 {}, p99 {}", time(p50), time(p99))
}
