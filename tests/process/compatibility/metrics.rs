//! Metric names, types and labels, and the names of alerts and recording rules.

use std::path::Path;

use prometheus_client::encoding::prometheus_protobuf::prometheus_data_model::MetricFamily;
use prost::Message as _;

use super::{Facts, LATEST, assert_still_true, read_fixture};

/// Parses rows such as `name<TAB>gauge<TAB>agent, fault (lag, silent)`.
fn released_metrics() -> Facts {
    let mut facts = Facts::new();
    for row in read_fixture(LATEST, "metrics.tsv").lines() {
        let [name, kind, labels] = row.split('\t').collect::<Vec<_>>()[..] else {
            panic!("expected three columns: {row}");
        };
        facts.insert(format!("{name} is a {kind}"));
        let (mut label, mut in_values) = ("", false);
        for word in labels.split([' ', ',']).filter(|word| !word.is_empty()) {
            if in_values || word.starts_with('(') {
                in_values = !word.ends_with(')');
                let value = word.trim_matches(['(', ')']);
                if !value.is_empty() {
                    facts.insert(format!("{name} has {label}={value}"));
                }
            } else {
                label = word;
                facts.insert(format!("{name} has {label}"));
            }
        }
    }
    facts
}

fn current_metrics() -> Facts {
    let coordinator = coordinator::simulation::metrics().unwrap();
    let agent = agent::simulation::metrics(&support::mesh::config()).unwrap();
    let exposition = [coordinator, agent].concat();
    let mut rest = exposition.as_slice();
    let mut facts = Facts::new();
    while !rest.is_empty() {
        let family = MetricFamily::decode_length_delimited(&mut rest).unwrap();
        let (name, kind) = (&family.name, family.r#type().as_str_name().to_lowercase());
        facts.insert(format!("{name} is a {kind}"));
        for label in family.metric.iter().flat_map(|metric| &metric.label) {
            facts.insert(format!("{name} has {}", label.name));
            facts.insert(format!("{name} has {}={}", label.name, label.value));
        }
    }
    facts
}

#[test]
fn released_metrics_remain() {
    let released = released_metrics();
    assert!(released.contains("parallax_agent_fault has fault=silent"));
    assert_still_true(LATEST, &released, &current_metrics());
}

#[test]
fn released_alerts_and_recording_rules_remain() {
    let mut current = Facts::new();
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/prometheus");
    for entry in std::fs::read_dir(directory).unwrap() {
        for line in std::fs::read_to_string(entry.unwrap().path())
            .unwrap()
            .lines()
        {
            if let Some(("- alert" | "- record", name)) = line.trim().split_once(": ") {
                current.insert(name.to_owned());
            }
        }
    }
    let rules = read_fixture(LATEST, "rules.txt");
    let released: Facts = rules.lines().map(Into::into).collect();
    assert!(released.contains("ParallaxOutage"));
    assert_still_true(LATEST, &released, &current);
}
