//! Tests of targets that fail a share of their probes at random.

use super::long_running::{noise, with_panel};
use super::*;

const MINUTE: Ms = 60 * SECOND;
const START: Ms = 2 * MINUTE;
const FLEET: [(&str, &str); 8] = [
    ("r0", "a"),
    ("r1", "b"),
    ("r2", "c"),
    ("r3", "d"),
    ("r4", "e"),
    ("r5", "f"),
    ("r6", "g"),
    ("r7", "h"),
];
const SEEDS: usize = 64;

/// Fails `percent` of the probes from [`START`] until `end`. The seed also selects the fleet and
/// whether the failures hang.
fn failing(seed: usize, percent: u64, end: Ms) -> World {
    let agents = [1, 2, 4, 8][seed % 4];
    let behavior = [Behavior::Refused, Behavior::Hangs][seed / 4 % 2];
    let mut world = with_panel(&FLEET[..agents], 30 * SECOND, move |agent, now| {
        if (START..end).contains(&now) && noise(now, seed * 64 + agent, 100) < percent {
            behavior
        } else {
            Behavior::Healthy
        }
    });
    world.evaluator.policy.timeout = 30 * SECOND;
    world
}

/// Returns the seeds for which `is_wrong` holds after the target has failed for `minutes`.
fn wrong_seeds(percent: u64, minutes: Ms, is_wrong: impl Fn(&World) -> bool) -> Vec<usize> {
    let is_wrong = |seed: &usize| {
        let mut world = failing(*seed, percent, Ms::MAX);
        world.run(START + minutes * MINUTE);
        is_wrong(&world)
    };
    (0..SEEDS).filter(is_wrong).collect()
}

fn outages(world: &World) -> usize {
    let starts = |it: &&Transition| it.verdict == Verdict::Outage && it.previous != it.verdict;
    world.log.iter().filter(starts).count()
}

#[test]
fn three_failures_in_ten_are_degraded_and_state_the_share() {
    assert_eq!(wrong_seeds(30, 20, |world| outages(world) > 0), [0; 0]);
    let is_stated = |world: &World| {
        let last = world.log.last().unwrap();
        last.verdict == Verdict::Degraded && last.why.contains("% of probes fail with connection ")
    };
    // A single agent has ten scheduled probes in that time, which may all succeed.
    let late = wrong_seeds(30, 5, |world| !is_stated(world));
    assert!(
        late.len() <= 3 && late.iter().all(|seed| seed % 4 == 0),
        "{late:?}"
    );
    let is_close = |share: Share| (0.15..0.45).contains(&share.ratio());
    let wrong = wrong_seeds(30, 20, |it| {
        !it.evaluator.failing_share().is_some_and(is_close)
    });
    assert_eq!(wrong, [0; 0]);
}

#[test]
fn one_failure_in_ten_is_found_and_one_in_a_hundred_is_not() {
    let was_degraded = |world: &World| world.log.iter().any(|it| it.verdict == Verdict::Degraded);
    let missed = wrong_seeds(10, 30, |world| !was_degraded(world));
    assert!(missed.len() * 4 <= SEEDS, "{missed:?}");
    assert_eq!(wrong_seeds(1, 30, was_degraded), [0; 0]);
}

#[test]
fn most_probes_failing_is_an_outage_within_five_minutes() {
    for (percent, allowed) in [(70, 3), (75, 0), (90, 0)] {
        let late = wrong_seeds(percent, 5, |world| outages(world) == 0);
        assert!(late.len() <= allowed, "{percent}%: {late:?}");
    }
}

/// Only an outage that began with an unbroken run may be ended once by the first successes.
#[test]
fn verdict_does_not_change_back_and_forth() {
    for percent in [50, 60, 75] {
        let wrong = wrong_seeds(percent, 30, |world| outages(world) > 2);
        assert_eq!(wrong, [0; 0], "{percent}%");
    }
}

#[test]
fn verdict_ends_after_the_failures() {
    for (percent, minutes) in [(30, 6), (75, 1)] {
        for seed in 0..SEEDS {
            let end = START + 10 * MINUTE;
            let mut world = failing(seed, percent, end);
            world.run(end + minutes * MINUTE);
            let verdict = world.evaluator.standing().verdict;
            assert_eq!(
                verdict,
                Verdict::Up,
                "{percent}%, seed {seed}: {:#?}",
                world.log
            );
        }
    }
}

/// The documented budget: 90 at once, and then 12 a minute or as many as are scheduled.
#[test]
fn measuring_a_share_stays_within_the_budget() {
    for percent in [30, 55, 75] {
        let wrong = wrong_seeds(percent, 30, |world| {
            let per_minute = (2 * world.evaluator.results.ballots.len()).max(12);
            world.confirmations > 90 + 30 * per_minute
        });
        assert_eq!(wrong, [0; 0], "{percent}%");
    }
}

/// The scheduled probe hangs in a call that confirmations do not make, so they overtake it.
#[test]
fn overtaken_probe_still_counts_for_its_tool() {
    let mut world = World::every(MINUTE, 1, |_, _| Behavior::Healthy);
    world.run(50 * SECOND);
    let (evaluator, mesh) = (&mut world.evaluator, &world.mesh);
    let confirmation = ProbeResult {
        began: 63 * SECOND,
        confirms: Some(false),
        ..ProbeResult::default()
    };
    evaluator.handle_outcome("agent-0", &confirmation, mesh, 63_100);
    let scheduled = ProbeResult {
        began: 60 * SECOND,
        seq: 7,
        outcome: Outcome::of_failure(Failure {
            step: Step::ToolsCall,
            phase: Phase::Wait,
            reason: Reason::HttpTimeoutHeaders,
        }),
        tool: Some("lookup".to_owned()),
        ..ProbeResult::default()
    };
    evaluator.handle_outcome("agent-0", &scheduled, mesh, 65 * SECOND);
    evaluator.handle_attestation("agent-0", 7, Attested::Full, mesh, 65_200);
    let votes = evaluator.results.ballots.votes(0);
    assert!(
        votes[0].observation.is_ok() && votes[1].observation.is_fail(),
        "{votes:?}"
    );
}

#[test]
fn slow_server_that_answers_in_time_is_no_outage() {
    for (agents, seconds) in [(1, 24), (2, 6), (3, 5), (3, 8), (8, 24)] {
        let mut world = with_panel(&FLEET[..agents], MINUTE, move |_, now| match now {
            ..START => Behavior::Healthy,
            _ => Behavior::Takes(seconds * SECOND),
        });
        world.evaluator.policy.timeout = 30 * SECOND;
        world.run(START + 3 * SECOND);
        world
            .evaluator
            .handle_slow("agent-0", START, &world.mesh, world.now);
        world.run(START + 5 * MINUTE);
        assert!(world.confirmations > 0);
        let is_mild = |it: &Transition| matches!(it.verdict, Verdict::Up | Verdict::Degraded);
        assert!(world.log.iter().all(is_mild), "{agents}: {:#?}", world.log);
    }
}

/// No request succeeds: half get a 429 from a rate limiter, and the rest a 503.
#[test]
fn rate_limits_between_server_errors_do_not_hide_an_outage() {
    let mut world = with_panel(&FLEET[..1], INTERVAL, |_, now| match now {
        ..START => Behavior::Healthy,
        _ if noise(now, 0, 2) == 0 => Behavior::Limited,
        _ => Behavior::Unavailable,
    });
    world.run(START + 3 * MINUTE);
    assert!(outages(&world) > 0, "{:#?}", world.log);
}

#[test]
fn one_lossy_path_and_a_restart_are_no_warning() {
    let mut world = with_panel(&FLEET[..4], INTERVAL, |agent, now| {
        let is_restart = (5 * MINUTE..5 * MINUTE + 4 * SECOND).contains(&now);
        if is_restart || (agent == 0 && now > START && noise(now, 0, 100) < 30) {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    world.run(10 * MINUTE);
    let is_warning = |it: &Transition| it.verdict == Verdict::Degraded;
    assert!(!world.log.iter().any(is_warning), "{:#?}", world.log);
}

/// The third agent reaches the target, until the confirmations use up its rate limit.
#[test]
fn rate_limit_does_not_erase_a_success() {
    let mut world = with_panel(&FLEET[..3], INTERVAL, |agent, now| match now {
        ..START => Behavior::Healthy,
        _ if agent < 2 => Behavior::Unavailable,
        _ if now < START + 12 * SECOND => Behavior::Healthy,
        _ => Behavior::Limited,
    });
    world.run(START + 30 * SECOND);
    assert_eq!(outages(&world), 0, "{:#?}", world.log);
    world.run(START + 60 * SECOND);
    assert_eq!(outages(&world), 1, "{:#?}", world.log);
}
