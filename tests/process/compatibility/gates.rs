//! Runs gates beside a rollout and after one.

use std::process::Output;
use std::time::Duration;

use serde_json::{Value, json};
use support::rig::{ALLOW, Canaries, Rig};
use testbed::server::{Dialect, Options, Server};

const RULES: &str = "--warmup 1s --for 10s --timeout 30s --interval 1s \
                     --error-rate 10% --error-limit 50%";
/// Longer than the gate's timeout.
const ROLLOUT: Duration = Duration::from_secs(33);

/// Starts a server with version 1, and records version 2 as running. Returns that deploy's ID too.
async fn begin_rollout(rig: &Rig, name: &str) -> (Server, Value) {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let monitor = json!({ "url": server.url() });
    rig.put_at(&format!("monitors/{name}"), monitor).await;
    rig.parallax(&format!("deploy create {name} --version 1"))
        .await;

    let deploy = json!({ "monitors": [name], "version": "2", "result": "running" });
    (
        server,
        rig.call("POST", "deploys", &deploy).await.json()["id"].take(),
    )
}

async fn gate(rig: &Rig, arguments: &str) -> Output {
    let mut command = rig.command(&format!("gate run {arguments} {RULES}"));
    command.output().await.unwrap()
}

#[tokio::test]
async fn a_gate_beside_a_rollout_judges_the_release_that_arrives() {
    let rig = Rig::start(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    let (dead, dead_deploy) = begin_rollout(&rig, "dead").await;
    let (slow, _) = begin_rollout(&rig, "slow").await;

    let rollouts = async {
        tokio::time::sleep(ROLLOUT).await;
        dead.script(|script| script.status = Some(500));
        slow.script(|script| script.version = "2".into());
        rig.parallax("deploy create slow --version 2 --result succeeded")
            .await;
    };
    let named = format!("dead --deploy {dead_deploy}");
    let (dead, slow, ()) = tokio::join!(gate(&rig, &named), gate(&rig, "slow"), rollouts);
    let statuses = (dead.status.code(), slow.status.code());
    assert_eq!(statuses, (Some(1), Some(0)), "{dead:?}\n{slow:?}");
}

#[tokio::test]
async fn a_gate_after_a_rollout_does_not_wait_for_the_servers_version() {
    let rig = Rig::start(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    let (_server, _) = begin_rollout(&rig, "docs").await;

    let line = format!("deploy create docs --revision bbb --result running --gate {RULES}");
    let printed = tokio::time::timeout(Duration::from_secs(90), rig.parallax(&line)).await;
    let printed = printed.expect("the gate waits for the version");
    assert!(printed.contains("confirm"), "{printed}");
    rig.until("gates/1", 60, |gate| gate["decision"] == "promote")
        .await;
}
