//! Formats API responses as terminal text and aligned tables.

use std::fmt::Display;

use api_types::Time;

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

/// Renders rows as left-aligned columns, each as wide as its widest cell.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> String {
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
