//! Reading incidents from the command line.

use serde_json::json;
use support::rig::{ALLOW, Rig};
use testbed::receivers::{Receiver, Service};

#[tokio::test]
async fn a_restricted_key_learns_that_a_shared_incident_was_sent_but_not_where() {
    let rig = Rig::start(&ALLOW).await;
    let receiver = Receiver::start(Service::Slack).await.unwrap();
    for (route, spec) in [
        ("monitors/mine", json!({ "url": "http://127.0.0.1:9/a" })),
        ("monitors/theirs", json!({ "url": "http://127.0.0.1:9/b" })),
        ("channels/war-room", receiver.channel()),
        ("routes/all", json!({ "channels": ["war-room"] })),
    ] {
        assert_eq!(rig.call("PUT", route, &spec).await.status, 201);
    }
    let key = json!({ "name": "own", "scope": "read", "monitors": ["mine"] });
    let key = rig.call("POST", "keys", &key).await.json();
    std::fs::write(rig.path("own.key"), key["key"].as_str().unwrap()).unwrap();

    let incident = json!({ "title": "Down", "monitors": ["mine", "theirs"] });
    assert_eq!(rig.call("POST", "incidents", &incident).await.status, 201);
    rig.until("incidents/1", 30, |incident| {
        incident["deliveries"][0]["state"] == "delivered"
    })
    .await;

    let shown = rig.parallax("incident show 1 --api-key-file own.key").await;
    assert!(shown.contains("Notified  a channel "), "{shown}");
    let json = rig
        .parallax("incident show 1 --api-key-file own.key -o json")
        .await;
    assert!(!(shown + &json).contains("war-room"), "{json}");
}

#[tokio::test]
async fn a_search_continues_after_a_page_without_a_match_at_full_size() {
    let rig = Rig::start(&["--key-requests-per-minute", "1000000"]).await;
    rig.put(json!({})).await;
    // One request examines 2,000 incidents.
    for id in 1..=2102 {
        let title = if id <= 2 { "Needle" } else { "Hay" };
        let incident = json!({ "title": title, "monitors": ["docs"] });
        assert_eq!(rig.call("POST", "incidents", &incident).await.status, 201);
        rig.call("POST", &format!("incidents/{id}/resolve"), &json!({}))
            .await;
    }

    let all = rig.parallax("incident list --search needle").await;
    assert_eq!(all.matches("Needle").count(), 2, "{all}");
    assert!(!all.contains("--after"), "{all}");
    let first = rig
        .parallax("incident list --search needle --limit 1")
        .await;
    assert!(
        first.contains("Needle") && first.contains("--after 2"),
        "{first}"
    );
}
