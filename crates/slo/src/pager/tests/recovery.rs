//! Random errors, with two agents.

use super::*;
use crate::DAY;

const DEFAULT_INTERVAL: u64 = MINUTE;

fn seeded(seed: u64) -> World {
    seeded_with_interval(seed, 30)
}

fn seeded_with_interval(seed: u64, interval: u64) -> World {
    let mut world = World::new(1, interval, HOUR);
    world.random.seed(seed);
    world.tick = 30;
    world
}

/// Returns the minutes of good probes until `is_over` holds.
fn minutes_until(world: &mut World, is_over: impl Fn(&World) -> bool) -> u64 {
    let start = world.now;
    while !is_over(world) {
        assert!(world.now < start + DAY, "{:?}", world.alerts);
        world.run(MINUTE, &[Target::Healthy]);
    }
    (world.now - start) / MINUTE
}

/// Returns the number of pages in a day with 2% of errors.
fn pages_in_a_day(seed: u64) -> u32 {
    let mut world = seeded_with_interval(seed, DEFAULT_INTERVAL);
    world.run(DAY, &[Target::Random(20)]);
    world.pages
}

#[test]
fn two_percent_of_errors_page_once_a_day() {
    let pages = Vec::from_iter((0..5).map(pages_in_a_day));
    let days_with_one_page = pages.iter().filter(|count| **count == 1).count();
    assert!(days_with_one_page >= 4, "{pages:?}");
}

#[test]
fn two_percent_of_errors_page_once_a_day_at_full_size() {
    let pages = Vec::from_iter((0..100).map(pages_in_a_day));
    let days_with_one_page = pages.iter().filter(|count| **count == 1).count();
    println!("{days_with_one_page} of 100 days have one page");
    assert!(days_with_one_page >= 95, "{pages:?}");
}

/// The burn itself lasts until its errors have left the short window: 30 minutes for a page, and up
/// to 7 hours for a warning.
#[test]
fn a_high_error_rate_is_disproved_before_its_burn_ends() {
    for seed in 0..10 {
        let mut world = seeded_with_interval(seed, [30, DEFAULT_INTERVAL][seed as usize % 2]);
        world.run(30, &[Target::Fails(1)]);
        world.run(3 * HOUR, &[Target::Healthy]);
        world.run(30 * MINUTE, &[Target::Random(400)]);
        assert_eq!(world.severity(), Some(true));

        let critical = minutes_until(&mut world, |world| world.severity() != Some(true));
        assert!(critical <= 31, "{seed}: {critical}");
        minutes_until(&mut world, |world| world.latest.burns.is_empty());
        assert_eq!(world.severity(), None, "{seed}");
    }
}

#[test]
fn a_low_error_rate_takes_hours_to_disprove_whatever_interrupts_it() {
    let interruptions: [fn(&mut World); 5] = [
        |_| {},
        World::restart,
        // Release 0.10.0 stored no recoveries.
        |world| world.alerts = Alerts::restore(world.alerts.open(), BTreeMap::new()),
        |world| world.run(HOUR, &[Target::Outage]),
        |world| world.run(HOUR, &[Target::Unprobed]),
    ];
    for (number, interrupt) in interruptions.into_iter().enumerate() {
        let mut world = seeded(1);
        world.run(8 * HOUR, &[Target::Fails(50)]);
        interrupt(&mut world);

        let minutes = minutes_until(&mut world, |world| world.severity() != Some(true));
        assert!((90..=160).contains(&minutes), "{number}: {minutes}");
        assert_eq!(world.pages, 1);
    }
}

#[test]
fn an_earlier_stray_error_does_not_dilute_a_short_burn() {
    let mut world = seeded(1);
    world.run(30, &[Target::Fails(2)]);
    world.run(40 * MINUTE, &[Target::Healthy]);
    world.run(5 * MINUTE, &[Target::Fails(3)]);
    assert_eq!(world.severity(), Some(true));

    let minutes = minutes_until(&mut world, |world| world.severity().is_none());
    assert!(minutes <= 31, "{minutes}");
}

#[test]
fn restarts_do_not_postpone_a_recovery() {
    let mut world = seeded(1);
    world.run(8 * HOUR, &[Target::Fails(50)]);
    for _ in 0..16 {
        world.run(10 * MINUTE, &[Target::Healthy]);
        world.restart();
    }
    assert_eq!(world.severity(), Some(false));
}

#[test]
fn a_steady_warning_stays_open_and_a_rise_pages() {
    let mut world = seeded(1);
    world.run(DAY, &[Target::Random(4)]);
    for _ in 0..48 {
        assert!(world.severity().is_some());
        world.run(HOUR, &[Target::Fails(400)]);
    }
    assert_eq!(world.severity(), Some(false));

    world.run(10 * MINUTE, &[Target::Fails(2)]);
    assert_eq!(world.severity(), Some(true));
}
