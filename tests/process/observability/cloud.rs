//! The guide's recipe for Grafana Cloud, with Prometheus as the receiver.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use support::rig::Rig;
use support::tsdb::{Kind, Tsdb};
use support::wait;
use tokio::time::Instant;

use super::file;
use super::prometheus::Prometheus;
use super::queries::{self, DashboardQuery, MONITOR, QueryKind};
use super::tls_site::TlsSite;

const REGIONS: [&str; 4] = ["ap", "eu", "sa", "us"];
const MONITORS: usize = 60;
const MAX_SERIES: f64 = 10_000.0;
/// The panels that the guide does not promise, because they need the supplied rules.
const NEED_RULES: [&str; 3] = [
    "fleet: Mesh alerts",
    "fleet: Monitor alerts",
    "monitor: Error budget burn rate",
];

/// Returns the settings in the guide, with `url` as a receiver that needs no password.
fn recipe(url: &str) -> String {
    let guide = std::fs::read_to_string(file("docs/guides/dashboards.md")).unwrap();
    let settings = guide
        .split("```toml\n")
        .nth(1)
        .unwrap()
        .split("```")
        .next()
        .unwrap();
    let is_kept = |line: &&str| {
        !["url", "username", "password"]
            .iter()
            .any(|key| line.starts_with(key))
    };
    Vec::from_iter(settings.lines().filter(is_kept)).join("\n") + &format!("\nurl = \"{url}\"\n")
}

async fn has_data(prometheus: Prometheus, query: &DashboardQuery) -> bool {
    match &query.what {
        QueryKind::Values { label, selector } => {
            !prometheus.values(label, selector).await.is_empty()
        }
        // Grafana's rate interval is four times the interval of the samples.
        QueryKind::Expr { expr, .. } => !prometheus
            .numbers(&expr.replace("[8s]", "[4m]"))
            .await
            .is_empty(),
    }
}

/// Returns the panels of which no query has had data after `timeout`.
async fn empty_panels(prometheus: Prometheus, timeout: Duration) -> BTreeSet<String> {
    let queries = queries::all();
    let panel = |query: &DashboardQuery| {
        query
            .location
            .rsplit_once(" (")
            .map_or(&*query.location, |(title, _)| title)
            .to_owned()
    };
    let mut empty = BTreeSet::from_iter(queries.iter().map(panel));
    let started = Instant::now();
    while empty.len() > NEED_RULES.len() && started.elapsed() < timeout {
        for query in &queries {
            if empty.contains(&panel(query)) && has_data(prometheus, query).await {
                empty.remove(&panel(query));
            }
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    empty
}

async fn until_counted(prometheus: Prometheus, selector: &str, count: usize) {
    let query = format!("count({selector}) >= {count}");
    wait::until(240, &query, async || {
        !prometheus.numbers(&query).await.is_empty()
    })
    .await;
}

/// Waits until the agent of a region has reported another probe of [`MONITOR`].
async fn until_probed_again(rig: &Rig, name: &str) {
    let last_probe = |status: &Value| {
        let regions = status["regions"].as_array().unwrap();
        let region = regions.iter().find(|region| region["region"] == name);
        region.unwrap()["agents"][0]["probe_at"].clone()
    };
    let route = format!("monitors/{MONITOR}/status");
    let before = last_probe(&rig.get(&route).await);
    rig.until(&route, 60, |status| last_probe(status) != before)
        .await;
}

async fn assert_series_fit(prometheus: Prometheus, when: &str) {
    let all = prometheus
        .numbers(r#"count(last_over_time({job!=""}[1h]))"#)
        .await[0];
    let own = format!(r#"count({{monitor="{MONITOR}"}})"#);
    eprintln!(
        "{when}: {all} series, {:?} of one monitor",
        prometheus.numbers(&own).await
    );
    assert!(all <= MAX_SERIES, "{when}: {all}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sixty_monitors_in_four_regions_fit_and_fill_the_panels() {
    if !Kind::Prometheus.is_installed() {
        return;
    }
    let (mut rig, address) = (Rig::with_server().await, testbed::free_address());
    let _receiver = Tsdb::start(Kind::Prometheus, rig.folder.path(), address).await;
    let (prometheus, settings) = (Prometheus(address), rig.path("coordinator.toml"));
    std::fs::write(&settings, recipe(&Tsdb::write_url(address))).unwrap();
    // All monitors share one server here.
    let args = ["--config", &settings, "--max-requests-per-minute", "100000"];
    rig.start_coordinator(&args).await;

    let site = TlsSite::start(&rig).await;
    let mut agents = Vec::new();
    for region in REGIONS {
        agents.push(site.agent(&rig, region, site.server.address().ip()).await);
    }
    let expires_at = telemetry::clock::wall() + Duration::from_hours(40 * 24);
    let names = (1..MONITORS).map(|number| format!("server-{number}"));
    for name in names.chain([MONITOR.to_owned()]) {
        let spec = json!({
            "url": site.url(), "interval": "20s", "total_timeout": "10s", "accept_weak": true,
            "labels": { "team": "payments" }, "credential_expires_at": expires_at.to_string(),
        });
        rig.put_at(&format!("monitors/{name}"), spec).await;
    }
    rig.call(
        "POST",
        "deploys",
        &json!({ "monitors": [MONITOR], "version": "1.0.0" }),
    )
    .await;

    let pairs = MONITORS * REGIONS.len();
    until_counted(
        prometheus,
        "parallax_probe_duration_seconds_count > 0",
        pairs,
    )
    .await;
    until_counted(
        prometheus,
        "parallax_region_phase_duration_p95_seconds",
        5 * pairs,
    )
    .await;
    assert_series_fit(prometheus, "healthy").await;

    // A rate needs a second upload of latencies, which an agent sends when it stops. That upload is
    // empty unless the agent has probed since the first.
    until_probed_again(&rig, REGIONS[REGIONS.len() - 1]).await;
    let (agent, _names) = agents.pop().unwrap();
    assert!(agent.terminate().await.success());
    site.server.script(|script| script.status = Some(502));
    let empty = empty_panels(prometheus, Duration::from_secs(200)).await;
    assert_eq!(Vec::from_iter(empty), NEED_RULES);
    until_counted(
        prometheus,
        r#"parallax_monitor_state{state="outage"} == 1"#,
        MONITORS,
    )
    .await;
    assert_series_fit(prometheus, "after an outage of every monitor").await;
}
