use super::*;

const DAY: usize = 24 * 60;

/// Adds one probe for each minute. Returns the ending of the latest slowdown.
fn play(latency: &mut Latency, durations: &[Ms]) -> Option<Ending> {
    let mut ending = None;
    for took in durations {
        let probe = Measurement {
            took: *took,
            ..Measurement::default()
        };
        ending = latency.judge(probe, 0, Decisive::default()).or(ending);
        latency.learn(probe, MINUTE);
        ending = latency.age(MINUTE).or(ending);
    }
    ending
}

fn is_slow_after(durations: &[Ms]) -> bool {
    let mut latency = Latency::default();
    play(&mut latency, durations);
    latency.is_slow()
}

fn after_usual(more: &[Ms]) -> Vec<Ms> {
    [&[200; 8], more].concat()
}

/// Returns an hour at `from`, and then a linear rise to `to`.
fn ramp(from: Ms, to: Ms, minutes: Ms) -> Vec<Ms> {
    let rise = (1..=minutes).map(|minute| from + (to - from) * minute / minutes);
    [vec![from; 60], rise.collect()].concat()
}

#[test]
fn a_slow_probe_does_not_lift_the_usual_parts_above_the_total() {
    let mut latency = Latency::default();
    for server_ms in [100, 100, 100, 1000, 100, 100] {
        let timing = crate::Timing {
            handshake_us: Some(40_000),
            server_us: Some(server_ms * 1000),
            ..Default::default()
        };
        let (took, parts) = (Ms::from(server_ms) + 40, Parts::of(&timing));
        latency.learn(Measurement { took, parts }, MINUTE);
    }

    let [_, connect, _, _, server] = latency.usual_parts(latency.usual_ms().unwrap()).ms();
    assert_eq!(connect, Some(40));
    assert!(matches!(server, Some(99 | 100)), "{server:?}");
}

#[test]
fn only_sustained_noticeable_increases_are_slow() {
    assert!(!is_slow_after(&after_usual(&[])));
    assert!(!is_slow_after(&after_usual(&[2000, 2000])));
    assert!(is_slow_after(&after_usual(&[900; 3])));
    assert!(!is_slow_after(&after_usual(&[
        900, 900, 900, 210, 200, 190
    ])));
    assert!(
        !is_slow_after(&[[5; 8], [100; 8]].concat()),
        "not noticeable"
    );
    assert!(!is_slow_after(&[900; 3]), "no usual latency yet");
}

#[test]
fn a_small_slowdown_becomes_usual_after_an_hour_and_a_large_one_after_a_day() {
    for (took, minutes) in [(500, 60), (900, DAY)] {
        assert!(is_slow_after(&after_usual(&vec![took; minutes])), "{took}");

        let mut latency = Latency::default();
        let ending = play(&mut latency, &after_usual(&vec![took; minutes + 3]));
        assert!(matches!(ending, Some(Ending::Accepted { .. })), "{took}");
        assert_eq!(latency.usual_ms().map(f32::round), Some(to_f32(took)));
    }
}

#[test]
fn a_gradual_rise_is_slow_until_a_day_after_it_has_stopped() {
    for minutes in [30, 180, 24 * 60, 48 * 60] {
        assert!(is_slow_after(&ramp(200, 1000, minutes)), "{minutes}");
    }
    assert!(!is_slow_after(&ramp(400, 750, 180)), "less than doubled");
    assert!(!is_slow_after(&ramp(20, 200, 180)), "not noticeable");

    for top in [550, 1000] {
        let then = |minutes| [ramp(200, top, 180), vec![top; minutes]].concat();
        assert!(is_slow_after(&then(DAY - 120)), "{top}");
        assert!(!is_slow_after(&then(DAY + 60)), "{top}");
    }
}

#[test]
fn a_heavy_tail_is_not_slow() {
    let mut latency = Latency::default();
    let durations = [300, 420, 350, 1900, 380, 310, 2600, 460];
    for (index, took) in durations.into_iter().cycle().take(400).enumerate() {
        play(&mut latency, &[took]);
        assert!(index < 40 || !latency.is_slow(), "{index}");
    }
}

#[test]
fn a_doubling_within_minutes_is_slow_at_any_interval() {
    for interval in [10_000, 30_000, MINUTE] {
        let mut latency = Latency::default();
        for now in (0..10 * MINUTE / interval + 60).map(|count| count * interval) {
            let risen = now.saturating_sub(60 * interval).min(5 * MINUTE);
            let probe = Measurement {
                took: 1000 + 1100 * risen / (5 * MINUTE),
                ..Measurement::default()
            };
            latency.judge(probe, now, Decisive::default());
            latency.learn(probe, interval);
        }
        assert!(latency.is_slow(), "{interval}");
    }
}

#[test]
fn a_pause_neither_prolongs_a_slowdown_nor_keeps_its_figures() {
    let mut latency = Latency::default();
    play(&mut latency, &after_usual(&[2000; 3]));

    latency.skip(10 * MINUTE);
    assert_eq!(latency.slow_since(), Some(10 * MINUTE));
    assert!(latency.current().is_none());

    play(&mut latency, &[3000]);
    assert_eq!(latency.current().unwrap().took, 3000);
    assert_eq!(latency.usual_ms().map(f32::round), Some(200.0));
}

#[test]
fn a_further_rise_postpones_the_acceptance() {
    let rises = [vec![900; DAY - 60], vec![2000; DAY - 60]].concat();
    assert!(is_slow_after(&after_usual(&rises)));
}

#[test]
fn no_steady_share_of_slow_probes_makes_the_state_flicker() {
    for percent in [2, 10, 20, 30, 40, 50] {
        let (mut latency, mut random) = (Latency::default(), fastrand::Rng::with_seed(percent));
        play(&mut latency, &after_usual(&[]));

        let mut starts = 0;
        for _ in 0..DAY {
            let was_slow = latency.is_slow();
            let took = if random.u64(..100) < percent {
                2000
            } else {
                200
            };
            play(&mut latency, &[took]);
            starts += u32::from(latency.is_slow() && !was_slow);
        }
        assert!(starts <= 1, "{percent}%: {starts}");
    }
}

#[test]
fn a_slowdown_of_release_0_9_continues_with_its_usual_latency() {
    // The logarithm of 200 ms is 5.298, or 21,702 in units of 1/4096.
    let stored = r#"{"Tracking":[5.298,21702,737,57344,16,9,0,12,true]}"#;
    let mut latency = Latency::from_stored(serde_json::from_str(stored).unwrap(), None, |at| at, 7);
    assert_eq!(latency.slow_since(), Some(7));
    assert_eq!(latency.usual_ms().map(f32::round), Some(200.0));

    let (written, _) = latency.to_stored(|at| at);
    let expected = r#"{"Tracking":[5.298,21702,737,57344,16,0,0,0,true]}"#;
    assert_eq!(serde_json::to_string(&written).unwrap(), expected);

    assert!(play(&mut latency, &[4000, 200, 200]).is_none());
    assert!(matches!(
        play(&mut latency, &[200]),
        Some(Ending::Recovered)
    ));
}
