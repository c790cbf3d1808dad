//! A real coordinator with the requests of deployment controllers. Each module models a controller
//! after its source, and takes its configuration from `deploy/gitops`.

mod argocd;
mod flagger;
mod flux;
mod github;
mod rollouts;

use std::process::Output;

use serde_json::{Value, json};
use support::http_client::{Response, client};
use support::process::binary;
use support::rig::Rig;

/// Starts a coordinator with the monitors `docs` and `docs-canary`.
async fn start() -> Rig {
    let rig = Rig::start(&[]).await;
    for route in ["monitors/docs", "monitors/docs-canary"] {
        rig.put_at(route, json!({})).await;
    }
    rig
}

fn repository_file(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn manifest(path: &str) -> Value {
    serde_saphyr::from_str(&repository_file(&format!("deploy/gitops/{path}"))).unwrap()
}

/// Returns the time `minutes` ago in whole seconds, as Kubernetes writes it.
fn ago(minutes: i64) -> String {
    let second = telemetry::clock::wall().as_second() - minutes * 60;
    jiff::Timestamp::from_second(second).unwrap().to_string()
}

/// Runs a shell command in the rig's directory, with `parallax` and the admin key.
async fn shell(rig: &Rig, command: &str) -> Output {
    let mut shell = tokio::process::Command::new("sh");
    let script = format!("parallax() {{ \"$PROGRAM\" \"$@\"; }}; {command}");
    shell
        .args(["-c", &script])
        .current_dir(rig.folder.path())
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("PROGRAM", binary("parallax"))
        .env("PARALLAX_API", format!("http://{}", rig.http))
        .env("PARALLAX_API_KEY", rig.key());
    shell.output().await.unwrap()
}

/// Runs the guide's command that creates the key. Returns the bytes that
/// `kubectl create secret --from-file key` then stores.
async fn secret(rig: &Rig) -> String {
    let guide = repository_file("docs/guides/gitops.md");
    let mut lines = guide
        .lines()
        .skip_while(|line| !line.starts_with("parallax key create"));
    let output = shell(rig, lines.next().unwrap()).await;
    assert!(output.status.success(), "{output:?}");
    assert!(
        lines
            .next()
            .unwrap()
            .contains("secret generic parallax --from-file key ")
    );
    std::fs::read_to_string(rig.path("key")).unwrap()
}

/// Posts to a manifest's URL. Like Go's `net/http`, it refuses a header with a control character.
async fn post(rig: &Rig, url: &str, headers: &[(&str, &str)], body: String) -> Response {
    let url = url.replace("https://mesh.example.com", &format!("http://{}", rig.http));
    let mut request = client().post(url).body(body);
    for (name, value) in headers {
        assert!(
            !value.contains(char::is_control),
            "invalid header field value for {name}"
        );
        request = request.header(*name, *value);
    }
    Response::fetch(request).await
}

/// Returns some fields of each deploy, oldest first and separated by spaces.
async fn deploys(rig: &Rig, fields: &[&str]) -> Vec<String> {
    let list = rig.get("deploys").await;
    let line = |deploy: &Value| {
        Vec::from_iter(
            fields
                .iter()
                .map(|name| deploy[name].as_str().unwrap_or("-")),
        )
        .join(" ")
    };
    list["deploys"]
        .as_array()
        .unwrap()
        .iter()
        .rev()
        .map(line)
        .collect()
}

/// Opens an incident for `docs`, and returns its number.
async fn open_incident(rig: &Rig) -> u64 {
    let incident = json!({ "title": "Slow", "monitors": ["docs"] });
    let incident = rig.call("POST", "incidents", &incident).await.json();
    incident["id"].as_u64().unwrap()
}

/// Checks that the API, the command and the page of an incident show an object's state.
async fn assert_shown(rig: &Rig, incident: u64, [object, sync, health]: [&str; 3]) {
    let url = |path: &str| format!("http://{}{path}", rig.http);
    let request = client().get(url(&format!("/api/v1/incidents/{incident}")));
    let detail = Response::fetch(request.bearer_auth(rig.key())).await.json();
    let mut states = detail["gitops"].as_array().into_iter().flatten();
    let state = states.find(|state| state["object"] == object);
    let state = state.unwrap_or_else(|| panic!("no state of {object}: {detail:#}"));
    assert_eq!([&state["sync"], &state["health"]], [sync, health]);

    let shown = shell(rig, &format!("parallax incident show {incident}")).await;
    let shown = String::from_utf8(shown.stdout).unwrap();
    let line = format!("sync {sync}, health {health} ({object}");
    assert!(shown.contains(&line), "{shown}");

    let login = client()
        .post(url("/ui/login"))
        .body(format!("key={}", rig.key()));
    let login = login.header("content-type", "application/x-www-form-urlencoded");
    let login = Response::fetch(login).await;
    let cookie = login
        .header("set-cookie")
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    let page = client().get(url(&format!("/ui/incidents/{incident}")));
    let page = Response::fetch(page.header("cookie", cookie)).await.body;
    for text in [object, sync, health] {
        assert!(page.contains(&format!("{text}</")), "{text}: {page}");
    }
}

#[tokio::test]
async fn incident_shows_the_state_that_a_pipeline_recorded_hours_ago() {
    let rig = start().await;
    let marker = json!({
        "monitors": ["docs"], "version": "1.5.0", "at": ago(300),
        "sync": "Synced", "health": "Degraded",
    });
    assert_eq!(rig.call("POST", "deploys", &marker).await.status, 201);
    let incident = open_incident(&rig).await;
    assert_shown(&rig, incident, ["deploy 1.5.0", "Synced", "Degraded"]).await;
}
