//! Probes do no harm to real servers with known bugs.
//!
//! To test another release, set `PARALLAX_BIN`, `PARALLAX_AGENT_BIN` and `PARALLAX_COORDINATOR_BIN`.

mod counting;
mod monitored;
mod server;

use std::cell::Cell;

use serde_json::{Value, json};
use support::real::fixture;
use support::wait;

use server::{Packages, Server};

fn assert_healthy(report: &Value) {
    assert_eq!(report["outcome"]["kind"], "ok", "{}", report["outcome"]);
}

/// Returns the report's prediction for an official client.
fn prediction<'a>(report: &'a Value, client: &str) -> &'a Value {
    let mut entries = report["clients"].as_array().unwrap().iter();
    &entries.find(|entry| entry["client"] == client).unwrap()["support"]
}

/// Asserts that a user can list the tools before, during and after `count` probes.
async fn assert_survives_probes(server: &Server, count: usize) {
    assert_eq!(server.list_tools().await, Ok(()));

    let is_probing = Cell::new(true);
    let probes = async {
        for _ in 0..count {
            assert_healthy(&server.probe().await);
        }
        is_probing.set(false);
    };
    let user = async {
        while is_probing.get() {
            assert_eq!(server.list_tools().await, Ok(()));
        }
    };
    tokio::join!(probes, user);

    server.assert_unharmed().await;
}

/// An unknown method, such as `server/discover`, breaks these servers until they are restarted.
#[tokio::test]
async fn old_stateless_python_servers_survive() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    for version in ["1.9.2", "1.8.1"] {
        assert_survives_probes(&packages.python(version, "stateless").await, 20).await;
    }
}

/// The server logs a stack trace if a session ends while its `GET` stream is open.
#[tokio::test]
async fn a_hundred_probes_leave_no_stack_trace() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    assert_survives_probes(&packages.python("1.30.0", "sessions").await, 100).await;
}

/// The server routes responses by their request ID alone.
#[tokio::test]
async fn running_call_on_a_shared_transport_survives() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let server = packages.node(fixture("fragile/hono_server.cjs"), "").await;
    assert_eq!(server.list_tools().await, Ok(()));

    let probe = async {
        wait::until(60, "the call", async || {
            server.count_logged("call started") > 0
        })
        .await;
        server.probe().await
    };
    let call = server.typescript_client(json!({ "tool": "slow" }));
    let (report, result) = tokio::join!(probe, call);

    assert_eq!(result, Ok(()));
    assert_healthy(&report);
    server.assert_unharmed().await;
}

/// Any client's `DELETE` breaks this server until it is restarted.
#[tokio::test]
async fn report_names_the_bug_of_a_server_that_breaks_when_a_session_ends() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let unprobed = packages.python("1.9.4", "sessions").await;
    assert_eq!(unprobed.python_client().await, Ok(()));
    assert!(unprobed.list_tools().await.is_err());

    let server = packages.python("1.9.4", "sessions").await;
    assert_eq!(server.list_tools().await, Ok(()));
    let report = server.probe().await;
    assert!(report.to_string().contains("anyio"), "{report}");
}

/// The Python client starts with `server/discover`, which ends its session on this server.
#[tokio::test]
async fn report_does_not_promise_that_python_works_on_an_old_sse_server() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let server = packages.python("1.6.0", "sse").await;
    assert_survives_probes(&server, 5).await;

    let report = server.probe().await;
    assert!(server.python_client().await.is_err());
    assert_ne!(prediction(&report, "python"), "works");
    assert_eq!(prediction(&report, "typescript"), "works");
}

#[tokio::test]
async fn server_that_rejects_initialize_is_probed_in_the_modern_era() {
    let Some(packages) = Packages::isolated() else {
        return;
    };
    let server = packages
        .node(fixture("fragile/mastra_server.cjs"), "")
        .await;
    assert_eq!(server.python_client().await, Ok(()));
    assert!(server.list_tools().await.is_err());

    let report = server.probe().await;
    assert_healthy(&report);
    assert_eq!(report["era"], "modern");
    assert_eq!(prediction(&report, "python"), "works");
    assert_eq!(prediction(&report, "typescript"), "fails");

    assert_eq!(server.python_client().await, Ok(()));
    assert_eq!(server.stack_traces(), 0, "{}", server.process.log());
}
