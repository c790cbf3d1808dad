//! Programs that others wrote or generated, as clients of a real coordinator.

use std::process::Command;

use serde_json::{Value, json};
use support::real::{self, fixture};
use support::rig::Rig;

/// Runs a command in the rig's folder, and returns its standard output followed by its errors.
fn run(rig: &Rig, command: &mut Command) -> (String, String) {
    let api = format!("http://{}", rig.http);
    command
        .env("API", api)
        .env("KEY", rig.key())
        .env("TARGET", &rig.url);
    let output = command.current_dir(rig.folder.path()).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{command:?}\n{stdout}\n{stderr}");
    (stdout, stderr)
}

async fn add_records(rig: &Rig) {
    rig.put(json!({ "interval": "10s" })).await;
    for (method, route, body) in [
        (
            "POST",
            "incidents",
            json!({ "title": "Broken", "monitors": ["docs"] }),
        ),
        (
            "POST",
            "deploys",
            json!({ "monitors": ["docs"], "version": "1" }),
        ),
        ("POST", "gates", json!({ "monitor": "docs" })),
        (
            "PUT",
            "slos/docs",
            json!({ "monitors": ["docs"], "objective": 99.9 }),
        ),
        (
            "PUT",
            "channels/ops",
            json!({ "type": "slack", "url": "http://127.0.0.1:9/" }),
        ),
        ("PUT", "routes/all", json!({ "channels": ["ops"] })),
        (
            "PUT",
            "status-pages/main",
            json!({ "title": "Status", "components": [{ "name": "Docs", "monitors": ["docs"] }] }),
        ),
    ] {
        let response = rig.call(method, route, &body).await;
        assert_eq!(response.status, 201, "{route}: {}", response.body);
    }
}

#[tokio::test]
async fn strict_probe_finds_nothing_wrong_with_the_mcp_server() {
    let rig = Rig::start(&[]).await;
    for era in ["modern", "legacy"] {
        let mut probe = support::process::command("parallax");
        probe
            .args(["probe", &format!("http://{}/mcp", rig.http), "--era", era])
            .args(["--header", &format!("Authorization: Bearer {}", rig.key())])
            .args("--profile strict --call list_statuses -o json".split(' '));
        let report: Value = run(&rig, &mut probe).0.parse().unwrap();
        assert_eq!(report["outcome"]["kind"], "ok", "{report:#}");
        let checks = report["checks"].as_array().unwrap();
        assert!(
            checks.iter().all(|check| check["passed"] == true),
            "{report:#}"
        );
    }
    assert!(!rig.log().contains("rmcp"), "{}", rig.log());
}

#[tokio::test]
async fn official_clients_call_every_tool() {
    let Some(real) = real::installed() else {
        return;
    };
    let rig = Rig::start(&[]).await;
    add_records(&rig).await;
    let mut python = Command::new(real.join("client-python/bin/python"));
    python.arg(fixture("consumers/call_tools.py"));
    let mut node = real::node(&real);
    node.arg(fixture("consumers/call_tools.mjs"))
        .arg(real.join("client-typescript"));
    let lines = run(&rig, &mut python).0 + &run(&rig, &mut node).0;
    let mut versions = Vec::new();
    for line in lines.lines() {
        let (version, results): (String, Value) = serde_json::from_str(line).unwrap();
        versions.push(version);
        assert_eq!(results.as_object().unwrap().len(), 6);
        for pointer in [
            "/list_statuses/statuses/0/monitor",
            "/get_status/monitor",
            "/get_history/monitor",
            "/list_incidents/incidents/0/monitors/0",
            "/get_incident/monitors/0",
            "/get_contract_changes/monitor",
        ] {
            assert_eq!(
                results.pointer(pointer),
                Some(&json!("docs")),
                "{results:#}"
            );
        }
    }
    assert_eq!(versions, ["2025-11-25", "2026-07-28"].repeat(2));
}

#[tokio::test]
async fn generated_clients_create_a_monitor_and_read_the_lists() {
    let Some(real) = real::installed_for_long_tests() else {
        return;
    };
    let rig = Rig::start(&[]).await;
    let _agent = rig
        .agent("eu-1", "eu/one", &["--allow", "127.0.0.0/8"])
        .await;
    add_records(&rig).await;
    rig.put_at(
        "monitors/broken",
        json!({ "url": "http://127.0.0.1:9/mcp", "interval": "10s" }),
    )
    .await;
    let has_failed =
        |status: &Value| status["regions"][0]["agents"][0]["outcome"]["kind"] == "failed";
    rig.until("monitors/broken/status", 30, has_failed).await;
    std::fs::write(
        rig.path("openapi.json"),
        rig.get("openapi.json").await.to_string(),
    )
    .unwrap();

    let bin = real.join("openapi-python/bin");
    let mut generate = Command::new(bin.join("openapi-python-client"));
    generate
        .env("PATH", &bin)
        .args(["generate", "--path", "openapi.json"]);
    let (stdout, stderr) = run(&rig, &mut generate);
    let output = stdout + &stderr;
    // The generator has no type for the bodies of a backup and of the metrics.
    let warnings = output
        .lines()
        .filter(|it| it.starts_with("WARNING") || it.starts_with("Unable"));
    assert_eq!(warnings.count(), 2, "{output}");
    let mut python = Command::new(bin.join("python"));
    run(
        &rig,
        python
            .env("PYTHONPATH", "parallax-client")
            .arg(fixture("consumers/generated.py")),
    );

    std::os::unix::fs::symlink(
        real.join("openapi-typescript/node_modules"),
        rig.path("node_modules"),
    )
    .unwrap();
    std::fs::copy(fixture("consumers/generated.mjs"), rig.path("main.mjs")).unwrap();
    for line in [
        "node_modules/.bin/openapi-typescript openapi.json -o schema.d.ts",
        "node_modules/.bin/tsc --strict --checkJs --noEmit --module nodenext main.mjs",
        "main.mjs",
    ] {
        run(&rig, real::node(&real).args(line.split(' ')));
    }
    assert_eq!(
        rig.get("monitors").await["monitors"]
            .as_array()
            .unwrap()
            .len(),
        4
    );
}
