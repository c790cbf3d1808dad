//! Tests of rate limiting and back-off.

use super::*;

/// Returns a plan in which the `affected` agents are rate-limited at 60 s and then skip their slots
/// for `pause`. The other agents see `others` during that time.
fn pause_plan(
    affected: &'static [usize],
    pause: Ms,
    others: Behavior,
) -> impl Fn(usize, Ms) -> Behavior {
    move |agent, now| {
        let began = 60 * SECOND;
        if !(began..began + INTERVAL + pause).contains(&now) {
            Behavior::Healthy
        } else if !affected.contains(&agent) {
            others
        } else if now < began + INTERVAL {
            Behavior::Limited
        } else {
            Behavior::Paused
        }
    }
}

#[test]
fn skipped_slots_do_not_count_as_silence() {
    let limited = (Verdict::RateLimited, Some("protocol"));
    let minute = 60 * SECOND;
    let table: Vec<(&str, &'static [usize], Behavior, Ms, Vec<_>)> = vec![
        (
            "short",
            ALL,
            Behavior::Healthy,
            minute,
            vec![UP, limited, UP],
        ),
        (
            "long",
            ALL,
            Behavior::Healthy,
            30 * minute,
            vec![UP, limited, UP],
        ),
        // The other agents succeed, so the limit is specific to these two.
        ("two", &[0, 3], Behavior::Healthy, 10 * minute, vec![UP]),
        // The other agents back off, so their votes stay valid.
        (
            "others back off",
            &[0, 3],
            Behavior::BackedOff,
            5 * minute,
            vec![UP, limited, UP],
        ),
        // The other agents are down, so their votes expire.
        (
            "dead",
            &[0, 1, 2, 3],
            Behavior::Dead,
            5 * minute,
            vec![UP, limited, UP],
        ),
        (
            "all back off",
            &[],
            Behavior::BackedOff,
            30 * minute,
            vec![UP],
        ),
    ];
    for (name, affected, others, pause, expected) in table {
        let mut world = World::new(8, pause_plan(affected, pause, others));
        world.run(2 * minute + pause);
        assert_eq!(world.verdicts(), expected, "{name}");
        assert_eq!(world.pages(), 0, "{name}");
    }
}

#[test]
fn votes_stay_valid_for_at_most_an_hour_of_back_off() {
    let hour = 3600 * SECOND;
    let mut world = World::new(8, pause_plan(&[], 2 * hour, Behavior::BackedOff));
    world.run(60 * SECOND + hour - 10 * SECOND);
    assert_eq!(world.verdicts(), [UP]);
    world.run(60 * SECOND + hour + 70 * SECOND);
    assert_eq!(world.verdicts(), [UP, (Verdict::Unknown, None)]);
    assert_eq!(world.log[1].reason.as_deref(), Some("witnesses_silent"));
}

#[test]
fn pause_does_not_end_an_outage() {
    // The coordinator asked for the pause, or another monitor of the same origin was rate-limited.
    for pause in [Behavior::BackedOff, Behavior::Paused] {
        let mut world = World::new(8, move |_, now| match now / SECOND {
            60..120 => Behavior::Refused,
            120..400 => pause,
            _ => Behavior::Healthy,
        });
        world.run(500 * SECOND);
        let out = (Verdict::Outage, Some("protocol"));
        assert_eq!(world.verdicts(), [UP, out, UP], "{pause:?}");
    }
}

/// A healthy monitor stays up while another monitor of the same origin is rate-limited.
#[test]
fn pause_of_another_monitor_does_not_change_the_verdict() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        60..400 => Behavior::Paused,
        _ => Behavior::Healthy,
    });
    world.run(500 * SECOND);
    assert_eq!(world.verdicts(), [UP]);
}

#[test]
fn back_off_is_requested_when_two_agents_are_rate_limited() {
    let minute = 60 * SECOND;
    type Case = (&'static [usize], Option<Ms>, Vec<Ms>);
    let table: [Case; 5] = [
        // The pause is `retry_after`, limited to between a second and five minutes, or one interval
        // by default.
        (ALL, None, vec![INTERVAL]),
        (ALL, Some(30 * SECOND), vec![30 * SECOND]),
        (ALL, Some(3_600_000), vec![MAX_PAUSE]),
        (ALL, Some(0), vec![1000]),
        // One rate-limited agent causes no back-off.
        (&[2], None, vec![]),
    ];
    for (affected, asked, expected) in table {
        let mut world = World::new(8, pause_plan(affected, minute, Behavior::BackedOff));
        world.retry_after = asked;
        world.run(60 * SECOND + INTERVAL);
        let pauses: Vec<Ms> = world.backoffs.iter().map(|(_, pause)| *pause).collect();
        assert_eq!(pauses.first(), expected.first(), "{affected:?} {asked:?}");
        assert!(pauses.len() <= 1 || asked == Some(0), "{pauses:?}");
    }
}

/// A firewall permanently rate-limits two agents. The others are asked to back off at most once,
/// before any of them has probed.
#[test]
fn permanently_limited_agents_do_not_pause_the_others() {
    let mut world = World::new(8, |agent, now| {
        if agent < 2 && now >= 60 * SECOND {
            Behavior::Limited
        } else {
            Behavior::Healthy
        }
    });
    world.retry_after = Some(60 * SECOND);
    world.run(1200 * SECOND);
    assert!(world.backoffs.len() <= 1, "{:?}", world.backoffs);
    assert_eq!(world.verdicts(), [UP]);
}

/// The other agents must still detect both the outage and the recovery.
#[test]
fn permanently_limited_agents_do_not_hide_an_outage() {
    let mut world = World::new(8, |agent, now| match now / SECOND {
        60.. if agent < 2 => Behavior::Limited,
        600..900 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.retry_after = Some(60 * SECOND);
    world.run(1200 * SECOND);
    assert!(world.backoffs.len() <= 1, "{:?}", world.backoffs);
    let out = (Verdict::Outage, Some("protocol"));
    assert_eq!(world.verdicts(), [UP, out, UP]);
    let [found, over] = [1, 2].map(|index| world.log[index].at / SECOND);
    assert!(found <= 620 && over <= 920, "{found} {over}");
}

/// The confirmation budget has a minimum, so a quorum is asked however long the interval is.
#[test]
fn throttled_monitor_detects_an_outage_through_confirmations() {
    let slow = 1200 * SECOND;
    let mut world = World::every(slow, 8, move |_, now| {
        let is_broken = (2 * slow..3 * slow).contains(&now);
        if is_broken {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    world.run(4 * slow);
    let out = (Verdict::Outage, Some("protocol"));
    assert_eq!(world.verdicts(), [UP, out, UP]);
    // The first failing slot is agent 0's, at the very start of the fault.
    let after = world.log[1].at - 2 * slow;
    assert!(after <= 15 * SECOND, "{after}");
}

#[test]
fn interval_change_keeps_the_votes() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.run(60 * SECOND);
    let before = world.evaluator.view(&world.mesh, world.now).evidence;
    world.evaluator.handle_interval(40 * SECOND, world.now);
    assert_eq!(world.evaluator.policy.ttl(), 55 * SECOND);
    let after = world.evaluator.view(&world.mesh, world.now).evidence;
    assert_eq!((before.ok.len(), after.ok.len()), (8, 8));
    assert_eq!(after.ttl_ms, 55 * SECOND);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// However long the pause is, the verdict stays `rate_limited` until the target is reached
    /// again, and never becomes `unknown`.
    #[test]
    fn rate_limited_lasts_as_long_as_the_pause(
        agents in 6_usize..=8, pause in 0_u64..3600, silent in 0_usize..3,
    ) {
        let pause = pause * SECOND;
        let mut world = World::new(agents, move |agent, now| {
            if agent < silent && now >= 60 * SECOND {
                return Behavior::Dead;
            }
            pause_plan(ALL, pause, Behavior::Healthy)(agent, now)
        });
        world.run(60 * SECOND + pause + 60 * SECOND);
        let limited = (Verdict::RateLimited, Some("protocol"));
        prop_assert_eq!(world.verdicts(), [UP, limited, UP]);
    }
}

/// Returns when the rate limit after an outage that ends at 200 s is first reported as lasting.
fn lasting_limit_at(wait: Ms, fails_again: fn(Ms) -> bool) -> Option<Ms> {
    let mut world = World::new(2, move |_, now| match now / SECOND {
        100..200 => Behavior::Refused,
        second if second > 200 && fails_again(second) => Behavior::Unavailable,
        _ => Behavior::Limited,
    });
    world.retry_after = Some(wait * SECOND);
    world.run(1500 * SECOND);

    let mut log = world.log.iter();
    let lasting = log.find(|change| change.evidence.explanations.is_lasting_limit);
    lasting.map(|change| change.at / SECOND)
}

#[test]
fn a_limit_after_an_outage_must_outlast_its_wait_by_a_minute() {
    for (wait, due) in [(0, 260), (120, 380), (36_000, 560)] {
        let found = lasting_limit_at(wait, |_| false);
        assert!(
            found.is_some_and(|at| (due..due + 20).contains(&at)),
            "{wait}: {found:?}"
        );
    }
}

#[test]
fn a_gateway_that_alternates_between_429_and_502_has_no_lasting_limit() {
    assert_eq!(lasting_limit_at(60, |second| second % 60 < 10), None);
}

#[test]
fn paused_calls_do_not_show_that_an_earlier_call_works() {
    for (are_calls_paused, is_first_ok) in [(false, true), (true, false)] {
        let mut world = World::new(2, |_, _| Behavior::Dead);
        let mut calls = policy().calls;
        calls.push(Call {
            tool: "search".to_owned(),
            is_repeatable: true,
        });
        let witnesses = world.evaluator.panel().witnesses().to_vec();
        world.evaluator = Evaluator::new(Policy { calls, ..policy() }, 0);
        world.evaluator.assign(witnesses, 0);

        let seen = ProbeResult {
            outcome: failed(Step::ToolsCall, Reason::RateLimited),
            tool: Some("search".to_owned()),
            ..ProbeResult::default()
        };
        let result = ProbeResult {
            are_calls_paused,
            ..seen
        };
        handle_result(
            &mut world.evaluator,
            &mut world.mesh,
            "agent-0",
            result,
            100,
        );
        let test = world.test(0);
        let attested = world.mesh.attest("agent-0", &test, 200);
        world
            .evaluator
            .handle_attestation("agent-0", 0, attested, &world.mesh, 200);

        let votes = world.evaluator.results.ballots.votes(0);
        assert!(votes[0].observation.is_ok() && votes[2].observation.is_limited());
        assert_eq!(votes[1].observation.is_ok(), is_first_ok);
    }
}
