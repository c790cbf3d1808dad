//! Generates and checks the tables in `docs/reference/metrics.md`.

use std::collections::BTreeSet;
use std::path::Path;

use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::{
    MetricFamily, MetricType,
};
use support::mesh::config;

use crate::metrics::families;

/// Labels whose values are user-chosen names, or too numerous to list.
const UNLISTED_LABELS: [&str; 13] = [
    "target",
    "monitor",
    "region",
    "agent",
    "peer",
    "peer_region",
    "provider",
    "version",
    "step",
    "protocol_version",
    "key_exchange",
    "certificate_key",
    "certificate_signature",
];
/// The placeholder for user-defined monitor labels.
const USER_LABEL_PLACEHOLDER: &str = "label_team";
/// Maximum number of values to list for a label.
const MAX_LISTED_VALUES: usize = 12;

/// Derives a metric's unit from its help text and the Prometheus naming conventions.
fn unit(name: &str, help: &str) -> &'static str {
    if name.ends_with("_info") {
        return "always 1";
    }
    if ["1 while", "1 for", "1 if"]
        .iter()
        .any(|prefix| help.starts_with(prefix))
    {
        return "0 or 1";
    }
    let name = name.strip_suffix("_total").unwrap_or(name);
    let units = [
        ("_timestamp_seconds", "s since 1970"),
        ("_time_seconds", "s since 1970"),
        ("_per_minute", "1/min"),
        ("_seconds", "s"),
        ("_bytes", "bytes"),
        ("_ratio", "0 to 1"),
    ];
    let unit = units.iter().find(|(suffix, _)| name.ends_with(suffix));
    unit.map_or("", |(_, unit)| unit)
}

fn labels(family: &MetricFamily) -> String {
    let mut names: Vec<&str> = Vec::new();
    for pair in family.metric.iter().flat_map(|metric| &metric.label) {
        if !names.contains(&&*pair.name) {
            names.push(&pair.name);
        }
    }
    names.sort_by_key(|name| *name == USER_LABEL_PLACEHOLDER);
    let descriptions = names.into_iter().map(|name| {
        let pairs = family.metric.iter().flat_map(|metric| &metric.label);
        let values = pairs.filter(|pair| pair.name == name && !pair.value.is_empty());
        let values: BTreeSet<&str> = values.map(|pair| pair.value.as_str()).collect();
        if name == USER_LABEL_PLACEHOLDER {
            return "`label_…` for each label of the monitor".to_owned();
        }
        if UNLISTED_LABELS.contains(&name) || values.len() > MAX_LISTED_VALUES {
            return name.to_owned();
        }
        let values: Vec<String> = values.iter().map(|value| format!("`{value}`")).collect();
        format!("{name} ({})", values.join(", "))
    });
    descriptions.collect::<Vec<_>>().join(", ")
}

fn table(body: &[u8]) -> String {
    let mut families = families(body);
    families.sort_by(|one, other| one.name.cmp(&other.name));
    let rows = families.iter().map(|family| {
        let kind = match family.r#type() {
            MetricType::Counter => "counter",
            MetricType::Histogram => "histogram",
            MetricType::Gauge
            | MetricType::GaugeHistogram
            | MetricType::Summary
            | MetricType::Untyped => "gauge",
        };
        let (name, unit, labels) = (
            &family.name,
            unit(&family.name, &family.help),
            labels(family),
        );
        let help = family.help.replace('|', "\\|");
        assert!(!help.is_empty() && !family.metric.is_empty(), "{name}");
        format!("| `{name}` | {kind} | {unit} | {labels} | {help} |\n")
    });
    let head = "| metric | type | unit | labels | meaning |\n|---|---|---|---|---|\n";
    rows.fold(head.to_owned(), |table, row| table + &row)
}

/// Ensures that every change to a metric shows up in the documentation's diff.
#[test]
fn documentation_lists_every_metric() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/metrics.md");
    let mut text = std::fs::read_to_string(&path).unwrap();
    let original = text.clone();
    for (daemon, body) in [
        ("coordinator", coordinator::simulation::metrics().unwrap()),
        ("agent", agent::simulation::metrics(&config()).unwrap()),
    ] {
        let begin = format!("<!-- written by a test: {daemon} -->\n");
        let from = text
            .find(&begin)
            .expect("the table's start marker is missing")
            + begin.len();
        let to = from
            + text[from..]
                .find("<!-- end -->")
                .expect("the table's end marker is missing");
        text.replace_range(from..to, &table(&body));
    }
    if std::env::var_os("PARALLAX_ACCEPT_METRICS").is_some() {
        std::fs::write(&path, &text).unwrap();
        return;
    }
    let fix = "run `PARALLAX_ACCEPT_METRICS=1 cargo test -p tests --test mesh metrics::reference` and commit it";
    assert!(
        original == text,
        "docs/reference/metrics.md is out of date: {fix}"
    );
}
