//! The coordinator's HTTP API without agents: registering monitors, and invalid requests.

use serde_json::json;
use support::http_client::{send, send_with_headers};
use support::mesh::Coordinator;

#[tokio::test]
async fn registering_a_monitor_is_idempotent() {
    let coordinator = Coordinator::start().await;
    let body = r#"{"url":"https://mcp.example.com/mcp"}"#;
    let first = coordinator.call("POST", "/api/v1/monitors", body).await;
    let again = coordinator.call("POST", "/api/v1/monitors", body).await;
    assert_eq!((first.status, again.status), (201, 200));
    assert_eq!(first.json(), again.json());
    let named = coordinator
        .put("docs", &json!({ "url": "https://a/mcp" }))
        .await;
    let generation = named.json()["generation"].as_u64().unwrap();
    assert_eq!(named.status, 201);
    assert_eq!(
        named.header("etag"),
        Some(format!("\"{generation}\"").as_str())
    );
    // Spelling out the defaults does not change the spec, but a different interval does.
    let spelled = json!({ "url": "https://a/mcp", "interval": "60s", "era": "auto" });
    let same = coordinator.put("docs", &spelled).await;
    assert_eq!(
        (same.status, same.json()["generation"].as_u64()),
        (200, Some(generation))
    );
    let posted = r#"{"name":"docs","url":"https://a/mcp","interval":"2m"}"#;
    let changed = coordinator.call("POST", "/api/v1/monitors", posted).await;
    assert_eq!(changed.status, 200);
    assert!(changed.json()["generation"].as_u64().unwrap() > generation);
    for (name, expected) in [("docs", "unchanged"), ("other", "created")] {
        let path = format!("/api/v1/monitors/{name}?dry_run=true");
        let body = r#"{"url":"https://a/mcp","interval":"2m"}"#;
        let response = coordinator.call("PUT", &path, body).await;
        let result = response.json();
        assert_eq!(
            (&result["id"], &result["dry_run"]),
            (&json!(name), &json!(expected))
        );
    }
    let secret = json!({ "url": "https://a/mcp", "headers": { "authorization": "Bearer s3cret" } });
    assert!(
        !coordinator
            .put("docs", &secret)
            .await
            .body
            .contains("s3cret")
    );
    let list = coordinator.call("GET", "/api/v1/monitors", "").await;
    assert_eq!(list.json()["monitors"].as_array().unwrap().len(), 2);
    assert!(!list.body.contains("s3cret"));
    coordinator.stop().await;
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "one table")]
async fn invalid_requests_name_the_field_problem_and_fix() {
    let coordinator = Coordinator::start().await;
    let long = format!(
        "{{\"url\":\"https://a/\",\"x\":\"{}\"}}",
        "x".repeat(70_000)
    );
    let table = [
        ("PUT", "/api/v1/monitors/docs", "", 400, "EOF"),
        ("PUT", "/api/v1/monitors/docs", "{", 400, "EOF"),
        (
            "PUT",
            "/api/v1/monitors/docs",
            "[]",
            422,
            "the body must be a JSON object",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            "{}",
            422,
            "missing field `url`",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"ftp://x/"}"#,
            422,
            "scheme `ftp`",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","intervall":"1m"}"#,
            422,
            "unknown field `intervall`",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","interval":"1s"}"#,
            422,
            "/interval",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","interval":60}"#,
            422,
            "/interval: `60` is not a valid duration; add a unit, such as 60s",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","headers":{"a b":"x"}}"#,
            422,
            "/headers/a b",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","severities":{"rpc.id":"note"}}"#,
            422,
            "cannot be lowered",
        ),
        ("PUT", "/api/v1/monitors/docs", &long, 413, "64 KiB"),
        (
            "PUT",
            "/api/v1/monitors/Docs_1",
            r#"{"url":"https://x/"}"#,
            422,
            "is not a valid monitor name",
        ),
        (
            "POST",
            "/api/v1/monitors",
            r#"{"name":"A","url":"https://x/"}"#,
            422,
            "/name",
        ),
        (
            "GET",
            "/api/v1/monitors/nope",
            "",
            404,
            r#"There is no monitor named \"nope\"."#,
        ),
        (
            "GET",
            "/api/v1/monitors/nope/status",
            "",
            404,
            r#"There is no monitor named \"nope\"."#,
        ),
        (
            "DELETE",
            "/api/v1/monitors/nope",
            "",
            404,
            r#"There is no monitor named \"nope\"."#,
        ),
        ("GET", "/api/v2/monitors", "", 404, "no such resource"),
        (
            "GET",
            "/api/v1/monitors/%ff",
            "",
            400,
            "the path is not valid UTF-8",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","regions":["EU \"W\""]}"#,
            422,
            "/regions/0",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","headers":{"a":"(hidden)"}}"#,
            422,
            "send the real value",
        ),
        (
            "PUT",
            "/api/v1/monitors/docs",
            r#"{"url":"https://x/","headers":{"a":"x\ny"}}"#,
            422,
            "contains characters that are not allowed in an HTTP header",
        ),
        (
            "POST",
            "/api/v1/tokens",
            r#"{"region":"a b","provider":"p","latitude":91,"longitude":0}"#,
            422,
            "/region",
        ),
        (
            "POST",
            "/api/v1/tokens",
            r#"{"region":"eu","provider":"p","latitude":9}"#,
            422,
            "set both latitude and longitude, or neither",
        ),
        (
            "POST",
            "/api/v1/tokens",
            r#"{"region":"eu","provider":"p","endpoint":"nonsense"}"#,
            422,
            "such as mesh.example.com:7443",
        ),
        (
            "POST",
            "/api/v1/tokens",
            r#"{"region":"eu","provider":"p","Region":"eu"}"#,
            422,
            "unknown field `Region`",
        ),
        (
            "POST",
            "/api/v1/keys",
            r#"{"name":"ci","scope":"root"}"#,
            422,
            "/scope: unknown value; the valid values are read, probe, write, agents, admin, respond, deploy",
        ),
        (
            "DELETE",
            "/api/v1/keys/nobody",
            "",
            404,
            "there is no such key",
        ),
        (
            "POST",
            "/api/v1/agents/nobody/revoke",
            "",
            404,
            r#"There is no agent named \"nobody\"."#,
        ),
        (
            "PUT",
            "/api/v1/monitors/docs?dryrun=true",
            r#"{"url":"https://x/"}"#,
            400,
            "unknown field `dryrun`",
        ),
        (
            "PATCH",
            "/api/v1/monitors/docs",
            "{}",
            405,
            "does not support this method",
        ),
    ];
    for (method, path, body, status, message) in table {
        let response = coordinator.call(method, path, body).await;
        assert_eq!(
            response.status, status,
            "{method} {path} {:.80}: {response:?}",
            body
        );
        assert!(
            response.body.contains(message),
            "{method} {path}: {}",
            response.body
        );
        assert_eq!(
            response.header("content-type"),
            Some("application/problem+json"),
            "{path}"
        );
        assert_eq!(response.json()["status"], status);
    }
    let path = "/api/v1/monitors/docs";
    let (http, key) = (coordinator.bound.http, &coordinator.key);
    let headers = [("content-type", "text/plain")];
    let response = send_with_headers(http, key, "PUT", path, &headers, "{}").await;
    assert_eq!(
        (response.status, response.json()["status"].as_u64()),
        (415, Some(415))
    );
    let health = coordinator.call("GET", "/health", "").await.json();
    assert_eq!(health["monitors"], 0, "no monitor was registered");
    for path in ["/livez", "/readyz"] {
        assert_eq!(coordinator.call("GET", path, "").await.status, 200);
    }
    coordinator.stop().await;
}

/// Without a key, only the health endpoints are accessible. A read key cannot change anything.
#[tokio::test]
async fn endpoints_require_a_key_with_the_right_scope() {
    let coordinator = Coordinator::start().await;
    let to = coordinator.bound.http;
    let key_request = |scope: &str| format!(r#"{{"name":"grafana","scope":"{scope}"}}"#);
    let created = coordinator
        .call("POST", "/api/v1/keys", &key_request("read"))
        .await;
    assert_eq!(created.status, 201);
    let created = created.json();
    let (id, read) = (
        created["id"].as_str().unwrap(),
        created["key"].as_str().unwrap(),
    );
    assert!(
        read.starts_with("plxk_"),
        "secret scanners look for the prefix"
    );
    let list = coordinator.call("GET", "/api/v1/keys", "").await;
    let secret = read.splitn(3, '_').nth(2).unwrap();
    assert!(list.body.contains(id) && !list.body.contains(secret));

    let put = r#"{"url":"https://a/mcp"}"#;
    let monitors = "/api/v1/monitors";
    let mut forged = read.to_owned();
    forged.pop();
    forged.push(if read.ends_with('A') { 'B' } else { 'A' });
    let table = [
        ("", "GET", monitors, 401),
        ("", "GET", "/metrics", 401),
        ("", "GET", "/livez", 200),
        ("", "GET", "/health", 200),
        ("nonsense", "GET", monitors, 401),
        (&forged, "GET", monitors, 401),
        (read, "GET", monitors, 200),
        (read, "GET", "/metrics", 200),
        (read, "PUT", "/api/v1/monitors/docs", 403),
        (read, "POST", "/api/v1/tokens", 403),
        (read, "POST", "/api/v1/keys", 403),
        (read, "DELETE", "/api/v1/monitors/docs", 403),
        (&coordinator.key, "PUT", "/api/v1/monitors/docs", 201),
    ];
    for (key, method, path, status) in table {
        let response = send(to, key, method, path, put).await;
        assert_eq!(response.status, status, "{method} {path}: {response:?}");
        assert!(!response.body.contains(secret));
        if status == 401 {
            assert_eq!(response.header("www-authenticate"), Some("Bearer"));
        }
    }
    let path = format!("/api/v1/keys/{id}");
    let removed = coordinator.call("DELETE", &path, "").await;
    assert_eq!(removed.status, 204);
    assert_eq!(send(to, read, "GET", monitors, "").await.status, 401);
    // The admin key stays the same across a restart.
    let (stopped, key) = {
        let key = coordinator.key.clone();
        (coordinator.stop().await, key)
    };
    let coordinator = stopped.start().await;
    assert_eq!(coordinator.key, key);
    assert_eq!(coordinator.call("GET", monitors, "").await.status, 200);
    coordinator.stop().await;
}
