//! Evaluates the panel "Probe failures by reason" with `promtool`.

use serde_json::json;

use super::queries::{self, MONITOR, QueryKind};
use super::{is_installed, rules};

/// A name, the values of the counter, the process's start time and the pause gauge in minutes 0 to
/// 10, and the number of failures after minute 5.
const CASES: [(&str, [&str; 3], u8); 10] = [
    ("a single failure", ["_x8 1 1 1", "0x10", "0x10"], 1),
    ("in the last scrape", ["_x10 1", "0x10", "0x10"], 1),
    ("an outage", ["_x6 5 10x3", "0x10", "0x10"], 10),
    ("counted before", ["_x5 1x5", "0x10", "0x10"], 0),
    ("a known reason", ["4x7 7 7 7", "0x10", "0x10"], 3),
    ("a restart", ["1x6 stale 1 1 1", "0x6 400x3", "0x10"], 1),
    ("a new Prometheus", ["_x7 90x3", "_x7 0x3", "_x7 0x3"], 0),
    ("its first failure", ["_x9 1 1", "_x7 0x3", "_x7 0x3"], 1),
    ("a gap", ["9x4 stale 9x4", "0x4 stale 0x4", "0x10"], 0),
    ("a pause", ["9 stale _x5 9x3", "0x10", "0 1x5 0x3"], 0),
];

#[test]
fn panel_counts_first_failures_and_no_old_ones() {
    if !is_installed("promtool") {
        return;
    }
    let mut queries = queries::all().into_iter();
    let query = queries.find(|it| it.location.contains("Probe failures by reason"));
    let QueryKind::Expr { expr, .. } = query.unwrap().what else {
        panic!("the panel has no expression");
    };
    let process = r#"job="p",instance="c""#;
    let monitor = format!(r#"{process},monitor="{MONITOR}""#);
    let result = format!(r#"{monitor},region="eu",outcome="failed",reason="tcp_refused""#);
    let tests = CASES.map(|(name, [counter, started, paused], expected)| {
        json!({
            "name": name,
            "interval": "1m",
            "input_series": [
                { "series": format!("parallax_probe_results_total{{{result}}}"), "values": counter },
                { "series": format!("process_start_time_seconds{{{process}}}"), "values": started },
                { "series": format!("parallax_monitor_paused{{{monitor}}}"), "values": paused },
            ],
            "promql_expr_test": [{
                "expr": expr,
                "eval_time": "10m",
                "exp_samples": [{ "labels": r#"{reason="tcp_refused"}"#, "value": expected }],
            }],
        })
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "tests": tests }).to_string()).unwrap();
    let path = file.path().to_str().unwrap();
    rules::run_successfully("promtool", &["test", "rules", path]);
}
