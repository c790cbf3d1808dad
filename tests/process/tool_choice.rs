//! The CLI leads a user to a monitor with a call and an assertion.

use std::ffi::OsStr;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use serde_json::{Value, json};
use support::process::binary;
use support::rig::{ALLOW, Rig};
use support::terminal::{self, Caller};
use tokio::net::TcpListener;
use tokio::process::Command;

const TOOL: &str = "-it's $(echo notes)";
const TOKEN: &str = "k7Qm2xW9pL4vR8tZ";
const ASSERTION: &str = r#"{"path":"$.content[0].text","contains":"salaries"}"#;

/// Starts a server with awkward tool names, and returns its URL.
async fn notes_server() -> String {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", socket.local_addr().unwrap());
    let router = axum::Router::new().route("/mcp", axum::routing::post(respond));
    tokio::spawn(axum::serve(socket, router).into_future());
    url
}

async fn respond(Json(message): Json<Value>) -> Response {
    let text = if message["params"]["name"] == "dead" {
        json!({ "success": false })
    } else {
        json!({ "status": "ok", "note": "salaries", "by": TOKEN })
    };
    let read_only = json!({ "readOnlyHint": true });
    let result = match message["method"].as_str() {
        _ if message["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        Some("initialize") => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "notes", "version": "1" },
        }),
        Some("tools/list") => json!({ "tools": [
            { "name": "dead", "inputSchema": { "type": "object" } },
            { "name": "dead={}", "inputSchema": { "type": "object" }, "annotations": read_only },
            { "name": "\u{1b}[2J", "inputSchema": { "type": "object" }, "annotations": read_only },
            { "name": TOOL, "annotations": read_only, "inputSchema": {
                "type": "object", "required": ["year", "query"], "properties": { "year": { "enum": ["2026"] } },
            } },
        ] }),
        Some("tools/call") => json!({ "content": [{ "type": "text", "text": text.to_string() }] }),
        _ => json!({}),
    };
    Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })).into_response()
}

/// Runs a line in a shell, checks its exit status, and returns both output streams.
async fn paste(rig: &Rig, line: &str, code: i32) -> String {
    let output = Command::new("/bin/sh")
        .args(["-c", line])
        .env_clear()
        .env("PATH", binary("parallax").parent().unwrap())
        .env("PARALLAX_API", format!("http://{}", rig.http))
        .env("PARALLAX_API_KEY_FILE", rig.path("data/admin.key"))
        .env("HEADER_AUTHORIZATION", format!("Bearer {TOKEN}"))
        .output()
        .await
        .unwrap();

    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    assert!(!text.contains('\u{1b}'), "{text:?}");
    text
}

fn line<'a>(text: &'a str, start: &str) -> &'a str {
    let found = text.lines().find(|line| line.trim().starts_with(start));
    found.unwrap_or_else(|| panic!("no {start} in {text}"))
}

#[tokio::test]
async fn pasted_advice_adds_a_call_and_an_assertion() {
    let rig = Rig::start(&[]).await;
    let url = notes_server().await;
    let target = format!("{url} --era legacy -H 'Authorization: Bearer {TOKEN}'");

    let probed = paste(&rig, &format!("parallax probe {target} --list-tools"), 0).await;
    assert!(
        probed.contains("year, query") && !probed.contains("tools_call"),
        "{probed}"
    );
    let tried = paste(&rig, line(&probed, "parallax probe"), 0).await;
    assert!(tried.contains("salaries"), "{tried}");

    let add = format!(
        "{} --name first --no-wait",
        line(&tried, "parallax monitor add")
    );
    paste(&rig, &add, 0).await;

    let _agent = rig.agent("eu", "eu/a", &ALLOW).await;
    let added = paste(
        &rig,
        &format!("parallax monitor add {target} --name notes"),
        0,
    )
    .await;
    let dead = "parallax monitor edit notes --call dead --try";
    let refused = paste(&rig, dead, 1).await;
    assert!(refused.contains(r#"{"success":false}"#), "{refused}");
    assert_eq!(rig.get("monitors/notes").await["spec"]["calls"], json!([]));

    let saved = paste(&rig, line(&added, "parallax monitor edit"), 0).await;
    assert!(!format!("{probed}{tried}{added}{saved}").contains(TOKEN));
    let edit = line(&saved, "parallax monitor edit");
    paste(&rig, edit, 0).await;
    line(&paste(&rig, edit, 0).await, "unchanged");

    let [first, notes] = [
        rig.get("monitors/first").await,
        rig.get("monitors/notes").await,
    ];
    assert_eq!(first["spec"]["calls"], notes["spec"]["calls"]);
    let call = &notes["spec"]["calls"][0];
    assert_eq!(call["name"], TOOL);
    assert_eq!(
        call["arguments"],
        json!({ "year": "2026", "query": "<value>" })
    );
    assert_eq!(
        call["expect"]["assert"][0],
        json!({ "path": "$", "json_path": "$.status", "equals": "ok" })
    );
}

#[tokio::test]
async fn an_error_result_fails_unless_the_option_is_false() {
    let rig = Rig::with_server().await;
    let probe = format!("parallax probe {} --era legacy", notes_server().await);

    let failed = paste(&rig, &format!("{probe} --call dead"), 1).await;
    assert!(failed.contains(r#"{"success":false}"#), "{failed}");
    paste(
        &rig,
        &format!("{} --call dead", probe.replace("probe", "verify --wait 2s")),
        1,
    )
    .await;

    let probe = format!("{probe} --fail-on-error-result=false");
    let noted = paste(&rig, &format!("{probe} --call dead"), 0).await;
    assert!(noted.contains("note call.is_error"), "{noted}");

    let sound = r#"--call="-it's \$(echo notes)""#;
    let assert = format!("--assert '{ASSERTION}'");
    for (options, code) in [
        (format!("{sound} {assert} --call dead"), 0),
        (format!("{sound} --call dead {assert}"), 1),
        (format!("{assert} {sound} --call dead"), 2),
    ] {
        paste(&rig, &format!("{probe} {options}"), code).await;
    }

    let absent = r#"--assert '{"json_path":"$.by","exists":false}' --severity call.expected=note"#;
    let noted = paste(
        &rig,
        &format!("{probe} {sound} --arg key={TOKEN} {absent}"),
        0,
    )
    .await;
    assert!(
        noted.contains("field by is") && !noted.contains(TOKEN),
        "{noted}"
    );

    let plain = paste(&rig, &format!("{probe} {sound} -o json"), 0).await;
    assert!(!plain.contains("salaries") && !plain.contains("listed_tools"));
    let full = format!("{probe} {sound} -o json --show-result --list-tools");
    let full: Value = serde_json::from_str(&paste(&rig, &full, 0).await).unwrap();
    assert_eq!(full["call_results"][0]["tool"], TOOL);
    assert_eq!(full["listed_tools"][0]["read_only"], false);
}

#[tokio::test]
async fn a_trial_needs_a_key_that_could_save_it_and_hides_results_from_a_restricted_one() {
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("eu", "eu/a", &ALLOW).await;
    rig.put(json!({ "url": notes_server().await, "era": "legacy" }))
        .await;
    rig.until_up().await;

    let edit = r#"parallax monitor edit docs --call="-it's \$(echo notes)" --try --api-key-file"#;
    for (name, scopes, code, expected) in [
        ("prober", json!(["read", "probe"]), 4, "scope write"),
        ("team", json!(["read", "probe", "write"]), 0, "changed"),
    ] {
        let request = json!({ "name": name, "scopes": scopes, "monitors": ["docs"] });
        let key = rig.call("POST", "keys", &request).await.json();
        std::fs::write(rig.path(name), key["key"].as_str().unwrap()).unwrap();

        let text = paste(&rig, &format!("{edit} {}", rig.path(name)), code).await;
        assert!(
            text.contains(expected) && !text.contains("salaries"),
            "{text}"
        );
    }

    for change in ["--era modern", "-H Host:other.example"] {
        let run = rig
            .cli()
            .run(&format!("monitor edit docs --try {change}"))
            .await;
        assert!(
            run.status != 0 && run.text().contains("cannot be changed in a trial"),
            "{run:?}"
        );
    }
}

#[tokio::test]
async fn rejects_options_that_cannot_work() {
    let rig = Rig::with_server().await;
    for (command, expected) in [
        ("probe --show-result", "no tool is called"),
        ("probe --list-tools -o junit", "--list-tools: this output"),
        ("probe --list-tools --regions eu", "--list-tools: agents"),
        (
            "probe --call a --show-result --regions eu",
            "--show-result: agents",
        ),
        (r#"probe --call a --assert '{"path":"$"}'"#, "--assert"),
        ("verify --list-tools", "`parallax probe`"),
        (
            "monitor add --show-result --no-probe",
            "cannot be used with",
        ),
    ] {
        let text = paste(&rig, &format!("parallax {command} {}", rig.url), 2).await;
        assert!(text.contains(expected), "{command}: {text}");
    }
}

#[tokio::test]
async fn only_a_person_is_asked_after_a_failed_trial() {
    let rig = Rig::start(&[]).await;
    let api = format!("http://{}", rig.http);
    let key = rig.path("data/admin.key");
    let variables = [
        ("PARALLAX_API", OsStr::new(&api)),
        ("PARALLAX_API_KEY_FILE", OsStr::new(&key)),
    ];

    for (name, caller, answer, status) in [
        ("declined", Caller::Person, "", 404),
        ("accepted", Caller::Person, "y", 200),
        ("script", Caller::Script, "n", 200),
    ] {
        let add = format!(
            "monitor add {} --name {name} --call serch --no-wait",
            rig.url
        );
        let screen = terminal::run(caller, &variables, &add, answer).await;
        let saved = rig
            .call("GET", &format!("monitors/{name}"), &Value::Null)
            .await;
        assert_eq!(saved.status, status, "{screen}");
    }
}

#[tokio::test]
async fn status_marks_monitors_that_call_no_tool() {
    let rig = Rig::start(&[]).await;
    for (name, options, expected) in [
        ("lists", "", [true, false]),
        ("login", "--login-check", [false, true]),
        ("keyed", "--login-check -H Authorization:key", [true, false]),
        ("calls", "--call echo", [false, false]),
        ("reads", "--read-resource notes://1", [false, false]),
        ("prompts", "--get-prompt greet", [false, false]),
    ] {
        let add = format!("monitor add {} --name {name} --no-probe --no-wait", rig.url);
        rig.parallax(&format!("{add} {options}")).await;

        let list = rig.parallax("status").await;
        let details = rig.parallax(&format!("status {name}")).await;
        for text in [line(&list, name), &details] {
            let marks = ["only lists tools", "only checks the login"];
            assert_eq!(marks.map(|mark| text.contains(mark)), expected, "{text}");
        }
    }
}
