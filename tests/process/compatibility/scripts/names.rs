//! Scripts find a monitor by the hashed name of 0.5.0 and by the short name of 0.6.0.

use model::MonitorId;
use serde_json::{Value, json};
use support::rig::Rig;
use support::terminal::Caller;

use super::{monitor_names, on_terminal};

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

async fn labels(rig: &Rig, name: &str) -> Value {
    rig.get(&format!("monitors/{name}")).await["spec"]["labels"].take()
}

/// Applies an entry for `URL` that has a token and no name.
async fn apply_unnamed(rig: &Rig) {
    let entry = json!({ "url": URL, "headers": { "authorization": "Bearer s3cret" } });
    std::fs::write(
        rig.path("a.json"),
        json!({ "monitors": [entry] }).to_string(),
    )
    .unwrap();
    rig.parallax("apply a.json").await;
}

#[tokio::test]
async fn a_copied_label_leads_to_no_other_monitor() {
    let rig = Rig::start(&[]).await;
    let alias = hashed(URL);
    on_terminal(&rig, Caller::Script, &add(URL)).await;
    for (name, url) in [("billing", SIMILAR_URL), ("twin", URL)] {
        let clone = json!({ "url": url, "labels": labels(&rig, "wiki").await });
        rig.put_at(&format!("monitors/{name}"), clone).await;
    }
    let billing = rig.get("monitors/billing").await;

    for _ in 0..2 {
        rig.parallax(&format!("delete {alias}")).await;
        assert_eq!(monitor_names(&rig).await, ["billing", "twin"]);
    }
    apply_unnamed(&rig).await;
    assert_eq!(monitor_names(&rig).await, [&alias, "billing", "twin"]);
    assert_eq!(rig.get("monitors/billing").await["spec"], billing["spec"]);
}

#[tokio::test]
async fn a_restricted_key_cannot_capture_another_teams_definition() {
    // The second monitor also takes the other team's URL, and has the name that this URL gives.
    for (name, url) in [("mine", SIMILAR_URL), ("wiki", URL)] {
        let rig = Rig::start(&[]).await;
        let key = json!({ "name": "own", "scope": "write", "monitors": [name] });
        let key = rig.call("POST", "keys", &key).await.json();
        std::fs::write(rig.path("own.key"), key["key"].as_str().unwrap()).unwrap();
        let label = format!("--label hashed_name={}", hashed(URL));
        for line in [
            format!("{} --name {name} {label}", add(SIMILAR_URL)),
            format!("monitor edit {name} --url {url} {label} --interval 5m"),
        ] {
            rig.parallax(&format!("{line} --api-key-file own.key"))
                .await;
        }

        apply_unnamed(&rig).await;
        assert_eq!(monitor_names(&rig).await, [&hashed(URL), name]);
        let own = rig.get(&format!("monitors/{name}")).await;
        assert!(!own.to_string().contains("authorization"), "{own}");
    }
}

#[tokio::test]
async fn the_short_name_finds_a_monitor_that_a_title_names() {
    let rig = Rig::start(&[]).await;
    let sheet = format!("name,url,labels\nStats (EU),{URL},a=b\nStats (US),{SIMILAR_URL},\n");
    std::fs::write(rig.path("list.csv"), sheet).unwrap();
    let slos = json!({ "slos": { "both": { "monitors": ["wiki", "wiki-2"], "objective": 99 } } });
    std::fs::write(rig.path("slos.json"), slos.to_string()).unwrap();

    for files in ["list.csv slos.json", "list.csv", "slos.json"] {
        rig.parallax(&format!("apply {files}")).await;
        let slo = rig.get("slos/both").await;
        assert_eq!(slo["spec"]["monitors"], json!(["stats-eu", "stats-us"]));
    }
    assert_found(&rig, "wiki", "stats-eu").await;

    for _ in 0..2 {
        rig.parallax("delete wiki-2").await;
        assert_eq!(monitor_names(&rig).await, ["stats-eu"]);
    }

    // A short name does not identify a URL, so it never redirects a definition.
    let entry = json!({ "monitors": { "wiki": { "url": SIMILAR_URL } } });
    std::fs::write(rig.path("a.json"), entry.to_string()).unwrap();
    rig.parallax("apply a.json").await;
    assert_eq!(monitor_names(&rig).await, ["stats-eu", "wiki"]);
}
