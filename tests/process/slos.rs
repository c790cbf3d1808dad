//! SLO counts across a crash, and the `parallax slo` commands.

use jiff::Timestamp;
use serde_json::{Value, json};
use support::eventually;
use support::processes::{AgentSpec, Mesh};
use support::wait;
use testbed::server::{Dialect, Options, Server};

const MONITORS: usize = 10;

/// Waits up to two minutes for the status of an SLO to satisfy `condition`, and returns it.
async fn until_slo(mesh: &Mesh, name: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let path = format!("/api/v1/slos/{name}/status");
    let read = async || mesh.call("GET", &path, &Value::Null).await.json();
    wait::value(120, &format!("SLO {name}"), read, |status| {
        status["backfilling"] == false && condition(status)
    })
    .await
}

/// Runs the command line against the mesh, and returns its exit status and output.
fn parallax(mesh: &Mesh, args: &str) -> (i32, String) {
    let mut command = support::process::command("parallax");
    command.args(args.split(' '));
    command.args(["--api", &format!("http://{}", mesh.http)]);
    command
        .arg("--api-key-file")
        .arg(mesh.path("data").join("admin.key"));
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.code().unwrap(), text)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_probe_counts_once_across_a_crash_and_a_late_upload() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    server.script(|script| script.delay_ms = 5);
    let agent = AgentSpec {
        region: "eu",
        monitors: MONITORS,
        args: vec!["--canaries=".to_owned()],
    };
    let mut mesh = Mesh::start(folder.path(), &server, vec![agent]).await;
    let monitors: Vec<String> = (0..MONITORS).map(|index| format!("eu-{index}")).collect();
    for (name, spec) in [
        ("all", json!({ "monitors": monitors })),
        ("fast", json!({ "monitors": monitors, "latency": "1ms" })),
        ("none", json!({ "labels": { "team": "nobody" } })),
    ] {
        let response = mesh
            .call("PUT", &format!("/api/v1/slos/{name}"), &spec)
            .await;
        assert_eq!(response.status, 201, "{}", response.body);
    }
    until_slo(&mesh, "all", |slo| slo["total"] != 0).await;

    mesh.coordinator.take().unwrap().kill();
    let probed = || server.log().listed().len();
    let before = probed();
    eventually("the agent has spooled results", || probed() >= before + 3).await;
    // The agent restarts too, so its spooled results can only be dated by their slots.
    mesh.stop_agent("eu").await;
    mesh.start_coordinator();
    mesh.until_ready().await;
    mesh.start_agent("eu");
    mesh.shut_down(&server).await;
    mesh.start_coordinator();
    mesh.until_ready().await;

    let stopped = telemetry::clock::wall();
    let as_of = |slo: &Value| slo["as_of"].as_str().unwrap().parse::<Timestamp>().unwrap();
    let all = until_slo(&mesh, "all", |slo| as_of(slo) > stopped).await;
    let excluded = all["excluded"].as_object().unwrap().values();
    let excluded: u64 = excluded.filter_map(Value::as_u64).sum();
    let counted = all["good"].as_u64().unwrap() + excluded;
    // Stopping the agent cancels a running probe, before or after the server has logged it.
    let cancelled = all["excluded"]["inconclusive"].as_u64().unwrap();
    let logged = probed() as u64;
    assert!(
        (counted - cancelled..=counted).contains(&logged),
        "the server logged {logged} probes: {all:#}"
    );

    let (status, list) = parallax(&mesh, "slo list");
    assert_eq!((status, list.lines().count()), (0, 4), "{list}");
    assert!(list.contains("100%") && list.contains("no data"), "{list}");
    let checks = ["all", "fast", "none"].map(|it| parallax(&mesh, &format!("slo check {it}")).0);
    // The agent has stopped, so `all` is about to lose its current data.
    assert!(matches!(checks, [0 | 8, 1, 8]), "{checks:?}");
    let (_, csv) = parallax(&mesh, "slo report fast --format csv");
    assert!(
        csv.lines()
            .last()
            .unwrap()
            .starts_with("fast,total,99.9,0,"),
        "{csv}"
    );
    assert_eq!(parallax(&mesh, "slo delete none").0, 0);
    assert_eq!(parallax(&mesh, "slo list").1.lines().count(), 3);
    mesh.stop_coordinator().await;
}
