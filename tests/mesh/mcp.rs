//! The coordinator's own MCP server.

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator};
use support::wait;

async fn post(
    coordinator: &Coordinator,
    key: &str,
    headers: &[(&str, &str)],
    params: Value,
) -> Response {
    let body = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
    let mut request = client()
        .post(format!("http://{}/mcp", coordinator.bound.http))
        .bearer_auth(key)
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream")
        .header("mcp-protocol-version", "2025-11-25");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    Response::fetch(request.body(body.to_string())).await
}

/// Returns a tool's structured content, or its error.
pub(crate) async fn call(
    coordinator: &Coordinator,
    key: &str,
    name: &str,
    arguments: Value,
) -> Result<Value, String> {
    let response = post(
        coordinator,
        key,
        &[],
        json!({ "name": name, "arguments": arguments }),
    )
    .await;
    assert!(response.body.len() <= 32 * 1024);
    let result = &response.json()["result"];
    let text = result["content"][0]["text"].as_str().expect(&response.body);
    if result["isError"] == true {
        return Err(text.to_owned());
    }
    assert_eq!(text.parse::<Value>().unwrap(), result["structuredContent"]);
    Ok(result["structuredContent"].clone())
}

#[tokio::test]
async fn needs_a_key_and_rejects_other_origins() {
    let external = "https://mesh.example.com";
    let coordinator =
        Coordinator::start_configured(|it| it.external_url = external.parse().ok()).await;
    let (key, own) = (
        &*coordinator.key,
        format!("http://{}", coordinator.bound.http),
    );
    let rebound = [
        ("origin", "http://other.example"),
        ("host", "other.example"),
    ];
    for (key, headers, status) in [
        (key, &[("host", "mesh.internal")][..], 200),
        (key, &[("origin", external)], 200),
        (key, &[("origin", &own)], 200),
        (key, &[("origin", "http://mesh.example.com")], 403),
        (key, &[("origin", "http://127.0.0.1:9")], 403),
        (key, &[("origin", "null")], 403),
        (key, &rebound, 403),
        ("plxk_invalid", &[], 401),
    ] {
        let response = post(
            &coordinator,
            key,
            headers,
            json!({ "name": "list_statuses" }),
        )
        .await;
        assert_eq!(response.status, status, "{headers:?}: {}", response.body);
    }
    let unknown = post(&coordinator, key, &[], json!({ "name": "delete_monitor" })).await;
    assert_eq!(unknown.json()["error"]["code"], -32602);
}

#[tokio::test]
async fn restricted_key_sees_only_its_monitors_and_errors_name_the_argument() {
    let coordinator = Coordinator::start().await;
    for name in ["docs", "secret"] {
        coordinator
            .put(name, &json!({ "url": "http://127.0.0.1:9/mcp" }))
            .await;
        let incident = json!({ "title": "Broken", "monitors": [name] }).to_string();
        assert_eq!(
            coordinator
                .call("POST", "/api/v1/incidents", &incident)
                .await
                .status,
            201
        );
    }
    let request = json!({ "name": "bot", "scope": "read", "monitors": ["docs"] }).to_string();
    let key = coordinator
        .call("POST", "/api/v1/keys", &request)
        .await
        .json();
    let call = async |name, arguments| {
        call(&coordinator, key["key"].as_str().unwrap(), name, arguments).await
    };
    for tool in ["list_statuses", "list_incidents"] {
        let list = call(tool, json!({ "limit": null }))
            .await
            .unwrap()
            .to_string();
        assert!(list.contains("docs") && !list.contains("secret"), "{list}");
    }
    for tool in ["get_status", "get_history", "get_contract_changes"] {
        assert_eq!(
            call(tool, json!({ "monitor": "docs" })).await.unwrap()["monitor"],
            "docs"
        );
        for name in ["secret", "docs/../secret", "docs?"] {
            let error = call(tool, json!({ "monitor": name })).await.unwrap_err();
            assert!(error.contains("restricted"), "{error}");
        }
    }
    assert_eq!(
        call("get_incident", json!({ "id": 1 })).await.unwrap()["id"],
        1
    );
    call("get_incident", json!({ "id": 2 })).await.unwrap_err();
    for (tool, arguments, start) in [
        ("get_status", json!({}), "monitor: "),
        (
            "list_incidents",
            json!({ "monitor": "Docs" }),
            "monitor: `Docs` is not",
        ),
        ("get_status", json!({ "monitor": ["docs"] }), "monitor: "),
        (
            "get_status",
            json!({ "name": "docs" }),
            "`name` is not an argument; use monitor",
        ),
        ("list_statuses", json!({ "verdict": ["down"] }), "verdict: "),
    ] {
        let error = call(tool, arguments).await.unwrap_err();
        assert!(error.starts_with(start), "{error}");
    }
}

#[tokio::test]
async fn pages_that_are_too_large_are_split_without_a_gap() {
    let coordinator = Coordinator::start().await;
    let labels = Value::from_iter((0..16).map(|n| (format!("l{n}"), "x".repeat(128))));
    let names = Vec::from_iter((10..30).map(|n| format!("m{n}")));
    for name in &names {
        coordinator
            .put(
                name,
                &json!({ "url": "http://127.0.0.1:9/mcp", "labels": labels }),
            )
            .await;
    }
    let (mut seen, mut cursor) = (Vec::new(), Value::Null);
    while seen.is_empty() || !cursor.is_null() {
        let page = call(
            &coordinator,
            &coordinator.key,
            "list_statuses",
            json!({ "cursor": cursor }),
        );
        let mut page = page.await.unwrap();
        seen.extend(
            page["statuses"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["monitor"].clone()),
        );
        cursor = page["next_cursor"].take();
    }
    assert_eq!(seen, names);
}

fn without_untrusted(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_untrusted).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| *name != "untrusted");
            fields
                .map(|(name, value)| (name, without_untrusted(value)))
                .collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

#[tokio::test]
async fn text_from_a_target_is_only_in_untrusted_fields() {
    let fail = |axum::Json(request): axum::Json<Value>| async move {
        let error = json!({ "code": -32603, "message": "planted words" });
        let body = json!({ "jsonrpc": "2.0", "id": request["id"], "error": error });
        let headers = ["server", "x-request-id", "cf-ray"].map(|name| (name, "planted-FRA"));
        (headers, axum::Json(body))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(fail)).into_future());
    let coordinator = Coordinator::start().await;
    let _agents = [
        Agent::start(&coordinator, "eu-1", "eu").await,
        Agent::start(&coordinator, "us-1", "us").await,
    ];
    coordinator
        .put("docs", &json!({ "url": url, "interval": "10s" }))
        .await;
    coordinator.until_verdict("docs", "outage").await;
    for (tool, arguments) in [
        ("get_status", json!({ "monitor": "docs" })),
        ("get_incident", json!({ "id": 1 })),
    ] {
        let read = async || {
            call(&coordinator, &coordinator.key, tool, arguments.clone())
                .await
                .unwrap_or_default()
        };
        let quotes_target = |result: &Value| result.to_string().contains("planted words");
        let result = wait::value(30, "the target's text", read, quotes_target).await;
        assert!(
            !without_untrusted(&result).to_string().contains("planted"),
            "{result:#}"
        );
    }
}
