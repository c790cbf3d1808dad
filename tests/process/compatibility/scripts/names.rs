//! Scripts find a monitor by the hashed name of 0.5.0 and by the short name of 0.6.0.

use model::MonitorId;
use serde_json::json;
use support::terminal::Caller;

use super::{monitor_names, on_terminal};
use crate::rig::Rig;

const URL: &str = "http://127.0.0.1:9/wiki";
const SIMILAR_URL: &str = "http://127.0.0.1:9/wiki/mcp";

fn hashed(url: &str) -> String {
    MonitorId::of_url(&url.parse().unwrap()).to_string()
}

fn add(url: &str) -> String {
    format!("monitor add {url} --no-probe --no-wait")
}

async fn assert_found(rig: &Rig, alias: &str, stored: &str) {
    for line in [
        "status NAME",
        "history NAME",
        "monitor edit NAME --interval 5m",
        "maintenance NAME --for 1h",
        "deploy create NAME --version v7.7",
        "slo add NAME --monitor=NAME --objective 99",
        "page add main --title A --component A=NAME",
    ] {
        rig.parallax(&line.replace("NAME", alias)).await;
    }

    let deploys = rig.parallax(&format!("deploy list {alias}")).await;
    assert!(deploys.contains("v7.7"), "{deploys}");
    let slo = rig.get(&format!("slos/{alias}")).await;
    assert_eq!(slo["spec"]["monitors"], json!([stored]));
}

#[tokio::test]
async fn the_hashed_name_finds_a_monitor_that_was_added_on_a_terminal() {
    let rig = Rig::start(&[]).await;
    on_terminal(&rig, Caller::Person, &add(SIMILAR_URL)).await;
    on_terminal(&rig, Caller::Script, &add(URL)).await;
    let alias = hashed(URL);
    assert_found(&rig, &alias, "wiki-2").await;

    let key = json!({ "name": "own", "scope": "write", "monitors": ["wiki-2"] });
    let key = rig.call("POST", "keys", &key).await.json();
    std::fs::write(rig.path("own.key"), key["key"].as_str().unwrap()).unwrap();
    rig.parallax(&format!("delete {alias} --api-key-file own.key"))
        .await;
    assert_eq!(monitor_names(&rig).await, ["wiki"]);
}

#[tokio::test]
async fn a_monitor_that_a_person_named_has_no_alias() {
    let rig = Rig::start(&[]).await;
    rig.parallax(&format!("{} --name wiki", add(URL))).await;

    rig.parallax(&add(URL)).await;
    for _ in 0..2 {
        rig.parallax(&format!("delete {}", hashed(URL))).await;
    }
    assert_eq!(monitor_names(&rig).await, ["wiki"]);
}

#[tokio::test]
async fn adding_a_url_again_creates_no_duplicate() {
    let rig = Rig::start(&[]).await;
    on_terminal(&rig, Caller::SessionLeader, &add(URL)).await;
    let again = rig.command(&add(URL)).output().await.unwrap();
    assert_eq!(again.status.code(), Some(1));

    let file = json!({
        "monitors": [{ "url": URL }],
        "slos": { "a": { "monitors": [hashed(URL)], "objective": 99 } },
    });
    std::fs::write(rig.path("all.json"), file.to_string()).unwrap();
    for _ in 0..2 {
        rig.parallax("apply all.json").await;
    }
    assert_eq!(monitor_names(&rig).await, ["wiki"]);
}
