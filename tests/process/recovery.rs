//! What survives a restart, a restore or a fault of Parallax's own hosts.

mod audit;
mod damaged_log;
mod disks;
mod password;
mod restore;
mod round_trip;
mod stopped_backups;
mod unreadable;

use serde_json::Value;
use store_postgres::testing::Server as Database;
use support::rig::Rig;

/// Waits for an incident with this reason, and returns it.
async fn incident(rig: &Rig, reason: &str) -> Value {
    support::wait::found(90, reason, async || {
        let list = rig.get("incidents").await;
        list["incidents"]
            .as_array()?
            .iter()
            .find(|it| it["reason"] == reason)
            .cloned()
    })
    .await
}

async fn until_resolved(rig: &Rig, incident: &Value) {
    let route = format!("incidents/{}", incident["id"]);
    rig.until(&route, 150, |it| it["resolved_at"].is_string())
        .await;
}

/// Starts the rig's coordinator as the only replica of `database`, whose URL is in `database.url`.
async fn start_replica(rig: &mut Rig, database: &Database) {
    // The embedded store's start creates the admin key.
    rig.start_coordinator(&[]).await;
    std::fs::write(rig.path("database.url"), database.url()).unwrap();
    let args = format!(
        "--database-url-file {} --admin-key-file {} --secrets-key-file {} --cluster-listen {}",
        rig.path("database.url"),
        rig.path("data/admin.key"),
        database.key_file().display(),
        testbed::free_address()
    );
    rig.start_coordinator(&Vec::from_iter(args.split(' ')))
        .await;
    rig.until("monitors", 60, |it| it["monitors"].is_array())
        .await;
}
