//! A response silences only what its author was told.

use super::*;

#[tokio::test]
async fn no_outage_hides_behind_an_earlier_one() {
    let mesh = Mesh::start().await;
    join([
        Box::pin(untold_member_pages(Arc::clone(&mesh))),
        Box::pin(member_on_the_page_is_covered(Arc::clone(&mesh))),
        Box::pin(member_that_outlasts_the_page_pages(Arc::clone(&mesh))),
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

    mesh.act(&first, "ack").await;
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
