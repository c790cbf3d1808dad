//! Gaps, maintenance and annotations.

use super::*;

fn announced(world: &World) -> Vec<(Ms, Service)> {
    let entries = world.timeline().announcements(None).into_iter();
    entries
        .map(|entry| ((entry.from - START) / MINUTE, entry.service))
        .collect()
}

#[test]
fn maintenance_during_a_stop_has_its_planned_times() {
    // The first begins during the stop, and the second before it.
    for (planned, down, outages) in [
        (40..60, 42..58, vec![]),
        (25..40, 60..90, vec![full(60..90)]),
    ] {
        let mut world = World::new();
        if planned.start < 30 {
            world.set(planned.start, Maintenance, "").set(100, Up, "");
        }
        world
            .stop(30..100)
            .log
            .plan_maintenance(at(planned.start), &[minutes(planned.clone())]);
        for agent in 0..2 {
            world.probe(agent, 0..110, |minute, _| {
                fails(down.contains(&minute), Sighting::OwnError)
            });
        }
        assert_eq!(world.measure(0..110).outages(), outages);
        assert_eq!(
            world.totals().maintenance,
            (planned.end - planned.start) * MINUTE
        );
    }
}

#[test]
fn ending_maintenance_cuts_it_short_and_keeps_its_past() {
    let mut world = World::new();
    world
        .set(10, Maintenance, "")
        .stop(15..20)
        .set(30, Up, "")
        .stop(40..100);
    world.log.plan_maintenance(at(10), &[minutes(10..90)]);
    world.log.plan_maintenance(at(30), &[]);
    assert_eq!(world.totals().maintenance, 20 * MINUTE);
}

#[test]
fn maintenance_ends_as_planned_even_if_its_verdict_lasts_longer() {
    let mut world = World::new();
    world
        .set(10, Maintenance, "")
        .set(31, Outage, "")
        .set(40, Up, "");
    world.log.plan_maintenance(at(10), &[minutes(10..30)]);
    assert_eq!(world.outages(), [full(30..40)]);
}

#[test]
fn a_verdict_after_a_stop_says_nothing_about_the_time_before_it() {
    let mut world = World::new();
    world.set(10, Maintenance, "").stop(31..60).set(60, Up, "");
    world.log.plan_maintenance(at(10), &[minutes(10..30)]);
    assert_eq!(world.totals().up, 50 * MINUTE);

    for agent in 0..2 {
        world.probe(agent, 0..110, |minute, _| {
            fails((20..50).contains(&minute), Sighting::OwnError)
        });
    }
    assert_eq!(world.measure(0..110).outages(), [full(30..50)]);
}

#[test]
fn a_recovery_during_maintenance_ends_the_outage() {
    let mut world = World::new();
    world
        .set(10, Outage, "")
        .set(12, Maintenance, "")
        .set(14, Maintenance, "recovered")
        .set(70, Up, "");
    assert!(announced(&world).starts_with(&[
        (0, Service::Up),
        (10, Service::Down),
        (12, Service::Maintenance),
        (14, Service::Up)
    ]));
    assert_eq!(
        (world.totals().down, world.totals().maintenance),
        (2 * MINUTE, 58 * MINUTE)
    );
}

/// Returns a transition at a minute that records its episode's times, as minutes before it.
fn recovery(minute: Ms, verdict: Verdict, reason: &str, ages: &[(&str, Ms)]) -> Transition {
    let ages = ages.iter().map(|(name, age)| (*name, age * MINUTE));
    let ages = serde_json::from_value(serde_json::Value::from_iter(ages)).unwrap();
    let mut change = transition(at(minute), verdict, reason);
    change.evidence.explanations.ages = Some(ages);
    change
}

#[test]
fn a_recovery_before_maintenance_counts_although_its_verdict_came_later() {
    for (upgraded_at, end) in [(5, 17), (80, 20)] {
        let mut world = World::new();
        world.log.begin_migration(at(upgraded_at));
        world.set(10, Outage, "").set(20, Maintenance, "");
        let repaired = recovery(22, Maintenance, "recovered", &[("recovered", 5)]);
        world.log.handle_transition(&repaired);
        world.set(70, Up, "");
        assert_eq!(world.outages(), [full(10..end)]);
        assert_eq!(world.totals().maintenance, 50 * MINUTE);
    }
}

#[test]
fn an_outage_does_not_last_through_the_probes_that_nobody_made() {
    let ages = [
        ("failed_since", 21),
        ("recovered", 1),
        ("unprobed_since", 4),
    ];
    for (ages, down, up) in [(&ages[..], 17, 80), (&ages[..2], 20, 80)] {
        let mut world = World::new();
        world.set(10, Outage, "");
        world.log.handle_transition(&recovery(31, Up, "", ages));
        let totals = world.totals();
        assert_eq!((totals.down / MINUTE, totals.up / MINUTE), (down, up));
    }
}

#[test]
fn an_outage_ends_with_its_probes_before_maintenance() {
    let mut world = World::new();
    world.set(10, Outage, "").set(20, Maintenance, "");
    let ages = [("recovered", 1), ("unprobed_since", 13)];
    world.log.handle_transition(&recovery(31, Up, "", &ages));
    assert_eq!(world.outages(), [full(10..18)]);
}

#[test]
fn few_probes_in_a_stop_do_not_shorten_an_outage_that_a_transition_proves() {
    let mut world = World::new();
    world.set(10, Outage, "").stop(11..30);
    let ages = [("failed_since", 20), ("recovered", 18)];
    world.log.handle_transition(&recovery(30, Up, "", &ages));
    world.probe(0, 11..40, |_, number| {
        fails(number == 1, Sighting::OwnError)
    });
    assert_eq!(world.measure(0..40).outages(), [full(10..12)]);
}

#[test]
fn a_false_alarm_covers_the_failures_before_the_first_verdict() {
    let mut world = World::default();
    world.set(11, Outage, "").set(30, Up, "");
    world.annotations.false_alarms.push(minutes(10..30));
    let exclusion = |minute| world.timeline().at(at(minute)).and_then(Span::exclusion);
    let false_alarm = Some(Exclusion::FalseAlarm);
    assert_eq!(
        [9, 10, 29, 30].map(exclusion),
        [None, false_alarm, false_alarm, None]
    );
}

#[test]
fn an_outage_is_unobserved_once_its_agents_are_silent() {
    let mut world = World::new();
    let mut silence = transition(at(22), Unknown, "witnesses_silent");
    silence.evidence.ttl_ms = MINUTE;
    world.set(10, Outage, "").log.handle_transition(&silence);
    assert_eq!(world.outages(), [full(10..20)]);

    world.log.keep_figures(at(30), None);
    assert_eq!(world.outages(), [full(10..22)]);
}

#[test]
fn a_restart_does_not_interrupt_an_incident() {
    let mut world = World::new();
    world.set(10, Outage, "").stop(12..20).set(30, Up, "");
    assert_eq!(
        announced(&world),
        [(0, Service::Up), (10, Service::Down), (30, Service::Up)]
    );
    assert_eq!(world.totals().down, 12 * MINUTE);
}

#[test]
fn a_false_alarm_covers_its_own_outage_also_across_a_stop() {
    let mut world = World::new();
    world
        .set(10, Outage, "")
        .stop(12..20)
        .set(30, Up, "")
        .set(31, Outage, "")
        .set(40, Up, "");
    for agent in 0..2 {
        world.probe(agent, 0..25, |minute, _| {
            fails(minute >= 10, Sighting::OwnError)
        });
    }
    world
        .measure(0..25)
        .annotations
        .false_alarms
        .push(minutes(10..30));
    assert_eq!(world.outages(), [full(31..40)]);

    let exclusions = world.timeline().exclusions(&minutes(0..100));
    assert!(
        exclusions
            .iter()
            .all(|(_, cause)| *cause == Exclusion::FalseAlarm)
    );
    assert_eq!(
        exclusions
            .iter()
            .map(|(part, _)| part.end - part.start)
            .sum::<Ms>(),
        20 * MINUTE
    );
}

#[test]
fn a_later_correction_overrides_an_earlier_one() {
    let mut world = World::new();
    world.set(10, Outage, "").set(30, Up, "");
    world.annotations.corrections = vec![
        (Correction::Maintenance, minutes(5..20)),
        (Correction::Outage, minutes(50..80)),
        (Correction::Maintenance, minutes(70..200)),
    ];
    assert_eq!(world.outages(), [full(20..30), full(50..70)]);
    assert_eq!(world.totals().maintenance, 45 * MINUTE);
}

#[test]
fn overlapping_outages_of_two_monitors_count_once() {
    let (mut first, mut second) = (World::new(), World::new());
    first.set(10, Outage, "").set(30, Up, "");
    second.set(20, Outage, "").set(90, Up, "");
    let (first, second) = (first.timeline(), second.timeline());
    let both = Timeline::worst_of(
        [(&first, None), (&second, Some(at(40)))].into_iter(),
        at(100),
    );
    assert_eq!(both.totals(&minutes(0..100)).uptime_percent(), Some(70.0));
}

#[test]
fn a_log_of_a_status_page_keeps_its_figures() {
    // In 0.10.0, maintenance outlasted a gap, and the time of a late outage was down.
    let entry = |minute, service| serde_json::json!({ "at": at(minute), "from": at(minute), "service": service });
    let period = |start, end| serde_json::json!({ "start": at(start), "end": at(end) });
    let stored = serde_json::json!({
        "entries": [entry(0, "up"), entry(10, "maintenance"), entry(40, "up")],
        "latest": ["up", at(40)],
        "gaps": { "past": [period(60, 80)], "observed_until": null },
        "late": [[at(81), period(65, 70)]],
    });
    let mut world = World {
        log: serde_json::from_value::<PageLog>(stored).unwrap().into(),
        ..World::default()
    };
    world.stop(20..50).log.keep_figures(at(100), None);
    let totals = world.totals();
    assert_eq!(
        [totals.maintenance, totals.down, totals.up].map(|it| it / MINUTE),
        [30, 5, 40]
    );
    assert!(world.log.head().is_open());
}
