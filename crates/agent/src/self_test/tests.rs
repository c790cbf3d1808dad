use super::*;

const NAMES: [&str; 4] = ["a:1", "b:1", "c:1", "d:1"];

fn at(ms: u64) -> Instant {
    thread_local! {
        static START: Instant = tokio::time::Instant::now().into_std();
    }
    START.with(|start| *start) + Duration::from_millis(ms)
}

fn self_test(ages: &[(&str, Duration)]) -> SelfTest {
    let names = NAMES.map(str::to_owned);
    let ages = ages.iter().map(|(name, age)| ((*name).to_owned(), *age));
    SelfTest::new(&names, &ages.collect(), at(0), at(0))
}

/// Returns a self-test whose canaries all responded an hour ago.
fn with_known_canaries() -> SelfTest {
    self_test(&NAMES.map(|name| (name, Duration::from_secs(3600))))
}

fn failure(seq: u64, began: u64) -> Failure {
    Failure {
        monitor: "docs".to_owned(),
        lane: 3,
        seq,
        began: at(began),
        may_be_resolver_fault: false,
    }
}

/// Delivers all results of a round at time `ms`. The canaries whose bit is set respond.
fn answer(test: &mut SelfTest, round: RoundId, answers: u64, ms: u64) {
    for bit in 0..NAMES.len() {
        test.handle_answer(round, bit, answers >> bit & 1 == 1, at(ms));
    }
}

/// Runs a round that starts at `begins` and ends at `ends`.
fn round(test: &mut SelfTest, begins: u64, ends: u64, answers: u64) {
    let id = test.poll_round(at(begins)).expect("a round is due");
    answer(test, id, answers, ends);
}

fn attested(test: &mut SelfTest) -> Vec<(u64, Masks)> {
    std::iter::from_fn(|| test.poll_attested())
        .map(|(failure, masks)| (failure.seq, masks))
        .collect()
}

const fn masks(asked: u64, answered: u64) -> Masks {
    Masks { asked, answered }
}

const ALL: Masks = masks(0b1111, 0b1111);

#[test]
fn failure_is_attested_by_a_round_that_started_after_its_probe() {
    // A round runs from 1000 to 1300. Each row gives the probe's start and failure times.
    let table = [
        ("began before the round", 900, 1400, Some(1300)),
        ("began after the round", 1001, 1400, None),
        ("began with the round", 1000, 1400, None),
        (
            "fails while the round is still fresh",
            900,
            6300,
            Some(1300),
        ),
        ("fails after the round is stale", 900, 6301, None),
    ];
    for (name, began, failed, attested_at) in table {
        let mut test = with_known_canaries();
        round(&mut test, 1000, 1300, 0b1111);
        test.handle_failure(failure(7, began), at(failed));
        let expected: &[_] = if attested_at.is_some() {
            &[(7, ALL)]
        } else {
            &[]
        };
        assert_eq!(attested(&mut test), expected, "{name}");
        // Otherwise a new round starts for the failure.
        let new_round = test.poll_round(at(1500.max(failed)));
        assert_eq!(new_round.is_some(), attested_at.is_none(), "{name}");
        if let Some(id) = new_round {
            answer(&mut test, id, 0b0001, failed + 200);
            assert_eq!(attested(&mut test), [(7, masks(0b1111, 1))], "{name}");
        }
    }
}

/// Later failures do not wait for a slow earlier round.
#[test]
fn failure_uses_the_first_suitable_round_to_finish() {
    let mut test = with_known_canaries();
    let slow = test.poll_round(at(1000)).unwrap();
    test.handle_failure(failure(1, 900), at(1100));
    assert_eq!(
        test.poll_round(at(1499)),
        None,
        "the running round is suitable"
    );
    test.handle_failure(failure(2, 1200), at(1210));
    assert_eq!(test.poll_timeout(), Some(at(1500)));
    assert_eq!(test.poll_round(at(1499)), None, "rounds are 500 ms apart");
    let fast = test.poll_round(at(1500)).unwrap();
    assert_eq!(test.poll_round(at(1500)), None);
    test.handle_failure(failure(3, 1450), at(1510));
    test.handle_failure(failure(4, 1501), at(1511));
    assert!(attested(&mut test).is_empty() && test.is_waiting());
    answer(&mut test, fast, 0b1111, 1600);
    // The newer round also attests the first failure.
    let seqs: Vec<u64> = attested(&mut test)
        .into_iter()
        .map(|(seq, _)| seq)
        .collect();
    assert_eq!(seqs, [1, 2, 3]);
    let last = test.poll_round(at(2000)).unwrap();
    answer(&mut test, slow, 0, 3000);
    assert!(attested(&mut test).is_empty(), "it began before failure 4");
    assert_eq!(
        test.last(),
        Some((at(1500), ALL)),
        "the round that started last is the latest"
    );
    answer(&mut test, last, 0b1111, 3100);
    assert_eq!(attested(&mut test), [(4, ALL)]);
    assert!(!test.is_waiting());
}

#[test]
fn without_canaries_a_failure_is_attested_immediately() {
    let mut test = SelfTest::new(&[], &BTreeMap::new(), at(0), at(0));
    assert_eq!(
        (test.poll_timeout(), test.poll_round(at(9999))),
        (None, None)
    );
    test.handle_failure(failure(7, 100), at(200));
    assert_eq!(attested(&mut test), [(7, Masks::default())]);
    assert!(!test.has_canaries() && test.last().is_none());
}

#[test]
fn canary_counts_for_a_day_after_its_last_response() {
    let hour = Duration::from_secs(3600);
    let mut test = self_test(&[("a:1", hour), ("b:1", 25 * hour), ("nobody:1", hour)]);
    round(&mut test, 0, 100, 0b1000);
    assert_eq!(
        test.last().unwrap().1,
        masks(0b1001, 0b1000),
        "d counts because it responded in this round"
    );
    // c has never responded and b not within a day, so the round does not wait for them.
    let id = test.poll_round(at(20_000)).unwrap();
    test.handle_answer(id, 0, true, at(20_010));
    test.handle_answer(id, 3, true, at(20_020));
    assert_eq!(test.last(), Some((at(20_000), masks(0b1001, 0b1001))));
    test.handle_answer(id, 1, true, at(20_900));
    assert_eq!(
        test.last().unwrap().1,
        masks(0b1011, 0b1011),
        "a late response still counts"
    );
    let day = 24 * 3_600_000;
    round(&mut test, 19_000 + day, 19_500 + day, 0);
    assert_eq!(test.last().unwrap().1, masks(0b1011, 0));
    round(&mut test, 40_000 + day, 42_000 + day, 0);
    assert_eq!(test.last().unwrap().1, masks(0, 0), "silent for a day");
    assert!(!test.last().unwrap().1.is_bad());
}

/// On an isolated network no canary ever responds. After the first round, failures do not wait.
#[test]
fn isolated_network_does_not_fail_the_self_test() {
    let mut test = self_test(&[]);
    test.handle_failure(failure(1, 10), at(20));
    let first = test
        .poll_round(at(20))
        .expect("the failure triggers a round");
    answer(&mut test, first, 0, 2020);
    assert_eq!(attested(&mut test), [(1, Masks::default())]);
    test.handle_failure(failure(2, 2100), at(2110));
    assert!(test.poll_round(at(2110)).is_some());
    assert_eq!(attested(&mut test), [(2, Masks::default())]);
    assert!(test.poll_change().is_none());
}

#[test]
fn periodic_rounds_are_more_frequent_while_unhealthy() {
    let mut test = with_known_canaries();
    let mut due = |ms, ends, answers, next| {
        assert_eq!(test.poll_timeout(), Some(at(ms)));
        round(&mut test, ms, ends, answers);
        assert_eq!(test.poll_timeout(), Some(at(next)));
        test.poll_change().map(Masks::is_bad)
    };
    assert_eq!(due(0, 100, 0b1111, 15_000), None);
    assert_eq!(due(15_000, 15_100, 0b0011, 75_000), None, "half suffices");
    assert_eq!(due(75_000, 77_000, 0b0001, 90_000), Some(true));
    assert_eq!(due(90_000, 92_000, 0, 105_000), None, "still bad");
    assert_eq!(due(105_000, 105_100, 0b1110, 120_000), Some(false));
    assert_eq!(due(120_000, 120_100, 0b1111, 180_000), None);
}

#[test]
fn round_times_out_if_a_check_never_reports() {
    let mut test = with_known_canaries();
    let id = test.poll_round(at(0)).unwrap();
    for bit in [0, 1, 2] {
        test.handle_answer(id, bit, true, at(100));
    }
    test.handle_failure(failure(7, 0), at(50));
    assert_eq!(
        test.poll_timeout(),
        Some(at(500)),
        "the failure needs a new round"
    );
    let own = test.poll_round(at(500)).unwrap();
    assert_eq!(test.poll_timeout(), Some(at(2200)));
    test.handle_timeout(at(2200));
    assert_eq!(test.last(), Some((at(0), masks(0b1111, 0b0111))));
    answer(&mut test, own, 0b1111, 2300);
    test.handle_answer(id, 3, true, at(2400));
    test.handle_timeout(at(2400));
    assert_eq!(attested(&mut test), [(7, ALL)]);
    assert_eq!((test.last(), test.rounds.len()), (Some((at(500), ALL)), 1));
}

#[test]
fn canary_response_times_are_stored_periodically() {
    let mut test = with_known_canaries();
    let stored = |test: &mut SelfTest| std::iter::from_fn(|| test.poll_canary_to_store()).count();
    round(&mut test, 0, 100, 0b0011);
    assert_eq!(stored(&mut test), 2);
    round(&mut test, 300_000, 300_100, 0b0111);
    assert_eq!(stored(&mut test), 1);
    round(&mut test, 600_100, 600_100, 0b1111);
    assert_eq!(stored(&mut test), 3);
}

#[test]
fn renumbering_drops_failures_left_on_the_old_spool() {
    let mut test = with_known_canaries();
    for seq in [4, 5, 6] {
        test.handle_failure(failure(seq, 10), at(20));
    }
    test.handle_renumbered(&BTreeMap::from([(3, 5)]));
    round(&mut test, 30, 40, 0b1111);
    assert_eq!(attested(&mut test), [(0, ALL), (1, ALL)]);
}

/// Without canaries, a failure waits less than a second for the peers' answers.
#[test]
fn failure_waits_briefly_for_peers() {
    let mut test = SelfTest::new(&[], &BTreeMap::new(), at(0), at(0));
    test.handle_failure(failure(1, 10), at(20));
    assert_eq!(
        attested(&mut test),
        [(1, Masks::default())],
        "no canaries or peers"
    );
    test.wait_for_peers(failure(2, 10), at(20));
    test.wait_for_peers(failure(3, 10), at(100));
    assert!(test.is_waiting() && attested(&mut test).is_empty());
    assert_eq!(test.poll_timeout(), Some(at(920)));
    test.handle_timeout(at(919));
    assert!(attested(&mut test).is_empty());
    test.handle_timeout(at(920));
    assert_eq!(attested(&mut test), [(2, Masks::default())]);
    test.handle_renumbered(&BTreeMap::from([(3, 3)]));
    test.handle_timeout(at(1000));
    assert_eq!(attested(&mut test), [(0, Masks::default())]);
    assert_eq!((test.is_waiting(), test.poll_timeout()), (false, None));
}

#[test]
fn dns_fails_only_if_no_name_resolves_and_one_used_to() {
    let now = tokio::time::Instant::now().into_std();
    let mut test = SelfTest::new(
        &["a:443".into(), "b:443".into()],
        &BTreeMap::new(),
        now,
        now,
    );
    test.handle_lookup(1, 0, Lookup::Failed(String::new()), now);
    assert!(!test.is_dns_failing());
    test.handle_answer(1, 0, true, now);
    test.handle_lookup(1, 0, Lookup::Failed(String::new()), now);
    assert!(test.is_dns_failing());
    test.handle_lookup(2, 1, Lookup::Resolved(Vec::new(), Duration::ZERO), now);
    // The lookup of an earlier round times out after the resolver has recovered.
    test.handle_lookup(1, 1, Lookup::Failed(String::new()), now);
    assert!(!test.is_dns_failing());
}

#[test]
fn slow_lookups_fail_only_the_attestation_of_a_failure_that_they_could_explain() {
    let mut test = with_known_canaries();
    let dns_failure = Failure {
        may_be_resolver_fault: true,
        ..failure(1, 0)
    };
    test.handle_failure(dns_failure, at(10));
    test.handle_failure(failure(2, 0), at(10));
    let id = test.poll_round(at(10)).unwrap();
    for bit in 0..NAMES.len() {
        test.handle_slow_answer(id, bit, at(1900));
    }

    assert_eq!(attested(&mut test), [(1, masks(0b1111, 0)), (2, ALL)]);
    assert_eq!(test.last(), Some((at(10), ALL)));
}

#[test]
fn check_that_timed_out_in_a_stall_is_neither_asked_nor_answered() {
    let mut test = with_known_canaries();
    let id = test.poll_round(at(0)).unwrap();
    test.handle_answer(id, 0, true, at(10));
    test.handle_answer(id, 1, false, at(10));
    test.handle_stalled(id, 2, at(3000));
    test.handle_stalls(|_| true, at(3000));
    test.handle_timeout(at(3000));
    let first = Some((at(0), masks(0b0011, 0b0001)));
    assert_eq!(test.last(), first);

    let id = test.poll_round(at(15_000)).unwrap();
    test.handle_stalls(|_| true, at(18_000));
    test.handle_timeout(at(18_000));
    assert_eq!(test.last(), Some((at(15_000), Masks::default())));
    assert_eq!(test.last_counted(), first);

    // An error that is read after the stall still counts.
    test.handle_answer(id, 0, false, at(18_001));
    assert_eq!(test.last(), Some((at(15_000), masks(0b0001, 0))));
}

#[test]
fn rounds_are_frequent_while_the_agent_is_offline() {
    let mut test = with_known_canaries();
    round(&mut test, 0, 100, 0b1111);
    round(&mut test, 15_000, 15_100, 0b1111);
    assert_eq!(test.poll_timeout(), Some(at(75_000)));

    test.set_offline(true, at(20_000));
    round(&mut test, 20_000, 20_100, 0b1111);
    test.set_offline(true, at(21_000));
    assert_eq!(test.poll_timeout(), Some(at(35_000)));

    test.set_offline(false, at(22_000));
    round(&mut test, 35_000, 35_100, 0b1111);
    assert_eq!(test.poll_timeout(), Some(at(95_000)));
}

#[test]
fn name_that_has_never_resolved_does_not_measure_the_resolver() {
    let mut test = self_test(&[("a:1", Duration::ZERO)]);
    test.handle_lookup(1, 0, Lookup::TimedOut, at(0));
    test.handle_lookup(1, 1, Lookup::TimedOut, at(0));
    test.handle_lookup(1, 2, Lookup::Resolved(Vec::new(), Duration::ZERO), at(0));
    assert_eq!(test.resolvable(at(0)), 0b0101);
}
