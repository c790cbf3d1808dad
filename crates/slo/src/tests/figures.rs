//! What a probe adds to the indicator and the budget.

use std::ops::Range;

use super::*;
use crate::{Timing, count};

/// Counts `probe` once in each interval of some minutes since [`MARCH`].
pub(super) fn add_probes(series: &mut Series, minutes: Range<u64>, interval: u64, probe: &Probe) {
    let time = MARCH + minutes.start * MINUTE..MARCH + minutes.end * MINUTE;
    for at in time.step_by(interval as usize) {
        let timing = Timing {
            at,
            received_at: at,
            interval,
        };
        let mut counts = Counts::default();
        count(Criteria::default(), "docs", probe, timing, &mut counts);
        series.add(at, &counts);
    }
}

#[test]
fn five_minutes_of_an_hour_cost_the_same_at_any_interval() {
    let mut series = Series::default();
    add_probes(&mut series, 0..50, 60, &probe(None));
    add_probes(&mut series, 50..55, 10, &probe(None));
    add_probes(&mut series, 55..60, 10, &probe(Some(Reason::TcpRefused)));
    let objective = Objective {
        percent: 99.0,
        ..THREE_NINES
    };
    let now = MARCH + HOUR - 1;

    let figures = objective.window(&series, now);
    assert_eq!(figures.indicator, Some(91.666_666_667));
    assert_eq!(figures.budget_remaining_minutes, Some(-4.4));
    assert_eq!((figures.good, figures.failed), (80, 30));
    let last = objective.burn_down(&series, now).pop().unwrap();
    assert_eq!(Some(last.budget_remaining), figures.budget_remaining);
    // 30 of 110 probes.
    let rate = burn_rates(objective, &series, now)[2].rate;
    assert_eq!(rate, Some(27.272_727_273));
}

#[test]
fn buckets_without_weights_keep_their_figures() {
    let old = Counts {
        good: 57,
        failed: 2,
        slow: 1,
        ..Counts::default()
    };
    let mut series = Series::default();
    series.add(MARCH, &old);

    assert_eq!(series.weigh(60).len(), 3);
    assert!(!series.lacks_weights());
    let indicator = |series: &Series| THREE_NINES.window(series, MARCH + DAY).indicator;
    assert_eq!(indicator(&series), Some(95.0));

    // A second hour without errors weighs as much as the first.
    add_probes(&mut series, 60..120, 10, &probe(None));
    assert_eq!(series.weigh(10), []);
    assert_eq!(indicator(&series), Some(97.5));
}

#[test]
fn the_servers_own_error_counts_during_a_regional_verdict_but_does_not_alert() {
    for (reason, failed, excluded) in [
        (Reason::Upstream5xx, 60, 0),
        (Reason::ToolError, 60, 0),
        (Reason::TcpRefused, 0, 60),
        (Reason::HttpTimeoutHeaders, 0, 60),
        (Reason::HttpConnClosed, 0, 60),
    ] {
        let regional = Probe {
            period: Period::Regional,
            is_single_witness: true,
            ..probe(Some(reason))
        };
        let mut series = Series::default();
        add_probes(&mut series, 0..60, 60, &probe(None));
        add_probes(&mut series, 0..60, 60, &regional);

        let now = MARCH + HOUR - 1;
        let figures = THREE_NINES.window(&series, now);
        let found = (figures.failed, figures.excluded.regional);
        assert_eq!(found, (failed, excluded), "{reason}");
        assert_eq!(firing(THREE_NINES, &series, now), [], "{reason}");
    }
}

#[test]
fn successes_count_beside_the_own_errors_of_their_region() {
    let success = Probe {
        outcome: Outcome::Ok,
        duration_us: 1000,
        witness: Witness::default(),
        has_vote: true,
        is_single_witness: false,
        period: Period::Regional,
    };
    let mut counts = Counts::default();
    Criteria::default().count(&success, &mut counts);
    assert_eq!((counts.good, counts.excluded.regional), (1, 0));
}

#[test]
fn an_own_error_that_led_to_a_regional_verdict_only_stops_alerting() {
    let failed = probe(Some(Reason::Upstream5xx));
    let mut series = Series::default();
    add_probes(&mut series, 0..1, 60, &failed);
    let counted = series.clone();
    let timing = Timing {
        at: MARCH,
        received_at: MARCH,
        interval: 60,
    };
    let mut failure = CountedFailure::new(&failed, timing);

    failure.set_excluded(true, "docs", &mut series);
    let counts = series.last(HOUR, MARCH);
    assert_eq!((counts.failed, counts.excluded.regional), (1, 0));
    assert_eq!(counts.beside_outages(), (0, 0));

    failure.set_excluded(false, "docs", &mut series);
    assert_eq!(series, counted);
}

#[test]
fn a_finished_month_keeps_its_objective() {
    let (april, may) = (MARCH + 31 * DAY, MARCH + 61 * DAY);
    let mut past = Past::default();
    for (objective, at) in [(99.5, MARCH + DAY), (99.0, april - 1), (70.0, april)] {
        let criteria = Criteria::default();
        assert!(past.set_terms(
            Terms {
                objective,
                criteria
            },
            at
        ));
    }

    let objectives = [MARCH, april, may].map(|end| past.terms_before(end).unwrap().objective);
    assert_eq!(objectives, [99.5, 99.0, 70.0]);
}

#[test]
fn a_perfect_day_with_maintenance_is_fully_observed() {
    for (period, observed) in [
        (Period::Maintenance, 100.0),
        (Period::FalseAlarm, 100.0),
        (Period::MeshAnomaly, 97.91),
    ] {
        let excluded = Probe {
            period,
            ..probe(None)
        };
        let mut series = Series::default();
        // Another monitor has counted probes in the last ten minutes.
        add_probes(&mut series, 0..40, 60, &excluded);
        add_probes(&mut series, 30..24 * 60, 60, &probe(None));

        let report = THREE_NINES.report(&series, Month::containing(MARCH), MARCH + DAY);
        let day = &report.days[0].figures;
        assert_eq!(day.observed_percent(), Some(observed), "{period:?}");
        assert_eq!(day.budget_remaining_minutes, Some(1.41));
    }
}

#[test]
fn a_period_is_judged_by_its_own_probes_and_objective() {
    let mut past = Past::default();
    for (objective, at) in [(75.0, MARCH), (99.9, MARCH + 5 * DAY)] {
        let criteria = Criteria::default();
        past.set_terms(
            Terms {
                objective,
                criteria,
            },
            at,
        );
    }
    let mut series = Series::default();
    add_probes(&mut series, 0..60, 60, &probe(Some(Reason::TcpRefused)));
    add_probes(&mut series, 60..240, 60, &probe(None));

    for (hours, days_later, expected) in [
        (0..24, 10, (75.0, Some(75.0), Some(true))),
        (0..2, 10, (75.0, Some(50.0), Some(false))),
        (1..24, 10, (75.0, Some(100.0), Some(true))),
        (0..7 * 24, 10, (99.9, Some(75.0), Some(false))),
        (24..48, 10, (75.0, None, None)),
        // Only whole days remain.
        (1..2, 100, (75.0, Some(75.0), Some(true))),
        (23..47, 100, (75.0, None, None)),
    ] {
        let time = MARCH + hours.start * HOUR..MARCH + hours.end * HOUR;
        let result = past.result(
            "docs",
            THREE_NINES,
            &series,
            &time,
            MARCH + days_later * DAY,
        );
        assert_eq!(
            (result.objective, result.indicator, result.met),
            expected,
            "{hours:?}"
        );
    }
}
