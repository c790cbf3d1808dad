//! The faults of five agents, in virtual time.

use std::task::{Context, Poll, Waker};

use api_types::HostFault;
use api_types::incidents::{Incident, IncidentKind};
use incident::Observation;
use resource::ResourceSet;

use super::*;
use crate::tests::{Monitors, START};
use crate::{Sight, Tracker, warning};

const AGENTS: [&str; 5] = ["ap-vultr", "eu-aws", "eu-hetzner", "us-aws", "us-vultr"];

struct World {
    tracker: Tracker,
    agents: Vec<AgentState>,
    paths: Vec<PeerPath>,
    has_disk_failed: BTreeMap<String, bool>,
    proxy_faults: BTreeMap<String, Option<String>>,
    dns_times: BTreeMap<String, Ms>,
    hosts: Hosts,
    now: Ms,
}

impl World {
    fn new() -> Self {
        let agents = AGENTS.map(|name| AgentState {
            name: name.into(),
            region: name[..2].into(),
            provider: name[3..].into(),
            fault: (None, None),
            is_connected: true,
            is_voting: true,
            is_dns_failing: Some(false),
        });
        let pairs = AGENTS
            .into_iter()
            .flat_map(|from| AGENTS.map(|to| (from, to)));
        let paths = pairs.filter(|it| it.0 != it.1).map(|(from, to)| PeerPath {
            agent: from.into(),
            peer: to.into(),
            is_connected: true,
            pings: 60,
            lost: 0,
        });
        Self {
            tracker: Tracker::default(),
            agents: agents.into(),
            paths: paths.collect(),
            has_disk_failed: BTreeMap::new(),
            proxy_faults: BTreeMap::new(),
            dns_times: BTreeMap::new(),
            hosts: Hosts::default(),
            now: START,
        }
    }

    fn set_silent(&mut self, place: &str, is_silent: bool) {
        for it in self.agents.iter_mut().filter(|it| it.name.contains(place)) {
            it.fault = (is_silent.then_some(Fault::Silent), Some(self.now));
            (it.is_connected, it.is_voting) = (!is_silent, !is_silent);
        }
    }

    /// Lets an agent report that it has these faults and no others.
    fn set_faults(&mut self, agent: &str, faults: &[HostFault]) {
        let known = HostFault::ALL
            .iter()
            .map(|fault| (*fault, faults.contains(fault)));
        self.hosts.faults.insert(agent.into(), known.collect());
    }

    fn kill(&mut self, place: &str) {
        self.set_silent(place, true);
        for it in &mut self.paths {
            it.is_connected &= !it.peer.contains(place);
        }
    }

    fn lose(&mut self, place: &str, lost: u32) {
        for it in &mut self.paths {
            if it.agent.contains(place) != it.peer.contains(place) {
                it.lost = lost;
            }
        }
    }

    /// Returns the titles of the incidents that are open afterwards.
    fn run(&mut self, minutes: Ms) -> Vec<String> {
        for _ in 0..minutes * 6 {
            self.now += MINUTE / 6;
            let mut findings = Findings::default();
            findings.add_agents(self.agents.clone(), self.paths.clone());
            findings.has_disk_failed.clone_from(&self.has_disk_failed);
            findings.proxy_faults.clone_from(&self.proxy_faults);
            findings.dns_times.clone_from(&self.dns_times);
            findings.hosts.clone_from(&self.hosts);
            findings.sights.push(Sight {
                name: "docs".into(),
                has_live_agent: !findings.is_mesh_down,
                has_reporting_agent: self.agents.iter().any(|agent| agent.is_connected),
                overdue: None,
                unserved_since: None,
                has_lost_route: false,
                is_loopback: false,
                was_never_allowed: false,
                was_never_supported: false,
            });
            let facts = Monitors(&["docs"], self.now);
            let polled = std::pin::pin!(self.tracker.handle_scan(&facts, findings))
                .poll(&mut Context::from_waker(Waker::noop()));
            assert_eq!(polled, Poll::Ready(Ok(())));
            self.tracker.handle_timeout(START, self.now);
        }
        let open = self
            .tracker
            .engine
            .records()
            .filter(|it| it.header.resolved_at.is_none());
        open.map(|it| it.render(|_| true).title).collect()
    }

    fn incident(&self, id: u64) -> Incident {
        self.tracker.engine.record(id).unwrap().render(|_| true)
    }
}

#[test]
fn a_provider_is_one_incident_and_another_cause_is_separate() {
    let mut world = World::new();
    world.kill("eu-aws");
    world.run(1);
    world.kill("us-aws");
    world.set_silent("eu-hetzner", true);
    assert!(world.run(3).is_empty());
    let aws = "Agents at aws (eu, us) are silent, and no peer reaches them";
    assert_eq!(
        world.run(2),
        [aws, "Agent eu-hetzner is silent, but peers still reach it"]
    );
    world.set_silent("eu-", false);
    assert_eq!(world.run(1)[0], aws);
    assert_eq!(
        world.run(2),
        ["Agent us-aws is silent, and no peer reaches it"]
    );
    world.agents.retain(|it| it.name != "us-aws");
    assert!(world.run(2).is_empty());
    assert_eq!(world.incident(1).raised_at, world.incident(1).opened_at);
    assert_eq!(world.tracker.engine.last_id(), 2);
}

#[test]
fn peers_are_mentioned_only_for_the_agents_that_they_measure() {
    for (unmeasured, mentions) in [("us-", 0), ("us-aws", 1)] {
        let mut world = World::new();
        world.paths.retain(|it| !it.peer.contains(unmeasured));
        world.kill("us-");
        assert_eq!(world.run(5), ["Agents in us are silent"]);
        let summary = world.incident(1).summary;
        assert_eq!(summary.matches("eer").count(), mentions);
        assert_eq!(
            summary.matches("No peer reaches us-vultr,").count(),
            mentions
        );
    }
}

#[test]
fn silence_of_all_agents_points_to_the_coordinator() {
    let mut world = World::new();
    let mut resources = ResourceSet::default();
    let spec = serde_json::json!({ "match": { "kinds": ["mesh"] }, "channels": ["mesh"] });
    let route = resource::Resource::new("mesh", serde_json::from_value(spec).unwrap(), START);
    resources.routes.insert("mesh".into(), route.into());
    world.tracker.handle_resources(resources.into(), START);

    world.set_silent("", true);
    assert_eq!(
        world.run(9),
        [
            "No agent reaches the coordinator",
            "docs has no live agent: none reaches the coordinator"
        ]
    );
    for id in [1, 2] {
        assert!(world.incident(id).summary.ends_with(COORDINATOR_CUT));
    }

    // Only the agent that does not return gets a warning.
    world.set_silent("eu-", false);
    world.run(1);
    world.set_silent("us-", false);
    assert_eq!(
        world.run(4),
        ["Agent ap-vultr is silent, but peers still reach it"]
    );
    assert_eq!(world.tracker.engine.last_id(), 3);
}

#[test]
fn the_page_waits_briefly_for_an_agent_that_has_returned_without_its_vote() {
    for regains_vote in [true, false] {
        let mut world = World::new();
        world.agents.truncate(1);
        world.paths.clear();
        world.set_silent("", true);
        world.run(4);

        world.agents[0].is_connected = true;
        world.agents[0].fault.0 = Some(Fault::Lag);
        assert!(world.run(1).is_empty());

        world.agents[0].is_voting = regains_vote;
        assert_eq!(world.run(1).is_empty(), regains_vote);
    }
}

#[test]
fn stored_incidents_about_single_agents_continue() {
    let mut world = World::new();
    let titles = ["eu-aws", "us-aws"].map(|name| {
        let title = format!("Agent {name} is silent");
        let signal = Signal::Failing(warning("silent", title.clone(), String::new(), START));
        let subject = Subject::new(IncidentKind::Mesh, format!("agent {name}"));
        world
            .tracker
            .engine
            .handle(Observation::new(subject, signal, START).into(), START);
        title
    });
    world.paths.clear();
    world.kill("aws");
    assert_eq!(world.run(10), titles);
    world.set_silent("aws", false);
    assert!(world.run(2).is_empty());
}

#[test]
fn lasting_loss_names_its_place_and_resolves() {
    for (place, who) in [
        ("us-", "Agents in us are"),
        ("aws", "Agents at aws (eu, us) are"),
        ("us-aws", "Agent us-aws is"),
    ] {
        let mut world = World::new();
        world.lose(place, 17);
        assert_eq!(world.run(7), [format!("{who} losing packets")]);
        assert!(world.incident(1).summary.starts_with("28% of the pings"));
        world.lose(place, 4);
        assert_eq!(world.run(5).len(), 1);
        world.lose(place, 1);
        assert!(world.run(2).is_empty());
    }
}

#[test]
fn a_burst_a_single_path_and_a_closed_port_open_nothing() {
    let mut world = World::new();
    world.lose("us-", 12);
    world.run(6);
    world.lose("us-", 0);
    world.paths[0].lost = 30;
    for it in world.paths.iter_mut().filter(|it| it.peer == "us-aws") {
        (it.is_connected, it.lost) = (false, 60);
    }
    world.run(20);
    assert_eq!(world.tracker.engine.last_id(), 0);
}

#[test]
fn a_warning_about_loss_survives_a_restart_but_not_the_end_of_peering() {
    let mut world = World::new();
    world.lose("us-", 17);
    let titles = world.run(7);
    world.tracker.agent_faults = AgentFaults::default();
    world.paths.clear();
    assert_eq!(world.run(9), titles);
    assert!(world.run(3).is_empty());
}

#[test]
fn a_dead_resolver_warns_until_names_resolve() {
    let mut world = World::new();
    world.agents[1].is_dns_failing = Some(true);
    assert!(world.run(2).is_empty());
    assert_eq!(
        world.run(2),
        ["Agent eu-aws cannot resolve names: DNS fails"]
    );
    world.agents[1].is_dns_failing = None;
    assert_eq!(world.run(5).len(), 1);
    world.agents[1].is_dns_failing = Some(false);
    assert!(world.run(2).is_empty());
}

#[test]
fn restarts_do_not_postpone_a_warning_about_silence() {
    let mut world = World::new();
    world.kill("eu-aws");
    assert!(world.run(4).is_empty());
    world.tracker.agent_faults = AgentFaults::default();
    world.kill("eu-aws");
    assert_eq!(
        world.run(3),
        ["Agent eu-aws is silent, and no peer reaches it"]
    );
}

#[test]
fn a_failed_disk_warns_until_the_agent_reports_that_it_works() {
    let mut world = World::new();
    let title = "Agent eu-aws buffers results only in memory: the disk failed";
    world.has_disk_failed.insert("eu-aws".into(), true);
    assert_eq!(world.run(1), [title]);
    // A restarted coordinator has no report yet.
    world.has_disk_failed.clear();
    assert_eq!(world.run(5), [title]);
    world.has_disk_failed.insert("eu-aws".into(), false);
    assert!(world.run(3).is_empty());
}

#[test]
fn a_slow_resolver_has_one_warning_that_states_its_time() {
    let mut world = World::new();
    let title = "Agent eu-aws has a slow DNS resolver";
    world.dns_times.insert("us-aws".into(), 900);
    world.dns_times.insert("eu-aws".into(), 3120);
    assert!(world.run(2).is_empty());
    assert_eq!(world.run(2), [title]);
    assert!(
        world
            .incident(1)
            .summary
            .contains("takes 3.1 s on agent eu-aws")
    );
    world.dns_times.insert("eu-aws".into(), 900);
    assert_eq!(world.run(5), [title]);
    world.dns_times.insert("eu-aws".into(), 120);
    assert!(world.run(2).is_empty());
    assert_eq!(world.tracker.engine.last_id(), 1);
}

#[test]
fn a_failing_proxy_warns_until_it_works() {
    let mut world = World::new();
    world
        .proxy_faults
        .insert("eu-aws".into(), Some("does not respond".into()));
    assert!(world.run(1).is_empty());
    assert_eq!(world.run(2), ["Agent eu-aws cannot probe: the proxy fails"]);
    // A restarted coordinator has no report yet.
    world.proxy_faults.clear();
    assert_eq!(world.run(5).len(), 1);
    world.proxy_faults.insert("eu-aws".into(), None);
    assert!(world.run(3).is_empty());
}

#[test]
fn each_fault_of_a_host_has_a_warning_that_outlasts_missing_evidence() {
    for (fault, title) in [
        (
            HostFault::NoIpv4,
            "Agent eu-aws has no IPv4 route to a server",
        ),
        (
            HostFault::NoIpv6,
            "Agent eu-aws has no IPv6 route to a server",
        ),
        (HostFault::Stalls, "Agent eu-aws keeps stalling"),
        (HostFault::Copied, "Agent eu-aws runs on several hosts"),
    ] {
        let mut world = World::new();
        world.set_faults("eu-aws", &[fault]);
        assert_eq!(world.run(3), [title]);

        // The coordinator has restarted.
        world.hosts = Hosts::default();
        assert_eq!(world.run(3), [title]);

        world.set_faults("eu-aws", &[]);
        assert_eq!(world.run(3), [""; 0]);
    }
}

#[test]
fn a_locked_agent_is_not_called_silent() {
    let mut world = World::new();
    world.set_faults("eu-aws", &[HostFault::Copied]);
    world.run(2);
    world.hosts.locked.insert("eu-aws".into());
    world.set_silent("eu-aws", true);
    assert_eq!(world.run(10), ["Agent eu-aws is locked"]);
    assert!(
        world
            .incident(1)
            .summary
            .contains("`parallax agents confirm eu-aws`")
    );

    world.hosts.locked.clear();
    assert_eq!(
        world.run(7),
        ["Agent eu-aws is silent, but peers still reach it"]
    );
}
