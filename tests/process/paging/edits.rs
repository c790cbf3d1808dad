//! An edit that breaks a monitor.

use super::*;

#[tokio::test]
async fn an_alert_names_the_edit_before_it_and_trusts_the_servers_own_error() {
    let mut rig = Rig::start(&ALLOW).await;
    let _agent = rig.agent("a", "eu/a", &ALLOW).await;
    let pager = Pager::start("docs").await;
    rig.call("PUT", "channels/pager", &pager.receiver.channel())
        .await;
    rig.put(json!({ "interval": "10s" })).await;
    rig.until_up().await;
    let broken = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    broken.script(|script| script.status = Some(500));
    let spec = json!({ "url": broken.url(), "interval": "10s" });
    assert_eq!(rig.call("PUT", "monitors/docs", &spec).await.status, 200);
    rig.start_coordinator(&ALLOW).await;

    pager.until(2 * PAGE_SECONDS, &[State::Triggered]).await;
    let facts = &rig.get("incidents/1").await["facts"]["docs"];
    assert_eq!(facts["witnesses"], json!({ "failing": 1, "total": 1 }));
    assert_eq!(facts["edit"]["actor"], "admin-key-file", "{facts}");
    let page = pager.receiver.messages().pop().unwrap().json["payload"].to_string();
    for text in [page, rig.parallax("incident show 1").await] {
        assert!(text.contains("was edited by admin-key-file"), "{text}");
        assert!(!text.contains("weak evidence"), "{text}");
    }
}

#[tokio::test]
async fn an_alert_does_not_blame_an_edit_that_left_the_probe_as_it_was() {
    let mut rig = Rig::start(&ALLOW).await;
    let broken = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    broken.script(|script| script.status = Some(500));
    for (owner, status) in [("Docs team", 201), ("Search team", 200)] {
        let spec = json!({ "url": broken.url(), "interval": "10s", "owner": owner });
        assert_eq!(rig.call("PUT", "monitors/docs", &spec).await.status, status);
    }
    let pager = Pager::start("docs").await;
    rig.call("PUT", "channels/pager", &pager.receiver.channel())
        .await;
    rig.start_coordinator(&ALLOW).await;
    let _agent = rig.agent("a", "eu/a", &ALLOW).await;

    pager.until(2 * PAGE_SECONDS, &[State::Triggered]).await;
    let page = pager.receiver.messages().pop().unwrap().json["payload"].to_string();
    assert!(page.contains("docs is down"), "{page}");
    assert!(!page.contains("was edited"), "{page}");
}
