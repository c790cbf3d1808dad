//! Every field of a monitor gives the same probe everywhere, or a message that it does not apply.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use agent::{Http, Modules};
use axum::body::Bytes;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::request::Parts;
use http::{Method, StatusCode};
use model::{MonitorDefinition, Usage, affects_result};
use parking_lot::Mutex;
use probe::Template;
use rpc::{decode_probe, encode_probe};
use serde_json::{Map, Value, json};
use support::http_client::{self, client};
use support::mesh::{Agent, Coordinator, config};
use testbed::ca::{Ca, Flaw};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::User;

type Fields = Map<String, Value>;
type Requests = Arc<Mutex<BTreeSet<String>>>;

/// Nothing listens here, so a probe reaches the target only with `connect_to`.
const ORIGIN: &str = "https://127.0.0.1:9";
/// The only name in the target's certificate, which a probe accepts only with `sni` and `ca`.
const SERVER_NAME: &str = "blue.test";

/// Returns a monitor in which no field has its default.
fn every_field(ca: &Ca) -> Fields {
    let client = rcgen::generate_simple_self_signed(["probe.test".to_owned()]).unwrap();
    let probing = json!({
        "url": format!("{ORIGIN}/mcp"), "era": "legacy", "profile": "strict", "lists": ["prompts"],
        "calls": [
            { "name": "search", "arguments": { "q": "x" }, "capture": { "id": "$.content[0].text" } },
            { "name": "search", "arguments": { "q": "{{id}}" } },
        ],
        "subscribe": true, "idle_stream": "1s", "health": { "url": format!("{ORIGIN}/health") },
        "expect": { "tools": ["absent"] }, "severities": { "list.expected": "degrade" },
        "instance": { "header": "x-served-by" }, "contract": { "degrade_on": [] },
        "step_timeout": "11s", "call_timeout": "12s", "total_timeout": "40s",
        "headers": { "x-team": "search" },
        "authorization": {
            "grant": "client_credentials", "client_id": "probe", "client_secret": "s3cret",
            "token_url": format!("{ORIGIN}/token"),
        },
        "connect_to": ["::127.0.0.1:9"], "sni": SERVER_NAME, "host_header": "green.test",
        "ca": ca.pem(), "client_cert": client.cert.pem(),
        "client_key": client.signing_key.serialize_pem(),
        "family": "ipv4", "http": "1.1", "alt_svc": true, "trace_context": true, "login_check": true,
        "fail_on_error_result": true, "trace_header": true,
    });
    let others = json!({
        "regions": ["eu"], "agent_labels": { "tier": "test" }, "max_requests_per_minute": 500,
        "interval": "15s", "max_agents": 2, "credential_expires_at": "2099-01-01T00:00:00Z",
        "confirm_calls": false, "accept_weak": true, "address_checks": false, "policy": { "preset": "cautious" },
        "maintenance": [{ "cron": "0 0 29 2 *", "for": "1m" }], "twin": "inside",
        "hosting": "loopback", "labels": { "team": "search" }, "paused": true, "owner": "search",
        "runbook": "https://wiki.example.com/search", "gate": { "for": "10m" },
        "display_name": "Docs Server", "page_on_refusal": true, "required_clients": ["claude"], "max_tool_tokens": 9000,
        "read_resources": ["file:///a"], "get_prompts": [{ "name": "p", "arguments": { "a": "b" } }],
        "widgets": true, "ignore_warnings": ["ipv6"], "ignore_tools": ["beta_*"], "ignore_instructions": true,
    });
    let mut fields = probing.as_object().unwrap().clone();
    fields.extend(others.as_object().unwrap().clone());
    let set = definition(&fields).written();
    let missing = Vec::from_iter(
        Usage::Schedule
            .fields()
            // This field is stored as a label.
            .filter(|name| !set.contains_key(*name) && *name != "capture_response"),
    );
    assert!(missing.is_empty(), "set these fields too: {missing:?}");
    fields
}

fn definition(fields: &Fields) -> MonitorDefinition {
    serde_json::from_value(json!(fields)).unwrap()
}

/// A legacy MCP server that records its distinct requests.
struct Target {
    address: SocketAddr,
    requests: Requests,
}

struct TlsListener(TcpListener, TlsAcceptor);

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, from) = self.0.accept().await.unwrap();
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, from);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

impl Target {
    async fn start(ca: &Ca) -> Self {
        let tls = Arc::new(ca.server(&[SERVER_NAME], Flaw::None).unwrap());
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, requests) = (socket.local_addr().unwrap(), Requests::default());
        let router = axum::Router::new().fallback(respond);
        let router = router.with_state(Arc::clone(&requests));
        tokio::spawn(axum::serve(TlsListener(socket, tls.into()), router).into_future());
        Self { address, requests }
    }

    /// Returns `fields` with a rule that sends their probes to this target.
    fn aim(&self, fields: &Fields) -> Fields {
        let mut fields = fields.clone();
        fields["connect_to"] = json!([format!("::{}", self.address)]);
        fields
    }
}

async fn respond(State(requests): State<Requests>, head: Parts, body: Bytes) -> Response {
    let message: Value = serde_json::from_slice(&body).unwrap_or_default();
    let header = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok());
    let host = header("host").or(head.uri.host());
    requests.lock().insert(format!(
        "{:?} {} {host:?} {} {:?} {} {}",
        head.version,
        head.method,
        head.uri.path(),
        header("x-team"),
        message["method"],
        message["params"]["arguments"],
    ));
    let result = match message["method"].as_str() {
        _ if head.uri.path() == "/health" => return StatusCode::OK.into_response(),
        _ if head.method != Method::POST => return StatusCode::METHOD_NOT_ALLOWED.into_response(),
        None => return StatusCode::BAD_REQUEST.into_response(),
        Some(_) if message["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        Some("initialize") => json!({
            "protocolVersion": "2025-11-25",
            "capabilities": { "tools": {}, "prompts": {} },
            "serverInfo": { "name": "recorder", "version": "1" },
        }),
        Some("tools/list") => {
            json!({ "tools": [{ "name": "search", "inputSchema": { "type": "object" } }] })
        }
        Some("resources/read") => json!({ "contents": [{ "uri": "file:///a", "text": "" }] }),
        Some("prompts/get") => json!({ "messages": [] }),
        Some("prompts/list") => json!({ "prompts": [] }),
        Some("tools/call") => json!({ "content": [{ "type": "text", "text": "captured" }] }),
        Some(_) => json!({}),
    };
    axum::Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })).into_response()
}

/// Probes with `monitor add`. Returns the fields that it applied.
async fn probe_locally(coordinator: &Coordinator, mut fields: Fields) -> Fields {
    let user = User::logged_in(coordinator).await;
    let add = async |name: &str, fields: &Fields| {
        let set = fields
            .iter()
            .map(|(field, value)| format!("--set '{field}={value}'"));
        let set = Vec::from_iter(set).join(" ");
        let line = format!("monitor add {ORIGIN} --name {name} --no-wait -o json {set}");
        user.run(&line).await
    };
    let message = "not probed from this host: only the agents apply `authorization`";
    // The coordinator's token requests for this monitor must not reach the target.
    let mut oauth = fields.clone();
    oauth.remove("connect_to");
    add("oauth", &oauth).await.fails(0, message);
    fields.remove("authorization");
    let added = add("local", &fields).await;
    let omitted = added
        .stderr
        .split_once("not applied in the probe from this host: ");
    let omitted = omitted.map_or("", |(_, rest)| rest.split(';').next().unwrap());
    fields.retain(|field, _| !omitted.split(", ").any(|name| name == field));
    assert_eq!(added.json()["probe"]["outcome"]["kind"], "degraded");
    fields
}

/// Probes through the API. Returns the fields that it accepted.
async fn probe_on_demand(coordinator: &Coordinator, mut fields: Fields) -> Fields {
    let post = async |fields: &Fields| {
        let body = json!(fields).to_string();
        coordinator
            .call("POST", "/api/v1/probes", &body)
            .await
            .json()
    };
    for error in post(&fields).await["errors"].as_array().unwrap() {
        let detail = error["detail"].as_str().unwrap();
        assert!(detail.starts_with("applies only to monitors"), "{error}");
        fields.remove(&error["pointer"].as_str().unwrap()[1..]);
    }
    let probe = post(&fields).await;
    let outcome = &probe["results"][0]["report"]["outcome"];
    assert_eq!(outcome["kind"], "degraded", "{probe:#}");
    fields
}

/// Probes with an exporter's module. Returns the fields that it accepted.
async fn probe_with_module(mut fields: Fields) -> Fields {
    let read = |fields: &Fields| {
        let mut module = json!(fields);
        module["targets"] = json!([ORIGIN]);
        Modules::read(&Fields::from_iter([("m".to_owned(), module)]), &|_| None)
    };
    while let Err(error) = read(&fields) {
        let error = error.to_string();
        let field = error
            .split_once(": does not apply to a module")
            .expect(&error)
            .0;
        fields
            .remove(field.trim_start_matches("modules.m."))
            .unwrap();
    }
    let mut http = Http::new("127.0.0.1:0".parse().unwrap());
    (http.only, http.modules) = (true, read(&fields).unwrap());
    let (exporter, address) = Agent::start_serving(agent::Config {
        http: Some(http),
        ..config()
    })
    .await;
    let url = format!("http://{address}/probe?module=m&target={ORIGIN}/mcp");
    let page = http_client::Response::fetch(client().get(url)).await.body;
    assert!(
        page.contains("probe_mcp_outcome{outcome=\"degraded\"} 1"),
        "{page}"
    );
    exporter.stop().await;
    fields
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_field_gives_the_same_probe_everywhere_or_a_message() {
    let (ca, coordinator) = (Ca::new().unwrap(), Coordinator::start().await);
    let location = json!({
        "agent": "eu-1", "region": "eu", "provider": "loopback", "labels": { "tier": "test" },
    });
    let token = coordinator
        .call("POST", "/api/v1/tokens", &location.to_string())
        .await
        .json();
    let agent = Agent::start_by(agent::Config {
        token: Some(token["token"].as_str().unwrap().parse().unwrap()),
        ..config()
    });
    coordinator.until_connected("eu-1").await;
    let (all, mut comparisons) = (every_field(&ca), Vec::new());
    for name in ["cli", "on-demand", "exporter"] {
        let (direct, scheduled) = (Target::start(&ca).await, Target::start(&ca).await);
        let applied = match name {
            "cli" => probe_locally(&coordinator, direct.aim(&all)).await,
            "on-demand" => probe_on_demand(&coordinator, direct.aim(&all)).await,
            _ => probe_with_module(direct.aim(&all)).await,
        };
        let mut monitor = scheduled.aim(&applied);
        monitor.insert("url".to_owned(), all["url"].clone());
        monitor.insert("interval".to_owned(), json!("10s"));
        monitor.insert("paused".to_owned(), json!(false));
        let created = coordinator.put(name, &json!(monitor)).await;
        assert_eq!(created.status, 201, "{}", created.body);
        comparisons.push((name, direct, scheduled));
    }
    for (name, direct, scheduled) in comparisons {
        coordinator.until_state(name, "eu", "degraded").await;
        let requests = direct.requests.lock().clone();
        assert_eq!(requests, *scheduled.requests.lock(), "{name}");
        let call = r#"POST Some("green.test") /mcp Some("search") "tools/call" {"q":"captured"}"#;
        for expected in [call, "prompts/list"] {
            let is_sent = requests.iter().any(|request| request.contains(expected));
            assert!(is_sent, "{name}: {requests:#?}");
        }
    }
    agent.stop().await;
    coordinator.stop().await;
}

/// This also covers the fields that a server cannot observe, such as timeouts.
#[test]
fn every_field_that_affects_a_result_reaches_the_agent_and_its_job() {
    let mut all = every_field(&Ca::new().unwrap());
    // The coordinator turns this field into an access token.
    all.remove("authorization");
    all["contract"] = json!({ "watch": false });
    let describe = |definition: &MonitorDefinition| {
        format!("{:#?}", Template::new(definition, Usage::Schedule).unwrap())
    };
    let received =
        |fields: &Fields| describe(&decode_probe(&encode_probe(&definition(fields))).unwrap());
    assert_eq!(received(&all), describe(&definition(&all)));
    for field in all.keys().filter(|field| *field != "url") {
        let mut without = all.clone();
        without.remove(field);
        let is_applied = received(&without) != received(&all);
        // An agent that lacks these checks can still probe.
        let is_needed =
            affects_result(field) || field == "address_checks" || field == "required_clients";
        assert_eq!(is_applied, is_needed, "{field}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trial_probe_skips_and_reports_calls_that_are_not_idempotent() {
    let (ca, coordinator) = (Ca::new().unwrap(), Coordinator::start().await);
    let target = Target::start(&ca).await;
    let calls = json!([
        { "name": "search", "arguments": { "q": "buy" }, "idempotent": false },
        { "name": "search", "arguments": { "q": "look" } },
    ]);
    let line = format!(
        "monitor add {ORIGIN}/mcp --no-wait --set era=legacy --set sni={SERVER_NAME} \
         --set 'ca={}' --set connect_to.0=::{} --set 'calls={calls}'",
        json!(ca.pem()),
        target.address
    );
    let user = User::logged_in(&coordinator).await;
    let added = user.run(&line).await;
    added.fails(0, "not applied in the probe from this host: calls.0;");
    let requests = format!("{:?}", target.requests.lock());
    assert!(
        requests.contains("look") && !requests.contains("buy"),
        "{requests}"
    );
    coordinator.stop().await;
}

#[test]
fn address_options_need_no_support_from_an_agent() {
    for is_on in [true, false] {
        let fields =
            json!({ "url": ORIGIN, "address_checks": is_on, "required_clients": ["claude"] });
        let monitor = definition(fields.as_object().unwrap());
        assert_eq!(monitor.written().contains_key("address_checks"), !is_on);
        let sent = encode_probe(&monitor);
        assert_eq!(sent.options_json, "");
        assert_eq!(decode_probe(&sent).unwrap().address_checks, is_on);
    }
}
