//! Files as users write and save them, given to the real programs.
//!
//! The files in `fixtures/inputs` name loopback ports on which nothing listens. They are therefore
//! applied either to a coordinator without agents, or as a dry run.

mod encodings;
mod secrets;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::mesh::{Agent, Coordinator};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

const DOCS: &str = "http://127.0.0.1:23001/mcp";
const NOTES: &str = "http://127.0.0.1:22901/mcp";

/// The exit code of a program, and its stdout followed by its stderr.
type Output = (i32, String);

async fn run(command: &mut Command, stdin: &[u8]) -> Output {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    // The program may exit before it reads its input.
    let _ = child.stdin.take().unwrap().write_all(stdin).await;
    let output = child.wait_with_output().await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

/// Runs a command of the CLI, which reads `key` from a pipe.
async fn cli(coordinator: &Coordinator, args: &[&str], key: &[u8]) -> Output {
    let mut command = Command::from(support::process::command("parallax"));
    let api = format!("http://{}", coordinator.bound.http);
    command
        .args(args)
        .args(["--api", &api, "--api-key-file", "/dev/stdin"]);
    run(&mut command, key).await
}

async fn apply(coordinator: &Coordinator, file: &Path, options: &[&str]) -> Output {
    let args = [&["apply", "-f", file.to_str().unwrap()], options].concat();
    cli(coordinator, &args, coordinator.key.as_bytes()).await
}

async fn monitors(coordinator: &Coordinator) -> Vec<Value> {
    let list = coordinator.call("GET", "/api/v1/monitors", "").await.json();
    list["monitors"].as_array().unwrap().clone()
}

/// Runs `parallax probe` against a listener, and returns the request that it sends.
async fn request_with_bearer_file(file: &Path) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    let mut command = Command::from(support::process::command("parallax"));
    command.args(["probe", &url, "--bearer-file"]).arg(file);
    let receive = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        String::from_utf8_lossy(&head).to_lowercase()
    };
    tokio::select! {
        head = receive => head,
        output = run(command.kill_on_drop(true), b"") => panic!("sent no request: {output:?}"),
    }
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/inputs")
}

/// How a file is used.
enum Use {
    /// `apply` stores one monitor, whose spec has this value at this JSON Pointer.
    Stored(&'static str, Value),
    /// `apply` fails and stores nothing.
    Rejected,
    /// `apply --dry-run` succeeds in a mesh with one agent in `eu` and one in `us`.
    InMesh,
    BearerFile,
    KeyFile,
    AgentSettings,
}

/// Returns each file with its use and with texts that the output must contain.
#[rustfmt::skip]
fn table() -> Vec<(&'static str, Use, &'static [&'static str])> {
    use Use::{AgentSettings, BearerFile, InMesh, KeyFile, Rejected, Stored};
    let docs = || Stored("/url", json!(DOCS));
    let notes = || Stored("/url", json!(NOTES));
    let local: &[&str] = &["notes", "builder: the entry runs a local program"];
    vec![
        ("url-no-break-space.yaml", docs(), &[]),
        ("header-dollar-variable.yaml", docs(), &["warning: docs: ", "write ${DOCS_TOKEN}"]),
        ("slo-unknown-value.yaml", docs(), &["warning: docs: ", "99, 99.5, 99.9, 99.95 or 99.99"]),
        ("labels-collide.yaml", docs(), &["warning: docs: ", "`cost-center` and `cost_center`"]),
        ("cron-both-days.yaml", docs(), &["warning: docs: ", "also on every `SUN`", "`WED#1`"]),
        ("url-placeholder.json", InMesh, &["warning: docs: ", "contain a placeholder"]),
        ("bom.bearer", BearerFile, &["authorization: bearer dummy1234\r\n"]),
        ("mcp-type-upper-case.json", docs(), &[]),
        ("mcp-remote.json", docs(), &[]),
        ("interval-1m30s.yaml", Stored("/interval", json!("90s")), &[]),
        ("interval-1d.yaml", Stored("/interval", json!("24h")), &[]),
        ("slo-number.yaml", Stored("/labels", json!({"slo": "99.9"})), &[]),
        ("bom.json", docs(), &[]),
        ("mcp-comment.json", docs(), &[]),
        ("mcp-server-url.json", docs(), &[]),
        ("toml-date.toml", Stored("/credential_expires_at", json!("2030-03-01T00:00:00Z")), &[]),
        ("bom.key", KeyFile, &["paris"]),
        ("agent-size-with-unit.toml", AgentSettings, &["268435456"]),
        ("interval-number.yaml", Rejected, &["/interval: ", "add a unit, such as 60s"]),
        ("policy-word.yaml", Stored("/policy/preset", json!("cautious")), &[]),
        ("nested-wrong-type.yaml", Rejected, &["/calls/1/idempotent: ", "`true` or `false`"]),
        ("field-typo.yaml", Rejected, &["did you mean `interval`?"]),
        ("utf-16.yaml", docs(), &[]),
        ("vscode_comments.json", notes(), local),
        ("vscode_inputs.json", notes(), &["orders: cannot be", "PARALLAX_INPUT_ORDERS_KEY"]),
        ("gemini_settings.json", notes(), local),
        ("codex_config.toml", notes(), local),
        ("mcp_remote.json", notes(), local),
        ("region-upper-case.yaml", InMesh, &["from 1 agent"]),
        ("region-unknown.yaml", InMesh, &["warning: docs: ", "europe", "eu, us"]),
        ("region-all.yaml", InMesh, &["from 2 agents"]),
    ]
}

/// Uses a file and returns the output. Returns an error if the exit code or the stored monitors are
/// wrong. `empty` has no agents.
async fn try_file(
    file: &Path,
    how: Use,
    empty: &Coordinator,
    mesh: &Coordinator,
) -> Result<String, String> {
    let (code, output) = match how {
        Use::Stored(..) | Use::Rejected => apply(empty, file, &[]).await,
        Use::InMesh => apply(mesh, file, &["--dry-run"]).await,
        Use::BearerFile => (0, request_with_bearer_file(file).await),
        Use::KeyFile => {
            let key = std::fs::read_to_string(file)
                .unwrap()
                .replace("KEY", &mesh.key);
            cli(mesh, &["agents"], key.as_bytes()).await
        }
        Use::AgentSettings => {
            let mut command = Command::from(support::process::command("parallax-agent"));
            command.args([
                "check-config",
                "--exporter-only",
                "--state-dir=",
                "--config",
            ]);
            run(command.arg(file).arg("--http-listen=127.0.0.1:0"), b"").await
        }
    };
    let stored = monitors(empty).await;
    for monitor in &stored {
        let path = format!("/api/v1/monitors/{}", monitor["id"].as_str().unwrap());
        assert_eq!(empty.call("DELETE", &path, "").await.status, 204);
    }
    let is_right = match (&how, &stored[..]) {
        (Use::Stored(pointer, value), [one]) => {
            code == 0 && one["spec"].pointer(pointer) == Some(value)
        }
        (Use::Rejected, []) => code == 7,
        (Use::Stored(..), _) | (_, [_, ..]) => false,
        (_, []) => code == 0,
    };
    if is_right {
        Ok(output)
    } else {
        Err(format!(
            "exit code {code}, stored {}: {output}",
            json!(stored)
        ))
    }
}

#[tokio::test]
async fn every_input_file_gives_its_right_result() {
    let names = std::fs::read_dir(fixtures()).unwrap();
    let names: BTreeSet<_> = names.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, table().iter().map(|row| row.0.into()).collect());

    let (empty, mesh) = (Coordinator::start().await, Coordinator::start().await);
    let mut agents = Vec::new();
    for (name, region) in [("paris", "eu"), ("dallas", "us")] {
        agents.push(Agent::start(&mesh, name, region).await);
        mesh.until_connected(name).await;
    }
    let mut wrong = Vec::new();
    for (name, how, texts) in table() {
        match try_file(&fixtures().join(name), how, &empty, &mesh).await {
            Ok(output) if texts.iter().all(|text| output.contains(text)) => {}
            Ok(output) | Err(output) => wrong.push(format!("{name}: {output}")),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    for agent in agents {
        agent.stop().await;
    }
    mesh.stop().await;
    empty.stop().await;
}

#[tokio::test]
async fn the_api_reads_bodies_by_the_same_rules_and_warns() {
    let coordinator = Coordinator::start().await;
    let body = "\u{feff}{\"url\": \"https://a.example/mcp\u{a0}\", \"interval\": \"1m30s\", \
                \"labels\": {\"slo\": 99.50}}";
    for (method, path) in [("PUT", "/api/v1/monitors/a"), ("POST", "/api/v1/monitors")] {
        // `call` would reject this body, because the OpenAPI document has only the plain spellings.
        let url = format!("http://{}{path}", coordinator.bound.http);
        let request = client().request(method.parse().unwrap(), url);
        let request = request.header("content-type", "application/json");
        let request = request.bearer_auth(&coordinator.key).body(body);
        let monitor = Response::fetch(request).await.json();
        let spec = &monitor["spec"];
        assert_eq!(
            json!([spec["url"], spec["interval"], spec["labels"]["slo"]]),
            json!(["https://a.example/mcp", "90s", "99.50"]),
            "{monitor}"
        );
        let mut warnings = monitor["warnings"].as_array().unwrap().iter();
        assert!(warnings.any(|w| w["pointer"] == "/labels/slo"), "{monitor}");
    }
    let key = coordinator.key.as_bytes();
    let today = telemetry::clock::wall().strftime("%F").to_string();
    let table: [(&[&str], i32, &str); 5] = [
        (&["audit", "--since", &today], 0, "putMonitor"),
        (
            &["history", "a", "--since", "1d12h", "--step", "1h30m"],
            0,
            "",
        ),
        (&["maintenance", "a", "--for", "1d"], 0, "maintenance until"),
        (&["maintenance", "a", "--for", "2d"], 2, "too large"),
        (&["maintenance", "a", "--for", "2d"], 2, "pass --until"),
    ];
    for (args, expected_code, text) in table {
        let (code, output) = cli(&coordinator, args, key).await;
        assert!(
            code == expected_code && output.contains(text),
            "{args:?}: {output}"
        );
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn only_prompt_history_may_exceed_the_size_limit() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(".claude.json");
    for (key, expected_code, text) in [("other", 7, "is larger than"), ("history", 0, "notes")] {
        let project = json!({key: ["x".repeat(5 << 20)], "mcpServers": {"notes": {"url": NOTES}}});
        std::fs::write(&file, json!({"projects": {"/src": project}}).to_string()).unwrap();
        let (code, output) = apply(&coordinator, &file, &[]).await;
        assert!(
            code == expected_code && output.contains(text),
            "{key}: {output}"
        );
    }
    assert_eq!(monitors(&coordinator).await[0]["spec"]["url"], NOTES);
    coordinator.stop().await;
}

#[tokio::test]
async fn the_watched_directory_keeps_a_monitor_whose_entry_breaks() {
    let folder = tempfile::tempdir().unwrap();
    let write = |url: &str| {
        let text = json!({"servers": {"a": {"url": url}, "b": {"url": "https://b/${input:x}"}}});
        let bytes = encodings::utf16(&format!("\u{feff}// Servers\r\n{text}"), u16::to_le_bytes);
        std::fs::write(folder.path().join("mcp.json"), bytes).unwrap();
    };
    write("https://a.example/mcp");
    let coordinator = Coordinator::start_with_monitors_dir(folder.path().to_owned()).await;
    assert_eq!(monitors(&coordinator).await.len(), 1);
    let stopped = coordinator.stop().await;
    write("https://${input:host}/mcp");
    std::fs::write(
        folder.path().join("c.yaml"),
        "monitors: [{url: 'https://c/'}]",
    )
    .unwrap();
    let coordinator = stopped.start().await;
    let state = coordinator.call("GET", "/api/v1/monitors-dir", "").await;
    assert!(state.body.contains("PARALLAX_INPUT_HOST"), "{state:?}");
    assert_eq!(monitors(&coordinator).await[0]["id"], "a");
    coordinator.stop().await;
}
