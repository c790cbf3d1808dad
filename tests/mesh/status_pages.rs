//! Public status pages and their listener.

use std::net::SocketAddr;
use std::time::Duration;

use coordinator::Storage;
use model::verdict::Verdict;
use serde_json::{Value, json};
use store::{MemoryStore, Store as _};
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Every private value in these tests contains this word.
const PLANTED: &str = "planted";
const MONITOR: &str = "planted-monitor";
const DOMAIN: &str = "status.example.org";
const SUMMARY: &str = "/status/main/api/v2/summary.json";
const NOTE: &str = "Rolling back <script>alert(1)</script>";
/// The files below a page.
const FILES: [&str; 10] = [
    "",
    "feed.atom",
    "api/v2/summary.json",
    "api/v2/status.json",
    "badge.svg",
    "badge/docs-search.svg",
    "badge/Docs%20%26%20search.svg",
    "icon.svg",
    "style.css",
    "refresh.js",
];
/// Paths that the public listener must not serve.
const OTHER_PATHS: [&str; 14] = [
    "/api/v1/monitors",
    "/api/v1/status-pages/main",
    "/api/v1/summary",
    "/api/v1/openapi.json",
    "/metrics",
    "/livez",
    "/ui",
    "/status",
    "/status/",
    "/status/other",
    "/status/%ff",
    "/status/main/badge/planted-monitor.svg",
    "/status/main/..%2f..%2fmetrics",
    "/status/main/api/v1/monitors",
];

/// A coordinator with a public listener.
struct Site {
    coordinator: Coordinator,
    public: SocketAddr,
}

fn page() -> Value {
    json!({
        "title": "Example status",
        "components": [{ "name": "Docs & search", "monitors": [MONITOR] }],
        // Region IDs are not case-sensitive.
        "regions": { "Planted-EU": "Europe" },
        "domain": DOMAIN,
    })
}

/// Calls the API, and returns the body of its successful response.
async fn call(coordinator: &Coordinator, method: &str, path: &str, body: Value) -> Value {
    let response = coordinator
        .call(method, &format!("/api/v1/{path}"), &body.to_string())
        .await;
    assert!(response.status < 300, "{method} {path}: {}", response.body);
    serde_json::from_str(&response.body).unwrap_or_default()
}

impl Site {
    async fn start(monitor: &Value) -> Self {
        let public = free_address();
        let coordinator = Coordinator::start_configured(move |config| {
            config.public_listen = Some(public);
            config.public_url = Some("https://status.example.com".parse().unwrap());
        });
        let site = Self {
            coordinator: coordinator.await,
            public,
        };
        site.call("PUT", &format!("monitors/{MONITOR}"), monitor.clone())
            .await;
        site.call("PUT", "status-pages/main", page()).await;
        site
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Value {
        call(&self.coordinator, method, path, body).await
    }

    async fn send(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Response {
        let url = format!("http://{}{path}", self.public);
        let mut request = client().request(method.parse().unwrap(), url);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        Response::fetch(request).await
    }

    async fn get(&self, path: &str) -> Response {
        self.send("GET", path, &[]).await
    }

    /// Waits up to two minutes for the body at `path` to contain `text`, and returns the response.
    async fn until(&self, path: &str, text: &str) -> Response {
        let read = async || self.get(path).await;
        wait::value(120, text, read, |response| response.body.contains(text)).await
    }

    /// Searches the headers and body of every response, including errors, for private values.
    async fn assert_nothing_private(&self, private: &[&str]) {
        let mut responses = Vec::new();
        for file in FILES {
            let by_name = self.get(&format!("/status/main/{file}")).await;
            let by_host = self
                .send("GET", &format!("/{file}"), &[("host", DOMAIN)])
                .await;
            assert_eq!((by_name.status, by_host.status), (200, 200), "{file}");
            responses.extend([by_name, by_host]);
        }
        let key = format!("Bearer {}", self.coordinator.key);
        for path in OTHER_PATHS {
            for host in [DOMAIN, "other.example.org"] {
                let response = self
                    .send("GET", path, &[("host", host), ("authorization", &key)])
                    .await;
                assert_eq!(response.status, 404, "{path}");
                responses.push(response);
            }
        }
        for (method, status) in [("GET", 200), ("HEAD", 200), ("POST", 405), ("DELETE", 405)] {
            let response = self.send(method, "/status/main", &[]).await;
            assert_eq!(response.status, status, "{method}");
            responses.push(response);
        }
        for response in responses {
            let text = format!("{:?}\n{}", response.headers, response.body).to_lowercase();
            let key = self.coordinator.key.to_lowercase();
            for value in [PLANTED, "127.0.0.1", "drill", &key].iter().chain(private) {
                assert!(!text.contains(value), "{value} is public: {text}");
            }
        }
    }
}

/// Returns a monitor that no agent probes.
fn idle_monitor() -> Value {
    json!({ "url": "http://127.0.0.1:9/planted-path" })
}

/// Starts a site whose monitor two agents probe. Every private field has a planted value.
async fn probed_site(server: &Server) -> (Site, Vec<Agent>) {
    let site = Site::start(&json!({
        "url": server.url(), "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
        "labels": { "planted_label": "planted-value" }, "hosting": "planted-hosting",
        "headers": { "x-api-key": "planted-secret" },
        "owner": "planted-owner", "runbook": "https://planted.example.com/runbook",
    }))
    .await;
    let mut agents = Vec::new();
    for region in ["planted-eu", "planted-us"] {
        let (name, provider) = (format!("{region}-agent"), format!("{region}-provider"));
        let token = site.coordinator.token_at(&name, region, &provider).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            ..config()
        }));
        site.coordinator.until_connected(&name).await;
    }
    (site, agents)
}

/// Acknowledges the incident with a private note, and adds a public one. Returns its API path.
async fn respond(site: &Site) -> String {
    let incidents = site
        .call("GET", &format!("incidents?monitor={MONITOR}"), Value::Null)
        .await;
    let incident = format!("incidents/{}", incidents["incidents"][0]["id"]);
    site.call(
        "POST",
        &format!("{incident}/ack"),
        json!({ "note": "planted-note" }),
    )
    .await;
    site.call(
        "POST",
        &format!("{incident}/notes"),
        json!({ "text": NOTE, "public": true }),
    )
    .await;
    incident
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_appears_and_resolves_without_private_data() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    server.script(|script| script.version = "planted-version".to_owned());
    let (site, agents) = probed_site(&server).await;
    let page = site
        .until("/status/main", "All systems operational")
        .await
        .body;
    site.until("/status/main", "Europe").await;
    assert!(page.matches("<i class=\"no_data\"").count() >= 88, "{page}");
    let private = ["5xx", "witness", &format!(":{}/", server.address().port())];
    site.assert_nothing_private(&private).await;

    site.call(
        "POST",
        "deploys",
        json!({ "monitors": [MONITOR], "version": "planted-deploy" }),
    )
    .await;
    server.script(|script| script.status = Some(502));
    site.until(SUMMARY, "major_outage").await;
    site.until("/status/main/badge/docs-search.svg", "Outage")
        .await;
    site.until(SUMMARY, "Outage affecting Docs & search").await;
    let incident = respond(&site).await;
    let summary = site.until(SUMMARY, NOTE).await.json();
    assert_eq!(summary["status"]["indicator"], "critical");
    assert_eq!(
        summary["incidents"][0]["incident_updates"]
            .as_array()
            .unwrap()
            .len(),
        3
    );
    for path in ["/status/main", "/status/main/feed.atom"] {
        assert!(!site.until(path, "alert(1)").await.body.contains("<script>"));
    }
    site.assert_nothing_private(&private).await;

    server.script(|script| script.status = None);
    site.until(SUMMARY, "All Systems Operational").await;
    // The incident would resolve by itself after another minute.
    site.call("POST", &format!("{incident}/resolve"), json!({}))
        .await;
    let page = site.until("/status/main", "Resolved after").await.body;
    assert!(page.contains("<i class=\"outage\""), "{page}");
    assert_eq!(site.get(SUMMARY).await.json()["incidents"], json!([]));
    site.until("/status/main/feed.atom", "Resolved: Outage affecting")
        .await;
    let status = site
        .call("GET", "status-pages/main/status", Value::Null)
        .await;
    assert_eq!(status["url"], "https://status.example.com/status/main");
    assert!(status["components"][0]["uptime"].as_f64().unwrap() < 100.0);
    site.assert_nothing_private(&private).await;

    site.call("POST", &format!("monitors/{MONITOR}/pause"), Value::Null)
        .await;
    site.until(SUMMARY, "\"no_data\":true").await;
    for agent in agents {
        agent.stop().await;
    }
    site.coordinator.stop().await;
}

#[tokio::test]
async fn publishes_maintenance_and_public_notes_but_not_reasons_or_drills() {
    let mut monitor = idle_monitor();
    monitor["maintenance"] =
        json!([{ "cron": "0 3 * * *", "for": "1m", "reason": "planted-window" }]);
    let site = Site::start(&monitor).await;
    let maintenance = json!({ "for": "1h", "reason": "planted-reason" });
    site.call(
        "PUT",
        &format!("monitors/{MONITOR}/maintenance"),
        maintenance,
    )
    .await;
    site.call("PUT", "monitors/other", idle_monitor()).await;
    let elsewhere = json!({
        "monitors": ["other"], "title": "Other", "note": "planted-elsewhere", "public": true,
    });
    site.call("POST", "incidents", elsewhere).await;
    let incidents = [
        json!({ "drill": true, "note": "planted-drill", "public": true }),
        json!({ "title": "planted-title", "note": "planted-note" }),
        json!({ "title": "planted-title-2", "note": NOTE, "public": true }),
    ];
    for mut incident in incidents {
        incident["monitors"] = json!([MONITOR]);
        site.call("POST", "incidents", incident).await;
    }
    site.until(SUMMARY, "under_maintenance").await;
    let summary = site.until(SUMMARY, NOTE).await.json();
    assert_eq!(summary["incidents"].as_array().unwrap().len(), 1);
    assert_eq!(
        summary["incidents"][0]["name"],
        "Incident affecting Docs & search"
    );
    let periods = summary["scheduled_maintenances"].as_array().unwrap();
    assert_eq!(periods.len(), 2);
    assert_eq!(periods[0]["status"], "in_progress");
    site.assert_nothing_private(&[]).await;
    site.coordinator.stop().await;
}

#[tokio::test]
async fn responses_are_cacheable_and_follow_the_spec() {
    let site = Site::start(&idle_monitor()).await;
    let response = site.get(SUMMARY).await;
    assert_eq!(response.json()["status"]["description"], "No Data");
    assert_eq!(response.header("cache-control"), Some("public, max-age=30"));
    assert_eq!(response.header("access-control-allow-origin"), Some("*"));
    let policy = response.header("content-security-policy").unwrap();
    assert!(policy.starts_with("default-src 'self';"), "{policy}");

    let badge = site.get("/status/main/badge.svg").await;
    let condition = [("if-none-match", badge.header("etag").unwrap())];
    let repeated = site.send("GET", "/status/main/badge.svg", &condition).await;
    assert_eq!((repeated.status, &*repeated.body), (304, ""));
    let compressed = site
        .send("HEAD", "/status/main", &[("accept-encoding", "gzip")])
        .await;
    assert_eq!(compressed.header("content-encoding"), Some("gzip"));

    assert!(
        site.get("/status/main")
            .await
            .body
            .contains("href=\"./main/style.css\"")
    );
    let by_host = site
        .send("GET", "/", &[("host", "STATUS.example.org:8443")])
        .await;
    assert!(
        by_host.body.contains("href=\"style.css\""),
        "{}",
        by_host.body
    );
    assert_eq!(site.get("/").await.status, 404);

    let mut renamed = page();
    renamed["title"] = json!("Renamed");
    site.call("PUT", "status-pages/main", renamed).await;
    let changed = site.send("GET", "/status/main/badge.svg", &condition).await;
    assert!(changed.body.contains("Renamed"), "{changed:?}");
    site.call("DELETE", "status-pages/main", Value::Null).await;
    assert_eq!(site.get("/status/main").await.status, 404);
    site.coordinator.stop().await;
}

#[tokio::test]
async fn page_show_warns_without_a_public_listener() {
    let coordinator = Coordinator::start().await;
    call(
        &coordinator,
        "PUT",
        &format!("monitors/{MONITOR}"),
        idle_monitor(),
    )
    .await;
    let mut page = page();
    page.as_object_mut().unwrap().remove("domain");
    call(&coordinator, "PUT", "status-pages/main", page).await;
    let output = coordinator.cli().output(["page", "show", "main"]).await;
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(
        stdout.starts_with("/status/main  1 component, no data\n"),
        "{stdout}"
    );
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("--public-listen"), "{stderr}");
    coordinator.stop().await;
}

/// Stores a monitor that no agent probes, with a transition for each time and verdict.
pub(crate) async fn store_monitor(store: &MemoryStore, name: &str, verdicts: &[(u64, Verdict)]) {
    let id: model::MonitorId = name.parse().unwrap();
    let spec = model::MonitorDefinition::new("http://127.0.0.1:9/mcp".parse().unwrap());
    store.put_monitor(&id, spec).await.unwrap();
    let fence = store.take_shard(id.lane()).await.unwrap();
    let mut previous = Verdict::Unknown;
    for (&(at, verdict), number) in verdicts.iter().zip(0..) {
        let change = verdict::Transition {
            at,
            since: at,
            previous: std::mem::replace(&mut previous, verdict),
            verdict,
            scope: None,
            reason: None,
            flags: Vec::new(),
            why: String::new(),
            page: verdict == Verdict::Outage,
            evidence: verdict::Evidence::default(),
            place: None,
        };
        let row = json!({ "version": 1, "change": change }).to_string();
        let stored = store.transition(fence, &id, number, row.into_bytes()).await;
        assert!(stored.unwrap());
    }
}

#[tokio::test]
async fn uptime_covers_the_stored_transitions_of_the_pages_days() {
    const HOUR_MS: u64 = 3_600_000;
    const DAY_MS: u64 = 24 * HOUR_MS;
    let today = telemetry::clock::wall().as_millisecond().unsigned_abs() / DAY_MS;
    // Each day has an outage of 3 hours, or of 6 hours if it is more than 100 days ago.
    let day = |ago: u64| {
        let (start, hours) = ((today - ago) * DAY_MS, if ago > 100 { 6 } else { 3 });
        [
            (start, Verdict::Outage),
            (start + hours * HOUR_MS, Verdict::Up),
        ]
    };
    let mut verdicts: Vec<_> = (1..=200).rev().flat_map(day).collect();
    verdicts.push((today * DAY_MS, Verdict::Unknown));
    let store = MemoryStore::new(1);
    store_monitor(&store, MONITOR, &verdicts).await;
    let coordinator = Coordinator::start_with(Storage::Memory(store)).await;
    for (days, uptime) in [(7, 87.5), (90, 87.5), (365, 81.25)] {
        let mut page = page();
        page["days"] = json!(days);
        call(&coordinator, "PUT", "status-pages/main", page).await;
        let status = call(&coordinator, "GET", "status-pages/main/status", Value::Null).await;
        assert_eq!(status["components"][0]["uptime"], uptime, "{days}");
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn visitors_share_one_build_until_it_expires() {
    let site = Site::start(&idle_monitor()).await;
    let (started, mut builds) = (
        tokio::time::Instant::now(),
        std::collections::BTreeSet::new(),
    );
    // The pause lets the second round check the page for changes.
    for pause in [Duration::ZERO, Duration::from_millis(1100)] {
        tokio::time::sleep(pause).await;
        let url = format!("http://{}{SUMMARY}", site.public);
        let requests = (0..20).map(|_| Response::fetch(client().get(&url)));
        for response in requests
            .collect::<tokio::task::JoinSet<_>>()
            .join_all()
            .await
        {
            builds.insert(response.json()["page"]["updated_at"].to_string());
        }
    }
    let expiries = started.elapsed().as_secs() / 30;
    assert!(builds.len() as u64 <= 1 + expiries, "{builds:?}");
    site.coordinator.stop().await;
}

/// The limit is 256, as documented in docs/reference/status-pages.md.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn public_connections_have_a_limit_of_their_own() {
    let site = Site::start(&idle_monitor()).await;
    let open = async || {
        let mut stream = TcpStream::connect(site.public).await?;
        let request = b"HEAD /status/main HTTP/1.1\r\nhost: x\r\n\r\n";
        stream.write_all(request).await?;
        let mut response = [0; 12];
        stream.read_exact(&mut response).await?;
        assert_eq!(&response, b"HTTP/1.1 200");
        std::io::Result::Ok(stream)
    };
    let mut connections = Vec::new();
    for _ in 0..256 {
        connections.push(open().await.unwrap());
    }
    assert!(open().await.is_err());
    site.call("GET", "status-pages/main", Value::Null).await;
    drop(connections);
    site.coordinator.stop().await;
}

#[tokio::test]
async fn only_the_listed_origins_may_embed_a_page() {
    let site = Site::start(&json!({ "url": "https://a.example/mcp" })).await;
    let mut embeddable = page();
    embeddable["frame_ancestors"] = json!(["https://a.example", "https://*.b.example"]);
    for (spec, sources) in [
        (embeddable, "https://a.example https://*.b.example"),
        (page(), "'none'"),
    ] {
        site.call("PUT", "status-pages/main", spec).await;
        let url = format!("http://{}/status/main", site.public);
        let response = client().get(url).send().await.unwrap();
        let policy = response.headers()["content-security-policy"]
            .to_str()
            .unwrap();
        assert!(
            policy.ends_with(&format!("; frame-ancestors {sources}")),
            "{policy}"
        );
        assert_eq!(
            response.headers().contains_key("x-frame-options"),
            sources == "'none'"
        );
    }
    site.coordinator.stop().await;
}
