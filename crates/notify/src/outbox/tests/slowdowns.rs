//! Messages about a slow server have its present figures.

use api_types::failures::IncidentDetail;
use api_types::member_facts::MemberFacts;

use super::*;
use crate::due_slowdowns;

/// Routes an incident about a slow server, as it is read at present.
fn restate(world: &mut World, id: u64, summary: &str) {
    let mut detail = IncidentDetail::from(world.incidents[&id].clone());
    let incident = &mut detail.incident;
    incident.summary = summary.to_owned();
    incident.reason = Some("latency".to_owned());
    incident.members[0].summary = summary.to_owned();
    incident.members[0].reason = Some("latency".to_owned());
    let mut facts = MemberFacts::default();
    facts.cause = "latency".to_owned();
    facts.remark = summary.to_owned();
    detail.facts.insert("docs".to_owned(), facts);

    let now = world.now;
    world.outbox.handle_incident_detail(id, Some(detail), now);
}

#[test]
fn figures_are_read_before_a_message_and_cause_none() {
    let mut world = World::new(&["a"], &[]);
    let id = world.create(WARNING, &["docs"]);
    restate(&mut world, id, "A probe takes 600 ms");
    world.run(20);
    assert!(due_slowdowns(&world.outbox, world.now).is_empty());

    world.run(8);
    assert_eq!(due_slowdowns(&world.outbox, world.now), [id]);
    restate(&mut world, id, "A probe takes 4800 ms");
    world.run(10);
    let text = world.last_text("a");
    assert!(text.contains("4800 ms"), "{text}");
    assert!(text.contains("TLS"), "{text}");

    restate(&mut world, id, "A probe takes 9000 ms");
    assert!(!world.outbox.has_writes());
    world.run(600);
    assert_eq!(world.accepted("a").len(), 1);
}

#[test]
fn other_incidents_are_not_read_again() {
    let mut world = World::new(&["a"], &[]);
    world.open(WARNING, &["docs"]);
    world.run(28);
    assert!(due_slowdowns(&world.outbox, world.now).is_empty());
}
