//! What a large cluster depends on: batches of monitors, and a leader that pages while it loads.

use std::time::Duration;

use serde_json::{Value, json};
use store_postgres::testing;
use support::cluster::{REPLICAS, until};
use support::receiver::Receiver;
use testbed::server::{Dialect, Options, Server};

use super::replicas::start;

const MONITORS: usize = 20;

fn messages(pager: &Receiver) -> Vec<Value> {
    let requests = pager.requests().into_iter();
    requests
        .map(|it| serde_json::from_slice(&it.body).unwrap())
        .collect()
}

fn batch(spec: &Value) -> Value {
    let monitors = (0..MONITORS).map(|n| json!({ "name": format!("m{n:02}"), "spec": spec }));
    json!({ "source": "git", "monitors": Vec::from_iter(monitors) })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_batch_stores_nothing() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let folder = tempfile::tempdir().unwrap();
    let cluster = start(folder.path(), &postgres, &[]).await;
    let sql = |text: &str| postgres.sql("parallax", text).unwrap();
    let rows = || {
        sql(
            "SELECT (SELECT count(*) FROM parallax.monitors) + count(*) FROM parallax.entries
             WHERE collection IN ('monitor-options', 'monitor-ownership')",
        )
    };
    sql(
        "CREATE FUNCTION reject() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
         CREATE TRIGGER reject BEFORE INSERT ON parallax.entries FOR EACH ROW
             WHEN (NEW.id = 'm12') EXECUTE FUNCTION reject()",
    );
    let request = batch(&json!({ "url": "http://127.0.0.1:9/mcp", "page_on_refusal": true }));
    let outcome = cluster.call(0, "POST", "apply", &request).await;
    assert_eq!(outcome["failure"]["id"], "m00", "{outcome}");
    assert_eq!(outcome["monitors"], json!([]));
    assert_eq!(rows().trim(), "0");

    sql("DROP FUNCTION reject CASCADE");
    let outcome = cluster.call(1, "POST", "apply", &request).await;
    assert_eq!(outcome["monitors"][MONITORS - 1]["result"], "created");
    assert_eq!(rows().trim(), (3 * MONITORS).to_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_pages_before_it_has_loaded_the_monitors() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (folder, pager) = (tempfile::tempdir().unwrap(), Receiver::start().await);
    let mut cluster = start(folder.path(), &postgres, &[]).await;
    let channel = json!({ "type": "webhook", "url": format!("http://{}/", pager.address) });
    cluster.call(0, "PUT", "channels/pager", &channel).await;
    let target = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let spec = json!({ "url": target.url(), "interval": "10s", "step_timeout": "5s", "total_timeout": "8s" });
    cluster.call(0, "POST", "apply", &batch(&spec)).await;
    cluster.add_agent("eu", 0).await;
    cluster.add_agent("us", 1).await;
    for n in 0..MONITORS {
        let route = format!("monitors/m{n:02}/status");
        until("the monitor is up", async || {
            cluster.get(0, &route).await["verdict"] == "up"
        })
        .await;
    }

    // Only loading reads this table, so it cannot get beyond its first page.
    let sql = |text: &str| postgres.sql("parallax", text).unwrap();
    let leader = cluster.until_balanced().await;
    sql("ALTER TABLE parallax.ordinals RENAME TO hidden");
    cluster.replicas[leader].process = None;
    target.script(|script| script.status = Some(502));
    let is_page =
        |it: &Value| it["data"]["severity"] == "critical" && it["data"]["kind"] == "availability";
    until("the outage is paged", async || {
        messages(&pager).iter().any(is_page)
    })
    .await;
    let others = [1, 2].map(|offset| (leader + offset) % REPLICAS);
    let logs = others
        .map(|index| cluster.log(&format!("replica-{index}")))
        .concat();
    assert!(!logs.contains("this replica is the leader"), "{logs}");

    cluster.start_replica(leader);
    until("the replica has joined again", async || {
        cluster.role(leader).await["has_lease"] == true
    })
    .await;
    assert_eq!(
        cluster.role(leader).await["problem"],
        "the replica is starting"
    );

    sql("ALTER TABLE parallax.hidden RENAME TO ordinals");
    until(
        "the former leader's monitors join the incident",
        async || {
            let list = cluster.get(others[0], "incidents").await;
            let mut incidents = list["incidents"].as_array().unwrap().iter();
            incidents.any(|it| it["monitors"].as_array().unwrap().len() == MONITORS)
        },
    )
    .await;
    cluster.until_balanced().await;
    until("the replica is ready", async || {
        cluster.role(leader).await["problem"].is_null()
    })
    .await;
    assert!(
        messages(&pager)
            .iter()
            .all(|it| it["type"] != "incident.resolved")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_that_cannot_load_says_so() {
    let Some(postgres) = testing::Server::start_or_skip() else {
        return;
    };
    let (folder, pager) = (tempfile::tempdir().unwrap(), Receiver::start().await);
    let mut cluster = start(folder.path(), &postgres, &[]).await;
    let channel = json!({ "type": "webhook", "url": format!("http://{}/", pager.address) });
    cluster.call(0, "PUT", "channels/pager", &channel).await;
    let spec = json!({ "url": "http://127.0.0.1:9/mcp" });
    cluster.call(0, "POST", "apply", &batch(&spec)).await;
    let alerts = || {
        let all = messages(&pager).into_iter();
        Vec::from_iter(all.filter(|it| it["data"]["reason"] == "shards_unserved"))
    };

    let sql = |text: &str| postgres.sql("parallax", text).unwrap();
    let leader = cluster.until_balanced().await;
    sql("ALTER TABLE parallax.ordinals RENAME TO hidden");
    cluster.replicas[leader].process = None;
    tokio::time::sleep(Duration::from_secs(290)).await;
    assert!(alerts().is_empty(), "{:?}", alerts());
    until("the stuck load is paged", async || !alerts().is_empty()).await;
    assert_eq!(alerts()[0]["data"]["severity"], "critical");

    sql("ALTER TABLE parallax.hidden RENAME TO ordinals");
    // A recovery must last before it resolves an incident.
    tokio::time::sleep(Duration::from_secs(60)).await;
    until("the alert is resolved", async || alerts().len() > 1).await;
    assert_eq!(alerts()[1]["type"], "incident.resolved");
}
