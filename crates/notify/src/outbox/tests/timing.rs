//! When a channel receives a message.

use super::*;
use crate::Timing;

#[test]
fn a_plain_outage_has_one_opening_and_one_resolution() {
    let mut world = World::new(&["a"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(10);
    world.change(id, |incident, _| {
        incident.summary = "5 of 5 witnesses fail".to_owned();
    });
    world.run(290);
    world.recover(id, 0);
    world.run(61);
    world.resolve(id);
    world.run(3600);
    world.note(id);
    world.run(3600);
    assert_eq!(world.log("a"), ["opened@0", "resolved@361"]);
    assert!(world.outbox.tracked_incidents().is_empty());
}

#[test]
fn a_hosting_fault_has_one_opening_and_reports_its_size_once() {
    let mut world = World::new(&["slack"], &[]);
    let id = world.open(CRITICAL, &["m-000"]);
    for number in 1..500 {
        let joined = member(&format!("m-{number:03}"), CRITICAL);
        world.change(id, |incident, _| incident.members.push(joined));
    }
    world.run(3600);
    assert_eq!(world.log("slack"), ["opened@0", "updated@60"]);
    assert_eq!(world.requests[1].incident().members.len(), 500);
}

#[test]
fn a_member_that_joins_is_reported_but_not_its_flaps() {
    let mut world = World::new(&["a"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(10);
    world.change(id, |it, _| it.members.push(member("shop", CRITICAL)));
    for seconds in [30, 60, 500] {
        world.run(100);
        world.recover(id, 1);
        world.run(seconds);
        world.change(id, |it, _| it.members[1] = member("shop", CRITICAL));
    }
    world.run(600);
    assert_eq!(world.log("a"), ["opened@0", "updated@60"]);
}

#[test]
fn a_warning_that_recovers_within_30_seconds_is_sent_only_if_it_recurs() {
    let mut world = World::new(&["a"], &[]);
    let [brief, recurring] = ["x", "y"].map(|name| world.open(WARNING, &[name]));
    world.run(20);
    world.recover(brief, 0);
    world.recover(recurring, 0);
    world.run(30);
    world.change(recurring, |it, _| it.members[0] = member("y", WARNING));
    world.run(30);
    world.resolve(brief);
    world.run(600);
    assert_eq!(world.log("a"), ["opened@50"]);
    assert_eq!(world.requests[0].incident().id, recurring);
}

#[test]
fn a_warning_waits_30_seconds_unless_it_becomes_critical() {
    let mut world = World::new(&["a"], &[]);
    let [lasting, brief, rising] = ["x", "y", "z"].map(|name| world.open(WARNING, &[name]));
    world.run(20);
    world.resolve(brief);
    world.set_severity(rising, CRITICAL);
    world.restart();
    world.run(3600);
    assert_eq!(world.log("a"), ["opened@20", "opened@30"]);
    let ids: Vec<u64> = world.requests.iter().map(|it| it.incident().id).collect();
    assert_eq!(ids, [rising, lasting]);
}

#[test]
fn updates_are_combined_but_a_rise_and_an_acknowledgement_are_not() {
    let mut world = World::new(&["a"], &[]);
    let id = world.open(WARNING, &["docs"]);
    world.run(30);
    for _ in 0..7 {
        world.note(id);
        world.run(10);
    }
    world.acknowledge(id);
    world.run(1);
    world.set_severity(id, CRITICAL);
    world.run(600);
    assert_eq!(
        world.log("a"),
        ["opened@30", "updated@90", "acknowledged@100", "updated@101"]
    );
}

fn escalating() -> World {
    let escalate = json!({ "after": "15m", "channels": ["pagerduty"] });
    let route = json!({ "channels": ["a"], "repeat": "10m", "escalate": escalate });
    World::new(&["a", "pagerduty"], &[route])
}

#[test]
fn reminders_and_escalation_last_until_the_acknowledgement() {
    let mut world = escalating();
    let id = world.open(CRITICAL, &["docs"]);
    world.run(700);
    world.restart();
    world.run(1000);
    world.acknowledge(id);
    world.run(7200);
    world.resolve(id);
    let end = ["acknowledged@1700", "resolved@8900"];
    assert_eq!(
        world.log("a"),
        [&["opened@0", "reminder@600", "reminder@1200"][..], &end].concat()
    );
    assert_eq!(
        world.log("pagerduty"),
        [&["escalation@900"][..], &end].concat()
    );
}

#[test]
fn an_acknowledged_incident_escalates_only_after_its_severity_rises() {
    let mut world = escalating();
    let id = world.open(WARNING, &["docs"]);
    world.run(100);
    world.acknowledge(id);
    world.run(1900);
    world.set_severity(id, CRITICAL);
    world.run(1000);
    assert_eq!(world.log("pagerduty"), ["escalation@2900"]);
}

#[test]
fn an_incident_that_has_recovered_does_not_escalate() {
    let mut world = escalating();
    let id = world.open(CRITICAL, &["docs"]);
    world.run(880);
    world.recover(id, 0);
    world.run(60);
    world.resolve(id);
    assert!(world.log("pagerduty").is_empty());
}

#[test]
fn maintenance_mutes_everything_but_the_resolution() {
    let mut world = escalating();
    let id = world.open(CRITICAL, &["docs"]);
    let unannounced = world.open(WARNING, &["shop"]);
    for id in [id, unannounced] {
        world.change(id, |incident, _| incident.muted = true);
        world.note(id);
    }
    world.run(7200);
    world.resolve(id);
    world.resolve(unannounced);
    assert_eq!(world.log("a"), ["opened@0", "resolved@7200"]);
    assert!(world.log("pagerduty").is_empty());
}

#[test]
fn a_reopened_incident_is_announced_again() {
    let mut world = World::new(&["a"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.resolve(id);
    world.run(100);
    world.change(id, |incident, now| {
        (incident.state, incident.resolved_at) = (IncidentState::Open.into(), None);
        (incident.reopened, incident.raised_at) = (1, now);
    });
    world.run(1000);
    world.resolve(id);
    assert_eq!(
        world.log("a"),
        ["opened@0", "resolved@0", "opened@100", "resolved@1100"]
    );
}

#[test]
fn an_incident_that_ended_before_it_was_routed_is_still_reported() {
    let mut world = World::new(&["a"], &[]);
    let id = world.create(CRITICAL, &["docs"]);
    world.resolve(id);
    world.note(id);
    assert_eq!(world.log("a"), ["resolved@0"]);
}

#[test]
fn chat_receives_digests_beyond_ten_incidents_a_minute() {
    let mut world = World::new(&["a", "slack"], &[]);
    let ids: Vec<u64> = (0..40).map(|_| world.open(CRITICAL, &["docs"])).collect();
    world.restart();
    world.run(100);
    for id in ids {
        world.resolve(id);
    }
    world.run(3600);
    assert_eq!(world.log("a").len(), 80);
    // Ten openings and a digest, then ten resolutions and a digest.
    let received = world.accepted("slack");
    assert_eq!(received.len(), 22);
    for (index, is_resolved) in [(10, false), (21, true)] {
        let Event::Digest { incidents, total } = &received[index].notification.event else {
            panic!("{:?}", world.log("slack"));
        };
        assert_eq!(*total, 30);
        assert!(
            incidents
                .iter()
                .all(|entry| entry.is_resolved == is_resolved)
        );
    }
}

#[test]
fn alertmanager_receives_resends_until_five_minutes_after_the_resolution() {
    let mut world = World::new(&["alertmanager"], &[]);
    let id = world.open(CRITICAL, &["docs"]);
    world.run(130);
    world.resolve(id);
    world.run(3600);
    let resolutions = (0..=5).map(|minute| format!("resolved@{}", 130 + 60 * minute));
    let firing = ["opened@0", "updated@60", "updated@120"].map(str::to_owned);
    assert_eq!(
        world.log("alertmanager"),
        firing.into_iter().chain(resolutions).collect::<Vec<_>>()
    );
    assert_eq!(world.states(), ["delivered", "delivered"]);
}

#[test]
fn after_a_long_absence_only_new_incidents_are_sent_at_once() {
    for (has_recovered, last) in [(true, "resolved@100060"), (false, "reminder@100300")] {
        let mut world = escalating();
        let id = world.open(CRITICAL, &["docs"]);
        world.save();

        world.outbox = Outbox::new(Arc::new(world.resources.clone()), None);
        Timing::of(&mut world.outbox).last_active = Some(world.now);
        world.now += 100_000_000;
        Timing::of(&mut world.outbox).handle_activity(world.now);
        world.load();

        world.open(CRITICAL, &["shop"]);
        world.run(60);
        if has_recovered {
            world.resolve(id);
        }
        world.run(300);

        assert_eq!(world.log("a"), ["opened@0", "opened@100000", last]);
        assert_eq!(world.log("pagerduty").is_empty(), has_recovered);
    }
}

#[test]
fn a_route_can_remind_of_an_acknowledged_incident_weekly() {
    let mut world = escalating();
    for route in world.resources.routes.values_mut() {
        Arc::make_mut(route).spec.weekly_reminder = true;
    }
    world.outbox.resources = world.resources.clone().into();
    let id = world.open(CRITICAL, &["docs"]);
    world.run(100);
    world.acknowledge(id);
    world.run(15 * 86_400);

    assert_eq!(
        world.log("a"),
        [
            "opened@0",
            "acknowledged@100",
            "reminder@604900",
            "reminder@1209700"
        ]
    );
    assert!(world.log("pagerduty").is_empty());
}

#[test]
fn an_acknowledged_expiry_has_one_reminder_a_day_before() {
    let mut world = World::new(&["a"], &[]);
    let mut facts = api_types::member_facts::MemberFacts::default();
    facts.expires_at = Some(Time::from_unix_ms(world.now + 11 * 86_400_000));
    let id = world.open(WARNING, &["docs"]);
    world.run(100);
    world.acknowledge(id);

    world
        .outbox
        .live
        .get_mut(&id)
        .unwrap()
        .context
        .facts
        .insert("docs".into(), facts);
    world.outbox.evaluate(id, world.now);
    world.run(20 * 86_400);

    assert_eq!(
        world.log("a"),
        ["opened@30", "acknowledged@100", "reminder@864000"]
    );
}
