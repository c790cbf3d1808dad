//! The division of a log into days.

use std::collections::BTreeSet;

use super::*;

#[test]
fn the_days_of_a_period_give_the_figures_of_the_whole_log() {
    let mut log = Log::default();
    for (hour, verdict) in [
        (0, Up),
        (30, Regional),
        (100, Up),
        (200, Outage),
        (300, Up),
        (310, Maintenance),
        (400, Up),
        (500, Outage),
    ] {
        log.handle_transition(&transition(at(hour * 60), verdict, ""));
    }
    let (now, steps) = (START + 30 * DAY, ClockSteps::default());
    let (head, rows) = log.clone().into_rows(&BTreeSet::new(), now);
    let context = Context {
        gaps: &[],
        annotations: &Annotations::default(),
        verdict: None,
        access: None,
        now,
    };

    for day in 0..30 {
        let period = START + day * DAY..START + (day + 1) * DAY;
        let days = head.days_for(&period, &steps, now);
        assert!(days.len() <= 6, "{days:?}");
        let part = Log::new(head.clone(), days.iter().map(|day| &rows[day]));
        let totals = |log| Timeline::new(log, context).totals(&period);
        assert_eq!(totals(&part), totals(&log), "day {day}");
    }
}

#[test]
fn a_flapping_day_is_capped_and_keeps_the_time_in_each_state() {
    let mut world = World::new();
    for number in 0..1000 {
        let verdict = [Outage, Up, Regional, Up][number as usize % 4];
        let start = START + 1000 + number * 5000 + number % 7 * 500;
        world.log.handle_transition(&transition(start, verdict, ""));
    }
    let before = world.totals();

    let (head, rows) = world.log.clone().into_rows(&BTreeSet::new(), at(100));
    world.log = Log::new(head, rows.values());
    assert!(world.log.body.entries.len() <= 200 && world.log.body.faults.len() <= 200);
    assert_eq!(world.totals(), before);
}

#[test]
fn expiry_keeps_the_state_in_which_the_retained_time_begins() {
    let mut log = Log::default();
    for (day, verdict) in [(0, Up), (1, Outage), (2, Up), (500, Outage)] {
        log.handle_transition(&transition(START + day * DAY, verdict, ""));
    }
    let (mut head, _) = log.into_rows(&BTreeSet::new(), START + 500 * DAY);
    assert_eq!(head.expire(START + 100 * DAY), [20_000, 20_001]);
    assert!(head.days().eq([20_002, 20_500]));
}
