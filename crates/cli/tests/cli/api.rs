//! Runs the commands that call the API against local mock servers.

use serde_json::{Value, json};

use super::{closed_port, parallax, serve, text};

/// Starts an API that responds to every request with `status` and `body`, and returns its URL.
fn serve_api(status: &str, body: &str) -> String {
    serve(status, body).replace("/mcp", "")
}

fn serve_json(body: &Value) -> String {
    serve_api("200 OK", &body.to_string())
}

/// Returns the response that a coordinator of version 0.10.0 gave for `/api/v1/{path}`.
fn released_response(path: &str) -> Value {
    let all = include_str!("../../../../tests/compatibility/0.10.0/responses.json");
    serde_json::from_str::<Value>(all).unwrap()[path].take()
}

/// Checks the output of commands that call the API, on success and on errors.
#[test]
fn api_commands_print_results_and_errors() {
    let created =
        r#"{"token":"plxj_s@h:1#sha256:0","agent":"eu-1","expires_at":"2026-11-20T00:00:00Z"}"#;
    let created = serve_api("201 Created", created);
    let location = ["--region", "eu", "--provider", "p"];
    let create =
        |api: &str| parallax(&[&["token", "create", "--api", api], &location[..]].concat());
    let output = create(&created);
    assert_eq!(
        text(&output.stdout),
        "plxj_s@h:1#sha256:0\n",
        "the token is the only output on stdout"
    );
    assert!(text(&output.stderr).contains("start agent eu-1 with this token (--token-file)"));
    assert_eq!(output.status.code(), Some(0));

    let agents = serve_json(&released_response("agents"));
    let stdout = text(&parallax(&["agents", "--api", &agents]).stdout);
    let row = "eu-1   eu      host-eu-1  false      disconnected  0      0.10.0+b46a1191123f";
    assert!(stdout.contains(row), "{stdout}");

    let table = [
        (
            "401 Unauthorized",
            r#"{"detail":"this needs a key"}"#,
            4,
            "this needs a key",
        ),
        (
            "422 Unprocessable Entity",
            r#"{"detail":"x","errors":[{"pointer":"/region","detail":"use letters"}]}"#,
            2,
            "/region: use letters",
        ),
        (
            "409 Conflict",
            r#"{"detail":"eu-1 is enrolled already"}"#,
            1,
            "enrolled already",
        ),
        (
            "500 Internal Server Error",
            "nonsense",
            1,
            "the API returned 500",
        ),
    ];
    for (status, body, code, message) in table {
        let output = create(&serve_api(status, body));
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{status}: {stderr}");
        assert!(stderr.contains(message), "{status}: {stderr}");
    }
    let output = create(&closed_port().replace("/mcp", ""));
    assert_eq!(output.status.code(), Some(5));
    assert!(text(&output.stderr).contains("check that the coordinator is running"));
    let output = parallax(&["agents", "--api", &agents, "--api-key-file", "/no/such/key"]);
    assert_eq!(output.status.code(), Some(7));
    assert!(text(&output.stderr).contains("--api-key-file /no/such/key: No such file"));
    let empty = tempfile::NamedTempFile::new().unwrap();
    let empty = empty.path().to_str().unwrap();
    let output = parallax(&["agents", "--api", &agents, "--api-key-file", empty]);
    assert_eq!(output.status.code(), Some(7));
    assert!(text(&output.stderr).contains("the file is empty"));
}

#[test]
fn commands_name_a_monitor_that_does_not_exist() {
    let body = r#"{"type":"urn:parallax:problem:no-such-monitor","detail":"not found"}"#;
    let api = serve_api("404 Not Found", body);
    let message = "There is no monitor named \"doc\".\n";
    for args in [
        &["status", "doc"][..],
        &["history", "doc"],
        &["export", "doc"],
        &["maintenance", "doc", "--end"],
        &["contract", "show", "doc"],
    ] {
        let output = parallax(&[args, &["--api", &api]].concat());
        assert_eq!(
            text(&output.stderr),
            format!("parallax: {message}"),
            "{args:?}"
        );
        assert_eq!(output.status.code(), Some(1), "{args:?}");
    }
    let output = parallax(&["delete", "doc", "--api", &api]);
    assert_eq!(
        text(&output.stdout),
        format!("doc: nothing to delete. {message}")
    );
    assert_eq!(output.status.code(), Some(0));
}

/// Runs a command against an API that always responds with `body`. Returns the first JSON document
/// on stdout.
fn json_output(command: &str, body: &Value) -> Value {
    let api = serve_json(body);
    let args: Vec<&str> = command.split(' ').chain(["--api", &api]).collect();
    let output = parallax(&args);
    assert!(output.status.success(), "{command}: {output:?}");
    let mut documents = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    documents.next().unwrap().unwrap()
}

#[test]
fn json_output_keeps_fields_that_the_cli_does_not_know() {
    // The command, the API path, and JSON pointers to the same object in the response and output.
    let table = [
        ("status docs --output json", "monitors/docs/status", "", ""),
        (
            "history docs --output json",
            "monitors/docs/history",
            "",
            "",
        ),
        (
            "contract show docs --output json",
            "monitors/docs/contract",
            "",
            "",
        ),
        (
            "contract diff docs --output json",
            "monitors/docs/contract",
            "/pin",
            "/pin",
        ),
        ("audit --output ndjson", "audit", "/entries/0", ""),
        (
            "export docs --of evidence",
            "monitors/docs/evidence",
            "/records/0",
            "",
        ),
        (
            "export docs",
            "monitors/docs/history",
            "/points/0/latency",
            "/latency",
        ),
    ];
    for (command, path, in_response, in_output) in table {
        let mut body = released_response(path);
        body.pointer_mut(in_response).unwrap()["added_later"] = json!([1]);
        let output = json_output(command, &body);
        assert_eq!(
            output.pointer(in_output),
            body.pointer(in_response),
            "{command}"
        );
    }

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("monitors.yaml");
    std::fs::write(&file, "monitors: {docs: {url: 'https://a.example/mcp'}}").unwrap();
    let mut load = released_response("monitors/docs")["load"].take();
    load["added_later"] = json!(1);
    let applied =
        json!({ "id": "docs", "result": "unchanged", "changes": [], "load": load, "warnings": [] });
    let outcome = json!({ "monitors": [applied], "pruned": [], "failure": null });
    let command = format!("apply --output json -f {}", file.display());
    let expected = json!([{ "id": "docs", "result": "unchanged", "load": load }]);
    assert_eq!(json_output(&command, &outcome)["monitors"], expected);
}
