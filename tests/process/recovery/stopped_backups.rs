//! The warning about regular backups that have stopped.

use serde_json::json;
use store::{Collection, Store as _, Transaction};
use support::rig::Rig;

use super::unreadable::open_store;
use super::{incident, until_resolved};

const DAY_MS: i64 = 86_400_000;

/// Restarts the coordinator as if daily backups had stopped four days ago.
async fn stop_backups(rig: &mut Rig) {
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    let now = telemetry::clock::wall().as_millisecond();
    let times = [6, 5, 4].map(|days| now - days * DAY_MS);
    let row = json!({ "times": times, "regular_gap": DAY_MS }).to_string();
    let rows = Transaction::new().put(Collection::named("backup-rhythm"), "backup", row.into());
    let store = open_store(rig);
    assert!(store.commit(rows).await.unwrap().is_committed());
    drop(store);
    rig.start_coordinator(&[]).await;
}

#[tokio::test]
async fn the_next_backup_resolves_it() {
    let mut rig = Rig::start(&[]).await;
    stop_backups(&mut rig).await;
    let warning = incident(&rig, "backups_stopped").await;
    assert_eq!(
        (&warning["kind"], &warning["severity"]),
        (&json!("mesh"), &json!("warning"))
    );

    rig.parallax("backup --to backup").await;
    until_resolved(&rig, &warning).await;
}

#[tokio::test]
async fn a_resolution_by_hand_needs_no_snooze_and_is_stored() {
    let mut rig = Rig::start(&[]).await;
    stop_backups(&mut rig).await;
    let warning = incident(&rig, "backups_stopped").await;

    let shown = rig
        .parallax(&format!("incident resolve {}", warning["id"]))
        .await;
    assert!(!shown.contains("reopen"), "{shown}");
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    let collection = Collection::named("backup-rhythm");
    let rows = open_store(&rig)
        .read_entries(collection, &["backup".to_owned()])
        .await;
    let row: serde_json::Value =
        serde_json::from_slice(rows.unwrap()[0].as_ref().unwrap()).unwrap();
    assert_eq!(row, json!({ "times": [], "regular_gap": null }));
}
