//! The table of query results in `docs/reference/dashboards.md`.

use std::fmt::Write as _;

use super::{file, queries, should_regenerate};

/// The result of one query against a real mesh.
#[derive(Debug)]
pub(crate) struct QueryResult {
    pub(crate) location: String,
    pub(crate) series: usize,
    /// The largest number, or the first label value.
    pub(crate) value: String,
}

const PAGE: &str = "docs/reference/dashboards.md";
const BEGIN: &str = "<!-- written by a test: queries -->\n";
const END: &str = "<!-- end -->\n";

/// Formats a number with its unit, which is given by its Grafana name.
pub(crate) fn format_value(number: f64, unit: &str) -> String {
    let (number, unit) = match unit {
        "percentunit" => (100.0 * number, " %"),
        "s" if number.abs() >= 86_400.0 => (number / 86_400.0, " days"),
        "s" => (number, " s"),
        "bytes" => (number, " bytes"),
        "cps" => (number, " /s"),
        _ => (number, ""),
    };
    // Show about three significant digits, but never round the integer part.
    let digits = match number.abs() {
        small if small < 1.0 => 4,
        small if small < 100.0 => 2,
        _ => 0,
    };
    let text = format!("{number:.digits$}");
    let text = match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.'),
        false => &text,
    };
    format!("{text}{unit}")
}

/// Formats the results as a Markdown table.
pub(crate) fn table(results: &[QueryResult]) -> String {
    let mut text = "| query | series | largest |\n|---|---|---|\n".to_owned();
    for result in results {
        let QueryResult {
            location,
            series,
            value,
        } = result;
        writeln!(text, "| {location} | {series} | {value} |").unwrap();
    }
    text
}

/// Writes the results to the page if `PARALLAX_ACCEPT_DASHBOARDS` is set.
pub(crate) fn write_to_page(results: &[QueryResult]) {
    if should_regenerate() {
        let text = std::fs::read_to_string(file(PAGE)).unwrap();
        let (before, rest) = text.split_once(BEGIN).unwrap();
        let (_, after) = rest.split_once(END).unwrap();
        let text = format!("{before}{BEGIN}{}{END}{after}", table(results));
        std::fs::write(file(PAGE), text).unwrap();
    }
}

/// The values differ between runs, so only the list of queries is compared.
#[test]
fn page_lists_a_result_for_each_query() {
    let text = std::fs::read_to_string(file(PAGE)).unwrap();
    let (_, rest) = text.split_once(BEGIN).unwrap();
    let (table, _) = rest.split_once(END).unwrap();
    let rows = table.lines().skip(2);
    let listed: Vec<&str> = rows.filter_map(|row| row.split('|').nth(1)).collect();
    let listed: Vec<&str> = listed.into_iter().map(str::trim).collect();
    let queries = queries::all();
    let queries: Vec<&str> = queries
        .iter()
        .map(|queries| queries.location.as_str())
        .collect();
    assert_eq!(
        listed, queries,
        "run the observability tests with PARALLAX_ACCEPT_DASHBOARDS=1"
    );
}

#[test]
fn numbers_are_formatted_with_their_unit() {
    let table = [
        (0.02148, "s", "0.0215 s"),
        (7_775_953.0, "s", "90 days"),
        (0.5, "percentunit", "50 %"),
        (12_345.6, "bytes", "12346 bytes"),
        (3.0, "none", "3"),
        (0.0, "short", "0"),
        (100.0, "short", "100"),
    ];
    for (number, unit, expected) in table {
        assert_eq!(format_value(number, unit), expected);
    }
}
