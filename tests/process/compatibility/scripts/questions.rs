//! A script on a terminal is asked only the questions that 0.5.0 asked.

use serde_json::json;
use support::rig::Rig;
use support::terminal::Caller;

use super::{monitor_names, on_terminal};

/// Each of these commands asks a person.
const COMMANDS: [&str; 4] = [
    "delete shop",
    "page delete main",
    "route delete all",
    "channel delete ops",
];

async fn with_resources() -> Rig {
    let rig = Rig::start(&support::rig::ALLOW).await;
    let all = json!({
        "monitors": {
            "docs": { "url": rig.url, "headers": { "x-key": "s3cret" } },
            "shop": { "url": rig.url, "labels": { "team": "a" } },
        },
        "channels": { "ops": { "type": "webhook", "url": "http://127.0.0.1:9/" } },
        "routes": { "all": { "channels": ["ops"] } },
        "status_pages": {
            "main": { "title": "A", "components": [{ "name": "A", "monitors": ["shop"] }] },
        },
    });
    std::fs::write(rig.path("all.json"), all.to_string()).unwrap();
    rig.parallax("apply all.json").await;

    let without_secret = json!({ "monitors": { "docs": { "url": rig.url } } });
    std::fs::write(rig.path("less.json"), without_secret.to_string()).unwrap();
    rig
}

async fn asks(rig: &Rig, caller: Caller, line: &str) -> bool {
    let line = line.replace("FILE", &rig.path("less.json"));
    on_terminal(rig, caller, &line).await.contains("[y/N]")
}

async fn assert_runs_without_questions(caller: Caller) {
    let rig = with_resources().await;
    for line in COMMANDS {
        assert!(!asks(&rig, caller, line).await, "{line}");
    }

    assert_eq!(monitor_names(&rig).await, ["docs"]);
    assert_eq!(rig.get("channels").await["channels"], json!([]));
}

#[tokio::test]
async fn a_script_is_not_asked() {
    assert_runs_without_questions(Caller::Script).await;
}

#[tokio::test]
async fn a_session_leader_is_not_asked() {
    assert_runs_without_questions(Caller::SessionLeader).await;
}

#[tokio::test]
async fn a_person_is_asked_unless_the_output_is_redirected() {
    let rig = with_resources().await;
    for line in COMMANDS {
        assert!(asks(&rig, Caller::Person, line).await, "{line}");
        assert!(!asks(&rig, Caller::Person, &format!("{line} --yes")).await);
    }

    assert_eq!(monitor_names(&rig).await, ["docs"]);

    rig.parallax("apply all.json").await;
    assert!(!asks(&rig, Caller::Person, "delete shop >/dev/null").await);
    assert_eq!(monitor_names(&rig).await, ["docs"]);
}

#[tokio::test]
async fn a_script_keeps_the_safeguards_of_0_5() {
    let rig = with_resources().await;
    for line in ["apply FILE", "delete --label team=a"] {
        assert!(asks(&rig, Caller::Script, line).await, "{line}");
    }
}

#[tokio::test]
async fn only_a_person_is_asked_before_a_label_chooses_who_gets_a_secret() {
    let rig = Rig::start(&[]).await;
    rig.put(json!({ "labels": { "team": "a" } })).await;
    let line = "monitor edit --with-label team=a --header x-api-key:s3cret";

    for (caller, is_asked) in [(Caller::Person, true), (Caller::Script, false)] {
        let screen = on_terminal(&rig, caller, line).await;
        assert_eq!(screen.contains("Send the secret"), is_asked, "{screen}");
        let stored = rig.get("monitors/docs").await.to_string();
        assert_eq!(stored.contains("x-api-key"), !is_asked, "{stored}");
    }
}
