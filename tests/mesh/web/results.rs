//! The results of tool calls, in a form's trial and in the warning about errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator};
use testbed::receivers::{Receiver, Service};
use tokio::net::TcpListener;

use super::{Browser, api, create_key, read};

const TOKEN: &str = "k7Qm2xW9pL4vR8tZ";
const ERROR: &str = "Error looking up notes: fetch failed";

/// Starts a server whose tool repeats the token. Returns a monitor for it, and the switch that stops its back end.
async fn notes_server() -> (Value, Arc<AtomicBool>) {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let spec = json!({
        "url": format!("http://{}/mcp", socket.local_addr().unwrap()), "era": "legacy", "interval": "10s",
        "headers": { "authorization": format!("Bearer {TOKEN}") },
    });
    let is_dead = Arc::default();
    let router = axum::Router::new()
        .route("/mcp", axum::routing::post(respond))
        .with_state(Arc::clone(&is_dead));
    tokio::spawn(axum::serve(socket, router).into_future());
    (spec, is_dead)
}

async fn respond(State(is_dead): State<Arc<AtomicBool>>, Json(message): Json<Value>) -> Response {
    let text = if is_dead.load(Ordering::Relaxed) {
        format!("{ERROR} for {TOKEN}")
    } else {
        json!({ "notes": [format!("<b>salaries</b> for {TOKEN}")] }).to_string()
    };
    let result = match message["method"].as_str() {
        _ if message["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        Some("initialize") => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "notes", "version": "1" },
        }),
        Some("tools/list") => json!({ "tools": [{
            "name": "list_notes", "inputSchema": { "type": "object" }, "annotations": { "readOnlyHint": true },
        }] }),
        Some("tools/call") => {
            json!({ "content": [{ "type": "text", "text": text }] })
        }
        _ => json!({}),
    };
    Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })).into_response()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trial_shows_a_private_result_and_offers_an_assertion_that_pages() {
    const PATH: &str = "/ui/monitors/docs/edit";
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let (spec, is_dead) = notes_server().await;
    let generation =
        api(&coordinator, "PUT", "monitors/docs", spec.clone()).await["generation"].to_string();
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    browser.until(PATH, "Suggested: list_notes.").await;
    let form = [
        ("url", spec["url"].as_str().unwrap()),
        ("interval", "10s"),
        ("generation", &generation),
        ("credential", "bearer"),
        ("era", "legacy"),
        ("tool", "list_notes"),
    ];
    let trial = [&form[..], &[("action", "probe")]].concat();

    let page = browser.post(PATH, &trial).await.body;
    assert!(
        page.contains("&#60;b&#62;salaries&#60;/b&#62; for [redacted]"),
        "{page}"
    );
    assert!(!page.contains(TOKEN));

    let restricted =
        json!({ "name": "team", "scopes": ["read", "write", "probe"], "monitors": ["docs"] });
    let (_, key) = create_key(&coordinator, restricted).await;
    let hidden = Browser::log_in(&coordinator, &key)
        .await
        .post(PATH, &trial)
        .await
        .body;
    assert!(
        hidden.contains("Results can be private") && !hidden.contains("salaries"),
        "{hidden}"
    );

    let (_, rest) = page.split_once(r#"name="assertions" value=""#).unwrap();
    let offer = rest.split('"').next().unwrap().replace("&#34;", "\"");
    browser
        .submit(
            PATH,
            &[&form[..], &[("assertions", &offer), ("action", "save")]].concat(),
        )
        .await;
    let reports = api(&coordinator, "POST", "monitors/docs/reports", json!({})).await;
    assert!(!reports.to_string().contains("salaries"));

    is_dead.store(true, Ordering::Relaxed);
    browser.until("/ui/incidents", "/ui/incidents/1").await;
    assert_eq!(
        read(&coordinator, "incidents/1").await["severity"],
        "critical"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_of_a_call_that_has_worked_pages_across_a_restart_until_the_call_is_edited() {
    let (coordinator, state) = (Coordinator::start().await, tempfile::tempdir().unwrap());
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.path().into())).await;
    let (mut spec, is_dead) = notes_server().await;
    spec["calls"] = json!([{ "name": "list_notes" }]);
    api(&coordinator, "PUT", "monitors/docs", spec.clone()).await;
    let mut ignoring = spec.clone();
    ignoring["ignore_warnings"] = json!(["error_results"]);
    api(&coordinator, "PUT", "monitors/ignoring", ignoring.clone()).await;
    api(&coordinator, "PUT", "monitors/later", spec.clone()).await;
    for name in ["docs", "ignoring", "later"] {
        coordinator.until_verdict(name, "up").await;
    }

    agent.stop().await;
    is_dead.store(true, Ordering::Relaxed);
    let _agent = Agent::restart(state.path().into());
    let status = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(status["scope"], "tool list_notes");
    assert_eq!(coordinator.status("ignoring").await["verdict"], "up");

    coordinator.until_verdict("later", "outage").await;

    // Neither an edit of the call nor an opt-out is a recovery.
    spec["calls"][0]["arguments"] = json!({ "folder": "old" });
    api(&coordinator, "PUT", "monitors/docs", spec).await;
    api(&coordinator, "PUT", "monitors/later", ignoring).await;
    for name in ["docs", "later"] {
        coordinator.until_closed_by_edit(name).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn error_of_a_call_that_never_worked_warns_until_it_is_ignored_or_asserted() {
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let (mut spec, is_dead) = notes_server().await;
    is_dead.store(true, Ordering::Relaxed);
    spec["calls"] = json!([{ "name": "list_notes" }]);
    api(&coordinator, "PUT", "monitors/docs", spec.clone()).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    browser
        .until("/ui/monitors/docs?tab=tools", "list_notes")
        .await;

    browser
        .until("/ui/incidents", "docs returns errors from list_notes")
        .await;
    let incident = read(&coordinator, "incidents/1").await;
    assert_eq!(incident["severity"], "warning");
    assert!(
        incident["summary"]
            .to_string()
            .contains(&format!("{ERROR} for [redacted]")),
        "{incident:#}"
    );
    assert_eq!(coordinator.status("docs").await["verdict"], "up");

    let coordinator = coordinator.stop().await.start().await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    browser.until("/ui/monitors/docs", ERROR).await;
    assert_eq!(
        read(&coordinator, "incidents/1").await["members"][0]["state"],
        "failing"
    );

    browser
        .submit(
            "/ui/monitors/docs/ignore?kind=error_results&incident=1",
            &[("action", "save")],
        )
        .await;
    browser
        .until("/ui/incidents/1", "now ignores this warning")
        .await;
    browser.until("/ui/monitors/docs", "(ignored)").await;

    let status = coordinator.status("docs").await;
    spec["calls"][0]["expect"] = json!({ "assert": [status["error_results"][0]["assertion"]] });
    api(&coordinator, "PUT", "monitors/docs", spec).await;
    browser.until("/ui/incidents", "/ui/incidents/2").await;
    assert_eq!(
        read(&coordinator, "incidents/2").await["severity"],
        "critical"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_button_replaces_the_warning_with_a_page_that_quotes_the_server() {
    const BUTTON: &str = "/ui/monitors/docs/page-on-errors?incident=1";
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let (mut spec, is_dead) = notes_server().await;
    is_dead.store(true, Ordering::Relaxed);
    spec["calls"] = json!([{ "name": "list_notes" }]);
    api(&coordinator, "PUT", "monitors/docs", spec).await;
    let chat = Receiver::start(Service::Slack).await.unwrap();
    api(&coordinator, "PUT", "channels/chat", chat.channel()).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    support::wait::until(180, "the warning", async || {
        read(&coordinator, "incidents").await["incidents"][0].is_object()
    })
    .await;
    browser.until("/ui/incidents/1", BUTTON).await;
    let until_sent = async |text: &str| {
        let is_sent = async || {
            chat.messages()
                .iter()
                .any(|message| message.json.to_string().contains(text))
        };
        support::wait::until(90, text, is_sent).await;
    };
    until_sent("run: parallax monitor edit docs --fail-on-error-result").await;

    browser.submit(BUTTON, &[("action", "save")]).await;
    until_sent("replaced by incident 2").await;
    until_sent("CRITICAL").await;
    browser.until("/ui/incidents", "/ui/incidents/2").await;
    browser
        .until("/ui/incidents/2", "--fail-on-error-result")
        .await;
    browser
        .until("/ui/incidents/2", &format!("{ERROR} for [redacted]"))
        .await;
    assert_eq!(
        read(&coordinator, "incidents/2").await["severity"],
        "critical"
    );
}
