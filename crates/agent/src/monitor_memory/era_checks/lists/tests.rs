use super::super::EraChecks;
use super::*;

/// Returns the result of a check in which the eras gave the lists with these identities.
fn compared(modern: u64, legacy: u64) -> OtherEra {
    if modern == legacy {
        return OtherEra::Works;
    }
    OtherEra::Differs(Box::new(ListDifference {
        modern,
        legacy,
        fault: OtherEra::Broken(String::new()),
    }))
}

/// Runs a probe. Returns `F` for a known fault, `?` for an undecided difference, and otherwise `c`
/// if the probe checked and `.` if it did not.
fn probe(checks: &mut EraChecks, check: impl FnOnce(Depth) -> OtherEra) -> char {
    let depth = checks.handle_slot("docs");
    if let Some(depth) = depth {
        checks.handle_check("docs", check(depth), 3, 2);
    }

    if checks.fault("docs").is_some() {
        'F'
    } else if checks.is_undecided("docs") {
        '?'
    } else if depth.is_some() {
        'c'
    } else {
        '.'
    }
}

fn run(checks: &mut EraChecks, probes: usize, found: &OtherEra) -> String {
    (0..probes)
        .map(|_| probe(checks, |_| found.clone()))
        .collect()
}

#[test]
fn steady_difference_is_undecided_and_then_a_fault() {
    let checks = &mut EraChecks::default();
    assert_eq!(run(checks, 13, &compared(1, 2)), "???????????FF");

    checks.recheck("docs");
    assert_eq!(run(checks, 2, &compared(1, 2)), "FF");
    assert_eq!(run(checks, 2, &compared(3, 2)), "FF");
    assert!(!checks.is_undecided("docs"));

    assert_eq!(run(checks, 7, &compared(2, 2)), "FFc....");
    assert_eq!(run(checks, 1, &compared(1, 2)), "?");
}

#[test]
fn difference_that_follows_mixed_traffic_is_still_blamed() {
    let checks = &mut EraChecks::default();
    assert_eq!(run(checks, 2, &compared(1, 2)), "??");
    assert_eq!(run(checks, 1, &compared(1, 1)), "c");
    assert_eq!(run(checks, 16, &compared(1, 2)), "....ccc????????F");
}

#[test]
fn difference_is_not_undecided_for_ever_if_checks_get_no_list() {
    let checks = &mut EraChecks::default();
    run(checks, 1, &compared(1, 2));
    assert!(run(checks, 53, &OtherEra::Unknown).ends_with("?c...."));
}

#[test]
fn error_is_a_fault_at_once_during_a_streak() {
    let checks = &mut EraChecks::default();
    run(checks, 2, &compared(1, 2));
    assert_eq!(run(checks, 1, &OtherEra::Broken(String::new())), "F");
    assert_eq!(run(checks, 3, &compared(1, 2)), "FF?");
}

#[test]
fn random_routing_is_never_blamed_and_rarely_undecided() {
    const PROBES: usize = 50_000;

    for percent in [10, 30, 50, 70, 90] {
        let mut random = fastrand::Rng::with_seed(percent);
        let mut release = || u64::from(random.u64(..100) < percent);
        let checks = &mut EraChecks::default();
        let states: String = (0..PROBES)
            .map(|_| probe(checks, |_| compared(release(), release())))
            .collect();

        let count = |state: char| states.matches(state).count();
        assert_eq!(count('F'), 0, "{percent}%");
        assert!(count('?') < PROBES / 100, "{percent}%: {}", count('?'));
        assert!(count('.') > PROBES * 6 / 10, "{percent}%: {}", count('.'));
    }
}

#[test]
fn round_robin_is_not_blamed() {
    const DEPTHS: [Depth; 3] = [Depth::Brief, Depth::Shifted, Depth::Standard];

    let patterns = [
        "01",
        "001",
        "0010",
        "0011",
        "01010",
        "0010001001",
        "0000100000",
    ];
    for pattern in patterns.map(str::as_bytes) {
        // The requests between the modern list and the check, and those before the next modern list.
        for (calls, others) in (0..10).flat_map(|calls| (1..=10).map(move |others| (calls, others)))
        {
            let release = |turn: usize| u64::from(pattern[turn % pattern.len()]);
            let checks = &mut EraChecks::default();
            let mut turn = 0;
            for _ in 0..300 {
                turn += others;
                let modern = release(turn);
                turn += calls;
                let state = probe(checks, |depth| {
                    turn += 3 + DEPTHS.iter().position(|known| *known == depth).unwrap();
                    compared(modern, release(turn))
                });
                turn += 1;
                assert_ne!(state, 'F', "{pattern:?}, {calls} calls, {others} others");
            }
        }
    }
}
