use api_types::incidents::{IncidentKind, MemberState};

use super::World;
use crate::updates;

#[test]
fn groups_by_hosting_or_scope_for_five_minutes() {
    for script in [
        "a@h outage!; 299; b@h outage!; = critical",
        "a@h outage!; 300; b@h outage!; = critical critical",
        "a@h outage!; ack; b@h outage!; = acknowledged critical",
        "a@h outage!; b@i outage!; = critical critical",
        "a regional eu; 299; b regional eu; = warning",
        "a regional eu; 300; b regional eu; = warning warning",
        "a@h regional eu; b@h regional us; = warning warning",
        "a@h outage!; b@h regional eu; = critical warning",
        "a@h outage!; b@h regional eu+; = critical",
        "a@h regional eu; a@h outage!; b@i regional eu; = critical warning",
        "a@h regional eu; b@i regional eu; a@h outage!; = warning critical",
        "a@h outage!; a@h up; 60; b@h outage!; = resolved critical",
        "a unknown witnesses_silent; b unknown witnesses_silent; 900; = warning",
    ] {
        World::run(script);
    }
}

#[test]
fn servers_under_one_domain_share_an_incident_only_if_they_fail_alike() {
    for script in [
        "a@h outage! server_5xx; 180; b@h outage! tcp_refused; = critical critical",
        "a@h outage! server_5xx; 180; b@h outage! server_5xx; = critical",
        "a@h outage! server_5xx; 20; b@h outage! tcp_refused; = critical critical; pages 2",
        "a@h outage! server_5xx; 5; b@h outage! server_5xx; 5; c@h outage! server_5xx; 3600; pages 1",
        "a@h outage! server_5xx; 100; b@h outage! tcp_refused; 100; c@h outage! server_5xx; = critical critical",
    ] {
        World::run(script);
    }
}

#[test]
fn monitor_moves_to_the_outage_of_its_hosting_provider() {
    let script = "a@h degraded; 600; b@h outage!; a@h outage!; = resolved critical";
    let world = World::run(script);
    assert_eq!(world.incident(1).members[0].state, MemberState::Moved);
    assert_eq!(world.incident(2).monitors, ["a", "b"]);
}

#[test]
fn an_incident_resolves_when_it_says_so() {
    let mut world = World::run("a@h outage!; b@h outage!; 100; a@h up");
    assert_eq!(world.rows.record(1).closes_at(), None);

    // The second recovery follows a relapse, so it must last for 10 minutes.
    for (state, seconds) in [("up", 40), ("outage!", 300), ("up", 0)] {
        world.set("b@h", state);
        world.wait(seconds);
    }
    let closes_at = world.rows.record(1).closes_at();
    assert_eq!(
        closes_at,
        Some(api_types::Time::from_unix_ms(world.now() + 600_000))
    );

    world.wait(600);
    assert_eq!(world.incident(1).resolved_at, closes_at);
    assert_eq!(world.rows.record(1).closes_at(), None);
}

#[test]
fn title_distinguishes_servers_and_problems() {
    let mut world = World::run("b@h outage!; a@h outage!");
    assert_eq!(world.incident(1).title, "a and b are down (2 servers at h)");
    world.set("c@h", "partial");
    let title = "a and b are down (2 servers at h), and 1 more monitor is affected";
    assert_eq!(world.incident(1).title, title);
    assert_eq!(world.incident(1).members[1].title, "b is down");
    let confined = world.rows.record(1).render(|name| name == "c");
    assert_eq!(confined.title, "c is partly down from eu");
    assert_eq!((confined.evidence, confined.timeline.len()), (None, 1));
}

#[test]
fn title_does_not_grow_while_the_last_recovery_settles() {
    let mut world = World::run("a@h outage!; c@h partial; c@h up; 200");
    assert_eq!(world.incident(1).title, "a is down");
    world.set("a@h", "up");
    assert_eq!(world.incident(1).title, "a is down");

    world.wait(60);
    let title = "a is down, and 1 more monitor is affected";
    assert_eq!(world.incident(1).title, title);
}

#[test]
fn mesh_anomaly_opens_one_incident_without_monitors() {
    let mut world = World::run(
        "a unknown mesh_anomaly; 400; b unknown mesh_anomaly; 9999; = warning; a up; 60; = warning",
    );
    let incident = world.incident(1);
    assert_eq!(incident.kind, IncidentKind::Mesh);
    assert_eq!((incident.monitors.len(), incident.change.as_str()), (0, ""));
    world.set("b", "up");
    world.wait(60);
    assert_eq!(world.outline(), "resolved");
}

#[test]
fn writes_per_transition_do_not_grow_with_the_members() {
    let mut world = World::default();
    for state in ["outage!", "up"] {
        for index in 0..10_000 {
            // The header, the member, a new timeline entry and a dropped one.
            assert!(world.set(&format!("m{index}@h"), state) <= 4);
        }
    }
    world.wait(60);
    assert_eq!(world.outline(), "resolved");
    let title = "m0, m1 and 9998 more monitors are down (10000 servers at h)";
    assert_eq!(world.incident(1).title, title);
}

impl World {
    /// Applies a transition whose probes have failed at `address`.
    fn fail_at(&mut self, monitor: &str, state: &str, address: &str) {
        let change = self.change(monitor, state);
        let assessment = change.assess();
        let [mut update, _] = updates(change, assessment, None);
        update.facts.as_mut().unwrap().failed_addresses = vec![address.parse().unwrap()];

        self.engine.handle(update, self.now());
        self.commit();
    }
}

#[test]
fn a_failure_to_connect_is_one_fault_for_the_servers_at_that_address() {
    const HOST: &str = "192.0.2.1:443";
    for (first, second, address, pages) in [
        ("upstream_5xx", "tcp_refused", HOST, 1),
        ("tcp_refused", "tcp_timeout", HOST, 1),
        ("tcp_timeout", "upstream_5xx", HOST, 1),
        ("upstream_5xx", "server_5xx", HOST, 2),
        ("server_5xx", "tcp_refused", HOST, 2),
        ("tcp_refused", "server_5xx", HOST, 2),
        ("tcp_refused", "tcp_timeout", "192.0.2.2:443", 2),
        ("tcp_refused", "upstream_5xx", "192.0.2.1:8443", 2),
        ("tcp_refused", "tool_error in tool lookup", HOST, 2),
    ] {
        let mut world = World::default();
        world.fail_at("a@h", &format!("outage! {first}"), HOST);
        world.restart();
        world.wait(20);
        world.fail_at("b@h", &format!("outage! {second}"), address);
        assert_eq!(
            world.incidents().len(),
            pages,
            "{first}, {second} at {address}"
        );
    }
}

#[test]
fn a_host_that_accepts_connections_again_explains_no_new_error() {
    let mut world = World::default();
    world.fail_at("a@h", "outage! tcp_refused", "192.0.2.1:443");
    world.wait(20);
    world.set("a@h", "up");
    world.fail_at("b@h", "outage! upstream_5xx", "192.0.2.1:443");
    assert_eq!(world.incidents().len(), 2);
}
