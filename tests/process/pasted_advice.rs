//! Pastes the commands that the CLI prints for real servers, and then stops their back end.

use std::path::Path;
use std::process::Command;

use axum::Json;
use serde_json::{Value, json};
use support::process::binary;
use support::real::{RealServer, fixture, installed_for_long_tests, node, python};
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::receivers::{Receiver, Service};
use tokio::net::TcpListener;

/// Runs a command, and then the first command that each output suggests. Returns all that ran.
async fn paste_in_order(rig: &Rig, first: String) -> Vec<String> {
    let mut pasted = vec![first];
    loop {
        let line = pasted.last().unwrap();
        let output = tokio::process::Command::new("/bin/sh")
            .args(["-c", line])
            .env_clear()
            .env(
                "PATH",
                format!(
                    "{}:/usr/bin",
                    binary("parallax").parent().unwrap().display()
                ),
            )
            .env("PARALLAX_API", format!("http://{}", rig.http))
            .env("PARALLAX_API_KEY_FILE", rig.path("data/admin.key"))
            .output()
            .await
            .unwrap();
        assert!(
            output.status.success() && pasted.len() < 5,
            "{pasted:#?}: {output:?}"
        );

        let text = String::from_utf8(output.stdout).unwrap();
        match text.lines().find(|line| line.starts_with("   parallax ")) {
            Some(next) => pasted.push(next.trim().to_owned()),
            None => return pasted,
        }
    }
}

/// Starts the Python SDK's server, `astro-airflow-mcp` and the TypeScript SDK's server with a login.
fn start_servers(real: &Path, back_end: &str) -> [RealServer; 3] {
    let mut orders = python(real);
    orders.arg(fixture("tool-results/server.py"));
    let airflow = Command::new(real.join("login/python/bin/astro-airflow-mcp"));
    let options = format!(
        "--transport http --host 127.0.0.1 --port {{port}} --auth-token none --airflow-url {back_end}"
    );
    let mut board = node(real);
    board.args([
        fixture("login/user_server.mjs"),
        real.join("client-typescript"),
    ]);
    board.env("BACK_END", back_end);

    [
        RealServer::start(orders, &["{port}", back_end]),
        RealServer::start(airflow, &Vec::from_iter(options.split(' '))),
        RealServer::start(board, &["{port}", "3600"]),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_monitor_is_up_and_then_pages_with_the_servers_words() {
    // One of the servers sends telemetry.
    let Some(real) = installed_for_long_tests().filter(|_| crate::namespace::enter(&["localhost"]))
    else {
        return;
    };
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let back_end = format!("http://{}", socket.local_addr().unwrap());
    let data = json!({ "version": "3.1.0", "orders": [{ "id": 7 }], "total_entries": 0 });
    let respond = async move || ([("connection", "close")], Json(data));
    let serving =
        tokio::spawn(axum::serve(socket, axum::Router::new().fallback(respond)).into_future());
    let servers = start_servers(&real, &back_end);
    let [orders, airflow, board] = servers
        .each_ref()
        .map(|server| format!("http://{}/mcp", server.address()));

    let rig = Rig::start(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _agents = [
        rig.agent("eu", "eu/a", &canaries.args()).await,
        rig.agent("us", "us/b", &canaries.args()).await,
    ];
    let chat = Receiver::start(Service::Slack).await.unwrap();
    rig.call("PUT", "channels/chat", &chat.channel()).await;

    let browser = fixture("login/browser.py");
    for first in [
        format!("parallax probe {orders}"),
        format!("parallax monitor add {airflow} --name airflow"),
        format!(
            "parallax monitor add {board} --name board --login --browser {}",
            browser.display()
        ),
    ] {
        let pasted = paste_in_order(&rig, first).await;
        let needs_flag = |line: &String| line.contains("--fail-on-error-result");
        assert!(!pasted.iter().any(needs_flag), "{pasted:#?}");
    }

    let monitors = rig.get("monitors").await;
    let monitors = monitors["monitors"].as_array().unwrap();
    assert_eq!(monitors.len(), 3);
    for name in monitors
        .iter()
        .map(|monitor| monitor["id"].as_str().unwrap())
    {
        // Monitors on one hosting provider would share an incident.
        rig.parallax(&format!(
            "monitor edit {name} --interval 10s --set hosting={name}"
        ))
        .await;
        let is_up = |status: &Value| status["verdict"] == "up";
        rig.until(&format!("monitors/{name}/status"), 90, is_up)
            .await;
    }
    assert_eq!(rig.get("incidents").await["incidents"], json!([]));

    serving.abort();
    assert_pages_quote_the_servers(&chat).await;
}

async fn assert_pages_quote_the_servers(chat: &Receiver) {
    let pages = async || {
        let messages = chat
            .messages()
            .into_iter()
            .map(|message| message.json.to_string());
        Vec::from_iter(messages.filter(|text| text.contains("CRITICAL")))
    };
    for words in [
        "Could not reach the database",
        "[Errno 111] Connection refused",
        "connect ECONNREFUSED",
    ] {
        wait::value(90, words, &pages, |pages| {
            pages.len() >= 3 && pages.iter().any(|page| page.contains(words))
        })
        .await;
    }
    assert!(
        pages()
            .await
            .iter()
            .all(|page| page.contains("refused") || page.contains("REFUSED"))
    );
}
