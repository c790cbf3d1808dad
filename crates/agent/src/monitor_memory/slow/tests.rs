use super::*;
use crate::clock::now;

const MS: Duration = Duration::from_millis(1);

#[test]
fn only_monitors_known_to_be_fast_are_reported_as_slow() {
    let at = now();
    type History = [(u64, u32)];
    let table: [(&str, &History, u64, bool); 6] = [
        ("no history", &[], 1, false),
        ("quick", &[(1, 20), (1, 1500)], 1, true),
        ("recently slow once", &[(1, 2900), (1, 20)], 1, false),
        ("previous generation", &[(1, 20)], 2, false),
        (
            "previous generation was slow",
            &[(1, 2900), (2, 20)],
            2,
            true,
        ),
        ("always slow", &[(1, 2000), (1, 2000)], 1, false),
    ];
    for (name, probes, generation, is_slow) in table {
        let mut slow_detector = SlowDetector::default();
        for (probe_generation, took) in probes {
            slow_detector.handle_success("docs", *probe_generation, MS * *took);
        }
        let expected = is_slow.then(|| at + SLOW_THRESHOLD);
        assert_eq!(
            slow_detector.slow_at("docs", generation, at),
            expected,
            "{name}"
        );
        slow_detector.remove("docs");
        assert_eq!(
            slow_detector.slow_at("docs", generation, at),
            None,
            "{name}"
        );
    }
}

#[test]
fn peak_duration_decays() {
    let (mut slow_detector, at) = (SlowDetector::default(), now());
    slow_detector.handle_success("docs", 1, MS * 2900);
    let probes = (1..100).find(|_| {
        slow_detector.handle_success("docs", 1, MS * 20);
        slow_detector.slow_at("docs", 1, at).is_some()
    });
    // 2900 · (15/16)ⁿ ≤ 1500
    assert_eq!(probes, Some(11));
}

#[test]
fn slow_reports_are_rate_limited() {
    let (mut slow_detector, at) = (SlowDetector::default(), now());
    let reports = |slow_detector: &mut SlowDetector, at| {
        (0..1000).filter(|_| slow_detector.try_report(at)).count()
    };
    assert_eq!(reports(&mut slow_detector, at), MAX_REPORTS);
    assert_eq!(reports(&mut slow_detector, at + REPORT_WINDOW - MS), 0);
    assert_eq!(reports(&mut slow_detector, at + REPORT_WINDOW), MAX_REPORTS);
}
