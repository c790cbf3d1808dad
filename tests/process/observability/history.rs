//! Views the dashboards on `tests/fixtures/grafana/history.txt`, which has the cases that a live
//! mesh cannot produce in minutes.

use std::fmt::Write as _;
use std::path::Path;

use support::tsdb::{Kind, Tsdb};

use super::grafana::{DASHBOARDS, Grafana};
use super::{file, is_installed, rules};

/// 2026-01-01T00:00:00Z.
const START: i64 = 1_767_225_600;
const HOUR: &str = "from=2026-01-01T00:00:00.000Z&to=2026-01-01T01:00:00.000Z";
const WEEK: &str = "from=2025-12-25T01:00:00.000Z&to=2026-01-01T01:00:00.000Z";
const NO_DATA: &str = "No data (grey)";

fn open_metrics() -> String {
    let history = std::fs::read_to_string(file("tests/fixtures/grafana/history.txt")).unwrap();
    let number = |text: &str| text.parse::<i64>().unwrap();
    let mut text = String::new();
    for line in history
        .lines()
        .filter(|it| it.starts_with(char::is_alphabetic))
    {
        let [series, first, last, value] = line.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let value = match value.strip_suffix('d') {
            Some(days) => (START + 3600 + number(days) * 86_400).to_string(),
            None => value.to_owned(),
        };
        for minute in number(first)..=number(last) {
            writeln!(text, "{series} {value} {}", START + 60 * minute).unwrap();
        }
    }
    text + "# EOF\n"
}

/// Starts a Prometheus in `folder` that holds the samples of an `OpenMetrics` text.
pub(crate) async fn backfill(folder: &Path, metrics: &[u8]) -> Tsdb {
    let [input, blocks] =
        ["history", "prometheus"].map(|name| format!("{}/{name}", folder.display()));
    std::fs::write(&input, metrics).unwrap();
    rules::run_successfully(
        "promtool",
        &["tsdb", "create-blocks-from", "openmetrics", &input, &blocks],
    );
    Tsdb::start(Kind::Prometheus, folder, testbed::free_address()).await
}

async fn with_history(check: fn(&mut Grafana)) {
    if !is_installed("prometheus") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let prometheus = backfill(folder.path(), open_metrics().as_bytes()).await;
    if let Some(mut grafana) = Grafana::start(prometheus.address) {
        check(&mut grafana);
    }
}

#[tokio::test]
async fn missing_data_is_grey() {
    with_history(|grafana| {
        for name in DASHBOARDS {
            let view = grafana.open(name, "from=now-1h");
            for (title, _) in view.panels.iter().filter(|(_, cells)| !cells.is_empty()) {
                view.shows(title, "", NO_DATA);
            }
        }
        let fleet = grafana.open("fleet", HOUR);
        fleet.shows("Monitor status by region", "8/us", NO_DATA);
        let regions = grafana.open("regions", HOUR);
        regions.shows("Packet loss between regions", "eu/eu", NO_DATA);
        regions.shows("Packet loss between regions", "eu/us", "10% (red)");
        let without_tools = grafana.open("monitor", &format!("var-monitor=8&{HOUR}"));
        without_tools.shows("Contract", "", NO_DATA);
        let docs = grafana.open("monitor", &format!("var-monitor=docs&{HOUR}"));
        docs.shows("Credential expires in", "", NO_DATA);
        docs.shows("Contract", "", "unclassified (grey)");
    })
    .await;
}

#[tokio::test]
async fn timelines_show_short_outages_and_gaps() {
    with_history(|grafana| {
        for range in [HOUR, WEEK] {
            let outage = "up (green), outage (red), up (green)";
            grafana
                .open("fleet", range)
                .shows("Verdict history", "docs", outage);
        }
        let unknown = "up (green), unknown (grey), up (green)";
        grafana
            .open("fleet", WEEK)
            .shows("Verdict history", "wiki", unknown);
        grafana
            .open("agents", WEEK)
            .shows("Voting status", "1000", "silent (red)");
        let gap = "voting (green), No data (grey), voting (green)";
        grafana
            .open("agents", HOUR)
            .shows("Voting status", "eu-1", gap);
    })
    .await;
}

#[tokio::test]
async fn other_jobs_are_not_shown() {
    with_history(|grafana| {
        for all in ["", "var-job=All", "var-job=$__all"] {
            let view = grafana.open("coordinator", &format!("{HOUR}&{all}"));
            view.shows("Uptime", "", "2 days (blue)");
            view.shows("Memory and disk usage", "memory", "100 MiB");
        }
    })
    .await;
}

#[tokio::test]
async fn certificate_colours_follow_the_lifetime() {
    with_history(|grafana| {
        let (fleet, table) = (
            grafana.open("fleet", HOUR),
            "Certificate and credential expiry",
        );
        for (name, tile, renewal) in [
            ("docs", "3 days (green)", "on time (green)"),
            ("8", "1 day (red)", "urgent (red)"),
            ("search", "2 weeks (yellow)", "overdue (yellow)"),
        ] {
            let monitor = grafana.open("monitor", &format!("var-monitor={name}&{HOUR}"));
            monitor.shows("Certificate expires in", "", tile);
            fleet.shows(table, &format!("{name}/renewal"), renewal);
        }
        fleet.shows(table, "8/credential", "5 days (yellow)");
    })
    .await;
}

#[tokio::test]
async fn tables_show_names_and_every_alert() {
    with_history(|grafana| {
        grafana
            .open("agents", HOUR)
            .shows("Agent health", "1000/agent", "1000");
        let fleet = grafana.open("fleet", HOUR);
        fleet.shows("Monitor status by region", "8/monitor\\region", "8");
        let alerts = fleet.panels["Mesh alerts"]
            .iter()
            .filter(|cell| cell.label.ends_with("/severity"));
        assert_eq!(
            Vec::from_iter(alerts.map(|cell| &cell.text)),
            ["critical", "warning"]
        );
        for name in ["CertificateExpires", "AgentClock", "CoordinatorDown"] {
            let rows = fleet.cells().filter(|cell| cell.text.ends_with(name));
            assert_eq!(rows.count(), 1, "{name}");
        }
    })
    .await;
}

#[tokio::test]
async fn links_open_dashboards_with_data_of_the_same_mesh() {
    with_history(|grafana| {
        for job in ["All", "production"] {
            for name in DASHBOARDS {
                let query = format!("var-datasource=other&var-job={job}&{HOUR}");
                let links = grafana.open(name, &query).links();
                assert!(links.len() >= 4, "{name}: {links:?}");
                for link in links {
                    let view = grafana.follow(&link);
                    assert!(view.has_data(), "{name}: {link}");
                    assert_eq!(view.variables["datasource"], "other", "{link}");
                    assert_eq!(view.variables["job"], job, "{link}");
                }
            }
        }
        let fleet = grafana.open("fleet", HOUR);
        for (panel, label) in [
            ("Monitor status by region", "docs/eu"),
            ("Verdict history", "docs"),
            ("Certificate and credential expiry", "docs/monitor"),
        ] {
            let cell = fleet.panels[panel].iter().find(|it| it.label == label);
            let view = grafana.follow(&cell.unwrap().links[0]);
            assert_eq!(view.variables["monitor"], "docs", "{panel}");
        }
        // The variables in the alerts' `dashboard_url`.
        let monitor = grafana.open("monitor", &format!("var-monitor=docs&var-region=eu&{HOUR}"));
        monitor.shows("Verdict and region history", "eu", "up (green)");
        monitor.shows("Verdict and region history", "us", "");
        let agents = grafana.open("agents", &format!("var-agent=eu-1&{HOUR}"));
        agents.shows("Agent health", "eu-1/region", "eu");
        agents.shows("Agent health", "1000/region", "");
    })
    .await;
}

#[tokio::test]
async fn no_alerts_needs_the_rules_and_every_coordinator() {
    with_history(|grafana| {
        let minute =
            |end: u8| format!("from=2026-01-01T00:00:00.000Z&to=2026-01-01T00:{end}:00.000Z");
        for (jobs, end, expected) in [
            ("var-job=quiet", 50, "No alerts"),
            // This mesh has no rules.
            ("var-job=staging", 50, ""),
            ("var-job=quiet&var-job=stopped", 10, "No alerts"),
            ("var-job=quiet&var-job=stopped", 50, ""),
        ] {
            let fleet = grafana.open("fleet", &format!("{jobs}&{}", minute(end)));
            fleet.shows("Monitor alerts", "No alerts/alertname", expected);
        }
    })
    .await;
}
