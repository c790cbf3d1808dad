//! Tests of the cost and timing of confirmations and self-tests.

use super::*;

#[test]
fn confirmations_stay_within_their_budget() {
    for behavior in [Behavior::Refused, Behavior::Hangs, Behavior::Limited] {
        let plan = move |_: usize, now: Ms| {
            let is_broken = now >= 60 * SECOND;
            if is_broken {
                behavior
            } else {
                Behavior::Healthy
            }
        };
        let mut world = World::new(8, plan);
        world.run(60 * SECOND);
        assert_eq!(world.confirmations, 0);
        world.run(360 * SECOND);
        let scheduled = 8 * 30;
        assert!(world.confirmations <= scheduled, "{}", world.confirmations);
        if behavior == Behavior::Limited {
            assert!(world.confirmations <= 8, "{}", world.confirmations);
        }
    }
}

/// A self-test can overtake a queued result, or be processed after its deadline.
#[test]
fn early_and_late_self_tests_count() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.run(30 * SECOND);
    let failed = |seq| ProbeResult {
        began: 30 * SECOND,
        seq,
        took: 20,
        outcome: Outcome::of_failure(Failure {
            step: Step::Initialize,
            phase: Phase::Connect,
            reason: Reason::TcpRefused,
        }),
        ..ProbeResult::default()
    };
    let (evaluator, mesh) = (&mut world.evaluator, &world.mesh);
    let fails = |evaluator: &Evaluator| evaluator.results.ballots.votes(0)[0].fails();
    evaluator.handle_attestation("agent-0", 7001, Attested::Full, mesh, 31_000);
    assert_eq!(fails(evaluator), 0);
    evaluator.handle_outcome("agent-0", &failed(7001), mesh, 31_100);
    assert_eq!(fails(evaluator), 1);
    evaluator.handle_outcome("agent-0", &failed(7002), mesh, 32_000);
    evaluator.handle_timeout(mesh, 32_000 + SELF_TEST_TIMEOUT);
    assert!(evaluator.results.ballots[0].is_abstaining);
    evaluator.handle_attestation("agent-0", 7002, Attested::Full, mesh, 36_000);
    assert!(!evaluator.results.ballots[0].is_abstaining);
    assert_eq!(fails(evaluator), 2);
}

#[test]
fn confirmation_gets_the_timeout_of_the_monitor() {
    let mut world = World::new(8, broken(&[0], Behavior::Refused));
    world.evaluator.policy.timeout = 30 * SECOND;
    world.run(61 * SECOND);
    assert!(world.evaluator.results.ballots[1].took().is_some());
    let policy = world.evaluator.policy.clone();
    world.evaluator.handle_policy(policy, world.now);
    assert!(world.evaluator.results.ballots[1].took().is_none());
    let mut timeouts = Vec::new();
    let now = world.now;
    let seen = ProbeResult {
        began: now - 100,
        seq: 9001,
        took: 20,
        outcome: Outcome::of_failure(Failure {
            step: Step::Initialize,
            phase: Phase::Connect,
            reason: Reason::TcpReset,
        }),
        ..ProbeResult::default()
    };
    world
        .evaluator
        .handle_outcome("agent-0", &seen, &world.mesh, now);
    while let Some(ask) = world.evaluator.poll_ask() {
        timeouts.push(ask.timeout);
    }
    assert_eq!(timeouts, [30 * SECOND; 3]);
}

#[test]
fn single_failure_asks_a_few_agents_and_shared_failure_asks_all() {
    let table: [(&[usize], u32); 3] = [(&[0], 4), (&[0, 3], 8), (ALL, 8)];
    for (affected, expected) in table {
        let mut world = World::every(60 * SECOND, 8, move |agent, now| {
            let is_affected =
                (60 * SECOND..62 * SECOND).contains(&now) && affected.contains(&agent);
            if is_affected {
                Behavior::Refused
            } else {
                Behavior::Healthy
            }
        });
        world.run(61 * SECOND);
        let probed = world
            .evaluator
            .results
            .ballots
            .set_of(|agent| world.evaluator.results.ballots.began(agent) >= Some(60 * SECOND));
        assert_eq!(probed.len(), expected, "{affected:?}");
        assert_eq!(world.verdicts(), [UP]);
    }
}

/// With an interval of 10 or 60 minutes, a 20-second fault must not last until the next slot.
#[test]
fn monitor_with_long_interval_recovers_quickly() {
    for minutes in [10, 60] {
        for affected in [&[0][..], ALL] {
            let mut world = World::every(minutes * 60 * SECOND, 8, move |agent, now| {
                let first = now < (minutes * 60 + 20) * SECOND && now >= minutes * 60 * SECOND;
                let is_affected = first && affected.contains(&agent);
                if is_affected {
                    Behavior::Refused
                } else {
                    Behavior::Healthy
                }
            });
            world.run((minutes * 60 + 20) * SECOND);
            let asked = world.confirmations;
            world.run((minutes * 60 + 300 + minutes * 6) * SECOND);
            assert_eq!(
                world.evaluator.standing().verdict,
                Verdict::Up,
                "{:#?}",
                world.log
            );
            assert!(world.confirmations - asked <= 8 * 8);
        }
    }
}

/// Failing agents probe at most four times as often as scheduled.
#[test]
fn long_fault_with_long_interval_needs_few_confirmations() {
    let mut world = World::every(3600 * SECOND, 8, |_, now| match now / SECOND {
        3600.. => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(3 * 3600 * SECOND);
    let asked = world.confirmations;
    world.run(13 * 3600 * SECOND);
    let per_agent = (world.confirmations - asked) / 8;
    assert!((15..=30).contains(&per_agent), "{per_agent}");
}

/// A user fixes a URL or a tool's arguments. The outage must end without waiting for the next
/// slots.
#[test]
fn fixed_monitor_is_probed_immediately() {
    for behavior in [Behavior::Refused, Behavior::ToolFails] {
        let mut world = World::every(3600 * SECOND, 8, move |_, now| match now / SECOND {
            ..8000 => behavior,
            _ => Behavior::Healthy,
        });
        world.run(8000 * SECOND);
        assert_eq!(world.evaluator.standing().verdict, Verdict::Outage);
        let policy = world.evaluator.policy.clone();
        world.evaluator.handle_policy(policy, world.now);
        world.run(8030 * SECOND);
        let actual = world.evaluator.standing().verdict;
        assert_eq!(actual, Verdict::Up, "{behavior:?}: {:#?}", world.log);
    }
}

#[test]
fn refused_agents_fall_back_to_their_schedule() {
    for behavior in [Behavior::Limited, Behavior::Denied] {
        let mut world = World::every(3600 * SECOND, 8, move |_, now| match now / SECOND {
            3600.. => behavior,
            _ => Behavior::Healthy,
        });
        world.retry_after = Some(60 * SECOND);
        world.run(3 * 3600 * SECOND);
        let asked = world.confirmations;
        world.run(13 * 3600 * SECOND);
        assert_eq!(world.confirmations, asked, "{behavior:?}");
    }
}
