//! The detail levels of `/metrics`, and a real VictoriaMetrics with the shipped scrape settings.

use serde_json::{Value, json};
use support::mesh::Coordinator;
use support::tsdb::{Kind, Tsdb};
use testbed::free_address;

const SCRAPE_CONFIG: &str = include_str!("../../../deploy/victoriametrics/scrape.yml");
const MONITORS: u32 = 40;

/// Returns a coordinator whose monitors exceed its series limit.
async fn crowded() -> Coordinator {
    let coordinator = Coordinator::start_configured(|config| config.max_exported_series = 1000);
    let coordinator = coordinator.await;
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "regions": ["eu", "us"] });
    for number in 0..MONITORS {
        let response = coordinator.put(&format!("m{number:02}"), &spec).await;
        assert_eq!(response.status, 201);
    }
    coordinator
}

#[tokio::test]
async fn all_levels_export_the_verdicts_of_monitors_beyond_the_series_limit() {
    let coordinator = crowded().await;
    let table = [
        ("", true),
        ("?detail=full", true),
        ("?detail=standard", true),
        ("?detail=minimal", false),
    ];
    for (query, has_region_states) in table {
        let response = coordinator
            .call("GET", &format!("/metrics{query}"), "")
            .await;
        let has = |series: &str| response.body.contains(series);
        assert!(response.body.ends_with("# EOF\n"), "{query}");
        assert!(has("parallax_monitor_state{monitor=\"m00\""), "{query}");
        let last = "parallax_monitor_state{monitor=\"m39\",state=\"unknown\"} 1";
        assert!(has(last), "{query}");
        assert_eq!(
            has("parallax_monitor_region_state{"),
            has_region_states,
            "{query}"
        );
    }
    let response = coordinator.call("GET", "/metrics?detail=small", "").await;
    assert_eq!(response.status, 400);
    assert!(response.body.contains("use minimal, standard or full"));
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn victoriametrics_scrapes_every_monitor_with_the_shipped_settings() {
    if !Kind::VictoriaMetrics.is_installed() {
        return;
    }
    let (coordinator, folder) = (crowded().await, tempfile::tempdir().unwrap());
    let key = folder.path().join("key");
    std::fs::write(&key, &coordinator.key).unwrap();
    let mut config: Value = serde_saphyr::from_str(SCRAPE_CONFIG).unwrap();
    config["global"]["scrape_interval"] = json!("2s");
    let job = &mut config["scrape_configs"][0];
    job["authorization"]["credentials_file"] = json!(key);
    job["static_configs"][0]["targets"] = json!([coordinator.bound.http]);
    let (kind, address) = (Kind::VictoriaMetrics, free_address());
    let database = Tsdb::start_scraping(kind, folder.path(), address, &config).await;
    // The other levels have a series for each verdict.
    let query = "count(parallax_monitor_state)";
    database
        .until_value(query, |count| count == f64::from(MONITORS))
        .await;
    database
        .until_value("parallax_coordinator_store_ok", |ok| ok == 1.0)
        .await;
    drop(database);
    coordinator.stop().await;
}
