//! A monitor with default settings, whose server quotes its own secrets and the monitor's.

use serde_json::{Value, json};
use support::cli::Cli;
use support::real::fixture;
use support::receiver::Receiver as Target;
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::receivers::{Receiver, Service};

use super::Secrets;

const URL_KEY: &str = "planted-in-a-url-4821";
const ARGUMENT: &str = "planted-in-an-argument";
/// The server's error. Each secret begins with `Planted`, in base64 for the JWT.
const ERROR: &str = "no slots at postgres://app:PlantedInUrl@db/notes password=PlantedInPair \
    Bearer PlantedBearer1 request r-4821 {\"client_secret\":\"PlantedInJson\"} \
    eyJhbGciOiJub25lIn0.eyJQbGFudGVkIjoxfQ.PlantedInJwt ghp_PlantedPrefixedKey0123456789 \
    -----BEGIN PRIVATE KEY-----\nPlantedInPem0\n-----END PRIVATE KEY-----";

fn planted() -> Secrets {
    let mut secrets = Secrets::default();
    secrets.plant("key in a URL", URL_KEY);
    secrets.plant("argument", ARGUMENT);
    let words = ERROR.split(|c: char| !c.is_ascii_alphanumeric());
    for secret in words.filter(|word| word.starts_with("Planted")) {
        secrets.plant("server's secret", secret);
    }
    secrets
}

/// Starts a server whose tool calls get a 500 that also quotes the request. Returns its URL.
async fn start_target() -> String {
    let target = Target::with_responder(|request| {
        const JSON: &str = "content-type: application/json\r\n";
        let message: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let reply = |status, name: &str, value: Value| {
            let body = json!({ "jsonrpc": "2.0", "id": message["id"], name: value });
            (status, JSON, body.to_string().into_bytes())
        };
        let result = match message["method"].as_str() {
            None => return (405, "", Vec::new()),
            Some("notifications/initialized") => return (202, "", Vec::new()),
            Some("initialize") => json!({ "protocolVersion": "2025-11-25",
                "capabilities": { "tools": {} }, "serverInfo": { "name": "a", "version": "1" } }),
            Some("ping") => json!({}),
            Some("tools/list") => {
                json!({ "tools": [{ "name": "search", "inputSchema": { "type": "object" } }] })
            }
            Some("tools/call") => {
                let text = format!("{ERROR} for {ARGUMENT} at /mcp?s={URL_KEY}");
                return reply(500, "error", json!({ "code": -32603, "message": text }));
            }
            Some(_) => return reply(200, "error", json!({ "code": -32601, "message": "no" })),
        };
        reply(200, "result", result)
    });
    format!("http://{}/mcp?api_key={URL_KEY}", target.await.address)
}

#[tokio::test]
async fn no_output_format_has_a_planted_secret() {
    let (url, secrets) = (start_target().await, planted());
    let call = format!("search={}", json!({ "password": ARGUMENT }));
    for format in "human json ndjson junit github gitlab prom nagios sarif".split(' ') {
        let args = ["probe", &url, "--call", &call, "--output", format];
        let text = Cli::local().run_args(args).await.text();
        secrets.search(format, text.as_bytes());
        let is_readable = text.contains("postgres://app:[redacted]@db/notes");
        assert!(is_readable || format == "prom", "{format}: {text}");
    }
}

#[tokio::test]
async fn no_message_log_result_or_response_has_a_planted_secret() {
    let mut rig = Rig::with_server().await;
    rig.variables.push(("PARALLAX_LOG", "debug".to_owned()));
    rig.start_coordinator(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    let mut channels = Vec::new();
    for service in [
        Service::Slack,
        Service::PagerDuty,
        Service::Teams,
        Service::Discord,
        Service::Telegram,
        Service::Webhook,
    ] {
        let channel = Receiver::start(service).await.unwrap();
        let route = format!("channels/c{}", channels.len());
        assert_eq!(
            rig.call("PUT", &route, &channel.channel()).await.status,
            201
        );
        channels.push(channel);
    }
    let calls =
        json!([{ "name": "search", "arguments": { "password": ARGUMENT }, "idempotent": true }]);
    rig.put(json!({ "url": start_target().await, "interval": "10s", "calls": calls }))
        .await;

    let secrets = planted();
    for channel in &channels {
        let read =
            async || Vec::from_iter(channel.requests().iter().flat_map(|it| it.body.to_vec()));
        let quotes = |bodies: &Vec<u8>| String::from_utf8_lossy(bodies).contains("no slots");
        let bodies = wait::value(90, "a message quotes the error", read, quotes).await;
        secrets.search("a channel's messages", &bodies);
    }

    let incidents = rig.get("incidents?monitor=docs&kind=availability").await;
    let incident = format!("incidents/{}", incidents["incidents"][0]["id"]);
    let body = rig.get(&incident).await["failures"][0]["body"].to_string();
    assert!(body.contains("request r-4821"), "{body}");
    // Even a key that may edit the monitor finds none in its results.
    for route in ["monitors/docs/evidence", "monitors/docs/transitions"] {
        secrets.search(route, rig.get(route).await.to_string().as_bytes());
    }

    let request = json!({ "name": "reader", "scope": "read" });
    let key = rig.call("POST", "keys", &request).await.json();
    let routes = "monitors monitors/docs monitors/docs/status statuses changes incidents";
    for route in routes.split(' ').chain([incident.as_str()]) {
        let request =
            support::http_client::client().get(format!("http://{}/api/v1/{route}", rig.http));
        let response = request
            .bearer_auth(key["key"].as_str().unwrap())
            .send()
            .await
            .unwrap();
        assert_eq!(response.status(), 200, "{route}");
        secrets.search(route, &response.bytes().await.unwrap());
    }
    for log in ["coordinator.log", "eu-1.log"] {
        secrets.search(log, &std::fs::read(rig.path(log)).unwrap());
    }
}

#[tokio::test]
async fn only_a_long_query_value_is_redacted_from_an_error() {
    let error = "production is down for get_code_context, key correct-horse-battery";
    let target = Target::with_responder(move |_| (500, "", error.into())).await;
    let query = "env=production&tools=get_code_context&s=correct-horse-battery";
    let url = format!("http://{}/mcp?{query}", target.address);

    let args = [
        "probe",
        &url,
        "--call",
        "get_code_context",
        "--output",
        "json",
    ];
    let text = Cli::local().run_args(args).await.text();
    assert!(
        text.contains("production is down for get_code_context, key [redacted]"),
        "{text}"
    );
}

#[test]
fn real_errors_without_a_secret_are_unchanged() {
    let recorded = std::fs::read_to_string(fixture("errors/errors.jsonl")).unwrap();
    assert!(recorded.lines().count() >= 50);
    for line in recorded.lines() {
        let error: Value = serde_json::from_str(line).unwrap();
        let text = error["text"].as_str().unwrap();
        assert_eq!(model::mask::secrets(text), text);
    }

    let results = std::fs::read_to_string(fixture("tool-results/results.jsonl")).unwrap();
    for line in results.lines() {
        assert_eq!(model::mask::secrets(line), line);
    }
}
