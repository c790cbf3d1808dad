//! The login check in a mesh: verdicts, gates, SLOs and status pages.

mod budget;
mod faults;
mod probes;
mod site;
mod watch;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator, config};

use site::{RESOURCE, pair};

async fn call(coordinator: &Coordinator, method: &str, route: &str, body: Value) -> Value {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let response = coordinator
        .call(method, &format!("/api/v1/{route}"), &body)
        .await;
    assert!(response.status < 300, "{route}: {}", response.body);
    response.json()
}

async fn gate(coordinator: &Coordinator, version: &str) -> Value {
    let mut gate = call(
        coordinator,
        "POST",
        "gates",
        json!({ "monitor": "docs", "version": version }),
    )
    .await;
    while gate["decision"] == "pending" {
        gate = call(
            coordinator,
            "GET",
            &format!("gates/{}?wait=5s", gate["id"]),
            Value::Null,
        )
        .await;
    }
    gate
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_that_breaks_the_login_is_rolled_back_despite_the_cache() {
    let public = testbed::free_address();
    let coordinator =
        Coordinator::start_configured(move |it| it.public_listen = Some(public)).await;
    let mut agents = Vec::new();
    for name in ["eu", "us"] {
        let token = Some(
            coordinator
                .token_at(name, name, name)
                .await
                .parse()
                .unwrap(),
        );
        agents.push(Agent::start_by(agent::Config { token, ..config() }));
        coordinator.until_connected(name).await;
    }
    let (site, _issuer) = pair().await;
    let rules = json!({
        "interval": "1s", "warmup": "1s", "for": "3s", "timeout": "1m",
        "error_rate": { "acceptable": 0.05, "limit": 0.3 },
    });
    let spec = json!({ "url": site.url(), "era": "modern", "interval": "10s", "login_check": true, "gate": rules });
    call(&coordinator, "PUT", "monitors/docs", spec).await;
    call(
        &coordinator,
        "PUT",
        "slos/docs",
        json!({ "monitors": ["docs"] }),
    )
    .await;
    let page = json!({ "title": "Docs", "components": [{ "name": "Docs", "monitors": ["docs"] }] });
    call(&coordinator, "PUT", "status-pages/docs", page).await;
    let status = coordinator.until_verdict("docs", "up").await;
    let page = Response::fetch(client().get(format!("http://{public}/status/docs"))).await;
    for text in [status["why"].to_string(), page.body] {
        assert!(text.contains("Only the login was checked"), "{text}");
    }
    let slo = call(&coordinator, "GET", "slos/docs/status", Value::Null).await;
    assert_eq!(slo["login_only"], json!(["docs"]));
    let healthy = gate(&coordinator, "1").await;
    assert_eq!(healthy["decision"], "promote", "{healthy:#}");

    site.set(RESOURCE, 404, "");
    let broken = gate(&coordinator, "2").await;
    assert_eq!(broken["decision"], "rollback", "{broken:#}");
    assert_eq!(
        coordinator.until_verdict("docs", "outage").await["scope"],
        "login"
    );
}
