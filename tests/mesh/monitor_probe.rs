//! `parallax monitor probe`, which probes a monitor with its stored credential.

use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use support::cli::Cli;
use support::mesh::{Agent, Coordinator};
use testbed::oauth::{CLIENT, Flaw, Walled};
use testbed::server::{Dialect, Options, Server};

/// Returns the exit status and the output of the command.
async fn probe(coordinator: &Coordinator, key: &str, args: &[&str]) -> (i32, String) {
    let cli = Cli::local().api(coordinator.bound.http, key);
    let run = cli.run_args([&["monitor", "probe"], args].concat()).await;
    let printed = run.text();
    for secret in [CLIENT.1, "access-token-", "planted-token"] {
        assert!(!printed.contains(secret), "{printed}");
    }
    (run.status, printed)
}

async fn create_key(coordinator: &Coordinator, scopes: &[&str], monitor: &str) -> String {
    let request =
        json!({ "name": scopes.join("-") + monitor, "scopes": scopes, "monitors": [monitor] });
    let created = coordinator
        .call("POST", "/api/v1/keys", &request.to_string())
        .await;
    created.json()["key"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uses_the_oauth_token_on_the_agents_of_the_monitor() {
    let oauth = Walled::start(Dialect::Legacy, Flaw::None).await.unwrap();
    let coordinator = Coordinator::start().await;
    let _eu = Agent::start(&coordinator, "eu-1", "eu").await;
    let _us = Agent::start(&coordinator, "us-1", "us").await;
    let authorization = json!({
        "grant": "client_credentials", "client_id": CLIENT.0, "client_secret": CLIENT.1,
        "issuer": oauth.issuer(),
    });
    let spec = json!({
        "url": oauth.url(), "interval": "10s", "regions": ["eu"], "authorization": authorization,
    });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    coordinator.until_connected("us-1").await;
    coordinator.until_state("docs", "eu", "ok").await;

    let key = create_key(&coordinator, &["probe"], "docs").await;
    let (code, text) = probe(&coordinator, &key, &["docs"]).await;
    assert_eq!(code, 0, "{text}");
    for part in ["eu-1", "initialize", "healthy from 1 of 1 regions"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    // The other agent must not receive the credential.
    let (code, text) = probe(&coordinator, &key, &["docs", "--regions", "us"]).await;
    assert!(code == 2 && text.contains("eu"), "{code}: {text}");

    for (scope, monitor) in [("read", "docs"), ("write", "docs"), ("probe", "other")] {
        let key = create_key(&coordinator, &[scope], monitor).await;
        let (code, text) = probe(&coordinator, &key, &["docs"]).await;
        assert_eq!(code, 4, "{scope} {monitor}: {text}");
    }
    let (code, text) = probe(&coordinator, &coordinator.key, &["dcos"]).await;
    assert!(code != 0 && text.contains("no monitor named"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hides_an_echoed_credential_and_limits_side_effects() {
    let echo = async |headers: HeaderMap| {
        let token = headers.get("authorization").and_then(|it| it.to_str().ok());
        let body = format!("database is down; you sent {}", token.unwrap_or_default());
        (StatusCode::INTERNAL_SERVER_ERROR, body)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let broken = format!("http://{}/mcp", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(echo)).into_future());
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let tool = json!({ "name": "charge", "inputSchema": { "type": "object" } });
    server.script(|script| script.tools = Some(vec![tool]));
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    for (name, url) in [("broken", broken), ("shop", server.url())] {
        let spec = json!({
            "url": url, "interval": "10s", "calls": [{ "name": "charge", "idempotent": false }],
            "headers": { "authorization": "Bearer planted-token" },
        });
        assert_eq!(coordinator.put(name, &spec).await.status, 201);
    }
    for name in ["broken", "shop"] {
        let has_probed =
            async || coordinator.status(name).await["regions"][0]["last_probe_at"].is_string();
        support::cluster::until("the agent has probed", has_probed).await;
    }

    for format in ["text", "json"] {
        let (code, text) = probe(&coordinator, &coordinator.key, &["broken", "-o", format]).await;
        assert!(code == 1 && text.contains("500"), "{code}: {text}");
    }
    for (scopes, is_called) in [(&["probe"][..], false), (&["probe", "write"], true)] {
        let key = create_key(&coordinator, scopes, "shop").await;
        let (_, text) = probe(&coordinator, &key, &["shop", "-o", "json"]).await;
        let json: Value = serde_json::from_str(&text).unwrap();
        let steps = json["results"][0]["report"]["steps"].as_array().unwrap();
        assert_eq!(steps.iter().any(|step| step["tool"] == "charge"), is_called);
        assert_eq!(json["notes"].to_string().contains("charge"), !is_called);
    }
}
