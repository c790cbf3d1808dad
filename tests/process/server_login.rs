//! A person's login to a server in real Chromium, from its beginning to its renewal.

use std::process::Stdio;

use serde_json::json;
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator};
use support::{browser, real, wait};
use testbed::receivers::{Receiver, Request, Service};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

async fn until_messages(slack: &Receiver, count: usize) -> Vec<String> {
    let headlines = async || Vec::from_iter(slack.messages().iter().map(Request::headline));
    wait::value(180, "messages", headlines, |all| all.len() >= count).await
}

/// Logs in, loses the login and renews it. Then passes the Slack channel to `then`.
async fn log_in_twice(then: impl AsyncFnOnce(&Receiver)) {
    let (Some(mut script), Some(server)) = (
        browser::script("server-login.mjs"),
        real::user_login_server(3600),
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
    let until_called = async || {
        let before = counts().await;
        wait::value(60, "a call", counts, |now| now["calls"] != before["calls"]).await;
    };
    until_called().await;
    assert!(slack.messages().is_empty());

    Response::fetch(client().post(format!("{origin}/control/revoke"))).await;
    until_messages(&slack, 1).await;
    input.write_all(b"warned\n").await.unwrap();
    drop(input);
    assert!(
        browser.wait().await.unwrap().success(),
        "see the script's errors"
    );

    until_called().await;
    let warning = &slack.messages()[0];
    assert!(warning.headline().contains("WARNING"), "{}", warning.json);
    assert!(warning.json.to_string().contains("invalid_grant"));
    then(&slack).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn person_logs_in_and_renews_the_login_after_a_warning() {
    log_in_twice(async |_| {}).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewed_login_resolves_its_only_warning_at_full_size() {
    log_in_twice(async |slack| {
        let messages = until_messages(slack, 2).await;
        assert!(
            matches!(&messages[..], [_, end] if end.contains("RESOLVED")),
            "{messages:?}"
        );
    })
    .await;
}
