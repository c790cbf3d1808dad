//! When the heartbeat stops.

use std::sync::Arc;

use serde_json::json;

use super::{CRITICAL, World, member, unavailable};
use crate::{HeartbeatGate, Unready, Watched, unready};

/// Returns a monitor with five independent agents.
fn monitor(name: &str, live_agents: usize) -> Watched {
    Watched {
        name: name.into(),
        labels: Arc::new(member(name, CRITICAL).labels),
        live_agents,
        independent: 5,
        quorum: 3,
    }
}

fn problem(world: &World, monitors: &[Watched]) -> Option<Unready> {
    let channels = world.outbox.channel_health();
    unready(&world.resources, &channels, monitors.to_vec())
}

#[test]
fn some_monitor_needs_enough_live_agents() {
    let world = World::new(&[], &[]);
    assert_eq!(problem(&world, &[]), None);
    assert_eq!(problem(&world, &[monitor("a", 0), monitor("b", 3)]), None);
    let blind = Some(Unready::NoAgents);
    assert_eq!(problem(&world, &[monitor("a", 0), monitor("b", 2)]), blind);
    let small = |live_agents| Watched {
        independent: 2,
        quorum: 2,
        ..monitor("a", live_agents)
    };
    assert_eq!(problem(&world, &[small(1)]), None);
    assert_eq!(problem(&world, &[small(0)]), blind);
}

#[test]
fn channels_do_not_matter_if_none_is_meant_for_outages() {
    let routes = [
        json!({ "events": ["gate"], "channels": ["a"] }),
        json!({ "match": { "kinds": ["contract"] }, "channels": ["a"] }),
    ];
    for route in routes {
        let world = World::new(&["a"], &[route]);
        assert_eq!(problem(&world, &[monitor("docs", 5)]), None);
    }
}

#[test]
fn some_monitor_needs_a_working_channel_for_its_outages() {
    let routes = [
        json!({ "match": { "labels": { "team": "docs" } }, "channels": ["a"] }),
        json!({ "match": { "monitors": ["shop"] }, "channels": ["b"] }),
        json!({ "match": { "kinds": ["slo"] }, "channels": ["c"] }),
        json!({ "match": { "monitors": ["other"] }, "channels": [] }),
    ];
    let mut world = World::new(&["a", "b", "c"], &routes);
    let [docs, shop, other] = ["docs", "shop", "other"].map(|name| monitor(name, 5));
    let both = [docs.clone(), other.clone()];
    assert_eq!(problem(&world, &both), None);
    assert_eq!(problem(&world, &[other]), Some(Unready::NoRoute));

    assert_eq!(problem(&world, &[monitor("unmatched", 5)]), None);

    world.replies.insert("a", unavailable());
    world.open(CRITICAL, &["docs"]);
    assert_eq!(problem(&world, &both), Some(Unready::NoChannel));
    assert_eq!(problem(&world, &[docs, shop]), None);
    world.replies.clear();
    world.run(60);
    assert_eq!(problem(&world, &both), None);
}

#[test]
fn the_heartbeat_outlasts_a_reconnection_and_resumes_at_once() {
    let (mut gate, blind) = (HeartbeatGate::default(), Some(Unready::NoAgents));
    let steps = [
        (0, blind, blind),
        (1, None, None),
        (2, blind, None),
        (65, blind, None),
        (66, None, None),
        (70, blind, None),
        (135, blind, None),
        (145, blind, blind),
        (150, None, None),
    ];
    for (second, problem, withheld) in steps {
        assert_eq!(gate.update(problem, second * 1000), withheld, "{second}");
    }
}
