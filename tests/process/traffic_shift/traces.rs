//! The trace ID in an alert leads to Traefik's spans.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use axum::body::Bytes;
use model::TraceId;
use parking_lot::Mutex;
use push::otlp::read_spans;
use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::process::Daemon;
use support::real::installed_for_long_tests;
use support::receiver::Receiver;
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};

const OWN_TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

/// Records exported spans. Traefik sends chunked bodies, which a [`Receiver`] cannot read.
struct Collector {
    address: SocketAddr,
    bodies: Arc<Mutex<Vec<Bytes>>>,
}

impl Collector {
    async fn start() -> Self {
        let address = free_address();
        let listener = tokio::net::TcpListener::bind(address).await.unwrap();
        let bodies: Arc<Mutex<Vec<Bytes>>> = Arc::default();

        let recorded = Arc::clone(&bodies);
        let record = move |body: Bytes| async move { recorded.lock().push(body) };
        let router = axum::Router::new().fallback(record);
        tokio::spawn(axum::serve(listener, router).into_future());
        Self { address, bodies }
    }
}

/// Starts Traefik in front of `upstream`. It exports its spans to `collector`.
fn start_proxy(
    traefik: &Path,
    rig: &Rig,
    upstream: SocketAddr,
    collector: SocketAddr,
) -> (Daemon, SocketAddr) {
    let servers = json!([{ "url": format!("http://{upstream}") }]);
    let routes = json!({ "http": {
        "routers": { "docs": { "rule": "PathPrefix(`/`)", "service": "docs" } },
        "services": { "docs": { "loadBalancer": { "servers": servers } } },
    } });
    std::fs::write(rig.path("routes.yml"), routes.to_string()).unwrap();

    let front = free_address();
    let mut proxy = Command::new(traefik);
    proxy.current_dir(&rig.folder).args([
        "--global.checkNewVersion=false",
        "--global.sendAnonymousUsage=false",
        &format!("--entryPoints.web.address={front}"),
        "--providers.file.filename=routes.yml",
        &format!("--tracing.otlp.http.endpoint=http://{collector}/v1/traces"),
    ]);
    (Daemon::run(proxy, rig.path("traefik.log").as_ref()), front)
}

/// Returns the traces in which Traefik has exported a span.
fn exported_traces(collector: &Collector) -> BTreeSet<String> {
    let mut traces = BTreeSet::new();
    let bodies = collector.bodies.lock().clone();
    for body in bodies {
        let resources = read_spans(&body).unwrap().resource_spans;
        let scopes = resources
            .into_iter()
            .flat_map(|resource| resource.scope_spans);
        let spans = scopes.flat_map(|scope| scope.spans);
        traces.extend(spans.map(|span| TraceId::read(&span.trace_id).unwrap().to_string()));
    }
    traces
}

/// Returns the trace IDs of the failures in the webhook's messages.
fn announced_traces(webhook: &Receiver) -> Vec<String> {
    let messages = webhook.requests().into_iter();
    let ids = messages.filter_map(|message| {
        let body: Value = serde_json::from_slice(&message.body).unwrap();
        Some(body["data"]["failures"][0]["trace_id"].as_str()?.to_owned())
    });
    ids.collect()
}

async fn probed_traces(rig: &Rig, monitor: &str) -> BTreeSet<String> {
    let evidence = rig.get(&format!("monitors/{monitor}/evidence")).await;
    let records = evidence["records"].as_array().unwrap().iter();
    let ids = records.filter_map(|record| record["trace_id"].as_str());
    ids.map(str::to_owned).collect()
}

async fn incident_page(rig: &Rig) -> String {
    let login = client().post(format!("http://{}/ui/login", rig.http));
    let login = login.header("content-type", "application/x-www-form-urlencoded");
    let login = Response::fetch(login.body(format!("key={}", rig.key()))).await;
    let (cookie, _) = login.header("set-cookie").unwrap().split_once(';').unwrap();

    let page = client().get(format!("http://{}/ui/incidents/1", rig.http));
    Response::fetch(page.header("cookie", cookie)).await.body
}

/// Checks that the proxy joins no probe's trace without `trace_header`, or with the user's own header.
async fn check_other_monitors(rig: &Rig, url: &str, collector: &Collector) {
    let headers = json!({ "traceparent": format!("00-{OWN_TRACE}-b7ad6b7169203331-01") });
    for (name, mut spec) in [
        ("plain", json!({})),
        ("own", json!({ "trace_header": true, "headers": headers })),
    ] {
        spec["url"] = json!(format!("{url}?{name}"));
        spec["interval"] = json!("10s");
        spec["trace_context"] = json!(true);
        let created = rig.call("PUT", &format!("monitors/{name}"), &spec).await;
        assert_eq!(created.status, 201, "{}", created.body);
    }

    let mut unjoined = BTreeSet::new();
    for name in ["plain", "own"] {
        let find = async || probed_traces(rig, name).await.pop_first();
        unjoined.insert(wait::found(60, "a traced probe", find).await);
        rig.call("DELETE", &format!("monitors/{name}"), &Value::Null)
            .await;
    }

    // Traefik exports spans in order, so those of the earlier probes precede this one.
    let last = TraceId::new(1);
    Response::fetch(client().get(url).header("traceparent", last.parent(0))).await;
    let is_exported = async || exported_traces(collector).contains(&last.to_string());
    wait::until(60, "Traefik's spans", is_exported).await;

    let exported = exported_traces(collector);
    assert!(exported.contains(OWN_TRACE), "{exported:?}");
    assert!(exported.is_disjoint(&unjoined), "{exported:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_trace_of_an_alert_has_the_spans_of_the_proxy() {
    let Some(long) = installed_for_long_tests() else {
        return;
    };
    let traefik = long.join("traefik/bin/traefik");
    if !traefik.exists() {
        eprintln!("skipped: Traefik is not installed; `make real-long` needs micromamba for it");
        return;
    }

    let rig = Rig::start(&ALLOW).await;
    let server = Server::start(Options::new(Dialect::Legacy)).await.unwrap();
    let collector = Collector::start().await;
    let (_proxy, front) = start_proxy(&traefik, &rig, server.address(), collector.address);
    let url = format!("http://{front}/mcp");
    let is_routed = async || {
        let response = client().get(&url).send().await;
        response.is_ok_and(|response| response.status() != 404)
    };
    wait::until(60, "Traefik's route", is_routed).await;

    let canaries = Canaries::start(&rig).await;
    let mut agents = Vec::new();
    for name in ["eu", "us"] {
        let place = format!("{name}/{name}");
        agents.push(rig.agent(name, &place, &canaries.args()).await);
    }
    check_other_monitors(&rig, &url, &collector).await;

    let mut spec = json!({ "url": url, "interval": "10s", "trace_header": true });
    let rejected = rig.call("PUT", "monitors/docs", &spec).await;
    assert!(
        rejected.body.contains("requires `trace_context`"),
        "{}",
        rejected.body
    );
    spec["trace_context"] = json!(true);
    rig.put(spec).await;
    rig.until_up().await;

    let webhook = Receiver::start().await;
    let channel = json!({ "type": "webhook", "url": format!("http://{}/", webhook.address) });
    let created = rig.call("PUT", "channels/hook", &channel).await;
    assert_eq!(created.status, 201, "{}", created.body);
    server.script(|script| script.status = Some(500));

    let id = wait::found(90, "an alert", async || announced_traces(&webhook).pop()).await;
    let is_exported = async || exported_traces(&collector).contains(&id);
    wait::until(60, "Traefik's span in the alert's trace", is_exported).await;

    // Later probes have other traces, which change neither the incident nor its messages.
    let probes = probed_traces(&rig, "docs").await.len();
    let has_probed = async || probed_traces(&rig, "docs").await.len() >= probes + 4;
    wait::until(90, "further failures", has_probed).await;
    assert!(
        announced_traces(&webhook)
            .iter()
            .all(|announced| *announced == id)
    );
    for output in [
        rig.parallax("incident show 1").await,
        incident_page(&rig).await,
    ] {
        assert!(
            output.contains("Trace ID") && output.contains(&id),
            "{output}"
        );
    }
}
