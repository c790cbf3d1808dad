//! Changes to the tools of one server.

use crate::Author;
use api_types::incidents::{IncidentKind, IncidentSeverity};

use super::World;
use crate::{Condition, Details, Group, MonitorInfo, Observation, Signal, Subject};

/// Reports a breaking change. Returns whether an incident asks for attention.
fn alerts(world: &mut World, monitor: &str, change: &str) -> bool {
    world.wait(30);
    let now = world.now();
    let signal = Signal::Failing(Condition {
        severity: IncidentSeverity::Warning,
        since: now,
        delay: 0,
        keeps_severity: false,
        group: Group::Lasting(change.to_owned()),
        details: Details::default(),
        plural: None,
    });
    let mut seen = Observation::new(Subject::new(IncidentKind::Contract, monitor), signal, now);
    seen.monitor = Some(MonitorInfo::default());
    world.engine.handle(seen.into(), now);
    world.commit();
    world.engine.records().any(|it| it.header.raised_at >= now)
}

#[test]
fn each_change_alerts_once_for_all_monitors() {
    let world = &mut World::default();
    for change in ["x", "y"] {
        assert!(alerts(world, "a", change));
        world
            .engine
            .acknowledge(1, None, Author::unrestricted("ann"), world.now())
            .unwrap();
        assert!(!alerts(world, "b", change));
        world.restart();
        assert!(!alerts(world, "a", change));
    }
    assert!(!alerts(world, "a", "x"), "a mixed rollout alternates");
    assert_eq!(world.engine.last_id(), 1);
}

#[test]
fn a_volatile_list_stops_alerting_until_it_has_been_stable() {
    let world = &mut World::default();
    assert_eq!(
        (0..99)
            .filter(|it| alerts(world, "a", &it.to_string()))
            .count(),
        5
    );
    world.wait(900);
    assert!(alerts(world, "a", "x"));
}

#[test]
fn a_change_covers_only_the_verdict_about_the_tools() {
    for (monitor, state, incidents) in [
        ("a", "degraded checks in contract", 1),
        ("a", "degraded checks", 2),
        ("b", "degraded checks in contract", 2),
    ] {
        let world = &mut World::default();
        alerts(world, "a", "x");
        let [seen, _] = world.change(monitor, state).observations();
        world.engine.handle(seen.into(), world.now());
        world.wait(3600);
        assert_eq!(world.engine.last_id(), incidents, "{monitor} {state}");
    }
}
