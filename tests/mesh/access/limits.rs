//! Rate limits, security headers and the size limit of `/metrics`.

use support::http_client::Response;

use super::{Coordinator, MONITOR};

fn number(response: &Response, name: &str, parameter: &str) -> u64 {
    let value = response
        .header(name)
        .unwrap_or_else(|| panic!("{name}: {response:?}"));
    let parameters = value.split(';').skip(1);
    let mut found = parameters.filter_map(|one| one.strip_prefix(parameter)?.strip_prefix('='));
    found.next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn each_key_has_its_own_rate_limit() {
    let coordinator = Coordinator::start(|config| config.key_requests_per_minute = 60).await;
    let request = serde_json::json!({ "name": "other", "scope": "read" });
    let other = coordinator.create_key(&request).await["key"]
        .as_str()
        .unwrap()
        .to_owned();
    for used in 2..=60 {
        let response = coordinator.call("GET", "/api/v1/monitors", "").await;
        assert_eq!(response.status, 200, "{used}");
        assert_eq!(number(&response, "ratelimit-policy", "q"), 60);
        assert_eq!(number(&response, "ratelimit", "r"), 60 - used);
    }
    let refused = coordinator.call("GET", "/api/v1/monitors", "").await;
    assert_eq!(refused.status, 429);
    let wait: u64 = refused.header("retry-after").unwrap().parse().unwrap();
    assert_eq!(number(&refused, "ratelimit", "t"), wait);
    assert!((1..=60).contains(&wait));
    let read = coordinator
        .call_as(&other, "GET", "/api/v1/monitors", "")
        .await;
    assert_eq!(read.status, 200, "other keys are not affected");
    coordinator.stop().await;
}

/// Invalid keys get 401 and later 429. A valid key from the same address still works.
#[tokio::test]
async fn invalid_keys_do_not_lock_out_a_valid_key() {
    let coordinator = Coordinator::start(|_| {}).await;
    let wrong = "plxk_file_wrong";
    let mut statuses = Vec::new();
    for _ in 0..40 {
        let response = coordinator
            .call_as(wrong, "PUT", "/api/v1/monitors/docs", MONITOR)
            .await;
        statuses.push(response.status);
    }
    assert_eq!(statuses[..30], [401; 30]);
    assert_eq!(statuses[30..], [429; 10]);
    let read = coordinator.call("GET", "/api/v1/monitors", "").await;
    assert_eq!(read.status, 200);
    let metrics = coordinator.call("GET", "/metrics", "").await.body;
    let refused = "parallax_coordinator_refused_logins_total 40\n";
    assert!(metrics.contains(refused), "{metrics}");
    assert!(metrics.contains("parallax_coordinator_api_rejected_total{reason=\"rate\"} 10\n"));
    coordinator.stop().await;
}

/// A browser must not run scripts from a response, frame it or cache it.
#[tokio::test]
async fn every_response_has_security_headers() {
    let coordinator = Coordinator::start(|_| {}).await;
    let table = [
        ("", "/livez", 200),
        ("", "/api/v1/openapi.json", 200),
        ("", "/api/v1/monitors", 401),
        (coordinator.key.as_str(), "/api/v1/monitors", 200),
        (coordinator.key.as_str(), "/metrics", 200),
        (coordinator.key.as_str(), "/nowhere", 404),
    ];
    for (key, path, status) in table {
        let response = coordinator.call_as(key, "GET", path, "").await;
        assert_eq!(response.status, status, "{path}");
        let policy = response.header("content-security-policy").unwrap();
        assert!(policy.contains("default-src 'none'"), "{path}: {policy}");
        assert!(
            policy.contains("frame-ancestors 'none'"),
            "{path}: {policy}"
        );
        assert_eq!(response.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(response.header("referrer-policy"), Some("no-referrer"));
        assert_eq!(response.header("cache-control"), Some("no-store"));
    }
    coordinator.stop().await;
}

/// A scrape has a bounded size and reports how many monitors it leaves out.
#[tokio::test]
async fn metrics_limit_the_number_of_series() {
    let coordinator = Coordinator::start(|config| config.max_exported_series = 1000).await;
    for number in 0..20 {
        let path = format!("/api/v1/monitors/m{number:02}");
        let put = coordinator.call("PUT", &path, MONITOR).await;
        assert_eq!(put.status, 201);
    }
    let metrics = coordinator.call("GET", "/metrics", "").await.body;
    let series = metrics.lines().filter(|line| !line.starts_with('#'));
    let monitor_series = series.filter(|line| line.contains("monitor=\""));
    assert!(monitor_series.count() <= 1000);
    let prefix = "parallax_coordinator_unexported_monitors{series=\"non_paging\"} ";
    let hidden = metrics
        .split_once(prefix)
        .unwrap()
        .1
        .lines()
        .next()
        .unwrap();
    let hidden: usize = hidden.parse().unwrap();
    assert!((5..=15).contains(&hidden), "{metrics}");
    // Monitors are exported in name order, and those beyond the limit keep their verdict.
    for number in 0..20 {
        let has = |name| metrics.contains(&format!("{name}{{monitor=\"m{number:02}\""));
        assert!(has("parallax_monitor_state"), "m{number:02}");
        let shown = has("parallax_monitor_regions");
        assert_eq!(
            shown,
            number < 20 - hidden,
            "m{number:02}, with {hidden} monitors hidden"
        );
    }
    coordinator.stop().await;
}
