//! Tests of the state that survives a coordinator restart.

use super::*;

#[test]
fn verdict_survives_a_restart() {
    let mut world = World::new(8, broken(ALL, Behavior::Refused));
    world.run(120 * SECOND);
    let past: Vec<Transition> = world.log.iter().rev().cloned().collect();
    let mut evaluator = Evaluator::new(policy(), world.now);
    evaluator.begin_replay();
    evaluator.assign(world.evaluator.panel().witnesses().to_vec(), world.now);
    evaluator.end_replay(&past, world.now);
    assert_eq!(evaluator.standing(), world.evaluator.standing());
    world.evaluator = evaluator;
    world.run(400 * SECOND);
    let verdicts: Vec<Verdict> = world.log.iter().map(|change| change.verdict).collect();
    assert_eq!(verdicts, [Verdict::Up, Verdict::Outage, Verdict::Up]);
    assert_eq!(world.pages(), 1);
}

#[test]
fn replay_restores_region_states_without_transitions() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.evaluator.begin_replay();
    world.run(60 * SECOND);
    assert_eq!(world.log, []);
    let views = world.evaluator.regions(&world.mesh, world.now);
    let is_old = |view: &RegionView| view.since.is_some_and(|since| since <= 10 * SECOND);
    assert!(views.iter().all(is_old), "{views:#?}");
    world.evaluator.end_replay(&[], world.now);
    world.run(61 * SECOND);
    assert_eq!(world.verdicts(), [UP]);
    let after = world.evaluator.regions(&world.mesh, world.now);
    assert!(after.iter().all(is_old), "{after:#?}");
}

/// Returns a new evaluator in replay mode with the same panel, as after a coordinator restart.
fn restarted(world: &World) -> Evaluator {
    let mut evaluator = Evaluator::new(policy(), world.now);
    evaluator.begin_replay();
    evaluator.assign(world.evaluator.panel().witnesses().to_vec(), world.now);
    evaluator
}

#[test]
fn replayed_votes_that_expire_leave_agents_time_to_reconnect() {
    let mut world = World::new(8, |_, now| {
        if now < 60 * SECOND {
            Behavior::Healthy
        } else {
            Behavior::Dead
        }
    });
    world.run(30 * SECOND);
    world.evaluator = restarted(&world);
    let ttl = policy().ttl();
    world.run(50 * SECOND + ttl / 2);
    world.evaluator.end_replay(&actual(&world), world.now);
    world.run(world.now + ttl);
    assert_eq!(world.verdicts(), [UP]);
    world.run(world.now + 2 * ttl);
    assert_eq!(world.verdicts(), [UP, (Verdict::Unknown, None)]);
}

#[test]
fn votes_that_expire_while_the_coordinator_stalls_do_not_end_the_verdict() {
    let mut world = World::new(8, |_, _| Behavior::Healthy);
    world.run(60 * SECOND);
    world
        .evaluator
        .handle_timeout(&world.mesh, world.now + policy().ttl() + 5 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
}

fn actual(world: &World) -> Vec<Transition> {
    world.log.iter().rev().cloned().collect()
}

/// The coordinator ran with a clock that was two hours ahead, and was then restarted.
#[test]
fn stored_outage_with_future_timestamp_does_not_suppress_pages() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        60..120 | 600.. => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(300 * SECOND);
    assert_eq!(world.pages(), 1);
    let mut past = actual(&world);
    past.iter_mut()
        .for_each(|change| change.at += 7200 * SECOND);
    let mut evaluator = restarted(&world);
    evaluator.end_replay(&past, world.now);
    assert!(evaluator.standing().since <= world.now);
    world.evaluator = evaluator;
    world.run(660 * SECOND);
    assert_eq!(world.pages(), 2, "{:#?}", world.log);
}

/// Damage from maintenance is detected soon even with a long interval, once the agents have had
/// time to reconnect.
#[test]
fn target_is_probed_when_maintenance_ends_during_a_restart() {
    let mut world = World::every(1200 * SECOND, 8, |_, now| match now / SECOND {
        2000.. => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(1900 * SECOND);
    world.evaluator.handle_maintenance(true, world.now);
    world.run(2500 * SECOND);
    let (past, mut evaluator) = (actual(&world), restarted(&world));
    let policy = world.evaluator.policy().clone();
    evaluator.handle_policy(policy, world.now);
    evaluator.end_replay(&past, world.now);
    world.evaluator = evaluator;
    let restarted = world.now;
    world.run(2600 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Outage);
    let asked: Vec<Ms> = world
        .asked
        .iter()
        .map(|time| time.saturating_sub(restarted))
        .collect();
    assert!(asked.contains(&(30 * SECOND)), "{asked:?}");
    // An agent that reconnects earlier and fails triggers confirmations earlier.
    let is_sooner = |after: &Ms| (1..30 * SECOND).contains(after);
    assert!(asked.iter().any(is_sooner), "{asked:?}");
}

/// Failures during maintenance are discarded even if it ended while the coordinator was down.
#[test]
fn maintenance_that_ends_during_a_restart_does_not_page() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        40..70 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(30 * SECOND);
    world.evaluator.handle_maintenance(true, world.now);
    world.run(45 * SECOND);
    let (past, evaluator) = (actual(&world), restarted(&world));
    world.evaluator = evaluator;
    world.run(70 * SECOND);
    world.evaluator.end_replay(&past, world.now);
    world.run(200 * SECOND);
    let maintenance = (Verdict::Maintenance, None);
    assert_eq!(world.verdicts(), [UP, maintenance, UP], "{:#?}", world.log);
    assert_eq!(world.pages(), 0);
}

/// Restarts the evaluator with a replay that contains no results.
pub(super) fn restart_without_history(world: &mut World) {
    let mut evaluator = restarted(world);
    evaluator.handle_policy(world.evaluator.policy().clone(), world.now);
    evaluator.limit_history(world.now);
    evaluator.end_replay(&actual(world), world.now);
    world.evaluator = evaluator;
}

/// Restarts the evaluator with its baselines, but without any results.
pub(super) fn restart_from_baselines(world: &mut World) {
    let baselines = crate::Baselines::of(&world.evaluator, |at| at + 5000);
    let mut evaluator = restarted(world);
    evaluator.handle_policy(world.evaluator.policy().clone(), world.now);
    baselines.restore(&mut evaluator, |at| at - 5000, world.now);
    evaluator.limit_history(world.now);
    evaluator.end_replay(&actual(world), world.now);
    world.evaluator = evaluator;
}

/// Each restart comes before the rise is large enough to be noticed on its own.
#[test]
fn gradual_slowdown_is_noticed_despite_restarts() {
    let verdicts = |restart: fn(&mut World)| {
        let mut world = World::every(60 * SECOND, 8, |_, now| Behavior::Takes(200 + now / 18_000));
        for half_hours in 1..=10 {
            world.run(half_hours * 1800 * SECOND);
            restart(&mut world);
        }
        Vec::from_iter(world.log.iter().map(|it| it.verdict))
    };
    assert_eq!(
        verdicts(restart_from_baselines),
        [Verdict::Up, Verdict::Degraded]
    );
    assert_eq!(verdicts(restart_without_history), [Verdict::Up]);
}

#[test]
fn flaps_survive_a_restart() {
    let mut world = World::new(8, |_, now| match now / SECOND % 300 {
        100..130 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(600 * SECOND);
    let flaps = Vec::from_iter(world.evaluator.flaps().copied());
    assert_eq!(flaps.len(), 2);
    restart_from_baselines(&mut world);
    assert!(world.evaluator.flaps().eq(&flaps));
}

/// The other agents' failures are older than the replay, and their next slots are minutes away.
#[test]
fn failure_in_a_short_replay_is_confirmed_once_the_agents_are_back() {
    let mut world = World::every(600 * SECOND, 8, |_, now| match now / SECOND {
        ..1210 => Behavior::Healthy,
        _ => Behavior::Refused,
    });
    world.run(1210 * SECOND);
    let (mut evaluator, now) = (restarted(&world), world.now);
    evaluator.handle_policy(world.evaluator.policy().clone(), now);
    let seen = ProbeResult {
        began: now,
        outcome: failed(Step::Initialize, Reason::TcpRefused),
        ..ProbeResult::default()
    };
    evaluator.handle_outcome("agent-0", &seen, &world.mesh, now);
    while evaluator.poll_ask().is_some() {}
    evaluator.limit_history(now - 90 * SECOND);
    evaluator.end_replay(&actual(&world), now);
    world.evaluator = evaluator;
    world.run(now + 31 * SECOND);
    assert!(world.confirmations >= 8, "{}", world.confirmations);
}

/// The healthy agents report long before the failing one does.
#[test]
fn short_replay_does_not_end_a_regional_fault() {
    let mut world = World::every(600 * SECOND, 8, |agent, now| match now / SECOND {
        500..4000 if agent == 0 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(1900 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Regional);
    let before = world.log.len();
    restart_without_history(&mut world);
    world.run(4000 * SECOND);
    assert_eq!(world.log[before..], []);
    world.run(6500 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
}

#[test]
fn short_replay_does_not_end_flapping() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        second @ 60..1000 if second % 120 < 6 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(510 * SECOND);
    let reason = world.evaluator.standing().reason.as_deref();
    assert_eq!(reason, Some("flapping"));
    let before = world.log.len();
    restart_without_history(&mut world);
    world.run(1000 * SECOND);
    // The reason can change until enough flaps have been seen again.
    let is_degraded = |change: &Transition| change.verdict == Verdict::Degraded;
    assert!(world.log[before..].iter().all(is_degraded));
    world.run(2400 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
}
