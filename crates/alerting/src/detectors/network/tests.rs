use std::task::{Context, Poll, Waker};

use api_types::incidents::{Incident, IncidentDeploy};
use api_types::is_closed_without_recovery;
use assessment::{Credential, access};
use incident::{Engine, Known, MINUTE, MonitorInfo, Ms};
use verdict::transition::Said;
use verdict::{Evidence, Transition};

use super::Symptom::{Loss, SlowNetwork};
use super::*;
use crate::tests::START;
use crate::{Diagnosis, Findings, MonitorState, Tracker};

/// Three monitors, and agents that are named after their regions.
struct Fleet {
    now: Ms,
    verdict: Verdict,
}

type Answer<T> = Result<Option<T>, ()>;

impl Facts<()> for Fleet {
    fn now(&self) -> Ms {
        self.now
    }
    fn state(&self, name: &str) -> Option<MonitorState> {
        ["a", "b", "c"].contains(&name).then_some(MonitorState {
            generation: 0,
            is_paused: false,
            verdict: self.verdict,
        })
    }
    fn has_slo(&self, _: &str) -> bool {
        false
    }
    fn location(&self, agent: &str) -> Option<(String, String)> {
        Some((agent.into(), agent.into()))
    }
    fn monitor_count(&self, _: &str) -> Option<usize> {
        Some(3)
    }
    async fn monitor_info(&self, _: &str) -> Answer<MonitorInfo> {
        Ok(Some(MonitorInfo::default()))
    }
    async fn latest_deploy(&self, _: &str, _: Ms) -> Answer<IncidentDeploy> {
        Ok(None)
    }
    async fn obstacles(&self, _: &str) -> Answer<String> {
        Ok(None)
    }
    async fn latest_transition(&self, _: &str) -> Answer<Transition> {
        Ok(None)
    }
    async fn diagnose(&self, _: &str, transition: &Transition, _: Known) -> Answer<Diagnosis> {
        Ok(Some(Diagnosis {
            monitor: MonitorInfo::default(),
            access: access(transition, &[], Credential::Absent, false),
            cause: None,
            issuer: None,
            era: None,
            failed_addresses: Vec::new(),
            address_change: None,
            interval: 60_000,
        }))
    }
}

struct World {
    tracker: Tracker,
    fleet: Fleet,
    states: BTreeMap<String, NetworkState>,
}

fn run(future: impl Future<Output = Result<(), ()>>) {
    assert_eq!(
        std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())),
        Poll::Ready(Ok(()))
    );
}

impl World {
    fn new() -> Self {
        Self {
            tracker: Tracker::default(),
            fleet: Fleet {
                now: START,
                verdict: Verdict::Up,
            },
            states: BTreeMap::new(),
        }
    }

    fn list(&mut self, monitor: &str) -> &mut FindingList {
        let state = self.states.entry(monitor.into()).or_default();
        state.hosting = monitor.into();
        &mut state.findings
    }

    fn find(&mut self, monitor: &str, symptom: Symptom, region: &str) {
        self.list(monitor).open.push(Finding {
            symptom,
            since: START - 5 * MINUTE,
            eased_at: None,
            place: format!("region:{region}"),
            scope: Some(format!("region:{region}")),
            agents: vec![region.into()],
            unaffected: vec!["sa".into()],
            independent: [2, 1, 1],
            is_harmful: false,
            addresses: Vec::new(),
            error: None,
            is_critical: false,
            current_ms: None,
            usual_ms: None,
            affected_share: None,
            summary: "Figures".into(),
        });
        self.wait(2000);
    }

    /// Gives the monitor `a` a verdict about one region.
    fn judge(&mut self, verdict: Verdict, rule: &str, reason: &str, region: &str) {
        let at = self.fleet.now;
        let vote = Said {
            agent: region.into(),
            region: region.into(),
            provider: region.into(),
            step: None,
            reason: reason.parse().ok(),
            began: at,
            in_a_row: 3,
        };
        let transition = Transition {
            at,
            since: at,
            previous: std::mem::replace(&mut self.fleet.verdict, verdict),
            verdict,
            scope: Some(format!("region:{region}")),
            reason: Some(reason.into()),
            flags: Vec::new(),
            why: String::new(),
            page: false,
            evidence: Evidence {
                rule: rule.into(),
                failing: vec![vote],
                ok: vec!["sa".into()],
                independent_ok: 1,
                ..Evidence::default()
            },
            place: None,
        };
        run(self
            .tracker
            .handle_transition(&self.fleet, "a", &transition));
    }

    fn wait(&mut self, duration: Ms) {
        for _ in 0..duration / 2000 {
            self.fleet.now += 2000;
            let mut findings = Findings::default();
            findings.inputs.network = self.states.clone();
            run(self.tracker.handle_scan(&self.fleet, findings));
            self.tracker.handle_timeout(0, self.fleet.now);
        }
    }

    fn incidents(&self) -> Vec<Incident> {
        self.tracker
            .engine
            .records()
            .map(|it| it.render(|name| name.len() == 1))
            .collect()
    }

    fn open(&self) -> Vec<String> {
        self.incidents()
            .into_iter()
            .filter(|it| !it.is_resolved())
            .map(|it| it.title)
            .collect()
    }
}

#[test]
fn each_finding_has_a_warning_that_ends_on_its_own() {
    let mut world = World::new();
    world.judge(Verdict::Degraded, "5c", "latency", "eu");
    world.find("a", SlowNetwork, "eu");
    world.find("a", Loss, "eu");
    world.judge(Verdict::Regional, "4", "tcp_timeout", "ap");
    assert_eq!(
        world.open(),
        [
            "a is slow from eu",
            "a is losing packets from eu",
            "a is failing from ap"
        ]
    );
    assert_eq!(
        world.incidents()[0].since,
        Time::from_unix_ms(START - 5 * MINUTE)
    );
    assert_eq!(world.incidents()[0].monitors, ["a"]);

    *world.list("a") = FindingList {
        recovered: vec![Loss],
        ..FindingList::default()
    };
    world.wait(2 * MINUTE);
    assert_eq!(world.open(), ["a is failing from ap"]);
    assert_eq!(
        [0, 1].map(|it| is_closed_without_recovery(&world.incidents()[it])),
        [true, false]
    );
}

#[test]
fn a_restart_or_a_missing_list_changes_no_warning() {
    let mut world = World::new();
    world.find("a", SlowNetwork, "eu");
    let (before, states) = (world.incidents(), std::mem::take(&mut world.states));
    let record = world.tracker.engine.record(1).unwrap().clone();
    world.tracker = Tracker::default();
    world.tracker.engine = Engine::new(1);
    world.tracker.engine.restore(record);
    world.wait(5 * MINUTE);
    world.states = states;
    world.wait(5 * MINUTE);
    assert_eq!(world.incidents(), before);
}

#[test]
fn a_warning_of_an_older_release_stands_for_its_finding() {
    let mut world = World::new();
    // Only a verdict of another rule still opens such a warning.
    world.judge(Verdict::Degraded, "5", "latency", "eu");
    world.find("a", SlowNetwork, "eu");
    world.judge(Verdict::Degraded, "5d", "latency", "eu");
    world.wait(2 * MINUTE);
    assert_eq!(world.open(), ["a is slow from eu"]);
    world.list("a").open.clear();
    world.judge(Verdict::Up, "6", "new_baseline", "eu");
    world.wait(2 * MINUTE);
    assert!(matches!(&world.incidents()[..], [only] if is_closed_without_recovery(only)));
}

#[test]
fn loss_explains_only_passing_timeouts_at_its_place() {
    for (verdict, reason, region, expected) in [
        (Verdict::Degraded, "tcp_timeout", "eu", [1, 1]),
        (Verdict::Regional, "tcp_timeout", "eu", [1, 2]),
        (Verdict::Regional, "tcp_timeout", "us", [2, 2]),
        (Verdict::Degraded, "server_5xx", "eu", [2, 2]),
        (Verdict::Outage, "tcp_timeout", "eu", [2, 2]),
    ] {
        let mut world = World::new();
        world.find("a", Loss, "eu");
        world.judge(verdict, "3", reason, region);
        let at_once = world.open().len();
        world.wait(5 * MINUTE);
        assert_eq!(
            [at_once, world.open().len()],
            expected,
            "{verdict} {reason} {region}"
        );
    }
}

#[test]
fn maintenance_mutes_a_warning_until_it_ends() {
    let mut world = World::new();
    world.find("a", Loss, "eu");
    for (verdict, is_muted) in [(Verdict::Maintenance, true), (Verdict::Degraded, false)] {
        world.fleet.verdict = verdict;
        world.wait(MINUTE);
        assert_eq!(world.incidents()[0].muted, is_muted);
    }
}

#[test]
fn a_verdict_that_blames_an_address_warns_only_if_no_finding_follows() {
    for (has_finding, title) in [
        (true, "a is failing over IPv4"),
        (false, "a is failing at some of its addresses"),
    ] {
        let mut world = World::new();
        world.judge(Verdict::Partial, "4c", "tcp_timeout", "eu");
        world.wait(2 * MINUTE);
        if has_finding {
            world.find("a", Symptom::Ipv4Broken, "eu");
        }
        world.wait(10 * MINUTE);
        assert_eq!(world.open(), [title]);
    }
}

#[test]
fn ipv4_that_claude_needs_pages_and_blames_no_region() {
    let mut world = World::new();
    world.find("a", Symptom::Ipv4Broken, "eu");
    world.list("a").open[0].is_critical = true;
    world.wait(2000);
    let [incident] = &world.incidents()[..] else {
        panic!("expected one incident")
    };
    assert_eq!(incident.severity, IncidentSeverity::Critical);
    assert!(incident.raised_at > incident.opened_at && incident.regions.is_empty());
}

#[test]
fn a_monitor_that_joins_as_the_lead_recovers_supplies_the_evidence() {
    let mut world = World::new();
    world.find("c", Loss, "eu");

    world.list("c").open.clear();
    world.list("c").recovered.push(Loss);
    world.find("a", Loss, "eu");

    let incident = world.tracker.engine.record(1).unwrap().render(|_| true);
    assert_eq!(incident.evidence.unwrap().monitor, "a");
}
