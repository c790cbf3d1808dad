//! Servers that offer both protocol eras, and serve only one of them.

mod differences;
mod follow_ups;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use support::process::Daemon;
use support::rig::Rig;
use support::{eventually, real};
use testbed::server::{Dialect, Options, Server};

const NAMED: &str = "TypeScript SDK clients fail in the legacy era";

/// Returns the report of `parallax probe`, and its outcome followed by the support of each client.
fn probe(url: &str, options: &[&str]) -> (Value, String) {
    let output = support::process::command("parallax")
        .args(["probe", url, "-o", "json"])
        .args(options)
        .output();
    let report: Value = serde_json::from_slice(&output.unwrap().stdout).unwrap();
    let words = ["/outcome/kind", "/clients/0/support", "/clients/1/support"];
    let words = words
        .map(|it| report.pointer(it).unwrap().as_str().unwrap())
        .join(" ");
    (report, words)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_judges_each_client_in_its_default_era() {
    let lost = json!({ "forget_sessions": true });
    let status = |status| json!({ "status_on": { "initialize": status } });
    for (dialect, script, options, expected) in [
        (Dialect::Dual, json!({}), "", "ok works works"),
        (Dialect::Legacy, json!({}), "", "ok works works"),
        (Dialect::Modern, json!({}), "", "ok fails works"),
        (Dialect::Dual, lost.clone(), "", "degraded fails works"),
        (
            Dialect::Dual,
            lost.clone(),
            "--era modern",
            "ok works works",
        ),
        (
            Dialect::Dual,
            lost.clone(),
            "--severity era.answered=note",
            "ok fails works",
        ),
        (
            Dialect::Dual,
            lost,
            "--severity era.answered=fail",
            "failed fails works",
        ),
        (Dialect::Dual, status(500), "", "degraded fails works"),
        (Dialect::Dual, status(403), "", "degraded fails works"),
        (Dialect::Dual, status(429), "", "ok unknown works"),
        (
            Dialect::Dual,
            json!({ "hang_on": ["initialize"] }),
            "--step-timeout 3s",
            "degraded unknown works",
        ),
        (
            Dialect::Legacy,
            json!({ "hang_on": ["initialize"] }),
            "--step-timeout 3s",
            "failed unknown unknown",
        ),
    ] {
        let server = Server::start(Options::new(dialect)).await.unwrap();
        server.script(|it| *it = serde_json::from_value(script.clone()).unwrap());
        let options = options
            .split_whitespace()
            .chain(["-H", "User-Agent: Claude-User"]);
        let (report, words) = probe(&server.url(), &Vec::from_iter(options));
        assert_eq!(
            words, expected,
            "{dialect:?} {script}: {}",
            report["summary"]
        );
        assert_eq!(
            server.log().user_agents(),
            ["Claude-User".to_owned()].into()
        );
        let names_setting = report["summary"].to_string().contains("`step_timeout`");
        assert_eq!(names_setting, script["hang_on"].is_array());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_legacy_era_degrades_a_probe_with_a_short_total_timeout() {
    let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
    server.script(|script| _ = script.hang_on.insert("initialize".into()));
    let (report, words) = probe(&server.url(), &["--timeout", "10s"]);
    assert_eq!(words, "degraded unknown works", "{report:#}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verify_fails_only_for_a_server_error_in_an_offered_era() {
    // The server does not list the legacy era, so only an accepted handshake shows that it has one.
    for (script, command, expected) in [
        (json!({}), "verify", 0),
        (
            json!({ "status_on": { "notifications/initialized": 500 } }),
            "verify",
            1,
        ),
        (
            json!({ "status_on": { "notifications/initialized": 500 } }),
            "probe",
            0,
        ),
        (json!({ "status_on": { "initialize": 500 } }), "verify", 0),
        (json!({ "forget_sessions": true }), "verify", 0),
    ] {
        let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
        server.script(|it| *it = serde_json::from_value(script.clone()).unwrap());
        let output = support::process::command("parallax")
            .args([
                command,
                &server.url(),
                "--wait",
                "1s",
                "--interval",
                "200ms",
            ])
            .output();
        let output = output.unwrap();
        assert_eq!(output.status.code(), Some(expected), "{script} {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_names_the_clients_that_a_modern_server_rejects() {
    let rig = Rig::start(&["--local-agent", "--allow", "127.0.0.1"]).await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    rig.put(json!({ "url": server.url(), "interval": "10s" }))
        .await;

    let has_note = |status: &Value| {
        status["why"]
            .to_string()
            .contains("TypeScript SDK clients fail")
    };
    let status = rig.until("monitors/docs/status", 60, has_note).await;
    assert_eq!(status["verdict"], "up");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gate_rolls_back_only_the_release_that_breaks_an_era() {
    let rig = Rig::start(&["--local-agent", "--allow", "127.0.0.1"]).await;
    let decide = async |name: &str, was_broken| {
        let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
        server.script(|it| it.forget_sessions = was_broken);
        rig.put_at(&format!("monitors/{name}"), json!({ "url": server.url() }))
            .await;
        rig.until(&format!("monitors/{name}/status"), 60, |it| {
            it["verdict"] != "unknown"
        })
        .await;
        server.script(|it| it.forget_sessions = true);
        let gate = rig
            .call("POST", "gates", &json!({ "monitor": name, "warmup": "0s" }))
            .await;
        assert_eq!(gate.status, 201, "{}", gate.body);
        (server, format!("gates/{}", gate.json()["id"]))
    };
    let ((_first, old), (_second, new)) = (decide("old", true).await, decide("new", false).await);
    let gate = rig.until(&new, 200, |it| it["decision"] != "pending").await;
    assert_eq!(gate["decision"], "rollback");
    assert_eq!(
        gate["why"].to_string().matches("protocol era").count(),
        1,
        "{gate:#}"
    );
    assert_ne!(rig.get(&old).await["decision"], "rollback");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_legacy_server_gets_no_ping_that_would_use_up_the_total_timeout() {
    let server = Server::start(Options::new(Dialect::Legacy)).await.unwrap();
    server.script(|it| it.delay_ms = 2500);
    let (report, _) = probe(&server.url(), &["--era", "legacy", "--timeout", "9900ms"]);
    assert_eq!(report["steps"][2]["step"], "tools_list", "{report:#}");
}

/// Stops uvicorn with its workers, which SIGKILL would leave behind.
struct Uvicorn(Daemon, String);

impl Uvicorn {
    async fn start(real: &Path, rig: &Rig, workers: usize) -> Self {
        let (mut command, address) = (real::python(real), testbed::free_address());
        let line = format!(
            "-B -m uvicorn workers:app --port {} --workers {workers}",
            address.port()
        );
        command
            .args(line.split(' '))
            .current_dir(real::fixture("clients"));
        let daemon = Daemon::run(
            command,
            rig.path(&format!("uvicorn-{workers}.log")).as_ref(),
        );
        let server = Self(daemon, format!("http://{address}/mcp"));
        eventually("the workers start", || {
            server.0.log().matches("startup complete").count() == workers
        })
        .await;
        server
    }
}

impl Drop for Uvicorn {
    fn drop(&mut self) {
        let _ = Command::new("pkill")
            .args(["-KILL", "-P", &self.0.pid().to_string()])
            .status();
    }
}

#[tokio::test]
async fn python_server_needs_a_single_worker() {
    let Some(real) = real::installed() else {
        return;
    };
    let rig = Rig::start(&["--local-agent", "--allow", "127.0.0.1"]).await;
    let (one, two) = (
        Uvicorn::start(&real, &rig, 1).await,
        Uvicorn::start(&real, &rig, 2).await,
    );
    assert_eq!(probe(&one.1, &[]).1, "ok works works");
    let (report, words) = probe(&two.1, &[]);
    assert_eq!(words, "degraded fails works");
    assert!(report["summary"].to_string().contains(NAMED), "{report:#}");
    rig.put_at("monitors/one", json!({ "url": one.1, "interval": "10s" }))
        .await;
    rig.put(json!({ "url": two.1, "interval": "10s" })).await;
    let is_named = |it: &Value| it.to_string().contains(NAMED);
    rig.until("monitors/docs/status", 200, |it| {
        it["verdict"] == "degraded" && is_named(&it["why"])
    })
    .await;
    rig.until("monitors/one/status", 30, |it| it["verdict"] == "up")
        .await;
}
