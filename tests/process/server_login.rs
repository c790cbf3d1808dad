//! A person's login to a server in real Chromium, from its beginning to its renewal.

use std::process::Stdio;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator};
use support::{browser, real, wait};
use testbed::receivers::{Receiver, Request, Service};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

async fn until_messages(slack: &Receiver, count: usize) -> Vec<String> {
    let headlines = async || Vec::from_iter(slack.messages().iter().map(Request::headline));
    wait::value(180, "messages", headlines, |all| all.len() >= count).await
}

/// Waits for stored probes, and asserts that none has failed.
async fn assert_only_successes(coordinator: &Coordinator) {
    let uptime = async || {
        let history = coordinator
            .call("GET", "/api/v1/monitors/board/history", "")
            .await;
        history.json()["total"]["uptime"].clone()
    };
    assert_eq!(
        wait::value(120, "a history", uptime, Value::is_number).await,
        1.0
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn person_logs_in_and_renews_the_login_after_one_warning() {
    let (Some(mut script), Some(server)) = (
        browser::script("server-login.mjs"),
        real::user_login_server(30),
    ) else {
        return;
    };
    let origin = format!("http://{}", server.address());
    let slack = Receiver::start(Service::Slack).await.unwrap();
    let coordinator = Coordinator::start_with_rate_limit(100_000).await;
    coordinator
        .call("PUT", "/api/v1/channels/team", &slack.channel().to_string())
        .await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;

    let mut browser = script.stdout(Stdio::piped()).spawn().unwrap();
    let mut input = browser.stdin.take().unwrap();
    let mut output = BufReader::new(browser.stdout.take().unwrap()).lines();
    // For cookies, `localhost` and 127.0.0.1 are different sites.
    let base = format!("http://localhost:{}", coordinator.bound.http.port());
    let setup = json!({ "base": base, "key": coordinator.key, "target": format!("{origin}/mcp") });
    input
        .write_all(format!("{setup}\n").as_bytes())
        .await
        .unwrap();
    assert_eq!(output.next_line().await.unwrap().as_deref(), Some("saved"));

    let counts = async || {
        Response::fetch(client().get(format!("{origin}/control")))
            .await
            .json()
    };
    let saved = counts().await;
    let later = wait::value(90, "a rotation and a call", counts, |now| {
        now["refreshes"] != saved["refreshes"] && now["calls"] != saved["calls"]
    })
    .await;
    assert_eq!(later["badRefreshes"], 0);
    assert_only_successes(&coordinator).await;
    assert!(slack.messages().is_empty());

    Response::fetch(client().post(format!("{origin}/control/revoke"))).await;
    until_messages(&slack, 1).await;
    input.write_all(b"warned\n").await.unwrap();
    drop(input);
    assert!(
        browser.wait().await.unwrap().success(),
        "see the script's errors"
    );

    let messages = until_messages(&slack, 2).await;
    assert!(
        matches!(&messages[..], [warning, end] if warning.contains("WARNING") && end.contains("RESOLVED")),
        "{messages:?}"
    );
    assert!(
        slack.messages()[0]
            .json
            .to_string()
            .contains("invalid_grant")
    );
}
