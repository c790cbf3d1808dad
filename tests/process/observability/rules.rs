//! Checks the Prometheus rules, their runbooks and the Alertmanager routing.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use model::{Class, Reason};
use serde::Deserialize;

use super::{file, files, is_installed};

#[derive(Debug, Deserialize)]
struct Rules {
    groups: Vec<Group>,
}

#[derive(Debug, Deserialize)]
struct Group {
    rules: Vec<Rule>,
}

#[derive(Debug, Deserialize)]
struct Rule {
    alert: Option<String>,
    record: Option<String>,
    expr: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

fn rules() -> Vec<Rule> {
    let parse = |(name, text): (String, String)| -> Rules {
        serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"))
    };
    let files = files("deploy/prometheus", ".rules.yml")
        .into_iter()
        .map(parse);
    let groups = files.flat_map(|rules| rules.groups);
    groups.flat_map(|group| group.rules).collect()
}

/// Returns the metrics that the rules read, excluding recorded ones.
pub(crate) fn metrics() -> BTreeSet<String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ':');
    let mut names = BTreeSet::new();
    for rule in rules() {
        let words = rule.expr.split(|c| !is_name(c));
        names.extend(
            words
                .filter(|word| word.starts_with("parallax_"))
                .map(str::to_owned),
        );
    }
    names
}

/// Returns the names of the recording rules.
pub(crate) fn records() -> BTreeSet<String> {
    rules().into_iter().filter_map(|rule| rule.record).collect()
}

#[test]
fn alerts_have_a_severity_runbook_and_dashboard() {
    let mut alerts = BTreeSet::new();
    for rule in rules() {
        let Some(alert) = rule.alert else {
            let record = rule.record.unwrap();
            assert_eq!(
                record.split(':').count(),
                3,
                "{record}: level:metric:operation"
            );
            continue;
        };
        assert!(alert.starts_with("Parallax"), "{alert}");
        // A `scope` label is allowed, so that Alertmanager can distinguish alerts with the same
        // name.
        let labels: Vec<&String> = rule.labels.keys().filter(|key| *key != "scope").collect();
        assert_eq!(labels, ["severity"], "{alert}");
        let severity = rule.labels["severity"].as_str();
        assert!(
            ["critical", "warning", "info"].contains(&severity),
            "{alert}"
        );
        let keys: Vec<&String> = rule.annotations.keys().collect();
        assert_eq!(
            keys,
            ["dashboard_url", "description", "runbook_url", "summary"],
            "{alert}"
        );
        let page = format!("https://runbooks.example.com/{alert}.md");
        assert_eq!(rule.annotations["runbook_url"], page);
        let to = rule.annotations["dashboard_url"]
            .split(['?'])
            .next()
            .unwrap()
            .to_owned();
        let name = to
            .strip_prefix("https://grafana.example.com/d/parallax-")
            .unwrap();
        assert!(
            file(&format!("deploy/grafana/dashboards/{name}.json")).exists(),
            "{alert}"
        );
        alerts.insert(alert);
    }
    let pages = files("docs/runbooks", ".md");
    for (name, text) in &pages {
        let lines = text.lines().count();
        assert!((15..=40).contains(&lines), "{name}.md has {lines} lines");
        assert!(text.starts_with(&format!("# {name}\n")), "{name}.md");
    }
    let pages: BTreeSet<String> = pages.into_iter().map(|(name, _)| name).collect();
    assert_eq!(
        pages, alerts,
        "each alert needs a page in docs/runbooks, and each page an alert"
    );
}

/// A probe that the server refused shows nothing about its availability for other clients.
#[test]
fn refused_probes_do_not_burn_the_error_budget() {
    let all = rules();
    let name = "monitor_region:parallax_probe_failures:ratio_rate5m";
    let rule = all
        .iter()
        .find(|rule| rule.record.as_deref() == Some(name))
        .unwrap();
    let left_out = rule.expr.split("reason!~\"").nth(1).unwrap();
    let left_out: Vec<&str> = left_out.split('"').next().unwrap().split('|').collect();
    assert_eq!(left_out[0], "auth_.+");
    for reason in Reason::ALL {
        let word = reason.as_str();
        let is_left_out = word.starts_with("auth_") || left_out.contains(&word);
        assert_eq!(is_left_out, reason.class() == Class::Refused, "{word}");
    }
}

pub(crate) fn run_successfully(program: &str, args: &[&str]) -> String {
    let output = Command::new(program)
        .args(args)
        .current_dir(file("deploy"))
        .output();
    let output = output.unwrap();
    let decode = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let text = decode(&output.stdout) + &decode(&output.stderr);
    assert!(output.status.success(), "{program} {args:?}: {text}");
    text
}

#[test]
fn promtool_checks_pass() {
    if !is_installed("promtool") {
        return;
    }
    let names = files("deploy/prometheus", ".rules.yml");
    let paths = names
        .iter()
        .map(|(name, _)| format!("prometheus/{name}.rules.yml"));
    let paths: Vec<String> = paths.collect();
    let mut check = vec!["check", "rules", "--lint=all", "--lint-fatal"];
    check.extend(paths.iter().map(String::as_str));
    run_successfully("promtool", &check);
    // Compose runs Prometheus 3, whose histogram settings Debian's promtool does not know.
    let text = std::fs::read_to_string(file("deploy/compose/prometheus.yml")).unwrap();
    let text = text.replace("scrape_native_histograms: true", "");
    let text = text.replace("always_scrape_classic_histograms: true", "");
    let compose = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&compose, text).unwrap();
    for config in [
        "prometheus/prometheus.yml",
        compose.path().to_str().unwrap(),
    ] {
        run_successfully("promtool", &["check", "config", "--syntax-only", config]);
    }
}

#[test]
fn promtool_rule_tests_pass() {
    if !is_installed("promtool") {
        return;
    }
    for (name, _) in files("deploy/prometheus", ".test.yml") {
        let path = format!("prometheus/{name}.test.yml");
        run_successfully("promtool", &["test", "rules", &path]);
    }
}

#[test]
fn alertmanager_pages_only_for_critical_alerts() {
    if !is_installed("amtool") {
        return;
    }
    let config = "alertmanager/alertmanager.yml";
    run_successfully("amtool", &["check-config", config]);
    for (severity, receiver) in [
        ("critical", "pager"),
        ("warning", "chat"),
        ("info", "tickets"),
    ] {
        let severity = format!("severity={severity}");
        let route = [
            "config",
            "routes",
            "test",
            "--config.file",
            config,
            &severity,
        ];
        assert_eq!(
            run_successfully("amtool", &route).lines().next(),
            Some(receiver)
        );
    }
}
