//! Draws the dashboards in Chromium, from the metrics that `tests/fixtures/grafana/fleet.mjs`
//! describes. `make screenshots` saves the pictures.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use serde::Deserialize;
use support::real;

use super::{grafana, history, is_installed};

/// A name, a dashboard, and the hour and minute at which its time range ends.
const VIEWS: [(&str, &str, &str); 10] = [
    ("fleet", "fleet", "01:03"),
    ("monitor", "monitor", "01:03"),
    ("regions", "regions", "01:03"),
    ("agents", "agents", "01:03"),
    ("coordinator", "coordinator", "01:03"),
    ("fleet-healthy", "fleet", "00:20"),
    ("monitor-healthy", "monitor", "00:20"),
    ("monitor-long-outage", "monitor", "01:22"),
    ("fleet-not-scraped", "fleet", "01:35"),
    ("monitor-not-scraped", "monitor", "01:35"),
];

/// The panels of a dashboard by their titles.
type Drawing = BTreeMap<String, Panel>;

#[derive(Debug, Deserialize)]
struct Panel {
    text: String,
    /// The cells of the rows that are visible without scrolling the panel, including a header.
    rows: Vec<Vec<String>>,
    legend: Vec<String>,
    is_on_first_screen: bool,
}

impl Panel {
    fn row_names(&self) -> Vec<&str> {
        self.rows.iter().map(|row| row[0].as_str()).collect()
    }
}

/// Returns `None` if there is no browser.
async fn draw(real: &Path, prometheus: SocketAddr) -> Option<BTreeMap<String, Drawing>> {
    let views = VIEWS.map(|(name, dashboard, end)| {
        let monitor = if dashboard == "monitor" {
            "wiki"
        } else {
            "All"
        };
        let range = format!("from=2026-01-01T00:00:00.000Z&to=2026-01-01T{end}:00.000Z");
        format!("{name}=/d/parallax-{dashboard}?var-monitor={monitor}&{range}")
    });
    let mut script = support::browser::script("../grafana/draw.mjs")?;
    script
        .arg(grafana::directory())
        .args(views)
        .env("GRAFANA_PACKAGES", real.join("grafana-libraries"))
        .env("PROMETHEUS_URL", format!("http://{prometheus}"));

    let output = script.output().await.unwrap();
    let problems = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{problems}");
    Some(serde_json::from_slice(&output.stdout).unwrap())
}

fn assert_problems_come_first(fleet: &Drawing) {
    let status = &fleet["Monitor status by region"];
    assert!(status.is_on_first_screen);
    assert_eq!(
        status.row_names()[1..5],
        ["wiki", "orders", "legacy", "accounts"]
    );
    assert_eq!(status.rows[1][1..3], ["outage", "failing"]);
    assert_eq!(status.rows[0][1], "Verdict");
    assert!(status.rows[0][2..].is_sorted(), "{status:?}");

    let expiry = &fleet["Certificate and credential expiry"];
    assert_eq!(expiry.row_names()[1..4], ["tickets", "reports", "accounts"]);
    let history = &fleet["Verdict history"];
    assert_eq!(history.row_names(), ["legacy", "orders", "search", "wiki"]);
    assert_eq!(fleet["Slowest monitors (p95)"].legend.len(), 10);
}

fn assert_outage_has_its_reason(monitor: &Drawing) {
    for (title, text) in [
        ("Verdict", "outage"),
        ("Reason", "upstream_5xx"),
        ("Probe failures by reason", "upstream_5xx"),
    ] {
        assert_eq!(monitor[title].text, text, "{title}");
        assert!(monitor[title].is_on_first_screen, "{title}");
    }
}

fn assert_phases_are_in_order(drawing: &Drawing) {
    let legend = &drawing["Time by region and phase"].legend;
    assert_eq!(*legend, ["dns", "connect", "tls", "network", "server"]);
}

fn assert_matrices_have_a_diagonal(regions: &Drawing) {
    for title in [
        "Round-trip time between regions",
        "Packet loss between regions",
    ] {
        let matrix = &regions[title];
        assert_eq!(matrix.rows.len(), 7, "{title}");
        assert_eq!(matrix.rows[0], matrix.row_names(), "{title}");
    }
}

fn assert_old_values_are_marked(healthy: &Drawing, long_outage: &Drawing) {
    for title in ["Time by region and phase", "Duration by step and phase"] {
        let current = healthy[title].row_names();
        let old = Vec::from_iter(current.iter().map(|name| format!("{name} (old)")));
        assert!(current.len() > 1, "{title}");
        assert_eq!(long_outage[title].row_names(), old, "{title}");
    }
}

fn assert_only_a_scraped_mesh_looks_healthy(drawings: &BTreeMap<String, Drawing>) {
    for (dashboard, title, healthy) in [
        ("fleet", "Monitor alerts", "alertname No alerts"),
        ("fleet", "Mesh alerts", "alertname No alerts"),
        ("fleet", "Outages", "0"),
        ("monitor", "Reason", "none"),
        ("monitor", "Credential expires in", "none"),
    ] {
        let text = |case: &str| &drawings[&format!("{dashboard}-{case}")][title].text;
        assert_eq!(text("healthy"), healthy, "{title}");
        assert_eq!(text("not-scraped"), "No data", "{title}");
    }

    for (name, drawing) in drawings {
        for (title, panel) in drawing {
            let is_empty = panel.text == "No data";
            assert!(
                !is_empty || name.ends_with("not-scraped"),
                "{name}: {title}"
            );
        }
    }
}

#[tokio::test]
async fn dashboards_show_an_outage_among_twenty_monitors() {
    if !is_installed("prometheus") {
        return;
    }
    let Some(real) = real::installed_for_long_tests() else {
        return;
    };
    let mut node = real::node(&real);
    let metrics = node
        .arg(real::fixture("grafana/fleet.mjs"))
        .output()
        .unwrap();
    assert!(
        metrics.status.success(),
        "{}",
        String::from_utf8_lossy(&metrics.stderr)
    );
    let folder = tempfile::tempdir().unwrap();
    let prometheus = history::backfill(folder.path(), &metrics.stdout).await;
    let Some(drawings) = draw(&real, prometheus.address).await else {
        return;
    };

    assert_problems_come_first(&drawings["fleet"]);
    assert_outage_has_its_reason(&drawings["monitor"]);
    assert_phases_are_in_order(&drawings["monitor"]);
    assert_phases_are_in_order(&drawings["regions"]);
    assert_matrices_have_a_diagonal(&drawings["regions"]);
    assert_old_values_are_marked(
        &drawings["monitor-healthy"],
        &drawings["monitor-long-outage"],
    );
    assert_only_a_scraped_mesh_looks_healthy(&drawings);
}
