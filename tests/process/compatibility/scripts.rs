//! Runs scripts that follow the documentation of a release.

mod exports;
mod lists;
mod names;
mod questions;

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use support::rig::{Canaries, Rig};
use support::terminal::{self, Caller};

const QUICK_GATE: &str = "--warmup 1s --for 10s --interval 1s --error-rate 10% --error-limit 50%";

async fn with_monitors(names: &[&str]) -> Rig {
    let rig = Rig::start(&[]).await;
    for name in names {
        rig.put_at(&format!("monitors/{name}"), json!({})).await;
    }
    rig
}

/// Runs `parallax` on a terminal, refuses any question, and returns the screen.
async fn on_terminal(rig: &Rig, caller: Caller, line: &str) -> String {
    let api = format!("http://{}", rig.http);
    let key = rig.path("data/admin.key");
    let variables = [
        ("PARALLAX_API", api.as_ref()),
        ("PARALLAX_API_KEY_FILE", key.as_ref()),
    ];
    terminal::run(caller, &variables, line, "n").await
}

async fn monitor_names(rig: &Rig) -> Vec<Value> {
    let list = rig.get("monitors").await;
    let monitors = list["monitors"].as_array().unwrap();
    monitors
        .iter()
        .map(|monitor| monitor["id"].clone())
        .collect()
}

#[tokio::test]
async fn a_short_plan_leaves_longer_maintenance_alone() {
    let rig = with_monitors(&["db", "web"]).await;
    rig.parallax("maintenance db --for 2h").await;
    let before = rig.get("maintenance").await;
    let printed = rig.parallax("maintenance db web --for 3s").await;
    rig.until("maintenance?monitor=web", 30, |it| {
        it["periods"] == json!([])
    })
    .await;
    assert_eq!(rig.get("maintenance").await, before);
    assert!(
        printed.contains("for db, maintenance continues until"),
        "{printed}"
    );
}

#[tokio::test]
async fn maintenance_starts_at_the_times_that_date_and_psql_write() {
    let rig = with_monitors(&["db"]).await;
    let day = (Timestamp::now() + SignedDuration::from_hours(240)).strftime("%F");
    for (time, zone) in [
        ("T02:00-05:00", "--time-zone Europe/Berlin"),
        (" 02:00:00-05", ""),
        (" 02:00:00-0500", ""),
    ] {
        let mut command = rig.command(&format!("maintenance db --for 1h -o json {zone} --from"));
        let output = command.arg(format!("{day}{time}")).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        let period: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(period["from"], format!("{day}T07:00:00Z"));
    }
    let range = json!({ "monitors": ["db"], "from": format!("{day} 14:00-16:00"), "for": "1h" });
    assert_eq!(rig.call("POST", "maintenance", &range).await.status, 422);
}

/// Returns the exit status of a command that must end long before a running deploy's 10 minutes.
async fn exit_status(command: &mut tokio::process::Command) -> Option<i32> {
    let output = tokio::time::timeout(Duration::from_secs(150), command.output()).await;
    output
        .expect("the gate outlasted its timeout")
        .unwrap()
        .status
        .code()
}

#[tokio::test]
async fn a_deploy_can_get_its_result_after_or_during_its_gate() {
    let rig = with_monitors(&["after", "also", "during", "same-key", "other-key"]).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    let key = json!({ "name": "other", "scope": "deploy" });
    let key = rig.call("POST", "keys", &key).await.json();
    std::fs::write(rig.path("other.key"), key["key"].as_str().unwrap()).unwrap();
    for name in ["during", "same-key", "other-key"] {
        rig.parallax(&format!(
            "deploy create {name} --version 2 --result running"
        ))
        .await;
    }
    let request = json!({
        "monitor": "during", "deploy": 1, "warmup": "1s", "for": "10s", "interval": "1s",
        "error_rate": { "acceptable": 0.1, "limit": 0.5 },
    });
    assert_eq!(rig.call("POST", "gates", &request).await.status, 201);

    let gate =
        async |line: &str| exit_status(&mut rig.command(&format!("{line} {QUICK_GATE}"))).await;
    let statuses = tokio::join!(
        gate(
            "deploy create after also --version 2 --result running --actor release --gate --timeout 2m"
        ),
        gate("gate run same-key --deploy-timeout 25s"),
        gate("gate run other-key --deploy 3 --api-key-file other.key --deploy-timeout 25s"),
    );
    assert_eq!(statuses, (Some(0), Some(8), Some(8)));
    for name in ["during", "same-key", "other-key"] {
        let gates = rig.get(&format!("gates?monitor={name}")).await;
        let why = gates["gates"][0]["why"].as_str().unwrap();
        assert!(why.contains("still `running`"), "{name}: {why}");
    }
    rig.parallax("deploy create during --version 2 --result succeeded")
        .await;
    rig.until("gates/1", 120, |gate| gate["decision"] == "promote")
        .await;
}
