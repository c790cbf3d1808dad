//! Monitors defined in files, applied by the CLI or watched by the coordinator.

use std::path::Path;

use model::file::{self, Format, Source};
use serde_json::{Value, json};
use support::cli::Run;
use support::mesh::Coordinator;
use support::wait;

/// Runs `parallax apply` and returns its exit code, stdout and stderr.
async fn apply(coordinator: &Coordinator, args: &[&str], stdin: &str) -> (i32, String, String) {
    let cli = coordinator
        .cli()
        .env("APPLY_TOKEN", "s3cret")
        .file("input", stdin);
    let mut command = cli.command([&["apply"], args].concat());
    command.stdin(std::fs::File::open(cli.path("input")).unwrap());
    let run = Run::from(command.output().await.unwrap());
    assert!(!run.text().contains("s3cret"));
    (run.status, run.stdout, run.stderr)
}

/// Checks that `stderr` starts with one warning for both monitors that the mesh has no agents.
/// Returns the rest.
fn after_warnings(stderr: &str) -> &str {
    let (line, rest) = stderr.split_once('\n').unwrap();
    let warning = "warning: docs, search: no agent can watch this monitor: no agents are";
    assert!(line.starts_with(warning), "{stderr}");
    rest
}

#[tokio::test]
async fn applying_twice_changes_nothing() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let own = write(
        "own.toml",
        "[[monitors]]\nname='docs'\nurl='https://a.example/mcp'\nheaders={x='${APPLY_TOKEN}'}\n",
    );
    let client = write(
        "mcp.json",
        r#"{"mcpServers":{"Search":{"url":"https://b.example/mcp"},"fs":{"command":"npx"}}}"#,
    );
    let both = ["-f", own.as_str(), client.as_str()];
    let dry = [&both[..], &["--dry-run"]].concat();
    let (status, stdout, stderr) = apply(&coordinator, &dry, "").await;
    assert_eq!(status, 0, "{stderr}");
    let totals = after_warnings(&stderr);
    assert!(totals.starts_with("dry run: 2 created"), "{stdout}{stderr}");
    let list = coordinator.call("GET", "/api/v1/monitors", "").await;
    assert_eq!(
        list.json()["monitors"],
        json!([]),
        "a dry run changes nothing"
    );

    let (status, stdout, stderr) = apply(&coordinator, &both, "").await;
    assert_eq!(status, 0, "{stderr}");
    assert!(stdout.contains(
        "created    docs  no agents yet\ncreated    search  no agents yet\nskipped    \
         fs: the entry runs a local program"
    ));
    assert_eq!(
        after_warnings(&stderr),
        "2 created, 0 changed, 0 unchanged, 1 skipped\n"
    );
    let (_, _, stderr) = apply(&coordinator, &both, "").await;
    assert_eq!(
        after_warnings(&stderr),
        "0 created, 0 changed, 2 unchanged, 1 skipped\n"
    );

    let changed =
        r#"{"monitors":{"docs":{"url":"https://a.example/mcp","headers":{"x":"other"}}}}"#;
    let stdin = ["-f", "-", "--format", "json", "--output", "json"];
    let (_, stdout, _) = apply(
        &coordinator,
        &[&stdin[..], &["--dry-run"]].concat(),
        changed,
    )
    .await;
    let result: Value = serde_json::from_str(&stdout).unwrap();
    let first = &result["monitors"][0];
    assert_eq!(
        (&first["id"], &first["result"]),
        (&json!("docs"), &json!("changed"))
    );
    assert_eq!(first["load"]["requests_per_probe"], 7, "{first}");
    let (_, stdout, _) = apply(&coordinator, &stdin, changed).await;
    let result: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(
        (&result["changed"], &result["dry_run"]),
        (&json!(1), &json!(false))
    );
    coordinator.stop().await;
}

/// The examples in `deploy/` and the docs are accepted by the real parser.
#[test]
fn example_monitor_files_are_valid() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let monitors = |text: &str, format| {
        let source = Source {
            name: "example",
            text,
            format,
        };
        let variable = |name: &str| (name == "DOCS_TOKEN").then(|| "s3cret".to_owned());
        let file = file::parse(source, &variable);
        file.unwrap_or_else(|problems| panic!("{problems}\n{text}"))
            .monitors
            .len()
    };
    assert_eq!(
        monitors(&read("deploy/examples/monitors.yaml"), Format::Yaml),
        2
    );
    let document = read("docs/reference/monitor-files.md");
    let mut seen = Vec::new();
    for block in document.split("```").skip(1).step_by(2) {
        let (word, text) = block.split_once('\n').unwrap();
        if let Ok(format) = word.parse() {
            seen.push((word, monitors(text, format)));
        }
    }
    let expected = [
        ("toml", 1),
        ("json", 1),
        ("yaml", 2),
        ("toml", 1),
        ("toml", 2),
        ("toml", 1),
        ("json", 1),
    ];
    assert_eq!(seen, expected);
}

/// Replaces a file atomically, so a reader sees either the old or the new contents.
fn replace_file(folder: &Path, name: &str, text: &str) {
    std::fs::write(folder.join(".new"), text).unwrap();
    std::fs::rename(folder.join(".new"), folder.join(name)).unwrap();
}

/// Waits up to a minute for `/health` to satisfy `condition`.
async fn until_health(
    coordinator: &Coordinator,
    what: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    until_response(coordinator, "/health", what, condition).await
}

async fn until_response(
    coordinator: &Coordinator,
    path: &str,
    what: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    let read = async || coordinator.call("GET", path, "").await.json();
    wait::value(60, what, read, condition).await
}

#[tokio::test]
async fn watches_directory_and_ignores_invalid_files() {
    let volume = tempfile::tempdir().unwrap();
    let folder = volume.path();
    replace_file(
        folder,
        "a.yaml",
        "monitors: {one: {url: 'https://a.example/mcp'}}",
    );
    let coordinator = Coordinator::start_with_monitors_dir(folder.to_owned()).await;
    let one = "/api/v1/monitors/one";
    let monitor = coordinator.call("GET", one, "").await.json();
    assert_eq!(
        monitor["managed_by"], "file",
        "the directory is read before the API starts"
    );

    // The API refuses to change a file-managed monitor and points to the file.
    let spec = r#"{"url":"https://other.example/mcp"}"#;
    let posted = r#"{"name":"one","url":"https://other.example/mcp"}"#;
    let calls = [
        ("PUT", one, spec),
        ("POST", "/api/v1/monitors", posted),
        ("DELETE", one, ""),
    ];
    for (method, path, body) in calls {
        let response = coordinator.call(method, path, body).await;
        assert_eq!(response.status, 409, "{method}: {response:?}");
        assert!(response.body.contains("edit that file"), "{response:?}");
    }
    let mine = coordinator
        .put("mine", &json!({"url": "https://m.example/mcp"}))
        .await;
    assert_eq!(
        (mine.status, &mine.json()["managed_by"]),
        (201, &json!("api"))
    );

    replace_file(
        folder,
        "b.toml",
        "[monitors.two]\nurl = 'https://b.example/mcp'\n",
    );
    until_health(&coordinator, "the monitor is added", |health| {
        health["monitors"] == 3
    })
    .await;

    // Neither an invalid file nor one that claims an API-managed monitor changes the active
    // monitors.
    let table = [
        (
            "monitors: {two: {url: 'https://b.example/mcp', intervall: 1m}}",
            "/intervall",
        ),
        (
            "monitors: {mine: {url: 'https://m.example/mcp'}}",
            "a monitor with this name was created through the API",
        ),
    ];
    for (text, problem) in table {
        replace_file(folder, "a.yaml", text);
        let result = until_response(&coordinator, "/api/v1/monitors-dir", problem, |result| {
            let result = result["problem"].as_str();
            result.is_some_and(|result| result.contains(problem))
        });
        assert_eq!(result.await["status"], "error");
        let open = coordinator.call("GET", "/health", "").await.json();
        assert_eq!(open["monitors"], 3, "the previous monitors stay active");
        assert_eq!(open["monitors_dir"]["status"], "error");
        // `/health` needs no key, so it must not reveal file contents.
        assert_eq!(open["monitors_dir"].get("problem"), None);
        let metric = coordinator
            .metric("parallax_coordinator_monitors_dir_ok")
            .await;
        assert_eq!(metric, Some(0.0));
        assert_eq!(coordinator.call("GET", "/readyz", "").await.status, 200);
    }

    coordinator.stop().await;
}

#[tokio::test]
async fn monitors_are_removed_with_their_files_even_across_a_restart() {
    let volume = tempfile::tempdir().unwrap();
    let folder = volume.path();
    replace_file(
        folder,
        "a.yaml",
        "monitors: {one: {url: 'https://a.example/mcp'}}",
    );
    replace_file(
        folder,
        "b.toml",
        "[monitors.two]\nurl = 'https://b.example/mcp'\n",
    );
    let coordinator = Coordinator::start_with_monitors_dir(folder.to_owned()).await;
    coordinator
        .put("mine", &json!({"url": "https://m.example/mcp"}))
        .await;

    replace_file(folder, "a.yaml", "monitors: [");
    let ok = |health: &Value| health["monitors_dir"]["status"] == "ok";
    until_health(&coordinator, "the invalid file is reported", |health| {
        !ok(health)
    })
    .await;
    replace_file(folder, "a.yaml", "monitors: []");
    let health = until_health(&coordinator, "the directory is valid again", ok).await;
    assert_eq!(health["monitors"], 2);
    let one = coordinator.call("GET", "/api/v1/monitors/one", "").await;
    assert_eq!(one.status, 404);
    let metric = coordinator
        .metric("parallax_coordinator_monitors_dir_ok")
        .await;
    assert_eq!(metric, Some(1.0));
    let expected_monitors = [("mine", "api"), ("two", "file")];
    assert_eq!(monitors(&coordinator).await, expected_monitors.map(owned));

    let stopped = coordinator.stop().await;
    replace_file(
        folder,
        "b.toml",
        "[monitors.three]\nurl = 'https://b.example/mcp'\n",
    );
    let coordinator = stopped.start().await;
    let expected_monitors = [("mine", "api"), ("three", "file")];
    assert_eq!(monitors(&coordinator).await, expected_monitors.map(owned));
    // An empty directory looks like a volume that is not mounted, so it deletes nothing.
    std::fs::remove_file(folder.join("a.yaml")).unwrap();
    std::fs::remove_file(folder.join("b.toml")).unwrap();
    let health = until_health(&coordinator, "the empty directory is reported", |health| {
        !ok(health)
    })
    .await;
    assert_eq!(health["monitors"], 2);
    coordinator.stop().await;
}

/// `git pull` and rsync delete a file before writing its replacement, and the coordinator may scan
/// in between. State added through the API, such as maintenance, must survive that.
#[tokio::test]
async fn monitor_moved_to_another_file_keeps_its_state() {
    let volume = tempfile::tempdir().unwrap();
    let folder = volume.path();
    let one = "monitors: {one: {url: 'https://a.example/mcp'}}";
    replace_file(folder, "a.yaml", one);
    replace_file(folder, "b.yaml", "monitors: []");
    let coordinator = Coordinator::start_with_monitors_dir(folder.to_owned()).await;
    let path = "/api/v1/monitors/one/maintenance";
    let declared = coordinator.call("PUT", path, r#"{"for":"1h"}"#).await;
    assert_eq!(declared.status, 200, "{}", declared.body);
    let scanned_at = |health: &Value| health["monitors_dir"]["as_of"].as_str().map(str::to_owned);
    let before = scanned_at(&coordinator.call("GET", "/health", "").await.json());
    std::fs::remove_file(folder.join("a.yaml")).unwrap();
    until_health(&coordinator, "the directory is scanned", |health| {
        scanned_at(health) != before
    })
    .await;
    replace_file(folder, "c.yaml", one);
    let now = scanned_at(&coordinator.call("GET", "/health", "").await.json());
    until_health(&coordinator, "the directory is scanned again", |health| {
        scanned_at(health) != now
    })
    .await;
    let status = coordinator.status("one").await;
    assert_ne!(status["maintenance"], Value::Null, "{status:#}");
    // A monitor that stays absent is deleted.
    std::fs::remove_file(folder.join("c.yaml")).unwrap();
    until_health(&coordinator, "the monitor is deleted", |health| {
        health["monitors"] == 0
    })
    .await;
    coordinator.stop().await;
}

fn owned((id, manager): (&str, &str)) -> (String, String) {
    (id.to_owned(), manager.to_owned())
}

/// Returns the name and `managed_by` value of every monitor.
async fn monitors(coordinator: &Coordinator) -> Vec<(String, String)> {
    let list = coordinator.call("GET", "/api/v1/monitors", "").await.json();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let list = list["monitors"].as_array().unwrap().iter();
    list.map(|m| (text(&m["id"]), text(&m["managed_by"])))
        .collect()
}
