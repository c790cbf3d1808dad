//! The coordinator's wall clock steps while it runs.

mod months;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use support::rig::{ALLOW, Rig};

use super::pager::State::{Resolved, Triggered};
use super::{Mesh, PAGE_SECONDS};

#[tokio::test]
async fn alerts_follow_a_step_forward() {
    step_during_an_outage(8).await;
}

#[tokio::test]
async fn alerts_follow_a_step_back() {
    step_during_an_outage(-8).await;
}

/// Starts a coordinator whose clock has the offset in the file `clock`.
async fn rig_with_clock() -> Option<Rig> {
    let faketime = support::real::faketime()?;
    let mut rig = Rig::with_server().await;
    std::fs::write(rig.path("clock"), "+0").unwrap();
    rig.variables = vec![
        (
            "LD_PRELOAD",
            std::path::Path::new(&faketime).display().to_string(),
        ),
        ("FAKETIME_TIMESTAMP_FILE", rig.path("clock")),
        ("FAKETIME_CACHE_DURATION", "1".into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ];
    rig.start_coordinator(&ALLOW).await;
    Some(rig)
}

async fn step_during_an_outage(hours: i64) {
    let Some(mut rig) = rig_with_clock().await else {
        return;
    };
    let clock = rig.path("clock");
    // The agents keep the real time.
    rig.variables.clear();
    let mesh = Mesh::around(rig).await;
    let pager = mesh.pager("pager").await;
    let (docs, shop) = tokio::join!(
        mesh.target("docs", "example.com"),
        mesh.target("shop", "example.org")
    );
    docs.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    docs.recover();
    mesh.until_verdict("docs", "up").await;

    // The recovery is still settling.
    std::fs::write(&clock, format!("{hours:+}h")).unwrap();
    mesh.rig
        .until("incidents/1", 120, |it| it["state"] == "resolved")
        .await;
    pager.until(PAGE_SECONDS, &[Resolved]).await;
    shop.fail();
    pager.until(PAGE_SECONDS, &[Resolved, Triggered]).await;
    let now = telemetry::clock::wall() + SignedDuration::from_hours(hours);
    let is_recent = |time: &Value| {
        let age = now.duration_since(time.as_str().unwrap().parse::<Timestamp>().unwrap());
        age.abs() < SignedDuration::from_mins(5)
    };
    let incident = mesh.rig.get("incidents/2").await;
    assert_eq!(incident["monitors"], json!(["shop"]));
    for pointer in ["/since", "/opened_at", "/timeline/0/at", "/failures/0/at"] {
        let time = incident.pointer(pointer);
        assert!(time.is_some_and(is_recent), "{pointer}: {incident:#}");
    }
    let status = mesh.rig.get("monitors/shop/status").await;
    assert!(is_recent(&status["since"]), "{status:#}");
}
