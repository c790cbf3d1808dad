//! Two servers under one domain fail and recover, and each surface shows what holds now.

use super::*;

fn words_in_slack(body: &str) -> usize {
    let body: Value = serde_json::from_str(body).unwrap();
    let blocks = body["blocks"].as_array().unwrap().iter();
    let parts = blocks.flat_map(|block| {
        block["elements"]
            .as_array()
            .into_iter()
            .flatten()
            .chain(block.get("text"))
    });
    parts
        .map(|part| part["text"].as_str().unwrap().split_whitespace().count())
        .sum()
}

async fn search(rig: &Rig, key: &str, words: &str) -> usize {
    let url = format!("http://{}/api/v1/incidents?search={words}", rig.http);
    let found = Response::fetch(client().get(url).bearer_auth(key)).await;
    let found: Value = serde_json::from_str(&found.body).unwrap();
    found["incidents"].as_array().unwrap().len()
}

#[tokio::test]
async fn a_second_failure_and_the_recovery_are_shown_as_they_are() {
    let surfaces = Surfaces::start().await;
    let rig = &surfaces.rig;
    let canaries = Canaries::start(rig).await;
    let mut agents = Vec::new();
    for (name, place) in [("a", "eu/a"), ("b", "us/b")] {
        agents.push(rig.agent(name, place, &canaries.args()).await);
    }
    let slack = Receiver::start(Service::Slack).await.unwrap();
    surfaces.put("channels/slack", slack.channel()).await;

    let mut servers = Vec::new();
    for name in ["billing", "orders"] {
        let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
        let spec = json!({ "url": server.url(), "interval": "10s", "hosting": "example.com" });
        rig.put_at(&format!("monitors/{name}"), spec).await;
        rig.until(&format!("monitors/{name}/status"), 90, |status| {
            status["verdict"] == "up"
        })
        .await;
        servers.push(server);
    }

    servers[0].script(|script| script.status = Some(500));
    let alert = message(&slack, "CRITICAL: billing is down").await;
    assert!(words_in_slack(&alert) <= 45, "{alert}");

    servers[1].script(|script| script.status = Some(507));
    message(&slack, "orders is down: HTTP 507").await;

    let request = json!({ "name": "billing", "scopes": ["read"], "monitors": ["billing"] });
    let restricted: Value =
        serde_json::from_str(&rig.call("POST", "keys", &request).await.body).unwrap();
    assert_eq!(search(rig, &rig.key(), "insufficient+storage").await, 1);
    assert_eq!(
        search(rig, restricted["key"].as_str().unwrap(), "insufficient").await,
        0
    );

    for server in &servers {
        server.script(|script| script.status = None);
    }
    rig.until("incidents/1", 120, |incident| {
        incident["closes_at"].is_string()
    })
    .await;
    for surface in [
        "/ui",
        "/ui/incidents/1",
        "/ui/monitors/billing",
        "incident show 1",
    ] {
        surfaces.assert_shows(surface, "Closes at").await;
    }
}
