//! The ID token service of GitHub Actions, which `packages/core/src/oidc-utils.ts` in
//! actions/toolkit calls with up to 10 retries.

use serde_json::json;
use support::receiver::Receiver;

/// Runs a command in a job whose token service first answers with `statuses`. The status 0 is not
/// valid HTTP. Returns the exit status, the number of token requests and stderr.
async fn job(statuses: Vec<u16>) -> (Option<i32>, usize, String) {
    let mut statuses = statuses.into_iter();
    let token = json!({ "value": "id-token" }).to_string().into_bytes();
    let reply = move |_: &_| {
        statuses
            .next()
            .map_or_else(|| (200, "", token.clone()), |it| (it, "", Vec::new()))
    };
    let github = Receiver::with_responder(reply).await;
    let api = Receiver::with_responder(|request| {
        let key = json!({
            "key": "issued", "expires_at": "2030-01-01T00:00:00Z", "pipeline": "docs",
            "scopes": ["deploy"], "monitors": ["docs"],
        });
        let is_exchange = String::from_utf8_lossy(&request.body).contains("id-token");
        let body = if is_exchange {
            key
        } else {
            json!({ "deploys": [] })
        };
        (200, "", body.to_string().into_bytes())
    })
    .await;
    let mut command = tokio::process::Command::from(support::process::command("parallax"));
    command
        .args([
            "deploy",
            "list",
            "--api",
            &format!("http://{}", api.address),
        ])
        .env_clear()
        .env(
            "ACTIONS_ID_TOKEN_REQUEST_URL",
            format!("http://{}/?api-version=2.0", github.address),
        )
        .env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "of-the-job");
    let output = command.output().await.unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    (output.status.code(), github.requests().len(), stderr)
}

#[tokio::test]
async fn only_passing_faults_of_the_token_service_are_retried() {
    let (recovered, refused, down) = tokio::join!(
        job(vec![503, 0, 429, 500]),
        job(vec![403]),
        job(vec![503; 20])
    );
    assert_eq!((recovered.0, recovered.1), (Some(0), 5), "{}", recovered.2);
    assert_eq!((refused.0, refused.1), (Some(7), 1), "{}", refused.2);
    assert_eq!((down.0, down.1), (Some(5), 11), "{}", down.2);
    assert!(
        down.2.contains("ID token service is unavailable"),
        "{}",
        down.2
    );
}
