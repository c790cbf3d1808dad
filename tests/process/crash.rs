//! What survives random kills, a coordinator restart and an unwritable disk.

use std::process::Command;

use coordinator::{Durability, Storage};
use serde_json::json;
use support::eventually;
use support::kill_cycles;
use support::mesh::{Agent, Coordinator};
use support::process::{Daemon, binary};
use testbed::server::{Dialect, Server};

/// Kills agents and the coordinator twenty times under load. Every probe that the target logged
/// must be stored exactly once, unless it finished just before its agent was killed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_probes_are_neither_lost_nor_counted_twice() {
    let seed = std::env::var("PARALLAX_TEST_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(20_261_120);
    println!("PARALLAX_TEST_SEED={seed}");
    // At the benchmark's load, unoptimised builds saturate two cores and responses wait unread.
    let monitors = kill_cycles::MONITORS / 2;
    let tally = kill_cycles::run(seed, 20, monitors).await;
    println!("{tally:?}");
    assert_eq!(tally.gaps, 0, "the spools were large enough");
    assert_eq!(tally.produced, tally.counted + tally.unfinished);
    assert!(tally.rate >= 75, "the load was too low");
    // Allow half a second of an agent's probes for each agent kill.
    let max_unfinished = tally.agents_killed * monitors / 20;
    assert!(
        tally.unfinished <= max_unfinished,
        "the kills lost more than the last uncommitted writes"
    );
}

/// An agent that restarts on a read-only disk while the coordinator is down probes from its stored
/// schedule.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_resumes_its_schedule_from_an_unwritable_disk() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("agent");
    let server = Server::start(testbed::server::Options::new(Dialect::Modern))
        .await
        .unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", Some(state.clone())).await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    coordinator.put("docs", &spec).await;
    coordinator.until_state("docs", "eu", "ok").await;
    let _stopped = coordinator.stop().await;
    agent.stop().await;
    let probed = || server.log().methods()["tools/list"];
    let before = probed();
    // With a file size limit of 0, the kernel rejects every write to a file.
    let script = r#"trap "" XFSZ; ulimit -f 0; exec "$0" "$@" 2>/dev/null"#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(binary("parallax-agent"));
    command.arg("--state-dir").arg(&state);
    command.args(["--allow", "127.0.0.0/8", "--resolver", "127.0.0.1:9"]);
    command.args(["--canaries", "", "--no-peers"]);
    let _agent = Daemon::run(command, &folder.path().join("log"));
    eventually("the agent probes again", || probed() > before).await;
}

/// States, their start times and latency percentiles are available before any agent reconnects.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_coordinator_restores_its_status_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let storage = Storage::Embedded {
        folder: folder.path().join("data"),
        durability: Durability::Power,
    };
    let server = Server::start(testbed::server::Options::new(Dialect::Modern))
        .await
        .unwrap();
    let coordinator = Coordinator::start_with(storage).await;
    let state = Some(folder.path().join("agent"));
    let agent = Agent::start_in(&coordinator, "eu-1", "eu", state).await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    let put = coordinator.put("docs", &spec).await.json();
    let before = coordinator.until_state("docs", "eu", "ok").await;
    agent.stop().await;
    let uploaded = coordinator.status("docs").await["regions"][0].clone();
    let coordinator = coordinator.stop().await.start().await;
    let after = coordinator.status("docs").await["regions"][0].clone();
    assert_eq!(after["state"], "ok", "{after:#}");
    let millis = |value: &serde_json::Value| -> i64 {
        let at: jiff::Timestamp = value.as_str().unwrap().parse().unwrap();
        at.as_millisecond()
    };
    // Times are stored with millisecond precision.
    assert!((millis(&after["since"]) - millis(&before["since"])).abs() <= 1);
    assert_eq!(after["latency"]["p50_ms"], uploaded["latency"]["p50_ms"]);
    assert_eq!(after["latency"]["samples"], uploaded["latency"]["samples"]);
    let again = coordinator.put("docs", &spec).await;
    assert_eq!(again.status, 200);
    assert_eq!(again.json()["generation"], put["generation"]);
    let counted =
        "parallax_probe_results_total{monitor=\"docs\",region=\"eu\",outcome=\"ok\",reason=\"\"}";
    assert_eq!(
        coordinator.metric(counted).await,
        None,
        "counters restart from zero"
    );
    coordinator.stop().await;
}
