//! Names of regions and providers, and the warnings about monitors that no agent can watch.

use serde_json::{Value, json};
use support::rig::{ALLOW, Rig, warnings};

const UNWATCHED: &str = "no agent can watch this monitor: ";

/// Registers a monitor, and checks that the dry run, the response and the status all give a cause
/// that contains `parts`.
async fn assert_unwatched(rig: &Rig, fields: Value, parts: &[&str]) {
    let dry_run = rig
        .put_at("monitors/docs?dry_run=true", fields.clone())
        .await;
    let put = rig.put(fields).await;
    let status = rig.get("monitors/docs/status").await;
    let why = status["why"].as_str().unwrap().replacen("No", "no", 1);
    for text in [warnings(&dry_run), warnings(&put), warnings(&status), why] {
        assert!(text.starts_with(UNWATCHED), "{text}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is not in {text:?}");
        }
    }
}

async fn until_watched(rig: &Rig) {
    let status = rig
        .until_status(|status| status["regions"][0]["state"] == "ok")
        .await;
    assert!(
        !warnings(&status).contains("watch this monitor"),
        "{status:#}"
    );
    assert!(
        !status["why"]
            .as_str()
            .unwrap()
            .contains("watch this monitor"),
        "{status:#}"
    );
}

#[tokio::test]
async fn regions_and_providers_compare_without_case() {
    let rig = Rig::start(&[]).await;
    let _a = rig.agent("a", "eu/hetzner", &ALLOW).await;
    let _b = rig.agent("b", "EU/Hetzner", &ALLOW).await;
    let _c = rig.agent("c", "us/HETZNER", &ALLOW).await;
    let table = [
        (json!(["Eu"]), 2),
        (json!(["eu", "EU"]), 2),
        (json!(["all"]), 3),
        (json!(["ALL"]), 3),
    ];
    for (regions, agents) in table {
        rig.put(json!({ "regions": regions, "interval": "10s" }))
            .await;
        let witnesses = &rig.get("monitors/docs/status").await["witnesses"];
        assert_eq!(witnesses["assigned"], agents, "{regions}");
        assert_eq!(witnesses["independent"], 1, "{regions}");
    }
    let status = rig
        .until_status(|status| status["regions"][0]["agents"][1].is_object())
        .await;
    let regions = status["regions"].as_array().unwrap().iter();
    let regions: Vec<&Value> = regions.map(|region| &region["region"]).collect();
    assert_eq!(regions, ["eu", "us"]);

    let request = json!({ "url": rig.url, "regions": ["US"] });
    let on_demand = rig.call("POST", "probes", &request).await;
    assert_eq!(on_demand.status, 200, "{}", on_demand.body);
    assert!(
        on_demand.body.contains(r#""region":"us""#),
        "{}",
        on_demand.body
    );
}

#[tokio::test]
async fn token_for_a_name_that_urls_cannot_address_is_rejected() {
    let rig = Rig::start(&[]).await;
    for (name, status) in [(".", 422), ("..", 422), ("a.b", 201)] {
        let request = json!({ "agent": name, "region": "eu", "provider": "a" });
        let response = rig.call("POST", "tokens", &request).await;
        assert_eq!(response.status, status, "{name}: {}", response.body);
    }
}

#[tokio::test]
async fn selection_without_agents_names_the_cause_until_one_joins() {
    let rig = Rig::start(&[]).await;
    assert_unwatched(
        &rig,
        json!({}),
        &["no agents are enrolled", "--local-agent"],
    )
    .await;
    let private = json!({
        "agent": "a", "region": "eu", "provider": "a", "private": true, "labels": { "env": "prod" },
    });
    let _a = rig.enrol(&private, &ALLOW).await;
    assert_unwatched(&rig, json!({}), &["all agents are private", "are in eu"]).await;
    let _b = rig.agent("b", "us/b", &ALLOW).await;
    let labels = json!({ "agent_labels": { "env": "prd" } });
    assert_unwatched(
        &rig,
        labels,
        &["labels env=prd", "their labels are env=prod"],
    )
    .await;

    let partly = json!({ "regions": ["us", "mars"] });
    let partly = warnings(&rig.put_at("monitors/docs?dry_run=true", partly).await);
    assert!(
        partly.starts_with("no agent is in region `mars`;"),
        "{partly}"
    );
    let parts = [
        "`europe` (did you mean `eu`?)",
        "the regions with agents are eu, us",
    ];
    assert_unwatched(&rig, json!({ "regions": ["europe"] }), &parts).await;
    let _c = rig.agent("c", "europe/c", &ALLOW).await;
    until_watched(&rig).await;
}

#[tokio::test]
async fn healthy_monitor_that_loses_its_agents_names_the_cause_at_once() {
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("a", "eu/a", &ALLOW).await;
    rig.put(json!({})).await;
    rig.until_up().await;
    let parts = ["no agent is in region `mars`"];
    assert_unwatched(&rig, json!({ "regions": ["mars"] }), &parts).await;
}

#[tokio::test]
async fn private_address_names_the_flag_until_the_agent_allows_it() {
    let rig = Rig::start(&[]).await;
    let agent = rig.agent("a", "eu/a", &[]).await;
    let parts = [
        "127.0.0.1 is blocked: loopback",
        "parallax-agent with `--allow 127.0.0.1`",
    ];
    assert_unwatched(&rig, json!({ "interval": "10s" }), &parts).await;
    assert!(agent.terminate().await.success());
    let agent = rig.start_agent("a", &["--allow", "127.0.0.1"]).await;
    until_watched(&rig).await;

    assert!(agent.terminate().await.success());
    let stopped = format!("{UNWATCHED}agent a: not connected");
    rig.until_status(|status| warnings(status).contains(&stopped))
        .await;
}

/// The coordinator cannot see from the URL that the address is private.
#[tokio::test]
async fn address_that_only_a_probe_reveals_is_reported() {
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("a", "eu/a", &[]).await;
    let address = rig
        .url
        .trim_start_matches("http://")
        .trim_end_matches("/mcp");
    let connect_to = format!("docs.test:443:{address}");
    rig.put(json!({ "url": "https://docs.test/mcp", "connect_to": [connect_to] }))
        .await;
    let status = rig
        .until_status(|status| warnings(status).starts_with(UNWATCHED))
        .await;
    let why = status["why"].as_str().unwrap();
    assert!(
        why.contains("127.0.0.1 is blocked") && why.contains("`--allow`"),
        "{why}"
    );
}

#[tokio::test]
async fn token_server_that_the_coordinator_may_not_contact_is_reported() {
    let rig = Rig::start(&[]).await;
    let _agent = rig.agent("a", "eu/a", &ALLOW).await;
    let authorization = json!({
        "grant": "client_credentials", "client_id": "id", "client_secret": "s3cret-value",
    });
    rig.put(json!({ "authorization": authorization })).await;
    let fix = "restart parallax-coordinator with `--allow`";
    rig.until_status(|status| warnings(status).contains(fix))
        .await;
}
