use api_types::incidents::{IncidentDeploy, IncidentKind, IncidentSeverity, TimelineEvent};

use super::*;
use crate::engine::MAX_EVENTS;
use crate::{ActionError, Condition, Details, Group, MINUTE, Manual, Note, Observation, Signal};

fn run_all(scripts: &[&str]) {
    for script in scripts {
        World::run(script);
    }
}

#[test]
fn verdicts_open_incidents_after_their_delays() {
    run_all(&[
        "a outage!; = critical",
        "a outage; = critical; 200; a outage!; pages 1",
        "a regional region:eu; = warning",
        "a partial; = warning",
        "a auth_walled; = warning",
        "a unknown too_few_to_tell; = warning",
        "a degraded; 599; =; 1; = warning",
        "a rate_limited; 59; =; 1; = warning",
        "a degraded; 300; a rate_limited; 300; = warning",
        "a degraded; 599; a up; 1; a degraded; 599; =",
        "a unknown witnesses_silent; 899; =; 1; = warning",
        "a unknown no_evidence; 800; a degraded; 599; =; 1; = warning",
        "a up; a maintenance; a unknown paused; 9999; =",
        "a degraded; 599; a maintenance; 9999; =",
        "a degraded; 599; a unknown paused; 9999; =",
    ]);
}

#[test]
fn resolves_only_after_a_clear_minute() {
    run_all(&[
        "a outage!; a up; 59; = critical; 1; = resolved",
        "a outage!; a up; 59; a outage; 9999; = critical",
        "a@h outage!; b@h outage!; a@h up; 600; = critical; b@h up; 60; = resolved",
        "a outage!; a unknown witnesses_silent; 9999; = critical",
        "a outage!; a auth_walled; 9999; = critical; a rate_limited; 9999; = critical",
        "a outage!; a up; 30; a unknown no_evidence; 9999; = critical",
        "a outage!; a maintenance; 9999; = critical; a up; 60; = resolved",
        "a outage!; a unknown paused; = resolved; 9999; = resolved",
        "a outage!; a maintenance; a unknown paused; = resolved",
    ]);
}

#[test]
fn severity_rises_at_once_and_falls_after_a_minute() {
    run_all(&[
        "a regional r; ack; 1; a regional r; = acknowledged; a outage!; = critical",
        "a outage!; a regional r; 59; = critical; 1; = resolved warning",
        "a outage!; a degraded latency; 60; = resolved; 539; = resolved; 1; = resolved warning",
        "a outage!; a degraded latency; 240; a up; 999; = resolved",
        "a outage!; a regional r; 30; a degraded; 30; = warning",
        "a outage!; a regional r; 30; a outage; 600; = critical",
        "a outage!; ack; a partial; 60; = acknowledged; a outage!; = critical",
        "a@h outage!; b@h partial; a@h up; 59; = critical; 1; = warning",
        "a outage!; ack; a maintenance; 600; a outage!; = critical",
    ]);
}

#[test]
fn later_outage_of_a_recovered_member_is_a_new_incident() {
    let script = "a@h outage!; b@h outage!; b@h up; 360; b@h outage!; = critical critical";
    let mut world = World::run(script);
    let (old, new) = (world.incident(1), world.incident(2));
    assert_eq!((&*old.title, &*new.title), ("a is down", "b is down"));
    assert_eq!(old.members[1].until, Some(Time::from_unix_ms(START)));
    assert_eq!(new.since, Time::from_unix_ms(START + 360_000));
    world.set("b@h", "up");
    world.wait(60);
    assert_eq!(world.outline(), "critical resolved");
}

#[test]
fn deferred_problem_opens_an_incident_only_if_it_continues() {
    let mut world = World::run("a unknown witnesses_silent; b unknown witnesses_silent");
    world.elapsed += 600 * MINUTE;
    for subject in world.engine.subjects() {
        world
            .engine
            .defer_opening(&subject, world.now() + 2 * MINUTE);
    }
    world.wait(119);
    assert_eq!(world.outline(), "");
    world.set("a", "up");
    world.restart();
    world.wait(1);
    assert_eq!(world.incident(1).monitors, ["b"]);
}

#[test]
fn resolving_a_problem_that_continues_is_a_snooze() {
    run_all(&[
        "a outage; resolve; 299; = resolved; 1; = critical; pages 2",
        "a outage; ack; resolve; 300; = critical",
        "a outage; snooze 7200; 7199; = resolved; 1; = critical",
        "a outage; resolve; 10; snooze 7200; resolve; 7199; = resolved; 1; = critical",
        "a outage; snooze 999999; 86400; = critical",
        // A resynchronisation repeats the last transition, and another error is no worse.
        "a outage; resolve; a outage; 9; a outage timeout; 9; a auth_walled; = resolved",
        "a outage; resolve; a regional r; 300; = resolved warning; pages 1",
        "a outage tool x; snooze 7200; 9; a outage; = critical",
        "a regional r; snooze 7200; 9; a outage; = critical",
        "a outage; resolve; a up; 9999; = resolved; pages 1",
        "a outage; snooze 7200; a up; 60; a outage; = resolved critical",
        "a outage; resolve; 290; a up; 20; = resolved; a outage; = critical",
        "a outage; resolve; a maintenance; 9999; = resolved; a outage; = critical",
        "a outage; resolve; a unknown paused; 9999; = resolved",
        "a outage; a up; 10; resolve; 10; a outage; = resolved critical",
        "a@h outage; snooze 7200; b@h outage; = resolved critical",
    ]);
    let incident = World::run("a outage; resolve").incident(1);
    let text = &incident.timeline.last().unwrap().text;
    assert!(
        text.contains("reopens at 2027-01-15 08:05:00 UTC"),
        "{text}"
    );
    let incident = World::run("a outage; resolve; 300").incident(1);
    assert_eq!((incident.reopened, incident.resolved_by), (1, None));
}

#[test]
fn maintenance_mutes_only_while_no_member_fails() {
    let mut world = World::run("a@h outage!; b@h outage!; a@h maintenance");
    assert!(!world.incident(1).muted);
    assert_eq!(world.incident(1).title, "b is down");
    world.set("b@h", "maintenance");
    assert!(world.incident(1).muted);
}

#[test]
fn resolved_incident_describes_its_worst_state() {
    let incident = World::run("a regional r; a outage!; a degraded; a up; 60").incident(1);
    assert_eq!(incident.title, "a is down");
    assert_eq!(
        incident.summary,
        "Connection refused, seen by 1 of 4 independent agents"
    );
    assert_eq!(
        incident.members[0].worst_verdict,
        Some(Verdict::Outage.into())
    );
    assert_eq!(incident.change, "no deploy in the preceding 30 minutes");
}

#[test]
fn example_has_the_documented_sentences() {
    let incident = crate::example();
    assert_eq!(incident.title, "docs is down");
    assert_eq!(
        incident.summary,
        "HTTP 5xx from the server on initialize, seen by 4 of 4 independent agents"
    );
    assert_eq!(
        incident.change,
        "deploy 1.5.0 by ci, 41 s before the first failure"
    );
}

#[test]
fn names_only_a_deploy_of_the_preceding_half_hour() {
    for (at, is_named) in [
        (START - 30 * MINUTE - 1, false),
        (START - 30 * MINUTE, true),
        (START + 1, false),
    ] {
        let mut world = World::run("a outage!; 5");
        let deploy = IncidentDeploy {
            at: Time::from_unix_ms(at),
            ..crate::example().deploy.unwrap()
        };
        world.engine.handle_deploy(1, &deploy, world.now());
        world.commit();
        assert_eq!(world.incident(1).deploy.is_some(), is_named, "{at}");
    }
}

/// Reports the result of a scan for contract drift.
fn scan(world: &mut World, signal: Signal) -> usize {
    let subject = Subject::new(IncidentKind::Contract, "a");
    let mut observation = Observation::new(subject, signal, world.now());
    observation.monitor = Some(MonitorInfo::default());
    world.engine.handle(observation.into(), world.now());
    world.commit()
}

fn drift() -> Signal {
    Signal::Failing(Condition {
        severity: IncidentSeverity::Warning,
        since: START,
        delay: 5 * MINUTE,
        keeps_severity: false,
        group: Group::Alone,
        details: Details::default(),
        plural: None,
    })
}

#[test]
fn scanned_condition_is_written_once_and_outlasts_a_resolution() {
    let mut world = World::default();
    scan(&mut world, drift());
    world.wait(299);
    assert_eq!(
        (scan(&mut world, drift()), world.outline().as_str()),
        (0, "")
    );
    world.wait(1);
    assert_eq!(
        (scan(&mut world, drift()), world.outline().as_str()),
        (0, "warning")
    );
    world
        .engine
        .resolve(1, None, Author::unrestricted("ops"), None, world.now())
        .unwrap();
    world.commit();
    world.restart();
    scan(&mut world, drift());
    world.wait(299);
    assert_eq!(world.outline(), "resolved");
    world.wait(1);
    assert_eq!(world.outline(), "warning");
    scan(&mut world, Signal::Clear);
    world.wait(60);
    scan(&mut world, drift());
    world.wait(300);
    assert_eq!(world.outline(), "resolved warning");
    scan(&mut world, Signal::Deleted);
    assert_eq!(world.outline(), "resolved resolved");
    assert!(world.engine.subjects().is_empty());
}

#[test]
fn drill_lasts_two_minutes_and_hides_no_outage() {
    let mut world = World::default();
    for is_drill in [true, false] {
        let manual = Manual {
            title: "test".to_owned(),
            kind: IncidentKind::Availability,
            severity: IncidentSeverity::Critical,
            is_drill,
            monitors: BTreeMap::from([("a".to_owned(), MonitorInfo::default())]),
            deploy: None,
            note: None,
        };
        world.engine.open_manual(manual, "ops", START).unwrap();
    }
    world.set("a", "outage!");
    world.restart();
    assert_eq!(world.incident(1).title, "DRILL: test");
    world.wait(119);
    assert_eq!(world.outline(), "critical critical critical");
    world.wait(1);
    assert_eq!(world.outline(), "resolved critical critical");
    world.set("a", "up");
    world.wait(9999);
    assert_eq!(world.outline(), "resolved critical resolved");
}

#[test]
fn full_timeline_keeps_its_start_its_end_and_its_notes() {
    let mut world = World::run("a outage!");
    let note = || {
        Some(Note {
            text: "note".to_owned(),
            is_public: true,
        })
    };
    for _ in 0..200 {
        world.set("a", "up");
        world
            .engine
            .add_note(1, note(), Author::unrestricted("ops"), START)
            .unwrap();
        world.set("a", "outage");
    }
    let refused = world
        .engine
        .acknowledge(1, note(), Author::unrestricted("ops"), START);
    assert_eq!(
        (refused, world.commit()),
        (Err(ActionError::TooManyNotes(200)), 0)
    );
    let incident = world.incident(1);
    assert_eq!(incident.public_notes().count(), 200);
    assert_eq!(incident.timeline.len(), MAX_EVENTS + 200);
    assert_eq!(incident.timeline_dropped, 201);
    assert_eq!(incident.timeline[0].event, TimelineEvent::Opened);
    assert_eq!(
        incident.timeline.last().unwrap().verdict,
        Some(Verdict::Outage.into())
    );
}

#[test]
fn a_recovery_waits_while_its_monitor_is_not_evaluated() {
    let mut world = World::run("a outage; 600; a up");
    let later = world.now() + 300_000;
    world.engine.handle_timeout_except(later, |it| it == "a");
    world.commit();
    assert!(!world.incident(1).is_resolved());
    world.engine.handle_timeout_except(later, |it| it == "b");
    world.commit();
    assert!(world.incident(1).is_resolved());
}

#[test]
fn a_start_with_a_dead_battery_leaves_the_dates() {
    for script in ["a outage!; 100", "a outage!; 100; a up; 60"] {
        let mut world = World::run(script);
        let before = world.incident(1);

        for now in [START - 300 * 1440 * MINUTE, world.now()] {
            world.engine.rewind(now);
            world.commit();
            world.restart();
        }

        let after = world.incident(1);
        assert_eq!(
            (after.since, after.resolved_at, after.timeline),
            (before.since, before.resolved_at, before.timeline)
        );
    }
}
