//! The web UI and a status page in real Chromium. `tests/fixtures/browser/journey.mjs` operates the
//! browser, and this side breaks the server and checks the result through the API.

use std::process::Stdio;

use serde_json::json;
use support::browser;
use support::mesh::{Agent, Coordinator, config};
use testbed::free_address;
use testbed::receivers::{Receiver, Service};
use testbed::server::{Dialect, Options, Server};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

/// Starts three independent agents.
async fn start_agents(coordinator: &Coordinator) -> Vec<Agent> {
    let mut agents = Vec::new();
    for (region, provider) in [("eu", "alpha"), ("us", "beta"), ("ap", "gamma")] {
        let token = coordinator.token_at(region, region, provider).await;
        agents.push(Agent::start_by(agent::Config {
            token: Some(token.parse().unwrap()),
            ..config()
        }));
    }
    agents
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_adds_a_monitor_and_acknowledges_its_outage() {
    let Some(mut script) = browser::script("journey.mjs") else {
        return;
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let public = free_address();
    let coordinator =
        Coordinator::start_configured(move |config| config.public_listen = Some(public)).await;
    let _agents = start_agents(&coordinator).await;

    let mut browser = script.stdout(Stdio::piped()).spawn().unwrap();
    let mut input = browser.stdin.take().unwrap();
    let mut output = BufReader::new(browser.stdout.take().unwrap()).lines();
    let setup = json!({
        "base": format!("http://{}", coordinator.bound.http),
        "key": coordinator.key,
        "target": server.url(),
        "statusPage": format!("http://{public}/status/main"),
    });
    input
        .write_all(format!("{setup}\n").as_bytes())
        .await
        .unwrap();
    let progress = output.next_line().await.unwrap();
    assert_eq!(progress.as_deref(), Some("up"), "see the script's errors");

    let components = json!([{ "name": "Documentation", "monitors": ["docs"] }]);
    let page = json!({ "title": "Example status", "components": components }).to_string();
    let response = coordinator
        .call("PUT", "/api/v1/status-pages/main", &page)
        .await;
    assert_eq!(response.status, 201, "{}", response.body);
    server.script(|script| script.status = Some(502));
    input.write_all(b"down\n").await.unwrap();
    drop(input);
    let status = browser.wait().await.unwrap();
    assert!(status.success(), "see the script's errors");

    let incident = coordinator
        .call("GET", "/api/v1/incidents/1", "")
        .await
        .json();
    assert_eq!(incident["monitors"], json!(["docs"]));
    assert_eq!(incident["severity"], "critical");
    assert_eq!(incident["state"], "acknowledged");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_coordinator_gets_to_a_delivered_drill() {
    let Some(mut script) = browser::script("setup.mjs") else {
        return;
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let tool = |name, is_read_only, required: &[&str]| {
        let properties = json!({ "query": { "type": "string" } });
        let schema = json!({ "type": "object", "required": required, "properties": properties });
        json!({ "name": name, "inputSchema": schema, "annotations": { "readOnlyHint": is_read_only } })
    };
    let tools = vec![
        tool("time", true, &[]),
        tool("search", true, &["query"]),
        tool("erase", false, &[]),
    ];
    server.script(|script| script.tools = Some(tools));
    server.script(|script| script.walled = true);
    let slack = Receiver::start(Service::Slack).await.unwrap();
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;

    let mut browser = script.stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(browser.stdout.take().unwrap()).lines();
    let setup = json!({
        "base": format!("http://{}", coordinator.bound.http), "key": coordinator.key,
        "target": server.url(), "token": "t0ken-5b1e77", "hook": slack.channel()["url"],
    });
    let mut input = browser.stdin.take().unwrap();
    input
        .write_all(format!("{setup}\n").as_bytes())
        .await
        .unwrap();
    drop(input);
    let command = output.next_line().await.unwrap().expect("a command");
    let token = command
        .strip_prefix("PARALLAX_TOKEN=")
        .unwrap()
        .split(' ')
        .next()
        .unwrap();
    let token = Some(token.trim_matches('\'').parse().unwrap());
    let _agent = Agent::start_by(agent::Config { token, ..config() });
    assert!(
        browser.wait().await.unwrap().success(),
        "see the script's errors"
    );

    assert!(
        slack
            .messages()
            .iter()
            .any(|it| it.headline().contains("DRILL"))
    );
    let spec = json!({
        "url": server.url(), "owner": "docs-team",
        "calls": [{ "name": "search", "arguments": { "query": "status" }, "idempotent": true }],
        "headers": { "Authorization": "Bearer t0ken-5b1e77" },
    });
    let same = coordinator
        .call(
            "PUT",
            "/api/v1/monitors/docs?dry_run=true",
            &spec.to_string(),
        )
        .await;
    assert_eq!(same.json()["dry_run"], "unchanged");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_publishes_a_page_plans_maintenance_and_corrects_a_note() {
    let Some(mut script) = browser::script("publish.mjs") else {
        return;
    };
    let public = free_address();
    let coordinator =
        Coordinator::start_configured(move |config| config.public_listen = Some(public)).await;
    for name in ["docs", "shop"] {
        coordinator.put(name, &json!({ "url": format!("http://127.0.0.1:9/{name}"), "labels": { "team": "web" } })).await;
    }
    let incident =
        json!({ "title": "Slow", "monitors": ["docs"], "note": "Back by 15:00", "public": true });
    coordinator
        .call("POST", "/api/v1/incidents", &incident.to_string())
        .await;
    script.args([
        format!("http://{}", coordinator.bound.http),
        coordinator.key.clone(),
        format!("http://{public}"),
    ]);
    assert!(
        script.status().await.unwrap().success(),
        "see the script's errors"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_corrects_a_call_edits_a_route_and_moves_maintenance() {
    let Some(mut script) = browser::script("editing.mjs") else {
        return;
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let properties = json!({ "query": { "type": "string", "description": "Words to find." }, "limit": { "type": "integer" } });
    let schema = json!({ "type": "object", "properties": properties, "required": ["query"] });
    let tools = ["search", "upstream"].map(|name| json!({ "name": name, "inputSchema": schema, "annotations": { "readOnlyHint": true } }));
    server.script(|it| {
        (it.tools, it.failing_tools) = (Some(tools.into()), ["upstream".to_owned()].into())
    });
    let hook = Receiver::start(Service::Webhook).await.unwrap();
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    script.args([
        format!("http://{}", coordinator.bound.http),
        coordinator.key.clone(),
        server.url(),
        hook.channel().to_string(),
    ]);
    assert!(
        script.status().await.unwrap().success(),
        "see the script's errors"
    );
}

#[tokio::test]
async fn operator_reads_the_manual() {
    let Some(mut script) = browser::script("manual.mjs") else {
        return;
    };
    let rig = support::rig::Rig::start(&[]).await;

    script.args([format!("http://{}", rig.http), rig.key()]);
    assert!(script.status().await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_clicks_every_button_twice() {
    let Some(mut script) = browser::script("twice.mjs") else {
        return;
    };
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let hook = Receiver::start(Service::Webhook).await.unwrap();
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;

    let docs = json!(["docs"]);
    let components = json!([{ "name": "Docs", "monitors": docs }]);
    let tomorrow = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24);
    let mut last = json!(null);
    for (method, path, body) in [
        ("PUT", "monitors/docs", json!({ "url": server.url() })),
        ("PUT", "channels/hook", hook.channel()),
        ("PUT", "routes/all", json!({ "channels": ["hook"] })),
        (
            "PUT",
            "slos/docs",
            json!({ "monitors": docs, "objective": 99.9 }),
        ),
        (
            "PUT",
            "status-pages/main",
            json!({ "title": "Status", "components": components }),
        ),
        (
            "POST",
            "incidents",
            json!({ "title": "Slow", "monitors": docs, "note": "Seen" }),
        ),
        (
            "POST",
            "deploys",
            json!({ "monitors": docs, "version": "1.0" }),
        ),
        ("POST", "gates", json!({ "monitor": "docs", "deploy": 1 })),
        (
            "POST",
            "maintenance",
            json!({ "monitors": docs, "from": tomorrow.to_string(), "for": "1h" }),
        ),
        (
            "POST",
            "invitations",
            json!({ "name": "dana", "scope": "respond" }),
        ),
    ] {
        let response = coordinator
            .call(method, &format!("/api/v1/{path}"), &body.to_string())
            .await;
        assert!(response.status < 300, "{path}: {}", response.body);
        last = response.json();
    }

    let base = format!("http://{}", coordinator.bound.http);
    script.args([&base, &coordinator.key, last["url"].as_str().unwrap()]);
    assert!(
        script.status().await.unwrap().success(),
        "see the script's errors"
    );
}
