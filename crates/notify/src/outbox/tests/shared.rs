//! Messages about incidents with many members or several owners.

use api_types::failures::IncidentDetail;

use super::*;

/// Returns the members of the accepted requests, sorted, and clears the log.
fn take_members(world: &mut World) -> Vec<String> {
    let mut names = Vec::new();
    for (_, body) in world.services.received.drain(..) {
        assert!(body.to_string().len() < 20_000);
        let incident: Incident = serde_json::from_value(body["data"].clone()).unwrap();
        names.extend(incident.members.into_iter().map(|member| member.monitor));
    }

    names.sort();
    names
}

#[test]
fn a_webhook_receives_each_member_once_despite_a_failure_and_a_restart() {
    let mut world = World::new(&["hook"], &[]);
    let names = Vec::from_iter((0..600).map(|number| format!("{number:060}")));
    world
        .services
        .script
        .extend([Some(202), Some(202), Some(503)]);
    let id = world.open(CRITICAL, &Vec::from_iter(names.iter().map(String::as_str)));
    world.restart();
    world.run(120);
    assert_eq!(take_members(&mut world), names);

    world.change(id, |incident, now| {
        incident.monitors.push("late".to_owned());
        incident.members.push(member("late", CRITICAL));
        incident.raised_at = now;
    });
    assert_eq!(world.services.received.len(), 2);
    assert_eq!(take_members(&mut world).last().unwrap(), "late");

    world.resolve(id);
    let mut types = world.services.column("", "/type");
    assert_eq!(types.pop(), Some("incident.resolved"));
    assert!(types.iter().all(|kind| *kind == "incident.updated"));
    assert_eq!(take_members(&mut world).len(), 601);
}

#[test]
fn a_note_reaches_only_the_channels_of_its_monitors() {
    let teams = ["bank", "shop"];
    let routes =
        teams.map(|team| json!({ "match": { "labels": { "team": team } }, "channels": [team] }));
    let mut world = World::new(&teams, &routes);
    let id = world.open(CRITICAL, &["bank-1", "bank-2", "shop"]);

    world.note(id);
    let mut detail = IncidentDetail::from(world.incidents[&id].clone());
    detail
        .audiences
        .insert(0, detail.incident.monitors[..2].to_vec());
    world
        .outbox
        .handle_incident_detail(id, Some(detail), world.now);
    world.run(120);

    assert!(world.last_text("bank").contains("looking"));
    assert_eq!(world.log("shop"), ["opened@0"]);
}

#[test]
fn an_update_about_a_recovered_member_waits_until_the_others_have_been_probed() {
    // Returns the messages if `shop` recovers that many seconds after `docs`.
    let messages = |interval_seconds: u64, lag: u64| {
        let mut world = World::new(&["hook"], &[]);
        let id = world.open(CRITICAL, &["docs", "shop"]);
        world.run(100);

        let docs = &mut world.incidents.get_mut(&id).unwrap().members[0];
        docs.state = MemberState::Recovered.into();
        docs.until = Some(Time::from_unix_ms(world.now));
        "docs is recovering".clone_into(&mut docs.title);
        let mut detail = IncidentDetail::from(world.incidents[&id].clone());
        let facts = json!({ "shop": { "interval_seconds": interval_seconds } });
        detail.facts = serde_json::from_value(facts).unwrap();
        world
            .outbox
            .handle_incident_detail(id, Some(detail), world.now);

        world.run(lag);
        world.recover(id, 1);
        world.run(50);
        world.log("hook")
    };

    assert_eq!(messages(30, 60), ["opened@0"]);
    assert_eq!(messages(30, 300), ["opened@0", "updated@165"]);
    assert_eq!(messages(10, 300), ["opened@0", "updated@130"]);
    assert_eq!(messages(u64::MAX, 300), ["opened@0", "updated@225"]);
}
