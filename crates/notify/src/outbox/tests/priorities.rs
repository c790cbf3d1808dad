//! The order of messages that wait for a rate limit.

use api_types::deploys::{Deploy, DeployResult};

use super::*;
use crate::message::Message;
use crate::outbox::Subject;

/// Returns a PagerDuty channel for which nearly 300 warnings or resolutions wait.
fn backlog(severity: IncidentSeverity) -> World {
    let mut world = World::new(&["pagerduty"], &[]);
    let ids = Vec::from_iter((0..300).map(|_| world.open(severity, &["docs"])));
    world.run(30);
    if severity == CRITICAL {
        world.run(200);
        ids.into_iter().for_each(|id| world.resolve(id));
    }
    world
}

/// Returns the incident and the event of the next message.
fn next_message(world: &mut World) -> (u64, &'static str) {
    world.requests.clear();
    world.run(1);
    let request = &world.requests[0];
    (request.incident().id, request.notification.event.name())
}

#[test]
fn a_page_overtakes_300_warnings_or_resolutions_also_after_a_restart() {
    for (severity, restarts) in [(WARNING, false), (CRITICAL, false), (CRITICAL, true)] {
        let mut world = backlog(severity);
        let id = world.open(CRITICAL, &["shop"]);
        if restarts {
            world.restart();
        }
        assert_eq!(next_message(&mut world), (id, "incident.opened"));
        world.acknowledge(id);
        assert_eq!(next_message(&mut world), (id, "incident.acknowledged"));
        world.raise(id);
        assert_eq!(next_message(&mut world), (id, "incident.updated"));
        world.run(200);
        assert!(world.outbox.queues["pagerduty"].pending.is_empty());
    }
}

#[test]
fn a_page_takes_the_earlier_messages_of_its_incident_along() {
    let mut world = backlog(WARNING);
    // After a restart, the opening may have arrived, so no update replaces it.
    world.restart();
    world.run(0);
    world.set_severity(300, CRITICAL);
    assert_eq!(next_message(&mut world), (300, "incident.opened"));
    assert_eq!(next_message(&mut world), (300, "incident.updated"));
}

#[test]
fn updates_of_announced_incidents_do_not_delay_a_page() {
    let mut world = World::new(&["pagerduty"], &[]);
    let ids = Vec::from_iter((0..50).map(|_| world.open(CRITICAL, &["docs"])));
    world.run(120);
    ids.into_iter().for_each(|id| world.note(id));
    let id = world.open(CRITICAL, &["shop"]);
    assert_eq!(next_message(&mut world), (id, "incident.opened"));
    let id = world.open(CRITICAL, &["wiki"]);
    world.restart();
    assert_eq!(next_message(&mut world), (id, "incident.opened"));
}

#[test]
fn pages_let_one_other_message_pass_each_minute() {
    let mut world = backlog(WARNING);
    for _ in 0..300 {
        world.open(CRITICAL, &["shop"]);
    }
    world.requests.clear();
    world.run(130);
    let warnings = world.requests.iter().filter(|it| it.incident().id <= 300);
    assert_eq!(warnings.count(), 2);
}

#[test]
fn waiting_deploys_share_digests_that_name_each_of_them() {
    let channels = ["teams", "hook"];
    let routes = [
        json!({ "channels": channels }),
        json!({ "channels": channels, "events": ["deploy"] }),
    ];
    let mut world = World::new(&channels, &routes);
    for id in 10..50 {
        let monitor = format!("m{}", id % 7);
        let mut deploy = Box::new(Deploy::new(
            id,
            vec![monitor.clone()],
            &format!("v{id}"),
            Time::default(),
        ));
        if id == 49 {
            deploy.result = DeployResult::Failed.into();
        }
        let subject = Subject {
            monitor,
            ..Subject::default()
        };
        world
            .outbox
            .handle_event(&Event::Deploy { deploy }, &[subject], START);
        world.run(0);
    }
    world.open(CRITICAL, &["docs"]);
    world.run(14);
    assert_eq!(world.log("teams")[4], "opened@14");
    world.restart();
    world.run(60);
    let text = |it: &Request| Message::of(&it.notification).plain(4000);
    let cards = Vec::from_iter(world.accepted("teams").into_iter().map(text));
    assert_eq!(cards.len(), 8, "{cards:#?}");
    for id in 10..50 {
        assert_eq!(cards.concat().matches(&format!("v{id} ")).count(), 1);
    }
    assert!(cards[5].starts_with("DIGEST: 20 deploys") && cards[7].starts_with("CHANGE"));
    assert_eq!(world.accepted("hook").len(), 41);
}
