//! Monitors without a live agent, from the scan to the dispatch.

use std::collections::BTreeMap;
use std::sync::Arc;

use incident::{Engine, MINUTE, MonitorInfo, Ms, Observation};
use resource::{Resource, ResourceSet};
use serde_json::{from_value, json};

use crate::internal::{AgentState, Findings, Pager};

const START: Ms = 1_800_000_000_000;

/// Returns the channels that are paged if `docs` has no live agent. The mesh has one agent for each
/// of `votes`.
fn paged(votes: &[bool]) -> Vec<String> {
    let mut resources = ResourceSet::default();
    for team in ["docs", "shop"] {
        let spec = json!({ "type": "pagerduty", "routing_key": team.repeat(8) });
        let channel = Resource::new(team, from_value(spec).unwrap(), START);
        resources.channels.insert(team.into(), channel.into());
        let matcher = json!({ "labels": { "team": team }, "kinds": ["availability"], "min_severity": "critical" });
        let spec = json!({ "match": matcher, "channels": [team] });
        let route = Resource::new(team, from_value(spec).unwrap(), START);
        resources.routes.insert(team.into(), route.into());
    }
    let agents = votes.iter().map(|is_voting| AgentState {
        name: "us",
        location: ("us", "a"),
        fault: (None, None),
        is_connected: true,
        is_voting: *is_voting,
    });
    let (mut findings, mut engine) = (Findings::default(), Engine::default());
    findings.add_agents(&Vec::from_iter(agents), true, START);
    findings.add_unwatched(["docs"].into_iter(), START);
    for (subject, signal) in findings.signals {
        let mut seen = Observation::new(subject, signal, START);
        seen.monitor = seen.subject.monitor().map(|name| MonitorInfo {
            labels: BTreeMap::from([("team".into(), name.into())]),
            ..MonitorInfo::default()
        });
        engine.handle_observation(seen, START);
    }
    let (resources, now) = (Arc::new(resources), START + 5 * MINUTE);
    engine.handle_timeout(now);
    let mut pager = Pager::new(Arc::clone(&resources), None);
    let incidents = engine
        .records()
        .map(|it| (it.header.id, Some(it.render(|_| true).into())));
    pager.handle_incidents(incidents, Some(&resources), now);
    let dispatches = pager.outbox.poll_dispatch(u64::MAX, now).into_iter();
    dispatches.map(|it| it.channel.name.clone()).collect()
}

#[test]
fn a_monitor_without_a_live_agent_pages_its_own_team_once() {
    assert_eq!(paged(&[true]), ["docs"]);
    assert_eq!(paged(&[]), ["docs"], "every agent is revoked");
    assert_eq!(paged(&[false]), ["docs", "shop"], "the mesh is down");
}
