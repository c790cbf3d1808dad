//! A database password that changes while a replica runs.

use serde_json::json;
use store_postgres::testing::{PASSWORD, Server as Database};
use support::rig::{Canaries, Rig};

use super::start_replica;

#[tokio::test]
async fn a_replica_continues_after_its_password_is_rotated() {
    let Some(database) = Database::start_or_skip() else {
        return;
    };
    let mut rig = Rig::with_server().await;
    start_replica(&mut rig, &database).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("eu-1", "eu/a", &canaries.args()).await;
    rig.put(json!({ "interval": "10s" })).await;
    rig.until_up().await;

    let sql = |text: &str| database.sql("parallax", text).unwrap();
    sql("ALTER ROLE parallax PASSWORD 'rotated-secret'");
    sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'parallax'");
    rig.until_logged("password authentication failed").await;
    let url = database.url().replace(PASSWORD, "rotated-secret");
    std::fs::write(rig.path("database.url"), url).unwrap();

    rig.server.kill();
    rig.until("incidents?monitor=docs", 120, |it| {
        it["incidents"][0]["severity"] == "critical"
    })
    .await;
    assert!(!rig.log().contains("rotated-secret"));
}
