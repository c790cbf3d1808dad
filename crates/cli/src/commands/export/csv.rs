//! Formats exported rows as CSV (RFC 4180) that is safe to open in a spreadsheet.

use api_types::csv_text as text;
use serde_json::Value;

/// The columns for `--of evidence`. A dot separates the names of nested fields.
const EVIDENCE: &[&str] = &[
    "at",
    "received_at",
    "agent",
    "region",
    "provider",
    "slot",
    "confirmation",
    "outcome.kind",
    "outcome.step",
    "outcome.phase",
    "outcome.reason",
    "outcome.checks",
    "missed",
    "total_ms",
    "detail",
    "trace_id",
    "phases",
];

/// The columns for `--of minutes`, `hours` and `days`.
const ROLLUPS: &[&str] = &[
    "monitor",
    "region",
    "at",
    "step_seconds",
    "uptime",
    "latency.p50_ms",
    "latency.p90_ms",
    "latency.p99_ms",
    "latency.max_ms",
    "latency.mean_ms",
    "latency.samples",
    "results",
    "phases",
];

pub(super) const fn columns(is_evidence: bool) -> &'static [&'static str] {
    if is_evidence { EVIDENCE } else { ROLLUPS }
}

pub(super) fn header(columns: &[&str]) -> String {
    columns.join(",") + "\r\n"
}

pub(super) fn row(columns: &[&str], row: &Value) -> String {
    let cells = columns.iter().map(|column| {
        let value = column.split('.').fold(row, |value, name| &value[name]);
        match value {
            Value::Null => String::new(),
            Value::Bool(_) | Value::Number(_) => value.to_string(),
            Value::String(string) => text(string),
            Value::Array(_) | Value::Object(_) => text(&value.to_string()),
        }
    });
    cells.collect::<Vec<_>>().join(",") + "\r\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn text_stays_text_and_numbers_stay_numbers() {
        for (value, cell) in [
            (json!("eu"), r#""eu""#),
            (json!("a,\"b\"\nc"), "\"a,\"\"b\"\"\nc\""),
            (json!("=1+1"), r#""'=1+1""#),
            (json!(" @SUM(A1)"), r#""' @SUM(A1)""#),
            (json!("+a"), r#""'+a""#),
            (json!("-32601"), r#""'-32601""#),
            (json!("\ta"), "\"'\ta\""),
            (json!("007"), r#""'007""#),
            (json!("12e4"), r#""'12e4""#),
            (json!(-1.5), "-1.5"),
            (json!(null), ""),
            (json!(["a"]), r#""[""a""]""#),
        ] {
            let row = row(&["a.b", "c.d"], &json!({ "a": { "b": value } }));
            assert_eq!(row, format!("{cell},\r\n"));
        }
    }
}
