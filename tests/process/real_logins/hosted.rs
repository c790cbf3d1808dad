//! Hosted authorization servers, as their documentation describes them.

use serde_json::json;
use support::http_client::{Response, client};
use support::real::installed;
use testbed::receivers::{Receiver, Service};

use super::*;

fn start(kind: &str) -> Option<RealServer> {
    let mut command = node(&installed()?);
    command.arg(fixture("login/hosted.mjs"));
    Some(RealServer::start(command, &["{port}", kind]))
}

async fn control(server: &RealServer, action: &str) -> Value {
    let url = format!("http://{}/control{action}", server.address());
    Response::fetch(client().post(url)).await.json()
}

#[tokio::test]
async fn entra_id_renews_and_a_second_login_repeats_the_client_and_the_scope() {
    let Some(server) = start("entra") else { return };
    let mesh = Mesh::start().await;
    let options = "--client-id own --resource none --scope read";
    mesh.add(&server, options).await.assert_status(0);

    mesh.with_browser("auth login --monitor docs")
        .await
        .assert_status(0);
    assert_eq!(control(&server, "").await, json!(["read", "read"]));
    mesh.assert_login_lasts().await;
}

#[tokio::test]
async fn cognito_needs_a_client_of_the_user() {
    let Some(server) = start("cognito") else {
        return;
    };
    let mesh = Mesh::start().await;
    for (options, advice) in [("", "--assume-pkce"), ("--assume-pkce", "--client-id")] {
        let refused = mesh.add(&server, options).await.assert_status(4);
        assert!(refused.stderr.contains(advice), "{refused:?}");
    }

    let added = mesh
        .add(&server, "--client-id own --callback-host localhost")
        .await
        .assert_status(0);
    for text in ["--scope 'read admin'", "does not state that it checks PKCE"] {
        assert!(added.stderr.contains(text), "{added:?}");
    }
    assert!(
        added.stdout.contains("redirect_uri=http%3A%2F%2Flocalhost"),
        "{added:?}"
    );
    mesh.assert_login_lasts().await;
}

#[tokio::test]
async fn google_renews_and_the_end_of_the_login_is_announced() {
    let Some(server) = start("google") else {
        return;
    };
    let mesh = Mesh::start().await;
    mesh.add(&server, "--client-id own").await.assert_status(0);
    mesh.assert_login_lasts().await;

    let credential = &mesh.rig.get("monitors/docs/status").await["credential"];
    assert_eq!(credential["warning"], "degrade");
    let has_warning = |list: &Value| list["incidents"][0]["reason"] == "credential_expiry";
    mesh.rig.until("incidents", 120, has_warning).await;
}

#[tokio::test]
async fn supabase_reports_an_ended_login() {
    let Some(server) = start("supabase") else {
        return;
    };
    let mesh = Mesh::start().await;
    mesh.add(&server, "").await.assert_status(0);

    control(&server, "/revoke").await;
    let has_ended = |status: &Value| {
        status["why"]
            .to_string()
            .contains("parallax auth login --monitor docs")
    };
    let status = mesh.rig.until("monitors/docs/status", 90, has_ended).await;
    assert!(
        status["why"]
            .to_string()
            .contains("Refresh Token Not Found"),
        "{status:#}"
    );
}

#[tokio::test]
async fn a_login_is_renewed_as_soon_as_its_server_returns() {
    let Some(server) = start("supabase") else {
        return;
    };
    let mesh = Mesh::start().await;
    let chat = Receiver::start(Service::Slack).await.unwrap();
    mesh.rig.call("PUT", "channels/chat", &chat.channel()).await;
    mesh.add(&server, "").await.assert_status(0);
    mesh.assert_login_lasts().await;

    // After the fifth failure, the next retry is at least two minutes away.
    control(&server, "/toggle").await;
    let failures = async || {
        mesh.rig
            .log()
            .matches("failed to obtain an access token")
            .count()
    };
    support::wait::value(200, "five failures", failures, |count| *count >= 5).await;
    let sent = chat.messages().len();
    control(&server, "/toggle").await;

    mesh.rig
        .until("monitors/docs/status", 60, |status| {
            status["verdict"] == "up"
        })
        .await;
    let later = Vec::from_iter(
        chat.messages()[sent..]
            .iter()
            .map(|message| message.json.to_string()),
    );
    assert!(
        sent > 0 && later.iter().all(|text| !text.contains("credential")),
        "{later:#?}"
    );
}
