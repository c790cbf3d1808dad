//! Checks that the dashboard files have Grafana's types, and follow the rules of
//! its dashboard-linter, which cannot run here: <https://github.com/grafana/dashboard-linter>.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{file, files};

/// Returns all checked-in dashboards.
pub(crate) fn all() -> Vec<Value> {
    let files = files("deploy/grafana/dashboards", ".json");
    let parsed = files
        .iter()
        .map(|(_, text)| serde_json::from_str(text).unwrap());
    parsed.collect()
}

/// The panel plugins are not published as libraries. These requirements come from their source:
/// <https://github.com/grafana/grafana/tree/main/public/app/plugins/panel>.
#[test]
fn panels_have_the_settings_that_their_plugins_need() {
    let all = all();
    for panel in all.iter().flat_map(|it| it["panels"].as_array().unwrap()) {
        let (title, options) = (&panel["title"], &panel["options"]);
        let defaults = &panel["fieldConfig"]["defaults"];
        let kind = panel["type"].as_str().unwrap();
        match kind {
            // `prepareTimelineFields` discards the value mappings in the mode `thresholds`.
            "state-timeline" => assert_eq!(defaults["color"]["mode"], "fixed", "{title}"),
            // A sample without neighbours has no line.
            "timeseries" => assert_ne!(defaults["custom"]["showPoints"], "never", "{title}"),
            // With `value`, a tile that shows only a name has no colour.
            "stat" => assert_eq!(options["colorMode"], "background", "{title}"),
            // `prepSeries` takes the bars' names from this field.
            "barchart" => assert!(options["xField"].is_string(), "{title}"),
            // Frames that are not joined are hidden behind a menu.
            "table" => {
                let steps = panel["transformations"].as_array().unwrap();
                let joins =
                    |step: &Value| step["id"] == "merge" || step["id"] == "groupingToMatrix";
                assert!(steps.iter().any(joins), "{title}");
            }
            other => panic!("read the source of {other}, and add its requirements"),
        }
        // Connecting points across a gap would show a state that nobody observed.
        assert_ne!(defaults["custom"]["spanNulls"], true, "{title}");
        // With a range query, a tile would keep its last value after the data has stopped.
        let has_time_axis = matches!(kind, "state-timeline" | "timeseries");
        for target in panel["targets"].as_array().unwrap() {
            assert_eq!(target["range"], has_time_axis, "{title}");
        }
    }
}

/// Checks the dashboards together with copies that have one mistake each, so that the check is seen
/// to work.
#[test]
fn dashboards_have_the_types_of_the_foundation_sdk() {
    let Some(real) = support::real::installed() else {
        return;
    };
    let mistakes = [
        // Grafana takes the string as true, and places the annotation in 1970.
        ("/annotations/list/0", "useValueForTime", json!("false")),
        ("/templating/list/1", "includeall", json!(true)),
        ("/panels/0", "type", json!("graph")),
        ("/panels/0/options", "colour", json!("red")),
        ("/panels/0/targets/0", "format", json!("timeseries")),
        ("/panels/0/fieldConfig/defaults", "min", json!("0")),
    ];
    let (folder, all) = (tempfile::tempdir().unwrap(), all());
    let mut command = std::process::Command::new(real.join("node/node_modules/.bin/node"));
    command.current_dir(&folder);
    command.args([
        file("tests/fixtures/grafana/check.mjs"),
        real.join("grafana"),
    ]);
    let mut add = |name: &str, dashboard: &Value| {
        std::fs::write(folder.path().join(name), format!("{dashboard:#}")).unwrap();
        command.arg(name);
    };
    for dashboard in &all {
        add(dashboard["uid"].as_str().unwrap(), dashboard);
    }
    for (pointer, field, value) in &mistakes {
        let mut dashboard = all[0].clone();
        dashboard.pointer_mut(pointer).unwrap()[field] = value.clone();
        add(field, &dashboard);
    }
    let output = command.output().unwrap();
    let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let faulty = report.lines().filter_map(|line| line.split(':').next());
    let expected = mistakes.iter().map(|(_, field, _)| *field);
    assert_eq!(
        faulty.collect::<BTreeSet<_>>(),
        expected.collect(),
        "{report}"
    );
    let mistake = r#""useValueForTime": "false" Type 'string' is not assignable to type 'boolean"#;
    assert!(report.contains(mistake), "{report}");
}

/// The units in use, from
/// <https://github.com/grafana/grafana/blob/main/packages/grafana-data/src/valueFormats/categories.ts>.
const UNITS: [&str; 6] = ["none", "short", "s", "percentunit", "bytes", "cps"];

#[test]
fn dashboards_follow_the_linter_rules() {
    let all = all();
    let known: BTreeSet<&str> = all.iter().map(|one| one["uid"].as_str().unwrap()).collect();
    assert_eq!(known.len(), all.len(), "dashboard UIDs must be unique");
    for dashboard in &all {
        let uid = dashboard["uid"].as_str().unwrap();
        assert_eq!(dashboard["editable"], false, "{uid}");
        let variables = dashboard["templating"]["list"].as_array().unwrap();
        let names: Vec<&str> = variables
            .iter()
            .map(|one| one["name"].as_str().unwrap())
            .collect();
        // There is no `instance` variable: a mesh has one coordinator, and agent series have an
        // `agent` label.
        assert_eq!(names[..2], ["datasource", "job"], "{uid}");
        let mut occupied = BTreeSet::new();
        for panel in dashboard["panels"].as_array().unwrap() {
            let title = panel["title"].as_str().unwrap();
            let location = format!("{uid}: {title}");
            assert!(
                !title.is_empty() && panel["description"].as_str().unwrap().len() > 20,
                "{location}"
            );
            let unit = panel["fieldConfig"]["defaults"]["unit"].as_str().unwrap();
            assert!(UNITS.contains(&unit), "{location}: {unit}");
            let at = |name: &str| panel["gridPos"][name].as_u64().unwrap();
            assert!(at("x") + at("w") <= 24, "{location} is too wide");
            for x in at("x")..at("x") + at("w") {
                for y in at("y")..at("y") + at("h") {
                    assert!(occupied.insert((x, y)), "{location} overlaps another panel");
                }
            }
            for target in panel["targets"].as_array().unwrap() {
                check_target(&location, target);
            }
            let text = panel.to_string();
            for link in text.split("\"/d/").skip(1) {
                let to = link.split('?').next().unwrap();
                assert!(
                    known.contains(to),
                    "{location} links to the unknown dashboard {to}"
                );
            }
        }
        let width = occupied.iter().map(|(x, _)| x).max();
        assert_eq!(width, Some(&23), "{uid}");
    }
}

fn check_target(location: &str, target: &Value) {
    let expr = target["expr"].as_str().unwrap();
    assert_eq!(target["datasource"]["uid"], "${datasource}", "{location}");
    assert!(expr.contains("job=~\"$job\""), "{location}: {expr}");
    // Agents upload latencies every five minutes, so their rate window does not depend on the
    // scrape interval.
    let windows = expr
        .match_indices("rate(")
        .chain(expr.match_indices("increase("));
    for (at, _) in windows {
        let window = expr[at..].split(['[', ']']).nth(1).unwrap();
        let expected = if expr.contains("_duration_seconds") {
            "15m"
        } else {
            "$__rate_interval"
        };
        assert_eq!(window, expected, "{location}: {expr}");
    }
}
