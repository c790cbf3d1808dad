//! Checks the OpenAPI document against a running coordinator. In addition, `support` validates
//! every API response that any test receives.

use serde_json::{Value, json};
use support::http_client::{Response, send, send_with_headers};
use support::mesh::Coordinator;
use support::openapi::{DOCUMENT, check};

/// Returns the method, a concrete path and the definition of every operation.
fn operations() -> impl Iterator<Item = (String, String, &'static Value)> {
    let paths = DOCUMENT["paths"].as_object().unwrap().iter();
    paths.flat_map(|(path, methods)| {
        let path = path
            .replace("{id}", "nobody")
            .replace("{number}", "1")
            .replace("{monitor}", "nobody")
            .replace("{fingerprint}", "none");
        let methods = methods.as_object().unwrap().iter();
        methods.map(move |(method, operation)| (method.to_uppercase(), path.clone(), operation))
    })
}

#[tokio::test]
async fn document_is_served_without_a_key() {
    let coordinator = Coordinator::start().await;
    let path = "/api/v1/openapi.json";
    let response = send(coordinator.bound.http, "", "GET", path, "").await;
    assert_eq!(response.status, 200);
    assert!(
        response.json() == *DOCUMENT,
        "the served document differs from docs/openapi.json"
    );
    coordinator.stop().await;
}

/// Every documented operation exists and requires the documented scope.
#[tokio::test]
async fn operations_require_the_documented_scope() {
    let coordinator = Coordinator::start().await;
    let request = r#"{"name":"reader","scope":"read"}"#;
    let read = coordinator.call("POST", "/api/v1/keys", request).await;
    let read = read.json()["key"].as_str().unwrap().to_owned();
    for (method, path, operation) in operations() {
        let (without_key, with_read_key) = match operation["security"][0]["key"][0].as_str() {
            None => (None, None),
            Some("read") => (Some(401), None),
            Some("probe" | "write" | "agents" | "admin" | "respond" | "deploy") => {
                (Some(401), Some(403))
            }
            Some(scope) => panic!("{method} {path} needs {scope}"),
        };
        for (key, refusal) in [("", without_key), (&read, with_read_key)] {
            let response = send(coordinator.bound.http, key, &method, &path, "").await;
            let is_refused = [401, 403, 405].contains(&response.status);
            let refused = is_refused.then_some(response.status);
            assert_eq!(refused, refusal, "{method} {path}: {response:?}");
        }
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn malformed_bodies_get_problem_documents() {
    let coordinator = Coordinator::start().await;
    let deep = "[".repeat(10_000);
    let long = format!("{{\"name\":\"{}\"}}", "x".repeat(70_000));
    let table: [(&[u8], &[u16]); 22] = [
        (b"", &[400]),
        (b" ", &[400]),
        (b"{", &[400]),
        (b"nul", &[400]),
        (b"{}{}", &[400, 422]),
        (b"{} x", &[400, 422]),
        (b"{'a':1}", &[400]),
        (b"{\"a\":1,}", &[400, 422]),
        (b"{\"name\":\"\\ud800\"}", &[400, 422]),
        (b"{\"name\":\"\xff\"}", &[400, 422]),
        // A byte order mark is ignored, as RFC 8259 §8.1 allows.
        (b"\xef\xbb\xbf{", &[400]),
        (b"\xef\xbb\xbf[]", &[422]),
        (b"{\"name\":1e999}", &[400, 422]),
        (b"null", &[422]),
        (b"1", &[422]),
        (b"\"text\"", &[422]),
        (b"[]", &[422]),
        (b"[\"https://x/\"]", &[422]),
        (b"[\"ci\",\"read\"]", &[422]),
        (b"{\"name\":\"a\",\"name\":\"b\"}", &[422]),
        (deep.as_bytes(), &[400, 422]),
        (long.as_bytes(), &[413]),
    ];
    let (http, key) = (coordinator.bound.http, &coordinator.key);
    let mut operations_with_body = 0;
    for (method, path, operation) in operations() {
        if operation.get("requestBody").is_none() {
            continue;
        }
        operations_with_body += 1;
        for (body, statuses) in table {
            if body.is_empty() && operation["requestBody"]["required"] == false {
                continue;
            }
            // A batch of resources may be larger than other bodies.
            let is_allowed = statuses == [413] && path == "/api/v1/apply/resources";
            let statuses = if is_allowed { &[422] } else { statuses };
            let response = send_with_headers(http, key, &method, &path, &[], body).await;
            let shown = String::from_utf8_lossy(&body[..body.len().min(40)]);
            assert!(
                statuses.contains(&response.status),
                "{method} {path} {shown}: {response:?}"
            );
        }
        // Hooks accept any media type, so only the missing fields are rejected.
        let is_hook = path.starts_with("/api/v1/hooks/");
        let expected = if is_hook { 422 } else { 415 };
        for media in ["text/plain", "application/jsonp", ""] {
            let headers = [("content-type", media)];
            let response = send_with_headers(http, key, &method, &path, &headers, "{}").await;
            assert_eq!(
                response.status, expected,
                "{method} {path} {media}: {response:?}"
            );
        }
    }
    assert_eq!(operations_with_body, 39);
    coordinator.stop().await;
}

#[tokio::test]
async fn unknown_methods_and_paths_get_problem_documents() {
    let coordinator = Coordinator::start().await;
    let key = &coordinator.key;
    for path in DOCUMENT["paths"].as_object().unwrap().keys() {
        let path = path
            .replace("{id}", "nobody")
            .replace("{number}", "1")
            .replace("{monitor}", "nobody")
            .replace("{fingerprint}", "none");
        for method in ["PATCH", "OPTIONS", "TRACE", "BREW"] {
            let response = send(coordinator.bound.http, key, method, &path, "").await;
            assert_eq!(response.status, 405, "{method} {path}: {response:?}");
        }
    }
    for path in [
        "/unknown",
        "/api",
        "/api/v1",
        "/api/v1/",
        "/api/v1/monitors/",
        "/api/v1/monitors/a/b/c",
        "/api/v1/Monitors",
        "/health/",
    ] {
        for key in ["", key] {
            let response = send(coordinator.bound.http, key, "GET", path, "").await;
            assert_eq!(response.status, 404, "{path}: {response:?}");
        }
    }
    coordinator.stop().await;
}

/// Checks that the response validation can fail.
#[test]
fn validation_detects_deviations() {
    let response = |status: u16, media: &str, body: &Value| Response {
        status,
        headers: http::HeaderMap::from_iter([
            (http::header::CONTENT_TYPE, media.parse().unwrap()),
            (http::header::ETAG, "\"1\"".parse().unwrap()),
        ]),
        body: body.to_string(),
    };
    let json = "application/json";
    let valid = json!({
        "status": "ok", "version": "1", "revision": null, "monitors": 0, "monitors_withheld": 0,
        "agents_connected": 0, "last_evidence_at": null,
    });
    let mut extra_field = valid.clone();
    extra_field["uptime"] = 3.into();
    let mut wrong_type = valid.clone();
    wrong_type["monitors"] = "0".into();
    let validate = |response: &Response| check("GET", "/health", b"", response);
    assert_eq!(validate(&response(200, json, &valid)), Ok(()));
    let table = [
        (response(200, json, &extra_field), "uptime"),
        (response(200, json, &wrong_type), "/monitors"),
        (response(200, "text/plain", &valid), "content-type"),
        (response(201, json, &valid), "status"),
        (response(404, "application/problem+json", &valid), "status"),
    ];
    for (response, message) in table {
        let found = validate(&response).unwrap_err();
        assert!(found.contains(message), "{found}");
    }
    let unknown = response(200, json, &valid);
    assert!(check("GET", "/api/v1/nothing", b"", &unknown).is_err());
    let failed = json!({ "kind": "failed", "step": "ping", "phase": "dns", "reason": "not_found" });
    let outcome = &DOCUMENT["components"]["schemas"]["Outcome"];
    let mut schema = outcome.clone();
    schema["components"] = DOCUMENT["components"].clone();
    assert!(jsonschema::draft202012::is_valid(&schema, &failed));
    let mut more = failed;
    more["more"] = 1.into();
    assert!(!jsonschema::draft202012::is_valid(&schema, &more));
}

/// OpenAPI 3.1 uses JSON Schema 2020-12.
#[test]
fn schemas_are_valid_json_schema() {
    for (name, schema) in DOCUMENT["components"]["schemas"].as_object().unwrap() {
        let found = jsonschema::draft202012::meta::validate(schema);
        assert!(found.is_ok(), "{name}: {found:?}");
    }
}
