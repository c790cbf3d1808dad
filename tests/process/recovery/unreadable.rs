//! Starts a coordinator on a store with rows that it cannot decode.

use serde_json::{Value, json};
use store::{Collection, Kind, Store, Transaction};
use store_postgres::testing::Server as Database;
use store_rocksdb::{Durability, Options, RocksStore};
use support::rig::{ALLOW, Canaries, Rig};
use support::wait;
use testbed::receivers::{Receiver, Service};

use super::{incident, start_replica, until_resolved};

async fn put_nested(store: &impl Store, name: &str, depth: usize) {
    let argument = (0..depth).fold(json!(1), |inner, _| json!([inner]));
    let calls = json!([{ "name": "t", "arguments": { "a": argument } }]);
    let spec = serde_json::from_value(json!({ "url": "http://127.0.0.1:9/", "calls": calls }));
    store
        .put_monitor(&name.parse().unwrap(), spec.unwrap())
        .await
        .unwrap();
}

/// Stores monitors as deep as release 0.5.0 accepted them, and other rows that this build cannot decode.
async fn damage(store: &impl Store) {
    for depth in [1, 120, 121, 123] {
        put_nested(store, &format!("depth-{depth}"), depth).await;
    }
    for (name, cron) in [("misspelt", "0 3 15W5 * *"), ("window", "0 3 32 * *")] {
        let maintenance = json!([{ "cron": cron, "for": "1h" }]);
        let spec = json!({ "url": "http://127.0.0.1:9/", "maintenance": maintenance });
        let (id, spec) = (name.parse().unwrap(), serde_json::from_value(spec).unwrap());
        store.put_monitor(&id, spec).await.unwrap();
    }
    let mut rows = Transaction::new();
    for (collection, id) in [
        (Collection::named("monitor-options"), "depth-1"),
        (Collection::named("resources"), "slo/old"),
        (Kind::Agent.into(), "eu-9"),
        (Kind::ApiKey.into(), "abc"),
        (Kind::Token.into(), "abc"),
    ] {
        rows = rows.put(collection, id, br#"{"from_a_later_release":1}"#.to_vec());
    }
    assert!(store.commit(rows).await.unwrap().is_committed());
}

async fn assert_reported_until_repaired(rig: &Rig) {
    let incident = incident(rig, "unreadable_rows").await;
    assert_eq!(incident["severity"], "critical");
    let names = "monitor depth-121, monitor depth-123, options of monitor depth-1, agent eu-9, API key abc, SLO old, maintenance window of monitor window.";
    assert!(
        incident["summary"].as_str().unwrap().contains(names),
        "{incident}"
    );

    rig.put(json!({})).await;
    rig.put_at("monitors/window", json!({})).await;
    let page = rig.get("monitors?limit=1&cursor=depth-120").await;
    assert_eq!(page["monitors"][0]["id"], "docs");
    rig.until("monitors/depth-120/status", 60, |it| {
        it["verdict"] == "unknown"
    })
    .await;
    assert!(rig.parallax("monitor list").await.contains("depth-120"));
    assert!(
        rig.parallax("export --output all.yaml")
            .await
            .contains("omitted depth-120")
    );
    for line in [
        "key list",
        "apply all.yaml",
        "monitor delete depth-123",
        "agents revoke eu-9",
    ] {
        rig.parallax(line).await;
    }
    rig.put_at("monitors/depth-121", json!({})).await;
    assert_eq!(
        rig.call("DELETE", "keys/abc", &Value::Null).await.status,
        204
    );
    let slo = json!({ "monitors": ["docs"], "objective": 99 });
    assert_eq!(rig.call("PUT", "slos/old", &slo).await.status, 201);
    until_resolved(rig, &incident).await;
}

pub(super) fn open_store(rig: &Rig) -> RocksStore {
    let options = Options {
        durability: Durability::Process,
        seed: 1,
        secrets_key: None,
    };
    RocksStore::open(rig.path("data").as_ref(), &options).unwrap()
}

#[tokio::test]
async fn unreadable_definitions_keep_their_alerts_and_history() {
    let mut rig = Rig::start(&ALLOW).await;
    let (canaries, pager) = (
        Canaries::start(&rig).await,
        Receiver::start(Service::Webhook).await.unwrap(),
    );
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    rig.server.kill();
    rig.put(json!({ "interval": "10s" })).await;
    for (route, spec) in [
        (
            "channels/a",
            json!({ "type": "webhook", "url": pager.url() }),
        ),
        ("slos/a", json!({ "monitors": ["docs"], "objective": 50 })),
        (
            "status-pages/a",
            json!({ "title": "A", "components": [{ "name": "A", "monitors": ["docs"] }] }),
        ),
    ] {
        assert_eq!(rig.call("PUT", route, &spec).await.status, 201);
    }
    let has_message = |pointer: &str, text: &str| {
        pager
            .messages()
            .iter()
            .any(|it| it.json.pointer(pointer) == Some(&json!(text)))
    };
    wait::until(120, "the outage pages", async || {
        has_message("/data/kind", "availability")
    })
    .await;
    // A status page's history is stored once a second.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    rig.coordinator.take().unwrap().terminate().await;

    let store = open_store(&rig);
    assert_has_history(&store, "before the damage").await;
    put_nested(&store, "docs", 123).await;
    for id in ["channel/a", "slo/a", "status_page/a"] {
        let damage = Transaction::new().put(Collection::named("resources"), id, b"{".to_vec());
        assert!(store.commit(damage).await.unwrap().is_committed());
    }
    drop(store);
    rig.start_coordinator(&ALLOW).await;
    wait::until(60, "the unreadable rows page", async || {
        has_message("/data/reason", "unreadable_rows")
    })
    .await;
    let outages = rig.get("incidents?kind=availability").await;
    assert_eq!(outages["incidents"][0]["state"], "open", "{outages}");
    assert!(!has_message("/type", "incident.resolved"));

    rig.coordinator.take().unwrap().terminate().await;
    assert_has_history(&open_store(&rig), "after the damage").await;
}

async fn assert_has_history(store: &RocksStore, when: &str) {
    for (name, id) in [
        ("slo-heads", "a"),
        ("status-page-members", "a"),
        ("record-heads", "docs"),
    ] {
        assert!(
            store
                .read_entry(Collection::named(name), id)
                .await
                .unwrap()
                .is_some(),
            "{name}, {when}"
        );
    }
}

#[tokio::test]
async fn the_embedded_store_starts_and_reports_its_unreadable_rows() {
    let mut rig = Rig::with_server().await;
    damage(&open_store(&rig)).await;
    rig.start_coordinator(&[]).await;
    assert_reported_until_repaired(&rig).await;
}

#[tokio::test]
async fn a_replica_starts_and_reports_its_unreadable_rows() {
    let Some(database) = Database::start_or_skip() else {
        return;
    };
    let options = store_postgres::Options::default();
    let url = database.url().parse().unwrap();
    damage(
        &store_postgres::PostgresStore::connect(&url, &database.key_file(), options)
            .await
            .unwrap(),
    )
    .await;
    let overwrite = "UPDATE parallax.monitors SET spec = 'x' WHERE id = 'depth-123';
                     UPDATE parallax.entries SET value = 'x' WHERE collection = 'Agent'";
    database.sql("parallax", overwrite).unwrap();
    let mut rig = Rig::with_server().await;
    start_replica(&mut rig, &database).await;
    assert_reported_until_repaired(&rig).await;
}
