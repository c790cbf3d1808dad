//! Runs scripts that follow the documentation of a release.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::rig::Rig;

async fn with_monitors(names: &[&str]) -> Rig {
    let rig = Rig::start(&[]).await;
    for name in names {
        rig.put_at(&format!("monitors/{name}"), json!({})).await;
    }
    rig
}

#[tokio::test]
async fn a_short_plan_leaves_longer_maintenance_alone() {
    let rig = with_monitors(&["db", "web"]).await;
    rig.parallax("maintenance db --for 2h").await;
    let before = rig.get("maintenance").await;
    let printed = rig.parallax("maintenance db web --for 3s").await;
    rig.until("maintenance?monitor=web", 30, |it| {
        it["periods"] == json!([])
    })
    .await;
    assert_eq!(rig.get("maintenance").await, before);
    assert!(
        printed.contains("for db, maintenance continues until"),
        "{printed}"
    );
}

#[tokio::test]
async fn maintenance_starts_at_the_times_that_date_and_psql_write() {
    let rig = with_monitors(&["db"]).await;
    let day = (Timestamp::now() + SignedDuration::from_hours(240)).strftime("%F");
    for (time, zone) in [
        ("T02:00-05:00", "--time-zone Europe/Berlin"),
        (" 02:00:00-05", ""),
        (" 02:00:00-0500", ""),
    ] {
        let mut command = rig.command(&format!("maintenance db --for 1h -o json {zone} --from"));
        let output = command.arg(format!("{day}{time}")).output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        let period: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(period["from"], format!("{day}T07:00:00Z"));
    }
    let range = json!({ "monitors": ["db"], "from": format!("{day} 14:00-16:00"), "for": "1h" });
    assert_eq!(rig.call("POST", "maintenance", &range).await.status, 422);
}
