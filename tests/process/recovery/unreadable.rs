//! Starts a coordinator on a store with rows that it cannot decode.

use serde_json::{Value, json};
use store::{Collection, Kind, Store, Transaction};
use store_postgres::testing::Server as Database;
use store_rocksdb::{Durability, Options, RocksStore};

use super::{incident, start_replica, until_resolved};
use crate::rig::Rig;

/// Stores monitors as deep as release 0.5.0 accepted them, and other rows that this build cannot decode.
async fn damage(store: &impl Store) {
    for depth in [1, 120, 121, 123] {
        let argument = (0..depth).fold(json!(1), |inner, _| json!([inner]));
        let calls = json!([{ "name": "t", "arguments": { "a": argument } }]);
        let spec = serde_json::from_value(json!({ "url": "http://127.0.0.1:9/", "calls": calls }));
        let id = format!("depth-{depth}").parse().unwrap();
        store.put_monitor(&id, spec.unwrap()).await.unwrap();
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
    let names = "monitor depth-121, monitor depth-123, options of monitor depth-1, agent eu-9, API key abc, SLO old.";
    assert!(
        incident["summary"].as_str().unwrap().contains(names),
        "{incident}"
    );

    rig.put(json!({})).await;
    let page = rig.get("monitors?limit=1&cursor=depth-120").await;
    assert_eq!(page["monitors"][0]["id"], "docs");
    rig.until("monitors/depth-120/status", 60, |it| {
        it["verdict"] == "unknown"
    })
    .await;
    assert!(rig.parallax("monitor list").await.contains("depth-120"));
    assert!(
        rig.parallax("export --file all.yaml")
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

#[tokio::test]
async fn the_embedded_store_starts_and_reports_its_unreadable_rows() {
    let mut rig = Rig::with_server().await;
    let options = Options {
        durability: Durability::Process,
        seed: 1,
        secrets_key: None,
    };
    damage(&RocksStore::open(rig.path("data").as_ref(), &options).unwrap()).await;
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
