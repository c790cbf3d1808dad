//! A coordinator that is killed every 40 s while the only agent is dead.

use super::*;

#[tokio::test]
async fn a_crash_loop_pages_and_sends_no_heartbeat() {
    let watcher = Receiver::start(Service::Webhook).await.unwrap();
    let url = watcher.url();
    let args = [&ALLOW[..], &["--heartbeat-url", &url]].concat();
    let mut rig = Rig::start(&args).await;
    let agent = rig.agent("a", "eu/a", &ALLOW).await;
    let pager = Pager::start("docs").await;
    let created = rig
        .call("PUT", "channels/pager", &pager.receiver.channel())
        .await;
    assert_eq!(created.status, 201);
    rig.put(json!({ "interval": "30s" })).await;
    rig.until_up().await;
    assert!(within(90, || !watcher.requests().is_empty()).await);

    drop(agent);
    drop(rig.coordinator.take());
    let heartbeats = watcher.requests().len();
    // Ten runs are less than 6 minutes plus two intervals.
    for run in 1..=10 {
        drop(rig.coordinator.take());
        rig.start_coordinator(&args).await;
        sleep(Duration::from_secs(40)).await;
        assert!(run > 5 || pager.pages().is_empty(), "a page in run {run}");
    }
    assert_eq!(pager.pages(), [State::Triggered]);
    assert_eq!(watcher.requests().len(), heartbeats);
    assert_eq!(rig.get("monitors/docs/status").await["verdict"], "unknown");

    let _agent = rig.start_agent("a", &ALLOW).await;
    pager.until(180, &[State::Resolved]).await;
    assert!(watcher.requests().len() > heartbeats);
}
