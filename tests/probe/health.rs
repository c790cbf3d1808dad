//! The health endpoint check, which is reported independently of the MCP sequence.

use std::sync::{Arc, Mutex};

use model::expect::HealthSpec;
use model::{CheckId, Outcome, Reason};
use serde_json::{Value, json};
use support::Probe;
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

/// A health endpoint that always sends the same response and records the request headers.
struct Page {
    url: String,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Page {
    async fn start(status: &'static str, body: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/health", listener.local_addr().unwrap());
        let heads: Arc<Mutex<Vec<String>>> = Arc::default();
        let recorded = Arc::clone(&heads);
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut head = Vec::new();
                let mut buffer = [0; 2048];
                while !head.windows(4).any(|end| end == b"\r\n\r\n") {
                    match socket.read(&mut buffer).await {
                        Ok(0) | Err(_) => break,
                        Ok(n) => head.extend_from_slice(&buffer[..n]),
                    }
                }
                recorded
                    .lock()
                    .unwrap()
                    .push(String::from_utf8(head).unwrap());
                let length = body.len();
                let answer = format!(
                    "HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
                );
                let _ = socket.write_all(answer.as_bytes()).await;
            }
        });
        Self { url, heads }
    }
}

fn spec(url: &str, expectations: &Value) -> HealthSpec {
    let mut spec = expectations.clone();
    spec["url"] = json!(url);
    serde_json::from_value(spec).unwrap()
}

#[tokio::test]
async fn health_response_is_checked_against_expectations() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let body = json!({ "status": "HEALTHY", "backends_connected": 2, "backends_configured": 3 });
    let page = Page::start("200 OK", body.to_string()).await;
    let state = json!({ "path": "$.status", "equals": "HEALTHY" });
    let backends = json!({ "path": "$.backends_connected", "min_path": "$.backends_configured" });
    let table = [
        (json!({}), None),
        (json!({ "assert": [state] }), None),
        (
            json!({ "status": 204 }),
            Some("the health endpoint returned 200, expected 204"),
        ),
        (
            json!({ "assert": [state, backends] }),
            Some(
                "$.backends_connected is 2, expected it to be at least the value of $.backends_configured",
            ),
        ),
    ];
    for (expectations, problem) in table {
        let probe = Probe::of(&server.url()).with_health_check(spec(&page.url, &expectations));
        let (report, _) = probe.run().await;
        let health = report.health.clone().unwrap();
        assert_eq!(health.http_status, Some(200));
        assert_eq!(
            health.passed,
            problem.is_none(),
            "{expectations}: {health:?}"
        );
        assert_eq!(health.detail.as_deref(), problem);
        assert_eq!(health.total_us, health.phases_us.values().sum::<u64>());
        let expected = match problem {
            None => Outcome::Ok,
            Some(_) => Outcome::Degraded {
                checks: vec![CheckId::HealthExpected],
            },
        };
        assert_eq!(report.outcome, expected, "{expectations}");
        // The probe's total time excludes the health check.
        let steps: u64 = report.steps.iter().map(|step| step.total_us).sum();
        assert_eq!(report.total_us, steps);
    }
}

#[tokio::test]
async fn health_and_mcp_results_are_independent() {
    let unhealthy = Page::start("503 Service Unavailable", String::new()).await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let probe = Probe::of(&server.url()).with_health_check(spec(&unhealthy.url, &json!({})));
    let (report, _) = probe.run().await;
    assert_eq!(report.steps.len(), 2, "the MCP steps succeed");
    assert_eq!(report.health.unwrap().http_status, Some(503));

    let healthy = Page::start("200 OK", "{}".to_owned()).await;
    let closed = "http://127.0.0.1:9/mcp";
    let probe = Probe::of(closed).with_health_check(spec(&healthy.url, &json!({})));
    let (report, _) = probe.run().await;
    assert_eq!(report.outcome.reason(), Some(Reason::TcpRefused));
    assert!(report.health.unwrap().passed);

    let probe = Probe::of(&server.url()).with_health_check(spec(closed, &json!({})));
    let (report, _) = probe.run().await;
    assert_eq!(report.health.unwrap().reason, Some(Reason::TcpRefused));
}

/// A target's credential must not be sent to another origin.
#[tokio::test]
async fn headers_go_only_to_the_targets_origin() {
    let page = Page::start("200 OK", "{}".to_owned()).await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let probe = Probe::of(&server.url())
        .header("authorization", "Bearer s3cret-token")
        .with_health_check(spec(&page.url, &json!({})));
    let (report, _) = probe.run().await;
    assert!(report.health.unwrap().passed);
    let own = page.url.replace("/health", "/mcp");
    let probe = Probe::of(&own)
        .header("authorization", "Bearer s3cret-token")
        .with_health_check(spec(&page.url, &json!({})));
    let _ = probe.run().await;
    let heads = page.heads.lock().unwrap();
    let health_requests: Vec<&String> = heads
        .iter()
        .filter(|head| head.starts_with("GET"))
        .collect();
    assert_eq!(health_requests.len(), 2, "{heads:?}");
    assert!(
        !health_requests[0].contains("s3cret"),
        "{}",
        health_requests[0]
    );
    assert!(
        health_requests[1].contains("s3cret"),
        "{}",
        health_requests[1]
    );
}

/// A `Host` override applies to a health endpoint on the target's origin, but not to other origins.
#[tokio::test]
async fn host_override_applies_only_to_the_targets_origin() {
    let page = Page::start("429 Too Many Requests\r\nretry-after: 17", String::new()).await;
    let other = Page::start("200 OK", json!({ "pod": "b-7" }).to_string()).await;
    let target = page.url.replace("/health", "/mcp");
    for (url, host) in [(&page.url, "mcp.example.com"), (&other.url, "127.0.0.1")] {
        let mut probe = Probe::of(&target).with_health_check(spec(url, &json!({})));
        probe.network.host = Some("mcp.example.com".parse().unwrap());
        probe.plan.instance.health = Some("$.pod".parse().unwrap());
        let report = probe.report().await;
        let heads = [&page, &other].map(|page| page.heads.lock().unwrap().clone());
        let request = heads
            .iter()
            .flatten()
            .rfind(|head| head.starts_with("GET /health"));
        let request = request.unwrap().to_ascii_lowercase();
        assert!(request.contains(&format!("\r\nhost: {host}")), "{request}");
        let health = report.health.unwrap();
        let is_own = *url == page.url;
        assert_eq!(health.retry_after_seconds, is_own.then_some(17));
        assert_eq!(health.instance.as_deref(), (!is_own).then_some("b-7"));
    }
}
