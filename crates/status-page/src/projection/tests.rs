//! Drives the core with the real incident engine.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::incidents::{IncidentEvidence, IncidentKind, IncidentSeverity};
use incident::{Author, Engine, Manual, MonitorInfo, Note, VerdictChange};
use model::verdict::Verdict::{self, AuthWalled, Degraded, Outage, Regional, Unknown, Up};
use record::{Annotations, Context, Gaps, Log, Timeline, failing_periods};
use resource::{ComponentSpec, StatusPageSpec};
use verdict::{Evidence, Transition};

use super::*;
use crate::fingerprint::fingerprint;
use crate::{Page, State, UpdateKind};

const START: Ms = 20_000 * DAY;
const TTL: Ms = 30_000;

/// A page with the components A and B, whose monitors are `a` and `b`.
struct World {
    spec: StatusPageSpec,
    members: Members,
    logs: BTreeMap<String, Log>,
    annotations: Annotations,
    /// Whether a replica evaluates the monitors, and when none did.
    shard: Gaps,
    gaps: Gaps,
    engine: Engine,
    now: Ms,
}

fn info() -> MonitorInfo {
    MonitorInfo {
        hosting: "example.com".to_owned(),
        ..MonitorInfo::default()
    }
}

fn note(text: &str) -> Option<Note> {
    Some(Note {
        text: text.to_owned(),
        is_public: true,
    })
}

/// `detail` is both the reason and the rule.
fn transition(at: Ms, verdict: Verdict, detail: &str) -> Transition {
    Transition {
        at,
        since: at,
        previous: Unknown,
        verdict,
        scope: None,
        reason: Some(detail.to_owned()),
        flags: Vec::new(),
        why: String::new(),
        page: false,
        evidence: Evidence {
            rule: detail.to_owned(),
            ttl_ms: TTL,
            ..Evidence::default()
        },
        place: None,
    }
}

fn change(monitor: &str, transition: &Transition) -> VerdictChange {
    let (at, verdict, reason) = (transition.at, transition.verdict, transition.reason.clone());
    VerdictChange {
        monitor: info(),
        at,
        since: at,
        verdict,
        scope: None,
        reason,
        page: false,
        is_hosting_failing: false,
        evidence: IncidentEvidence {
            monitor: monitor.to_owned(),
            at: Time::from_unix_ms(at),
            verdict: verdict.into(),
            why: String::new(),
            independent: 2,
            independent_failing: 2,
            independent_ok: 0,
            witnesses: Vec::new(),
        },
    }
}

impl World {
    /// Returns a page whose monitors have been up for 10 minutes.
    fn new() -> Self {
        let component =
            |name: &str| ComponentSpec::new(name.to_uppercase(), vec![name.parse().unwrap()]);
        let mut world = Self {
            spec: StatusPageSpec::new("Status", vec![component("a"), component("b")]),
            members: Members::default(),
            logs: BTreeMap::new(),
            annotations: Annotations::default(),
            shard: Gaps::default(),
            gaps: Gaps::default(),
            engine: Engine::default(),
            now: START,
        };
        world.gaps.handle_tick(None, START);
        world.set("a", Up, "").set("b", Up, "").wait(10);
        world
    }

    fn wait(&mut self, minutes: Ms) -> &mut Self {
        self.members.handle_spec(&self.spec, self.now, self.now);
        for _ in 0..minutes * 12 {
            self.now += 5000;
            self.gaps.handle_tick(Some(self.now), self.now);
            self.engine.handle_timeout(self.now);
        }
        self
    }

    fn set(&mut self, monitor: &str, verdict: Verdict, detail: &str) -> &mut Self {
        let transition = transition(self.now, verdict, detail);
        self.log(monitor).handle_transition(&transition);
        let [availability, _] = change(monitor, &transition).observations();
        self.engine.handle(availability.into(), self.now);
        self
    }

    fn log(&mut self, monitor: &str) -> &mut Log {
        self.logs.entry(monitor.to_owned()).or_default()
    }

    fn timelines(&self) -> Timelines {
        let context = Context {
            gaps: &[&self.gaps, &self.shard],
            annotations: &self.annotations,
            verdict: Some((Up, 0)),
            access: None,
            now: self.now,
        };
        let logs = self.logs.iter();
        logs.map(|(name, log)| (name.clone(), Timeline::new(log, context)))
            .collect()
    }

    fn view<T>(&self, read: impl FnOnce(View<'_>) -> T) -> T {
        read(View {
            spec: &self.spec,
            members: &self.members,
            timelines: &self.timelines(),
            now: self.now,
        })
    }

    /// Returns the last day of component A.
    fn today(&self) -> crate::Day {
        self.view(|view| view.days(&self.spec.components[0]))
            .pop()
            .unwrap()
    }

    fn page(&self) -> Page {
        let records = self.engine.records();
        let internal: Vec<_> = records.map(|record| record.render(|_| true)).collect();
        self.view(|view| view.page("main", Some(&internal)))
    }

    /// Returns the titles in the feed.
    fn feed(&self) -> Vec<String> {
        let feed = crate::feed(&self.page()).unwrap();
        let feed = roxmltree::Document::parse(&feed).unwrap();
        let titles = feed.descendants().filter(|it| it.has_tag_name("title"));
        titles.skip(1).map(|it| it.text().unwrap().into()).collect()
    }

    /// Returns the minutes of uptime and of outage of component A.
    fn minutes(&self) -> (i64, i64) {
        let today = self.today();
        let served = today.operational + today.degraded + today.partial_outage;
        (served.as_mins(), today.outage.as_mins())
    }
}

#[test]
fn only_a_successful_probe_resolves_an_outage() {
    let table = [
        (Up, "", "Resolved: Outage affecting A", State::Operational),
        (
            Degraded,
            "latency",
            "Resolved: Outage affecting A",
            State::Degraded,
        ),
        (
            Regional,
            "",
            "Partial outage affecting A",
            State::PartialOutage,
        ),
        (AuthWalled, "forbidden", "Outage affecting A", State::Outage),
        (
            Verdict::RateLimited,
            "",
            "Outage affecting A",
            State::Outage,
        ),
        (
            Verdict::Maintenance,
            "",
            "Outage affecting A",
            State::Outage,
        ),
        (
            Unknown,
            "witnesses_silent",
            "Outage affecting A",
            State::Outage,
        ),
        (
            Unknown,
            "paused",
            "Closed: Outage affecting A",
            State::NoData,
        ),
    ];
    for (verdict, reason, title, state) in table {
        let mut world = World::new();
        world.set("a", Outage, "").wait(2);
        let id = world.page().incidents[0].id.clone();
        // This is how release 0.2.0 derives the identifier.
        let opened_at = Time::from_unix_ms(START + 10 * MINUTE);
        assert_eq!(id, fingerprint(format!("1 {opened_at}").as_bytes()));
        world.set("a", verdict, reason).wait(3);
        assert_eq!(world.feed(), [title], "{verdict} {reason}");
        assert_eq!(world.page().state(), state, "{verdict} {reason}");
        assert_eq!(world.page().incidents[0].id, id);
    }
}

#[test]
fn a_person_closes_only_an_outage_that_no_probe_shows() {
    let mut world = World::new();
    world.set("a", Outage, "").wait(1);
    world
        .engine
        .resolve(1, None, Author::unrestricted("ops"), None, world.now)
        .unwrap();
    assert_eq!(world.wait(1).feed(), ["Outage affecting A"]);
    world.set("a", AuthWalled, "forbidden");
    assert_eq!(world.feed(), ["Closed: Outage affecting A"]);
    assert_eq!(
        world.set("a", Up, "").feed(),
        ["Resolved: Outage affecting A"]
    );
}

#[test]
fn outages_within_a_long_degradation_have_their_own_times() {
    let mut world = World::new();
    world.set("a", Degraded, "latency").wait(20);
    assert!(world.feed().is_empty());
    for pause in [1, 60, 0] {
        world.set("a", Outage, "").wait(2);
        world.set("a", Degraded, "latency").wait(pause);
    }
    let incidents = world.page().incidents;
    let periods = incidents.iter().map(|it| (it.started, it.resolved));
    let at = |minutes| time(START + minutes * MINUTE);
    let expected = [
        (at(95), Some(at(97))),
        (at(33), Some(at(35))),
        (at(30), Some(at(32))),
    ];
    assert_eq!(periods.collect::<Vec<_>>(), expected);
    assert_ne!(incidents[0].id, incidents[1].id);
}

#[test]
fn a_shared_outage_names_the_components_that_are_still_down() {
    let mut world = World::new();
    world.set("a", Outage, "").set("b", Outage, "").wait(1);
    assert_eq!(world.feed(), ["Outage affecting A and B"]);
    assert_eq!(
        world.set("a", Up, "").wait(1).feed(),
        ["Outage affecting B"]
    );
    assert_eq!(world.page().components[0].state, State::Operational);
    world.set("b", Unknown, "paused");
    assert_eq!(world.feed(), ["Closed: Outage affecting A and B"]);
}

#[test]
fn a_public_note_publishes_an_incident_with_its_severity() {
    let table = [
        (IncidentSeverity::Critical, false, State::Outage),
        (IncidentSeverity::Warning, false, State::Degraded),
        (IncidentSeverity::Critical, true, State::Operational),
    ];
    for (severity, is_drill, state) in table {
        let mut world = World::new();
        let manual = Manual {
            title: "private".to_owned(),
            kind: IncidentKind::Manual,
            severity,
            is_drill,
            monitors: [("a".to_owned(), info())].into(),
            deploy: None,
            note: None,
        };
        let id = world.engine.open_manual(manual, "ops", world.now).unwrap();
        assert_eq!(world.page().state(), State::Operational);
        let now = world.now;
        world
            .engine
            .add_note(id, note("Hi"), Author::unrestricted("ops"), now)
            .unwrap();
        let page = world.wait(1).page();
        assert_eq!((page.state(), page.components[0].state), (state, state));
        assert_eq!(page.components[1].state, State::Operational);
        let now = world.now;
        world
            .engine
            .resolve(id, note("Bye"), Author::unrestricted("ops"), None, now)
            .unwrap();
        assert_eq!(world.page().state(), State::Operational);
        if !is_drill {
            assert_eq!(world.feed(), ["Resolved: Incident affecting A"]);
            let last = world.page().incidents[0].updates.pop().unwrap();
            assert_eq!(last.kind, UpdateKind::Resolved);
        }
    }
}

#[test]
fn internal_matters_are_not_public() {
    for detail in ["5b", "5c", "mixed_rollout"] {
        let mut world = World::new();
        let page = world.set("a", Degraded, detail).wait(30).page();
        assert_eq!(
            (page.state(), page.incidents.len()),
            (State::Operational, 0)
        );
        let today = world.today();
        assert_eq!(today.state(), State::Operational);
    }
}

#[test]
fn time_without_evidence_is_not_uptime() {
    let mut world = World::new();
    world.now += 5 * MINUTE;
    world.gaps.handle_tick(Some(START), world.now);
    assert_eq!(world.page().state(), State::NoData);
    assert_eq!(world.wait(3).page().state(), State::Operational);
    assert_eq!(world.minutes(), (12, 0));

    let now = world.now;
    world.shard.handle_evaluation(false, now);
    assert_eq!(world.wait(4).page().state(), State::NoData);
    assert!(world.shard.handle_evaluation(true, now + 4 * MINUTE));
    assert_eq!(world.wait(2).minutes(), (14, 0));

    // The agents fell silent two lifetimes of a vote ago.
    world.set("a", Unknown, "witnesses_silent").wait(5);
    assert_eq!(world.minutes(), (13, 0));

    // A second monitor adds its own time, but does not vouch for the first one's present state.
    world.spec.components[0].monitors.push("b".parse().unwrap());
    assert!(world.wait(5).minutes().0 >= 18);
    assert_eq!(world.page().components[0].state, State::NoData);
}

#[test]
fn a_closed_outage_stays_closed_when_the_snooze_ends() {
    let mut world = World::new();
    world.set("a", Outage, "").wait(1);
    world.set("a", AuthWalled, "forbidden").wait(1);
    world
        .engine
        .resolve(1, None, Author::unrestricted("ops"), None, world.now)
        .unwrap();
    assert_eq!(world.wait(10).feed(), ["Closed: Outage affecting A"]);
}

#[test]
fn agents_that_are_not_blocked_decide_about_users() {
    for (independent_ok, state) in [(3, State::Operational), (0, State::NoData)] {
        let mut world = World::new();
        let mut blocked = transition(world.now, Regional, "waf_challenge");
        blocked.evidence.independent_ok = independent_ok;
        world.log("a").handle_transition(&blocked);
        assert_eq!(world.wait(2).page().components[0].state, state);
        assert!(world.feed().is_empty());
    }
}

#[test]
fn an_outage_in_a_gap_is_published_as_a_past_one() {
    let mut world = World::new();
    let from = world.now + MINUTE;
    world.now += 5 * MINUTE;
    let mut late = transition(world.wait(1).now, Up, "past_outage");
    (late.since, late.evidence.span_ms) = (from + 3 * MINUTE, 2 * MINUTE);
    late.evidence.failing.push(verdict::transition::Said {
        agent: "eu-a".to_owned(),
        region: "eu".to_owned(),
        provider: "a".to_owned(),
        step: None,
        reason: None,
        began: from + 2 * MINUTE,
        in_a_row: 3,
    });
    world.log("a").handle_transition(&late);
    assert_eq!(world.minutes(), (10, 3));
    let change = VerdictChange {
        since: from,
        ..change("a", &late)
    };
    world
        .engine
        .record_past_outage(change, late.since, late.at + 1);
    assert_eq!(world.feed(), ["Resolved: Outage affecting A"]);
    let page = world.page();
    assert_eq!(page.state(), State::Operational);
    let outage = &page.incidents[0];
    assert_eq!(
        (outage.started, outage.resolved),
        (time(from), Some(time(late.since)))
    );
    assert_eq!(world.wait(2).page().incidents, page.incidents);
}

#[test]
fn late_successes_make_the_latest_outage_a_partial_one() {
    for minutes_later in [0, 20] {
        let mut world = World::new();
        world.set("a", Outage, "").wait(2).set("a", Up, "").wait(10);
        world.set("a", Outage, "").wait(3);
        if minutes_later > 0 {
            world.set("a", Up, "").wait(minutes_later);
        }
        assert_eq!(world.minutes().1, 5);

        let mut correction = transition(world.now, Up, "");
        correction.evidence.explanations.reached_by = vec!["eu-a".to_owned()];
        world.log("a").handle_transition(&correction);

        let today = world.today();
        assert_eq!(
            [today.outage, today.partial_outage].map(|time| time.as_mins()),
            [2, 3]
        );
    }
}

#[test]
fn a_component_keeps_its_history_when_its_monitor_is_replaced() {
    for name in ["a", "renamed"] {
        let mut world = World::new();
        world.set("a", Outage, "").wait(5);
        let now = world.now;
        world.log("a").handle_deletion(now);
        world.spec.components[0].monitors = vec![name.parse().unwrap()];
        world.wait(1).set(name, Up, "").wait(2);
        let stored = serde_json::to_string(&(&world.logs, &world.members)).unwrap();
        (world.logs, world.members) = serde_json::from_str(&stored).unwrap();
        assert_eq!(world.minutes(), (12, 5), "{name}");
        assert_eq!(world.feed(), ["Closed: Outage affecting A"], "{name}");
    }
}

#[test]
fn an_outage_from_before_the_log_keeps_its_identifier() {
    let mut world = World::new();
    world.set("a", Outage, "").wait(2).set("a", Up, "").wait(2);
    let before = world.page().incidents;
    world.logs.remove("a");
    assert_eq!(world.set("a", Up, "").page().incidents, before);
}

#[test]
fn region_shows_only_confirmed_failures() {
    use model::RegionState;
    let table = [
        (State::Operational, RegionState::Failing, State::Operational),
        (
            State::Operational,
            RegionState::Degraded,
            State::Operational,
        ),
        (State::Operational, RegionState::Unknown, State::NoData),
        (State::PartialOutage, RegionState::Failing, State::Outage),
        (State::PartialOutage, RegionState::Ok, State::Operational),
        (State::Maintenance, RegionState::Failing, State::Maintenance),
        (State::NoData, RegionState::Ok, State::NoData),
    ];
    for (monitor, region, expected) in table {
        assert_eq!(region_state(monitor, region), expected, "{region:?}");
    }
}

#[test]
fn a_served_region_never_shares_the_outage_of_another() {
    use model::{CheckId, Outcome};
    for (monitor, check, expected) in [
        (
            State::PartialOutage,
            CheckId::NetCertExpiry,
            State::Operational,
        ),
        (
            State::Degraded,
            CheckId::ContractBaseline,
            State::Operational,
        ),
        (State::PartialOutage, CheckId::NetTls, State::Degraded),
        (State::Operational, CheckId::NetTls, State::Operational),
        (State::Outage, CheckId::NetCertExpiry, State::Outage),
    ] {
        let checks = vec![check];
        let outcomes = [Outcome::Ok, Outcome::Degraded { checks }];
        assert_eq!(served_region_state(monitor, &outcomes), expected, "{check}");
    }
}

#[test]
fn a_harmful_path_is_public_and_missing_votes_are_no_data() {
    for (verdict, detail, state, taken_back) in [
        (Degraded, "5d", State::Degraded, 0),
        (Unknown, "agents_blocked", State::NoData, TTL),
        (Unknown, "2f", State::NoData, TTL),
    ] {
        let mut world = World::new();
        let timelines = world.set("a", verdict, detail).timelines();
        let entry = timelines["a"].announcements(None).pop().unwrap();
        assert_eq!(entry.at - entry.from, taken_back, "{detail}");
        assert_eq!(world.wait(5).page().components[0].state, state, "{detail}");
    }
}

#[test]
fn a_false_alarm_is_neither_downtime_nor_uptime_and_covers_only_its_own_failures() {
    let mut world = World::new();
    world.set("a", Outage, "").wait(5).set("a", Up, "").wait(60);
    let incident = world.engine.record(1).unwrap().render(|_| true);
    world.set("a", Outage, "").wait(3);
    let (uptime, downtime) = world.minutes();
    world.annotations.false_alarms = failing_periods(&incident).into_values().collect();
    assert_eq!((downtime, world.minutes()), (8, (uptime, 3)));
    let page = world.view(|view| view.page("main", Some(&[])));
    assert_eq!(
        (page.incidents.len(), page.components[0].state),
        (1, State::Outage)
    );
}

#[test]
fn an_incident_lasts_as_long_as_in_alerts() {
    for seconds in [1, 59, 60, 327, 3599, 3600, 3661, 90_061] {
        let end = jiff::Timestamp::from_second(seconds).unwrap();
        let shown = crate::wording::elapsed(time(900), end);
        assert_eq!(shown, model::long_duration(seconds));
    }
}

#[test]
fn a_recovery_during_maintenance_resolves_the_public_incident() {
    let mut world = World::new();
    world
        .set("a", Outage, "")
        .wait(2)
        .set("a", Verdict::Maintenance, "")
        .wait(2);
    world.set("a", Verdict::Maintenance, "recovered").wait(30);
    assert_eq!(world.feed(), ["Resolved: Outage affecting A"]);
    let page = world.page();
    assert_eq!(
        (page.state(), page.incidents[0].resolved),
        (State::Maintenance, Some(time(START + 14 * MINUTE)))
    );
}

#[test]
fn an_outage_that_overruns_its_maintenance_begins_at_the_end_of_it() {
    let mut world = World::new();
    let mut overrun = transition(
        world.set("a", Verdict::Maintenance, "").wait(30).now,
        Outage,
        "",
    );
    overrun.since -= 25 * MINUTE;
    world.log("a").handle_transition(&overrun);
    assert_eq!(world.wait(40).minutes().1, 40);
    assert_eq!(world.page().incidents[0].started, time(overrun.at));
}
