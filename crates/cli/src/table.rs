//! Formats API responses as terminal text and aligned tables.

mod fit;

use std::fmt::Display;

use api_types::Time;

use crate::style::terminal_width;

/// Formats a value as one escaped line of at most 200 characters.
pub(crate) fn text(value: impl Display) -> String {
    model::text::line(&value.to_string(), 200)
}

/// Like [`text`], but returns `-` for a missing value.
pub(crate) fn optional(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), text)
}

/// Formats an explanation or a warning as one escaped line of at most 1,000 characters.
pub(crate) fn prose(text: &str) -> String {
    model::text::line(text, 1000)
}

/// Formats each item with [`text`] and joins the results.
pub(crate) fn join(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    let items: Vec<String> = items.into_iter().map(text).collect();
    items.join(separator)
}

/// Formats a timestamp without fractional seconds.
pub(crate) fn seconds(time: Time) -> String {
    format!("{time:.0}")
}

/// Formats a past time as an age on a terminal, and as a timestamp in a pipe.
pub(crate) fn when(time: Time) -> String {
    match terminal_width() {
        Some(_) => age(time, telemetry::clock::wall().into()) + " ago",
        None => seconds(time),
    }
}

/// Formats the time from `start` to `now` in its largest unit. It omits seconds, so that `--watch`
/// does not print at every poll.
pub(crate) fn age(start: Time, now: Time) -> String {
    match (now.0.as_second() - start.0.as_second()) / 60 {
        ..1 => "<1m".to_owned(),
        minutes @ 1..120 => format!("{minutes}m"),
        minutes @ 120..2880 => format!("{}h", minutes / 60),
        minutes => format!("{}d", minutes / 1440),
    }
}

/// Formats a latency in whole milliseconds. Returns `-` if it is missing.
pub(crate) fn millis(ms: Option<f64>) -> String {
    optional(ms.map(|ms| format!("{ms:.0} ms")))
}

/// Formats microseconds as milliseconds with one decimal.
pub(crate) fn micros(us: u64) -> String {
    format!("{:.1} ms", us as f64 / 1000.0)
}

/// Formats a count with the singular or plural noun: `1 agent`, `2 agents`.
pub(crate) fn plural(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// Renders a header and its rows as columns that fit the terminal, if there is one.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> String {
    terminal_width().map_or_else(|| aligned(rows), |width| fit::with_header(rows, width))
}

/// Like [`table`], for rows without a header.
pub(crate) fn columns<const N: usize>(rows: &[[String; N]]) -> String {
    terminal_width().map_or_else(|| aligned(rows), |width| fit::without_header(rows, width))
}

/// Renders rows as left-aligned columns, each as wide as its widest cell.
pub(crate) fn aligned<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let mut text = String::new();
    for row in rows {
        let cells = row.iter().enumerate();
        let line: Vec<String> = cells
            .map(|(column, cell)| format!("{cell:<0$}", width(column)))
            .collect();
        text.push_str(line.join("  ").trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_times_to_seconds_and_shows_a_missing_value_as_a_dash() {
        for time in ["2026-01-01T00:00:01.75Z", "2026-01-01T00:00:01Z"] {
            assert_eq!(seconds(Time(time.parse().unwrap())), "2026-01-01T00:00:01Z");
        }
        assert_eq!(optional(None::<Time>), "-");
        assert_eq!(millis(Some(12.6)), "13 ms");
        assert_eq!(millis(None), "-");
    }

    #[test]
    fn pads_columns_to_the_widest_cell() {
        let row = |a: &str, b: &str| [a.to_owned(), b.to_owned()];
        let rows = [row("AGENT", "REGION"), row("eu-frankfurt", "eu")];
        assert_eq!(table(&rows), "AGENT         REGION\neu-frankfurt  eu\n");
    }
}
