//! The expected values are from the Google SRE book's availability table and the workbook's chapter
//! "Alerting on SLOs".

use api_types::slos::SloStatus;
use model::{Failure, Outcome, Phase, Reason, Step};
use proptest::prelude::*;

use super::*;

mod figures;
mod recount;

/// 2026-03-01T00:00:00Z.
const MARCH: u64 = 1_772_323_200;
const THREE_NINES: Objective = Objective {
    percent: 99.9,
    window_days: 30,
};

fn witness(region: &str, provider: &str) -> Witness {
    Witness {
        region: region.to_owned(),
        provider: provider.to_owned(),
    }
}

/// Returns 10,000 probes, of which two independent agents saw `failed` fail.
fn counts(failed: u64) -> Counts {
    let mut counts = Counts {
        good: 10_000 - failed,
        failed,
        weights: counts::Weights {
            good: (10_000 - failed) * MINUTE,
            bad: failed * MINUTE,
        },
        ..Counts::default()
    };
    let failed = failed.cast_signed();
    counts.by_witness.add("eu", "a", failed / 2);
    counts.by_witness.add("us", "b", failed - failed / 2);
    counts
}

/// Returns three days without failures that end at `MARCH`.
fn healthy() -> Series {
    let mut series = Series::default();
    for minute in 1..=3 * 24 * 60 + 60 {
        series.add(MARCH - minute * MINUTE, &counts(0));
    }
    series
}

fn probe(reason: Option<Reason>) -> Probe {
    let failed = |reason| {
        Outcome::of_failure(Failure {
            step: Step::Initialize,
            phase: Phase::ALL[0],
            reason,
        })
    };
    Probe {
        outcome: reason.map_or(Outcome::Ok, failed),
        duration_us: 100_000,
        witness: witness("eu", "a"),
        has_vote: true,
        is_single_witness: false,
        period: Period::Normal,
    }
}

/// Returns the alerts of an SLO that is an hour old, after each probe was repeated six times.
fn alerts_after(probes: &[Probe]) -> Vec<api_types::slos::BurnAlert> {
    let (mut counts, mut series) = (Counts::default(), Series::default());
    Criteria::default().count(&probe(None), &mut counts);
    series.add(MARCH - HOUR, &std::mem::take(&mut counts));
    for probe in probes.iter().flat_map(|probe| [probe; 6]) {
        Criteria::default().count(probe, &mut counts);
    }
    series.add(MARCH, &counts);
    firing(THREE_NINES, &series, MARCH)
}

#[test]
fn budget_minutes_match_the_availability_table() {
    for (percent, minutes) in [(99.0, 432.0), (99.5, 216.0), (99.9, 43.2), (99.99, 4.32)] {
        let objective = Objective {
            percent,
            ..THREE_NINES
        };
        let figures = objective.window(&Series::default(), MARCH);
        assert_eq!(figures.budget_minutes, minutes);
    }
}

#[test]
fn burn_rates_match_the_workbook() {
    for (failed, rate) in [(10, 1.0), (20, 2.0), (100, 10.0), (10_000, 1000.0)] {
        let mut series = Series::default();
        series.add(MARCH, &counts(failed));
        for window in burn_rates(THREE_NINES, &series, MARCH) {
            assert_eq!(window.rate, Some(rate), "{}", window.window);
        }
        assert!(THREE_NINES.window(&series, MARCH).is_exhausted());
    }
}

#[test]
fn four_bad_probes_in_ten_thousand_leave_sixty_percent() {
    let mut series = Series::default();
    series.add(MARCH - 31 * DAY, &counts(10_000));
    for minute in 0..30 * 24 * 60 {
        series.add(MARCH - minute * MINUTE, &counts(4));
    }
    let figures = THREE_NINES.window(&series, MARCH);
    assert_eq!(figures.indicator, Some(99.96));
    assert_eq!(figures.budget_remaining, Some(0.6));
    assert_eq!(figures.budget_remaining_minutes, Some(25.92));
    let points = THREE_NINES.burn_down(&series, MARCH);
    let left: Vec<f64> = points.iter().map(|point| point.budget_remaining).collect();
    assert_eq!((left[0], left[left.len() - 1]), (1.0, 0.6));
}

#[test]
fn no_data_is_not_full_availability() {
    let series = Series::default();
    let figures = THREE_NINES.window(&series, MARCH);
    assert_eq!((figures.indicator, figures.budget_remaining), (None, None));
    assert!(!figures.is_exhausted());
    assert_eq!(burn_rates(THREE_NINES, &series, MARCH)[0].rate, None);
    assert_eq!(THREE_NINES.burn_down(&series, MARCH), []);
    assert_eq!(firing(THREE_NINES, &series, MARCH), []);
}

/// The detection time is the allowed share times the threshold times the long window, divided by
/// the error rate.
#[test]
fn each_alert_fires_after_the_workbooks_detection_time() {
    for (failed, threshold, is_critical, expected) in [
        (1500, 14.4, true, 5.76),
        (100, 6.0, true, 216.0),
        (40, 3.0, false, 1080.0),
        (20, 1.0, false, 2160.0),
    ] {
        let mut series = healthy();
        let minutes = (0..3000).find(|minute| {
            let now = MARCH + minute * MINUTE;
            series.add(now, &counts(failed));
            let alerts = firing(THREE_NINES, &series, now);
            let mut alerts = alerts.iter();
            alerts.any(|alert| alert.threshold == threshold && alert.critical == is_critical)
        });
        let minutes = minutes.unwrap() as f64 + 1.0;
        // A window is longer than its name by up to one bucket, which is at most 1/24 of it.
        let range = expected..=expected * (1.0 + 1.0 / 24.0) + 1.0;
        assert!(range.contains(&minutes), "{threshold}: {minutes}");
    }
}

#[test]
fn the_fastest_alert_resets_five_minutes_after_the_errors_stop() {
    let mut series = healthy();
    for minute in 0..16 {
        let failed = if minute < 10 { 1500 } else { 0 };
        let now = MARCH + minute * MINUTE;
        series.add(now, &counts(failed));
        let alerts = firing(THREE_NINES, &series, now);
        let is_firing = alerts.iter().any(|alert| alert.threshold == 14.4);
        assert_eq!(is_firing, (5..15).contains(&minute), "{minute}");
    }
}

#[test]
fn an_alert_needs_two_independent_witnesses() {
    let from = |region, provider| Probe {
        witness: witness(region, provider),
        ..probe(Some(Reason::TcpRefused))
    };
    assert_eq!(alerts_after(&[from("eu", "a"), from("eu", "b")]), []);
    assert_eq!(alerts_after(&[from("eu", "a"), from("us", "a")]), []);
    assert!(alerts_after(&[from("eu", "a"), from("us", "b")])[0].critical);
}

#[test]
fn a_stray_failure_does_not_confirm_a_faulty_agent() {
    // One hour of 8 agents, of which one fails half of its probes.
    let mut probes = vec![probe(None); 448];
    probes.extend(vec![probe(Some(Reason::TcpRefused)); 30]);
    let stray = Probe {
        witness: witness("us", "b"),
        ..probe(Some(Reason::TcpRefused))
    };
    let pages = |probes: &[Probe]| alerts_after(probes).iter().any(|it| it.threshold == 14.4);
    probes.push(stray.clone());
    assert!(!pages(&probes));
    // 2 of 480 is a burn rate of 4.2, which is above a quarter of 14.4.
    probes.push(stray);
    assert!(pages(&probes));
}

#[test]
fn failures_that_led_to_an_outage_do_not_confirm_a_faulty_agent() {
    let (criteria, mut counts) = (Criteria::default(), Counts::default());
    let faulty = probe(Some(Reason::TcpRefused));
    let first = Probe {
        witness: witness("us", "b"),
        ..faulty.clone()
    };
    let (mut series, mut correction) = (Series::default(), Counts::default());
    for _ in 0..6 {
        criteria.count(&first, &mut counts);
        criteria.count(&faulty, &mut counts);
        criteria.mark_paged(&first, &mut correction);
    }
    series.add(MARCH, &counts);
    assert_ne!(firing(THREE_NINES, &series, MARCH), []);
    series.add(MARCH, &correction);
    assert_eq!(firing(THREE_NINES, &series, MARCH), []);
}

#[test]
fn the_only_witness_of_a_monitor_causes_warnings() {
    let alerts = alerts_after(&[Probe {
        is_single_witness: true,
        ..probe(Some(Reason::TcpRefused))
    }]);
    assert_eq!(alerts.len(), 4);
    assert!(alerts.iter().all(|it| it.single_witness && !it.critical));
}

#[test]
fn an_outage_that_paged_spends_budget_without_an_alert() {
    let criteria = Criteria::default();
    let mut counts = counts(0);
    let first = probe(Some(Reason::TcpRefused));
    let later = Probe {
        period: Period::PagedOutage,
        ..first.clone()
    };
    for _ in 0..5000 {
        criteria.count(&first, &mut counts);
        criteria.mark_paged(&first, &mut counts);
        criteria.count(&later, &mut counts);
    }
    let mut series = Series::default();
    series.add(MARCH, &counts);
    assert_eq!(THREE_NINES.window(&series, MARCH).indicator, Some(50.0));
    assert_eq!(firing(THREE_NINES, &series, MARCH), []);
}

#[test]
fn each_excluded_probe_has_one_cause() {
    let refused = Some(Reason::TcpRefused);
    let limited = Some(Reason::RateLimited);
    let ours = Reason::ALL
        .iter()
        .find(|it| it.class() == model::Class::Ours);
    for (reason, has_vote, period, expected) in [
        (limited, false, Period::Maintenance, "maintenance"),
        (refused, true, Period::FalseAlarm, "false_alarm"),
        (ours.copied(), false, Period::Normal, "inconclusive"),
        (limited, true, Period::Regional, "blocked"),
        (None, false, Period::Regional, "no_vote"),
        (refused, true, Period::MeshAnomaly, "mesh_anomaly"),
        (refused, true, Period::Regional, "regional"),
    ] {
        let probe = Probe {
            has_vote,
            period,
            ..probe(reason)
        };
        let mut counts = Counts::default();
        assert!(!Criteria::default().count(&probe, &mut counts));
        assert!(counts.excluded.by_cause().contains(&(expected, 1)));
        assert_eq!((counts.excluded.total(), counts.total()), (1, 0));
    }
}

#[test]
fn latency_limit_is_inclusive_and_regional_probes_can_count() {
    let criteria = Criteria {
        latency_ms: Some(100),
        include_regional: true,
    };
    let mut counts = Counts::default();
    for duration_us in [100_000, 100_001] {
        let probe = Probe {
            duration_us,
            period: Period::Regional,
            ..probe(None)
        };
        criteria.count(&probe, &mut counts);
    }
    assert_eq!((counts.good, counts.slow, counts.failed), (1, 1, 0));
}

#[test]
fn a_scope_covers_a_witness_only_if_every_alternative_does() {
    for (scope, expected) in [
        ("region:EU", true),
        ("region:us + provider:a", true),
        ("region:eu or provider:a", true),
        ("region:eu or provider:b", false),
        ("edge:eu", false),
        ("", false),
    ] {
        assert_eq!(is_in_scope(scope, &witness("eu", "a")), expected, "{scope}");
    }
}

#[test]
fn a_report_covers_exactly_its_month() {
    let mut series = Series::default();
    for at in [MARCH - 28 * DAY - 1, MARCH - 28 * DAY, MARCH - 1, MARCH] {
        series.add(at, &counts(5));
    }
    let report = THREE_NINES.report(&series, "2026-02".parse().unwrap(), MARCH);
    assert_eq!((report.complete, report.days.len()), (true, 28));
    assert_eq!((report.figures.total, report.figures.failed), (20_000, 10));
    assert_eq!(report.figures.budget_minutes, 40.32);
    assert_eq!(report.days[27].date, "2026-02-28");
    assert_eq!(report.days[1].figures.indicator, None);
}

#[test]
fn rejects_text_that_is_not_a_month() {
    for text in [
        "",
        "2026",
        "2026-1",
        "2026-13",
        "2026-01-01",
        "1969-12",
        "+002026-01",
    ] {
        assert_eq!(text.parse::<Month>(), Err(InvalidMonth), "{text}");
    }
}

#[test]
fn csv_has_empty_cells_without_data_and_no_formulas() {
    let mut series = Series::default();
    series.add(MARCH + DAY, &counts(20));
    let mut status = SloStatus {
        name: "docs".to_owned(),
        objective: 99.9,
        report: Some(THREE_NINES.report(&series, Month::containing(MARCH), MARCH + DAY)),
        ..SloStatus::default()
    };
    assert_eq!(
        to_csv(&status).lines().skip(1).collect::<Vec<_>>(),
        [
            "docs,2026-03-01,99.9,,0,0,0,0,,,0,0,0,0,0,0,false,0",
            "docs,2026-03-02,99.9,99.8,10000,9980,20,0,-1,-0.001,0,0,0,0,0,0,false,0",
            "docs,total,99.9,99.8,10000,9980,20,0,-1,-0.001,0,0,0,0,0,0,false,0",
        ]
    );
    for start in ['=', '+', '-', '@', '\t', '\r'] {
        status.name = format!("{start}SUM(1,\"2\")");
        let text = to_csv(&status);
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        let row = reader.records().next().unwrap().unwrap();
        assert_eq!(row[0], format!("'{}", status.name));
    }
}

#[test]
fn eviction_leaves_a_report_complete_for_400_days() {
    let mut series = Series::default();
    for day in 0..=31 + 400 {
        series.add(MARCH + day * DAY, &counts(1));
        series.evict();
    }
    let failed = |series: &Series| {
        let report = THREE_NINES.report(series, Month::containing(MARCH), MARCH);
        report.figures.failed
    };
    assert_eq!(failed(&series), 31);
    series.add(MARCH + 10_000 * DAY, &counts(1));
    series.evict();
    assert_eq!(failed(&series), 30, "a clock jump evicts only one day");
}

proptest! {
    #[test]
    fn merged_counts_find_any_independent_pair(
        periods in prop::collection::vec(prop::collection::vec((0..3_u8, 0..3_u8), 0..4), 0..4),
    ) {
        let mut series = Series::default();
        for period in &periods {
            let mut counts = Counts::default();
            for (region, provider) in period {
                counts.by_witness.add(&region.to_string(), &provider.to_string(), 1);
            }
            series.add(MARCH, &counts);
        }
        let remaining = series.last_by_witness(HOUR, MARCH).without_worst_domain();
        let all = periods.concat();
        let expected = all.iter().any(|a| all.iter().any(|b| a.0 != b.0 && a.1 != b.1));
        prop_assert_eq!(remaining > 0, expected);
    }
}

#[test]
fn three_days_are_a_ninth_of_february() {
    let mut series = Series::default();
    for minute in 1..=73 * 60 {
        series.add(
            MARCH - minute * MINUTE,
            &Counts {
                measured: 1,
                ..counts(0)
            },
        );
    }

    let report = THREE_NINES.report(&series, "2026-02".parse().unwrap(), MARCH);

    // 73 of 672 hours.
    assert_eq!(report.figures.observed_percent(), Some(10.86));
    assert!(
        report.coverage().ends_with("on 4 of 28 days"),
        "{}",
        report.coverage()
    );
}

/// Counts a failure that occupies three slots, next to 10 failures of other probes.
fn series_with_long_failure() -> (Series, CountedFailure) {
    let mut failed = probe(Some(Reason::TcpRefused));
    failed.duration_us = 25_000_000;
    let timing = Timing {
        at: MARCH,
        received_at: MARCH + 25,
        interval: 10,
    };

    let mut added = counts(10);
    count(Criteria::default(), "docs", &failed, timing, &mut added);
    let mut series = Series::default();
    series.add(MARCH, &added);
    (series, CountedFailure::new(&failed, timing))
}

#[test]
fn a_counted_failure_is_excluded_once_and_can_be_counted_again() {
    let (mut series, mut failure) = series_with_long_failure();
    let counted = series.clone();
    assert_eq!(series.last(HOUR, MARCH).failed, 13);

    assert_eq!(failure.set_excluded(true, "docs", &mut series).len(), 3);
    assert!(failure.set_excluded(true, "docs", &mut series).is_empty());
    for level in Level::ALL {
        let bucket = series.bucket((level, MARCH)).unwrap();
        assert_eq!((bucket.failed, bucket.excluded.regional), (10, 1));
        assert_eq!(bucket.beside_outages(), (10, 10_000));
        assert_eq!(bucket.by_monitor.iter().count(), 0);
    }

    failure.set_excluded(false, "docs", &mut series);
    assert_eq!(series, counted);
}

#[test]
fn excluding_a_failure_creates_no_bucket_and_no_negative_count() {
    let (_, mut failure) = series_with_long_failure();
    let mut series = Series::default();
    series.restore((Level::Day, MARCH), Counts::default());

    failure.set_excluded(true, "docs", &mut series);

    assert!(series.keys().eq([(Level::Day, MARCH)]));
    assert_eq!(series.bucket((Level::Day, MARCH)).unwrap().failed, 0);
}
