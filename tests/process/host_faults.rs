//! A fault of an agent's host costs the server nothing, and is reported as the agent's.

mod outages;
mod routes;

use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use support::http_client::send;
use support::process::Daemon;
use support::rig::{ALLOW, Rig};
use support::wait;
use testbed::server::{Dialect, Options, Server};
use tokio::net::{TcpListener, TcpStream};

const FREEZE: Duration = Duration::from_secs(8);

async fn until_incident(rig: &Rig, seconds: u64, reason: &str) -> Value {
    wait::found(seconds, reason, async || {
        let list = rig.get("incidents").await;
        let mut incidents = list["incidents"].as_array()?.iter();
        incidents
            .find(|incident| incident["reason"] == reason)
            .cloned()
    })
    .await
}

/// Freezes an agent when it connects to a sound server, and returns the record of that probe.
async fn frozen_probe(step_timeout: &str) -> Value {
    let rig = Rig::start(&[]).await;
    let agent = rig.agent("eu-1", "eu/a", &ALLOW).await;
    let pid = Pid::from_raw(agent.pid().cast_signed()).unwrap();
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", front.local_addr().unwrap());
    let spec =
        json!({ "url": url, "era": "modern", "interval": "1h", "step_timeout": step_timeout });
    rig.put(spec).await;

    let (mut near, _) = front.accept().await.unwrap();
    near.readable().await.unwrap();
    // The agent is then waiting for the answer.
    tokio::time::sleep(Duration::from_millis(300)).await;
    kill_process(pid, Signal::STOP).unwrap();
    let mut far = TcpStream::connect(server.address()).await.unwrap();
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
    tokio::time::sleep(FREEZE).await;
    kill_process(pid, Signal::CONT).unwrap();

    let has_record = |evidence: &Value| evidence["records"][0]["outcome"].is_object();
    rig.until("monitors/docs/evidence", 60, has_record).await["records"][0].take()
}

#[tokio::test]
async fn a_frozen_agent_adds_no_latency() {
    let record = frozen_probe("20s").await;
    assert_eq!(record["outcome"]["kind"], "ok", "{record:#}");
    assert!(
        record["total_ms"].as_f64().unwrap() < FREEZE.as_secs_f64() * 750.0,
        "{record:#}"
    );
}

#[tokio::test]
async fn a_frozen_agent_adds_no_timeout() {
    let record = frozen_probe("4s").await;
    assert_ne!(record["outcome"]["kind"], "failed", "{record:#}");
}

#[tokio::test]
async fn doctor_reports_silent_agents() {
    let rig = Rig::start(&[]).await;
    let mut agents = Vec::new();
    for name in ["ap", "eu", "us"] {
        agents.push(rig.agent(name, &format!("{name}/{name}"), &[]).await);
    }
    let doctor = async |flags: &str| rig.cli().run(&format!("doctor {flags}")).await;
    let strict = async || doctor("--require-agents").await;
    wait::value(60, "a healthy mesh", strict, |run| run.status == 0).await;

    agents.truncate(1);
    let silent = "2 of 3 agents are silent: eu, us";
    let run = wait::value(90, silent, strict, |run| run.stdout.contains(silent)).await;
    run.assert_status(1);
    assert!(doctor("").await.assert_status(0).stdout.contains(silent));
}

#[tokio::test]
async fn copies_of_one_identity_warn_and_restarts_do_not_at_full_size() {
    let rig = Rig::start(&[]).await;
    let mut restarted = rig.agent("us", "us/b", &ALLOW).await;
    assert!(
        rig.agent("eu", "eu/a", &ALLOW)
            .await
            .terminate()
            .await
            .success()
    );
    for (from, to) in [("eu", "copy"), ("eu.token", "copy.token")] {
        let copy = Command::new("cp")
            .args(["-a", &rig.path(from), &rig.path(to)])
            .status();
        assert!(copy.unwrap().success());
    }
    let _copies: [Daemon; 2] = [
        rig.start_agent("eu", &ALLOW).await,
        rig.start_agent("copy", &ALLOW).await,
    ];

    let restarts = async {
        loop {
            tokio::time::sleep(Duration::from_secs(20)).await;
            restarted.kill();
            restarted = rig.start_agent("us", &ALLOW).await;
        }
    };
    let warning = tokio::select! {
        warning = until_incident(&rig, 300, "agent_copied") => warning,
        () = restarts => unreachable!(),
    };
    assert_eq!(warning["title"], "Agent eu runs on several hosts");
    assert_eq!(
        rig.get("agents").await["host_faults"],
        json!({ "eu": ["copied"] })
    );

    let series = r#"parallax_open_warning{agent="eu",kind="mesh",reason="agent_copied"} 1"#;
    let scrape = async || send(rig.http, &rig.key(), "GET", "/metrics", "").await.body;
    wait::value(30, series, scrape, |metrics| metrics.contains(series)).await;
}

#[tokio::test]
async fn a_lockout_pages_although_the_monitor_sends_an_empty_key() {
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("eu", "eu/a", &ALLOW).await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let headers = json!({ "X-Api-Key": "", "Authorization": "Bearer" });
    rig.put(json!({ "url": server.url(), "interval": "10s", "headers": headers }))
        .await;
    rig.until_up().await;

    server.script(|script| script.status = Some(401));
    let is_critical = |list: &Value| list["incidents"][0]["severity"] == "critical";
    rig.until("incidents", 130, is_critical).await;
}
