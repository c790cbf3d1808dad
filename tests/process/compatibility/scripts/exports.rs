//! Applying an export deletes nothing that an earlier release stored.

use serde_json::json;
use store::Store as _;
use store_rocksdb::{Durability, Options, RocksStore};
use support::rig::Rig;

use super::monitor_names;

/// Stores a definition that 0.5.0 accepted, and that the API now refuses.
async fn store_deep_monitor(rig: &Rig) {
    let argument = (0..60).fold(json!(1), |inner, _| json!([inner]));
    let spec =
        json!({ "url": rig.url, "calls": [{ "name": "t", "arguments": { "a": argument } }] });
    let spec = serde_json::from_value(spec).unwrap();

    let options = Options {
        durability: Durability::Process,
        seed: 1,
        secrets_key: None,
    };
    let store = RocksStore::open(rig.path("data").as_ref(), &options).unwrap();
    store
        .put_monitor(&"deep".parse().unwrap(), spec)
        .await
        .unwrap();
}

#[tokio::test]
async fn pruning_keeps_a_monitor_that_is_too_deep_to_export() {
    let mut rig = Rig::start(&[]).await;
    let file = json!({ "monitors": { "deep": { "url": rig.url } } });
    std::fs::write(rig.path("first.json"), file.to_string()).unwrap();
    rig.parallax("apply first.json --source git").await;
    rig.coordinator.take().unwrap().terminate().await;
    store_deep_monitor(&rig).await;
    rig.start_coordinator(&[]).await;

    let before = rig.get("monitors").await;
    for (export, file) in [
        ("export --output", "all.yaml"),
        ("export --output", "all.toml"),
        ("monitor export --source git --file", "all.json"),
    ] {
        rig.parallax(&format!("{export} {file}")).await;
        let printed = rig
            .parallax(&format!("apply {file} --source git --prune"))
            .await;
        assert!(rig.get("monitors").await == before, "{file}: {printed}");
    }

    std::fs::write(rig.path("none.yaml"), "monitors: []").unwrap();
    rig.parallax("apply none.yaml --source git --prune").await;
    let printed = rig.parallax("apply all.yaml").await;
    assert!(printed.contains("deep: does not exist"), "{printed}");
    assert!(monitor_names(&rig).await.is_empty());
}
