//! An acknowledgement or a snooze covers only the monitors that its author has seen.

use super::*;

#[tokio::test]
async fn no_outage_hides_behind_an_earlier_one() {
    let mesh = Mesh::start().await;
    join([
        Box::pin(untold_member_pages(Arc::clone(&mesh))),
        Box::pin(member_on_the_page_is_covered(Arc::clone(&mesh))),
        Box::pin(member_that_outlasts_the_page_pages(Arc::clone(&mesh))),
        Box::pin(outage_ends_with_the_earlier_refusal(Arc::clone(&mesh))),
    ])
    .await;
}

/// Fails two servers of one team. Returns them with the incident, which has paged only for the first.
async fn shared_incident(mesh: &Mesh, names: [&'static str; 2]) -> ([Target; 2], Pager, Value) {
    let [team, other] = names;
    let (first, pager) = mesh.team(team, team).await;
    let second = mesh.target(other, team).await;
    let route = json!({ "match": { "monitors": names }, "channels": [team] });
    mesh.call("PUT", &format!("routes/{team}"), route).await;

    first.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    second.fail();

    let route = format!("incidents?monitor={other}");
    let is_shared = |list: &Value| list["incidents"][0]["monitors"][1].is_string();
    let mut list = mesh.rig.until(&route, 60, is_shared).await;
    ([first, second], pager, list["incidents"][0].take())
}

async fn untold_member_pages(mesh: Arc<Mesh>) {
    let ([first, _second], pager, _) = shared_incident(&mesh, ["told", "untold"]).await;

    mesh.act(&first, "ack?revision=1").await;
    pager.until(PAGE_SECONDS, &[Resolved, Triggered]).await;

    mesh.act(&first, "ack").await;
    pager.until(PAGE_SECONDS, &[Resolved, Acknowledged]).await;
    pager.stays(90, &[Resolved, Acknowledged]).await;
}

async fn member_on_the_page_is_covered(mesh: Arc<Mesh>) {
    let ([first, _second], pager, incident) = shared_incident(&mesh, ["paged", "shown"]).await;

    let action = format!("ack?revision={}", incident["revision"]);
    mesh.act(&first, &action).await;
    pager.until(PAGE_SECONDS, &[Acknowledged]).await;

    first.recover();
    pager.stays(120 + PAGE_SECONDS, &[Acknowledged]).await;
}

/// The person acknowledges at the pager, which Parallax does not learn.
async fn member_that_outlasts_the_page_pages(mesh: Arc<Mesh>) {
    let ([first, _second], pager, _) = shared_incident(&mesh, ["fixed", "forgotten"]).await;

    first.recover();
    pager.stays(110, &[Triggered]).await;
    pager.until(PAGE_SECONDS, &[Resolved, Triggered]).await;

    let messages = pager.receiver.messages();
    let page = messages
        .iter()
        .rfind(|it| it.json["event_action"] == "trigger");
    let headline = page.unwrap().headline();
    assert!(headline.contains("forgotten is down"), "{headline}");
}

async fn outage_ends_with_the_earlier_refusal(mesh: Arc<Mesh>) {
    let (target, pager) = mesh.team("refused", "refused.example").await;
    let spec = json!({
        "url": target.server.url(), "interval": "10s", "step_timeout": "4s", "total_timeout": "9s",
        "labels": { "team": "refused" }, "headers": { "Authorization": "Bearer 52be90c7d13a84ef" },
    });
    mesh.call("PUT", "monitors/refused", spec).await;
    // The key must have worked, or its rejection would be a mistake in the set-up.
    let requests = || target.server.log().methods().values().sum::<u64>();
    let before = requests();
    assert!(within(PAGE_SECONDS, || requests() > before + 20).await);

    let refuse = || target.server.script(|script| script.status = Some(401));
    refuse();
    mesh.until_verdict("refused", "auth_walled").await;
    target.fail();
    pager.until(PAGE_SECONDS, &[Triggered]).await;
    mesh.act(&target, "ack").await;

    refuse();
    pager.until(RESOLVE_SECONDS, &[Resolved]).await;
    let is_warning = |list: &Value| list["incidents"][0]["severity"] == "warning";
    let route = "incidents?monitor=refused&state=open";
    let list = mesh.rig.until(route, 60, is_warning).await;
    assert_eq!(
        list["incidents"][0]["title"],
        "refused is denying access, so Parallax cannot see the server"
    );

    target.fail();
    pager.until(PAGE_SECONDS, &[Resolved, Triggered]).await;
}
