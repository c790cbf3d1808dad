//! Counting a period again.

use super::figures::add_probes;
use super::*;
use crate::{Buckets, Past, Recount, Terms, estimate};

const APRIL: u64 = MARCH + 31 * DAY;
/// The minutes from the start of March to that of April.
const MONTH: u64 = 31 * 24 * 60;

fn past(latencies: &[(Option<u64>, u64)]) -> Past {
    let mut past = Past::default();
    for &(latency_ms, at) in latencies {
        let criteria = Criteria {
            latency_ms,
            include_regional: false,
        };
        past.set_terms(
            Terms {
                objective: 99.9,
                criteria,
            },
            at,
        );
    }
    past
}

/// Returns a probe of each minute in the last hour of March and the first of April.
fn two_hours(probe: &Probe) -> Series {
    let mut series = Series::default();
    add_probes(&mut series, MONTH - 60..MONTH + 60, 60, probe);
    series
}

/// Runs all planned recounts, each of which finds `counted`.
fn run(past: &mut Past, series: &mut Series, counted: &Series) {
    while let Some(recount) = past.next_recount() {
        recount.apply(
            series,
            counted.clone(),
            Series::default(),
            past.criteria_since(),
        );
        past.finish_recount();
    }
}

/// Returns the failed probes of the rolling window, March and April.
fn failed(series: &Series, now: u64) -> [u64; 3] {
    let month = |at| {
        THREE_NINES
            .report(series, Month::containing(at), now)
            .figures
    };
    [THREE_NINES.window(series, now), month(MARCH), month(APRIL)].map(|figures| figures.failed)
}

fn failure(period: Period) -> Probe {
    Probe {
        period,
        is_single_witness: true,
        ..probe(Some(Reason::TcpRefused))
    }
}

#[test]
fn an_edit_changes_the_window_but_not_a_finished_month_and_does_not_alert() {
    let now = APRIL + HOUR - 1;
    let mut past = past(&[(None, MARCH), (Some(1), now)]);
    let mut series = two_hours(&probe(None));

    run(&mut past, &mut series, &two_hours(&failure(Period::Normal)));

    assert_eq!(failed(&series, now), [120, 0, 60]);
    assert_eq!(firing(THREE_NINES, &series, now), []);
}

#[test]
fn counting_again_keeps_a_burn_that_was_counted_before() {
    let now = APRIL + HOUR - 1;
    let mut past = past(&[(None, MARCH), (Some(1), now)]);
    let counted = two_hours(&failure(Period::Normal));
    let mut series = counted.clone();

    run(&mut past, &mut series, &counted);

    assert_ne!(firing(THREE_NINES, &series, now), []);
}

#[test]
fn a_correction_changes_a_finished_month() {
    let unedited = [(None, MARCH)];
    let edited = [(None, MARCH), (Some(1), APRIL)];
    for (latencies, now) in [
        (&unedited[..], APRIL + HOUR),
        (&edited[..], APRIL + HOUR),
        (&unedited[..], APRIL + 100 * DAY),
    ] {
        let mut past = past(latencies);
        let mut series = two_hours(&failure(Period::PagedOutage));
        run(&mut past, &mut series, &Series::default());

        past.count_again(APRIL - 1800..APRIL, now);
        run(
            &mut past,
            &mut series,
            &two_hours(&failure(Period::FalseAlarm)),
        );

        assert_eq!(failed(&series, now)[1..], [0, 60]);
        let march = THREE_NINES.report(&series, Month::containing(MARCH), now);
        assert_eq!(march.figures.excluded.false_alarm, 60);
    }
}

#[test]
fn a_bucket_stays_if_its_probes_are_not_found_again() {
    let mut series = two_hours(&failure(Period::Normal));
    let before = series.clone();
    let mut half = Series::default();
    add_probes(&mut half, MONTH - 30..MONTH + 30, 60, &probe(None));

    for buckets in [Buckets::Window, Buckets::Days] {
        let time = APRIL - DAY..APRIL + DAY;
        Recount { time, buckets }.apply(&mut series, half.clone(), Series::default(), 0);
        assert_eq!(series, before);
    }
}

#[test]
fn only_the_periods_with_an_estimate_are_marked() {
    let now = APRIL + HOUR;
    let mut hour = Counts::default();
    estimate(Criteria::default(), &probe(None), 45, 60, &mut hour);
    estimate(
        Criteria::default(),
        &failure(Period::Normal),
        15,
        60,
        &mut hour,
    );
    let mut estimated = Series::default();
    estimated.add(APRIL - HOUR, &hour);
    let (mut past, mut series) = (past(&[(None, now)]), Series::default());

    past.count_from_start(now);
    let recount = past.next_recount().unwrap();
    recount.apply(&mut series, two_hours(&probe(None)), estimated, 0);

    let month = |at| {
        THREE_NINES
            .report(&series, Month::containing(at), now)
            .figures
    };
    let figures = [THREE_NINES.window(&series, now), month(MARCH), month(APRIL)];
    assert_eq!(
        figures.map(|figures| (figures.indicator, figures.estimated)),
        [(Some(87.5), true), (Some(75.0), true), (Some(100.0), false)]
    );
}

#[test]
fn a_monitor_is_remembered_for_the_time_in_which_it_was_selected() {
    let mut past = Past::default();
    assert!(past.set_monitors(&["old".to_owned()], MARCH));
    assert!(past.set_monitors(&["new".to_owned()], APRIL));
    assert!(!past.set_monitors(&["new".to_owned()], APRIL + DAY));

    let selected = |at: u64| ["old", "new"].map(|name| past.selected(name, &(at..at + 1)));
    assert_eq!(selected(MARCH - DAY), [true, false]);
    assert_eq!(selected(APRIL + DAY), [false, true]);
    assert!(past.monitors_since(MARCH).eq(["new", "old"]));
}
