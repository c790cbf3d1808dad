//! Monitors without evidence, from the scan to the dispatch.

mod escalation;
mod expiries;
mod ignored;
mod stories;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use api_types::incidents::{IncidentDeploy, IncidentKind, TimelineEvent};
use incident::{Known, MINUTE, MonitorInfo, Ms, Observation, Signal, Subject};
use model::verdict::Verdict;
use resource::{Resource, ResourceSet};
use serde_json::{from_value, json};
use verdict::Transition;

use crate::reporting::{MAX_DETAILED_GAPS, MAX_NEW_GAPS};
use crate::{AgentState, Diagnosis, Facts, Findings, MonitorState, Pager, Sight, Tracker, warning};

pub(crate) const START: Ms = 1_800_000_000_000;

/// The monitors that exist at a time. Each has a team of its own name.
pub(crate) struct Monitors<'a>(pub(crate) &'a [&'a str], pub(crate) Ms);

type Answer<T> = Result<Option<T>, ()>;

impl Facts<()> for Monitors<'_> {
    fn now(&self) -> Ms {
        self.1
    }
    fn state(&self, name: &str) -> Option<MonitorState> {
        self.0.contains(&name).then_some(MonitorState {
            generation: 0,
            is_paused: false,
            verdict: Verdict::Unknown,
        })
    }
    fn has_slo(&self, _: &str) -> bool {
        false
    }
    fn location(&self, _: &str) -> Option<(String, String)> {
        None
    }
    fn upgrade_advice(&self, name: &str) -> Option<assessment::Upgrade> {
        (name == "outdated").then(|| assessment::Upgrade {
            agents: vec!["us".to_owned()],
            fields: vec!["widgets"],
        })
    }
    async fn monitor_info(&self, name: &str) -> Answer<MonitorInfo> {
        Ok(Some(MonitorInfo {
            labels: BTreeMap::from([("team".into(), name.into())]),
            ..MonitorInfo::default()
        }))
    }
    async fn latest_deploy(&self, _: &str, _: Ms) -> Answer<IncidentDeploy> {
        Ok(None)
    }
    async fn obstacles(&self, _: &str) -> Answer<String> {
        Ok(Some("Use --allow".into()))
    }
    async fn latest_transition(&self, _: &str) -> Answer<Transition> {
        Ok(None)
    }
    async fn diagnose(&self, _: &str, _: &Transition, _: Known) -> Answer<Diagnosis> {
        Ok(None)
    }
}

/// Scans for 5 minutes in which `monitors` have no live agent. The mesh has one agent for each of `votes`.
fn scan(tracker: &mut Tracker, monitors: &[&str], votes: &[bool], from: Ms) {
    let agents = Vec::from_iter(votes.iter().map(|is_voting| AgentState {
        name: "us".into(),
        region: "us".into(),
        provider: "a".into(),
        is_dns_failing: None,
        fault: (None, None),
        is_connected: true,
        is_voting: *is_voting,
    }));
    for now in (0..=5).map(|it| from + it * MINUTE) {
        let mut findings = Findings::default();
        findings.add_agents(agents.clone(), Vec::new());
        findings.sights.extend(monitors.iter().map(|name| Sight {
            name: (*name).into(),
            has_live_agent: false,
            has_reporting_agent: false,
            overdue: None,
            unserved_since: None,
            has_lost_route: false,
            is_loopback: false,
            was_never_allowed: false,
            was_never_supported: false,
        }));
        let facts = Monitors(monitors, now);
        let polled = std::pin::pin!(tracker.handle_scan(&facts, findings))
            .poll(&mut Context::from_waker(Waker::noop()));
        assert_eq!(polled, Poll::Ready(Ok(())));
        tracker.handle_timeout(START, now);
    }
}

/// Returns the channel of each page. Those about a monitor must name it and the fix.
fn paged(monitors: &[&str], votes: &[bool]) -> Vec<String> {
    let mut resources = ResourceSet::default();
    for team in ["agents", "docs", "mesh", "shop"] {
        let spec = json!({ "type": "pagerduty", "routing_key": team[..4].repeat(8) });
        let channel = Resource::new(team, from_value(spec).unwrap(), START);
        resources.channels.insert(team.into(), channel.into());
        let matcher = match team {
            "mesh" => json!({ "kinds": ["mesh"] }),
            _ => json!({ "labels": { "team": team }, "kinds": ["availability"] }),
        };
        let spec = json!({ "match": matcher, "channels": [team] });
        let route = Resource::new(team, from_value(spec).unwrap(), START);
        resources.routes.insert(team.into(), route.into());
    }
    let spec = json!({ "match": { "labels": { "team": "platform" } }, "channels": ["mesh"] });
    let route = Resource::new("platform", from_value(spec).unwrap(), START);
    resources.routes.insert("platform".into(), route.into());
    let (mut tracker, resources, now) =
        (Tracker::default(), Arc::new(resources), START + 5 * MINUTE);
    tracker.handle_resources(Arc::clone(&resources), START);
    scan(&mut tracker, monitors, votes, START);
    let mut pager = Pager::new(Arc::clone(&resources), None);
    let incidents = tracker
        .engine
        .records()
        .map(|it| (it.header.id, Some(it.render(|_| true).into())));
    pager.handle_incidents(incidents, Some(&resources), now);
    let dispatches = pager.outbox.poll_dispatch(u64::MAX, now);
    for it in &dispatches {
        let (name, headline, text) = (
            &it.channel.name,
            it.notification.headline(),
            it.notification.text(),
        );
        if name == "mesh" {
            assert_eq!(headline.contains("No agent is working"), votes == [false]);
        } else {
            assert!(
                headline.contains(&format!("{name} has no live agent")),
                "{headline}"
            );
            assert!(text.contains("Use --allow"), "{text}");
        }
    }
    let mut names = Vec::from_iter(dispatches.iter().map(|it| it.channel.name.clone()));
    names.sort();
    names
}

#[test]
fn a_monitor_without_a_live_agent_pages_its_own_team_once() {
    assert_eq!(paged(&["docs"], &[true]), ["docs", "mesh"]);
    assert_eq!(paged(&["docs"], &[]), ["docs", "mesh"], "all are revoked");
    assert_eq!(paged(&["agents"], &[true]), ["agents", "mesh"]);
}

#[test]
fn a_mesh_without_agents_pages_each_team_and_its_owner_once() {
    assert_eq!(paged(&["docs", "shop"], &[false]), ["docs", "mesh", "shop"]);
    assert_eq!(paged(&["docs", "platform"], &[false]), ["docs", "mesh"]);
}

#[test]
fn an_incident_about_all_agents_without_owners_ends_only_when_one_returns() {
    let mut tracker = Tracker::default();
    let signal = Signal::Failing(warning("no_agents", String::new(), String::new(), START));
    let seen = Observation::new(
        Subject::new(IncidentKind::Mesh, "all agents"),
        signal,
        START,
    );
    tracker.engine.handle(seen.into(), START);
    scan(&mut tracker, &["docs"], &[false], START);
    assert_eq!(tracker.engine.record(1).unwrap().header.resolved_at, None);
    scan(&mut tracker, &[], &[true], START + 6 * MINUTE);
    let incident = tracker.engine.record(1).unwrap().render(|_| true);
    assert!(incident.resolved_at.is_some());
    assert!(
        incident
            .timeline
            .iter()
            .all(|it| it.event != TimelineEvent::Left)
    );
}

#[test]
fn a_scan_reads_a_limited_number_of_unseen_monitors() {
    let names = Vec::from_iter((0..=MAX_NEW_GAPS).map(|it| format!("m{it}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let mut tracker = Tracker::default();
    scan(&mut tracker, &names, &[false], START);
    let first = tracker.engine.record(1).unwrap().render(|_| true);
    let detailed = first
        .members
        .iter()
        .filter(|it| it.summary.contains("--allow"));
    assert_eq!(
        (first.members.len(), detailed.count()),
        (MAX_NEW_GAPS, MAX_DETAILED_GAPS)
    );
    scan(&mut tracker, &names, &[false], START + 5 * MINUTE + 2000);
    let later = tracker.engine.record(1).unwrap().render(|_| true);
    assert_eq!(
        (later.members.len(), later.raised_at),
        (names.len(), first.raised_at)
    );
}

#[test]
fn page_about_a_monitor_with_only_outdated_agents_says_to_upgrade_them() {
    let mut tracker = Tracker::default();
    scan(&mut tracker, &["outdated"], &[true], START);

    let record = tracker.engine.records().next().unwrap();
    let text = format!("{:?}", record.render(|_| true));
    assert!(text.contains("upgrade the agent us"), "{text}");
    assert!(!text.contains("add one"), "{text}");
}

#[test]
fn a_limit_of_the_probe_pages_only_for_a_monitor_that_has_worked() {
    for (has_worked, severity) in [(false, "warning"), (true, "critical")] {
        let mut tracker = Tracker::default();
        for minute in 0..=10 {
            let mut findings = Findings::default();
            findings.sights.push(Sight {
                name: "docs".into(),
                has_live_agent: true,
                has_reporting_agent: true,
                overdue: Some(MINUTE),
                unserved_since: None,
                has_lost_route: false,
                is_loopback: false,
                was_never_allowed: false,
                // After a restart, the evaluator has no results for a while.
                was_never_supported: !has_worked && minute < 8,
            });
            let facts = Monitors(&["docs"], START + minute * MINUTE);
            let scan = std::pin::pin!(tracker.handle_scan(&facts, findings));
            let polled = scan.poll(&mut Context::from_waker(Waker::noop()));
            assert_eq!(polled, Poll::Ready(Ok(())));
        }

        let records = tracker.engine.records();
        let severities = Vec::from_iter(records.map(|record| record.header.severity.to_string()));
        assert_eq!(severities, [severity]);
    }
}

#[test]
fn a_loopback_monitor_that_no_agent_was_ever_allowed_to_reach_only_warns() {
    for (loopback_minutes, severity) in [(11, "warning"), (8, "critical"), (0, "critical")] {
        let mut tracker = Tracker::default();
        for minute in 0..=10 {
            let mut findings = Findings::default();
            // The agent stops after 7 minutes, and the coordinator then no longer sees the block.
            let is_live = minute < 7;
            findings.sights.push(Sight {
                name: "docs".into(),
                has_live_agent: is_live,
                has_reporting_agent: is_live,
                overdue: Some(MINUTE),
                unserved_since: None,
                has_lost_route: false,
                is_loopback: minute < loopback_minutes,
                was_never_allowed: is_live,
                was_never_supported: false,
            });
            let facts = Monitors(&["docs"], START + minute * MINUTE);
            let scan = std::pin::pin!(tracker.handle_scan(&facts, findings));
            assert_eq!(
                scan.poll(&mut Context::from_waker(Waker::noop())),
                Poll::Ready(Ok(()))
            );
        }

        let severities = Vec::from_iter(
            tracker
                .engine
                .records()
                .map(|record| record.header.severity.to_string()),
        );
        assert_eq!(severities, [severity]);
    }
}
