//! Channels, routes, SLOs and status pages in the API, in `parallax apply` and in the watched
//! directory. Every channel points at a loopback port.

mod editing;

use std::path::Path;

use serde_json::{Value, json};
use support::http_client::{Response, send, send_with_headers};
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};

const FILE: &str = "
monitors:
  docs: {url: 'http://127.0.0.1:9/mcp'}
routes:
  all: {channels: [ops], repeat: 1h}
channels:
  ops: {type: slack, url: '${SLACK_URL:-http://127.0.0.1:9/s3cret}'}
slos:
  docs: {monitors: [docs]}
status_pages:
  main: {title: Example, components: [{name: Search, monitors: [docs]}]}
";

fn slack() -> Value {
    json!({ "type": "slack", "url": "http://127.0.0.1:9/s3cret" })
}

/// Calls a path under `/api/v1` and checks that the response has no secret.
async fn call_as(to: &Coordinator, key: &str, method: &str, path: &str, body: &Value) -> Response {
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let response = send(
        to.bound.http,
        key,
        method,
        &format!("/api/v1/{path}"),
        &body,
    )
    .await;
    assert!(!response.body.contains("s3cret"), "{response:?}");
    response
}

async fn call(to: &Coordinator, method: &str, path: &str, body: &Value) -> Response {
    call_as(to, &to.key, method, path, body).await
}

async fn get(to: &Coordinator, path: &str) -> Response {
    call(to, "GET", path, &Value::Null).await
}

async fn add_monitor(to: &Coordinator, name: &str) {
    let spec = json!({ "url": format!("http://127.0.0.1:9/{name}") });
    assert_eq!(to.put(name, &spec).await.status, 201);
}

/// Runs `parallax` with `FILE` in `args` replaced by a file that contains `text`, which is also the
/// script of the editor. Returns the exit
/// code, stdout and stderr.
async fn parallax(to: &Coordinator, args: &str, text: &str) -> (i32, String, String) {
    let cli = to.cli().file("a.yaml", text).env("VISUAL", "sh a.yaml");
    let folder = cli.path("");
    let run = cli
        .env("TMPDIR", folder)
        .run(&args.replace("FILE", "a.yaml"))
        .await;
    assert!(!run.text().contains("s3cret"));
    (run.status, run.stdout, run.stderr)
}

/// Creates the resource `a`, then sets `field` to `value`.
async fn create_and_edit(
    coordinator: &Coordinator,
    kind: &str,
    mut spec: Value,
    field: &str,
    value: Value,
) {
    let path = format!("{kind}/a");
    let dry = call(coordinator, "PUT", &format!("{path}?dry_run=true"), &spec).await;
    assert_eq!(dry.json()["dry_run"], "created");
    assert_eq!(get(coordinator, &path).await.status, 404);
    assert_eq!(call(coordinator, "PUT", &path, &spec).await.status, 201);
    let shown = get(coordinator, &path).await.json();
    let again = call(coordinator, "PUT", &path, &shown["spec"]).await;
    assert_eq!((again.status, again.json()), (200, shown));
    spec[field] = value;
    let (http, full) = (coordinator.bound.http, format!("/api/v1/{path}"));
    for status in [200, 412] {
        let (tag, body) = ([("if-match", "\"1\"")], spec.to_string());
        let response = send_with_headers(http, &coordinator.key, "PUT", &full, &tag, body).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    spec[format!("{field}x")] = json!(1);
    let unknown = call(coordinator, "PUT", &path, &spec).await;
    assert_eq!(unknown.status, 422);
    assert!(
        unknown.body.contains(&format!("did you mean `{field}`")),
        "{unknown:?}"
    );
}

#[tokio::test]
async fn every_kind_follows_the_conventions_of_monitors() {
    let coordinator = Coordinator::start().await;
    add_monitor(&coordinator, "docs").await;
    let page = json!({ "title": "A", "components": [{ "name": "A", "monitors": ["docs"] }] });
    let kinds = [
        (
            "channels",
            slack(),
            "url",
            json!("http://127.0.0.1:9/new/s3cret"),
        ),
        (
            "routes",
            json!({ "channels": ["a"] }),
            "repeat",
            json!("never"),
        ),
        (
            "slos",
            json!({ "monitors": ["docs"] }),
            "objective",
            json!(99.5),
        ),
        ("status-pages", page, "days", json!(30)),
    ];
    for (kind, spec, field, value) in kinds.clone() {
        create_and_edit(&coordinator, kind, spec, field, value).await;
    }
    let coordinator = coordinator.stop().await.start().await;
    let in_use = call(&coordinator, "DELETE", "channels/a", &Value::Null).await;
    assert_eq!(in_use.status, 409, "{in_use:?}");
    call(&coordinator, "DELETE", "monitors/docs", &Value::Null).await;
    let stale = get(&coordinator, "slos/a").await.json();
    assert_eq!(stale["warnings"][0]["pointer"], "/monitors/0");
    for (kind, ..) in kinds.iter().rev() {
        let list = get(&coordinator, kind).await.json();
        let first = &list[kind.replace('-', "_")][0];
        assert_eq!(
            (&first["generation"], &first["managed_by"]),
            (&json!(2), &json!("api"))
        );
        for status in [204, 404] {
            let deleted = call(&coordinator, "DELETE", &format!("{kind}/a"), &Value::Null).await;
            assert_eq!(deleted.status, status);
        }
    }
    let audit = get(&coordinator, "audit?action=putChannel&target=a")
        .await
        .json();
    let entries = audit["entries"].as_array().unwrap().iter();
    assert_eq!(
        entries.filter(|entry| entry["outcome"] == "ok").count(),
        2,
        "{audit}"
    );
    coordinator.stop().await;
}

#[tokio::test]
async fn restricted_key_reaches_only_the_slos_of_its_monitors() {
    let coordinator = Coordinator::start().await;
    for name in ["docs", "private"] {
        add_monitor(&coordinator, name).await;
    }
    let both = json!({ "monitors": ["docs", "private"] });
    call(&coordinator, "PUT", "slos/both", &both).await;
    let mut request = json!({ "name": "ci", "scopes": ["write", "deploy", "respond"] });
    let writer = call(&coordinator, "POST", "keys", &request).await.json();
    request["monitors"] = json!(["docs"]);
    let restricted = call(&coordinator, "POST", "keys", &request).await.json();
    let [writer, restricted] = [&writer, &restricted].map(|key| key["key"].as_str().unwrap());
    let own = json!({ "monitors": ["docs"] });
    let batch = json!({ "resources": [{ "kind": "channel", "name": "a", "spec": slack() }] });
    let table = [
        (restricted, "PUT", "slos/own", own.clone(), 201),
        (restricted, "GET", "slos", Value::Null, 200),
        (restricted, "GET", "slos/both", Value::Null, 403),
        (restricted, "PUT", "slos/both", own, 403),
        (restricted, "DELETE", "slos/both", Value::Null, 403),
        (restricted, "PUT", "slos/a", both, 403),
        (
            restricted,
            "PUT",
            "slos/a",
            json!({ "monitors": ["none"] }),
            403,
        ),
        (
            restricted,
            "PUT",
            "slos/a",
            json!({ "labels": { "a": "b" } }),
            403,
        ),
        (restricted, "GET", "routes", Value::Null, 403),
        (restricted, "GET", "status-pages", Value::Null, 403),
        (writer, "GET", "channels", Value::Null, 200),
        (writer, "PUT", "channels/a", slack(), 403),
        (writer, "POST", "apply/resources", batch, 403),
    ];
    for (key, method, path, body, status) in table {
        let response = call_as(&coordinator, key, method, path, &body).await;
        assert_eq!(response.status, status, "{method} {path}: {response:?}");
        assert!(!response.body.contains("private"), "{response:?}");
    }
    coordinator.stop().await;
}

#[tokio::test]
async fn apply_checks_references_before_it_changes_anything() {
    let coordinator = Coordinator::start().await;
    for (from, to, expected) in [
        (
            "[ops]",
            "[opps]",
            "a.yaml: /routes/all/channels/0: there is no channel named opps",
        ),
        (
            "{monitors: [docs]}",
            "{monitors: [doc]}",
            "a.yaml: /slos/docs/monitors/0: there is no",
        ),
        (
            "type: slack",
            "type: slak",
            "a.yaml: /channels/ops/type: unknown type",
        ),
    ] {
        let (status, _, stderr) =
            parallax(&coordinator, "apply FILE", &FILE.replace(from, to)).await;
        assert!(status != 0 && stderr.contains(expected), "{stderr}");
    }
    let created = "created    channel/ops\ncreated    route/all\ncreated    slo/docs\n\
                   created    status_page/main\n";
    for args in ["apply FILE --dry-run", "apply FILE --source git"] {
        assert_eq!(get(&coordinator, "monitors/docs").await.status, 404);
        assert_eq!(get(&coordinator, "channels/ops").await.status, 404);
        let (status, stdout, stderr) = parallax(&coordinator, args, FILE).await;
        assert!(status == 0 && stdout.ends_with(created), "{stdout}{stderr}");
        assert!(stderr.contains("5 created"), "{stderr}");
    }
    let (_, stdout, _) = parallax(&coordinator, "apply FILE -o json", FILE).await;
    let result: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(
        (&result["unchanged"], &result["resources"][0]["id"]),
        (&json!(5), &json!("ops"))
    );
    let edited = FILE.replace("1h", "2h").replace("s3cret", "new/s3cret");
    let (_, stdout, _) = parallax(&coordinator, "apply FILE", &edited).await;
    assert!(stdout.contains("url: (hidden) -> (hidden)\n"), "{stdout}");
    assert!(stdout.contains("repeat: \"1h\" -> \"2h\"\n"), "{stdout}");
    let (_, stdout, _) = parallax(&coordinator, "route list", "").await;
    assert!(stdout.contains("\nall   ops "), "{stdout}");
    let (_, stdout, _) = parallax(&coordinator, "route show all", "").await;
    assert!(
        stdout.starts_with("route/all (generation 2, from git)\n"),
        "{stdout}"
    );

    call(&coordinator, "PUT", "channels/other", &slack()).await;
    let prune = "apply FILE --source git --prune";
    let (status, stdout, stderr) = parallax(&coordinator, prune, "monitors: []").await;
    assert!(status == 0 && stderr.contains("5 deleted"), "{stderr}");
    assert!(
        stdout.contains("deleted    route/all\ndeleted    channel/ops\n"),
        "{stdout}"
    );
    assert_eq!(get(&coordinator, "channels/other").await.status, 200);
    coordinator.stop().await;
}

async fn until(to: &Coordinator, path: &str, condition: impl Fn(&Response) -> bool) {
    wait::value(60, path, async || get(to, path).await, condition).await;
}

fn replace_file(folder: &Path, text: &str) {
    std::fs::write(folder.join(".new"), text).unwrap();
    std::fs::rename(folder.join(".new"), folder.join("a.yaml")).unwrap();
}

#[tokio::test]
async fn invalid_file_in_the_directory_leaves_the_previous_configuration() {
    let folder = tempfile::tempdir().unwrap();
    replace_file(folder.path(), FILE);
    let coordinator = Coordinator::start_with_monitors_dir(folder.path().to_owned()).await;
    until(&coordinator, "routes/all", |route| route.status == 200).await;
    let route = get(&coordinator, "routes/all").await.json();
    assert_eq!(route["managed_by"], "file");
    let monitor = get(&coordinator, "monitors/docs").await.json();
    assert_eq!(monitor["spec"]["url"], "http://127.0.0.1:9/mcp");
    assert_eq!(
        call(&coordinator, "PUT", "channels/ops", &slack())
            .await
            .status,
        409
    );

    replace_file(
        folder.path(),
        &FILE.replace("[ops]", "[pager]").replace("/mcp", "/moved"),
    );
    let problem = "a.yaml: route all: /channels/0: there is no channel named pager";
    until(&coordinator, "monitors-dir", |state| {
        state.body.contains(problem)
    })
    .await;
    assert_eq!(get(&coordinator, "routes/all").await.json(), route);
    let kept = get(&coordinator, "monitors/docs").await.json();
    assert_eq!(kept["generation"], monitor["generation"]);
    assert_eq!(kept["spec"], monitor["spec"]);

    replace_file(folder.path(), "channels: []");
    until(&coordinator, "channels/ops", |channel| {
        channel.status == 404
    })
    .await;
    assert_eq!(get(&coordinator, "slos").await.json()["slos"], json!([]));
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changing_contacts_and_gate_rules_keeps_the_verdict_and_its_history() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator
        .put("docs", &json!({ "url": server.url(), "interval": "10s" }))
        .await;
    coordinator.until_verdict("docs", "up").await;
    let before = coordinator.until_transitions("docs", 1).await;
    let edit = "monitor edit docs --owner search --runbook https://wiki.example.com/docs \
                --set gate.for=2m";
    let (status, _, stderr) = parallax(&coordinator, edit, "").await;
    assert_eq!(status, 0, "{stderr}");
    let (_, shown, _) = parallax(&coordinator, "monitor show docs", "").await;
    for expected in ["owner: ", "search", "https://wiki.example.com/docs", "2m"] {
        assert!(shown.contains(expected), "{shown}");
    }
    assert_eq!(coordinator.status("docs").await["verdict"], "up");
    coordinator.until_state("docs", "eu", "ok").await;
    assert_eq!(coordinator.transitions("docs").await, before);
    agent.stop().await;
    coordinator.stop().await;
}
