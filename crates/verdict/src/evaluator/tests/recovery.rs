//! Tests that a dead target is reported promptly, and that only a success ends the report.

use super::*;
use crate::rule::Rule;

const DOWN: [Behavior; 6] = [
    Behavior::Refused,
    Behavior::Hangs,
    Behavior::Denied,
    Behavior::Limited,
    Behavior::Offline,
    Behavior::Dead,
];

/// Something that happens to the evaluator between two periods.
#[derive(Debug, Clone, Copy)]
enum Change {
    None,
    Edit,
    Restart,
    Maintenance,
}

fn apply(world: &mut World, change: Change) {
    let policy = world.evaluator.policy().clone();
    let is_maintenance = matches!(change, Change::Maintenance);
    world
        .evaluator
        .handle_maintenance(is_maintenance, world.now);
    match change {
        Change::None | Change::Maintenance => {}
        Change::Edit => world.evaluator.handle_policy(policy, world.now),
        Change::Restart => {
            let past: Vec<Transition> = world.log.iter().rev().cloned().collect();
            let mut evaluator = Evaluator::new(policy, world.now);
            evaluator.begin_replay();
            evaluator.assign(world.evaluator.panel().witnesses().to_vec(), world.now);
            evaluator.end_replay(&past, world.now);
            (world.evaluator, world.mesh) = (evaluator, Mesh::default());
        }
    }
}

/// Returns the verdicts since the first outage that imply a success.
fn false_recoveries(world: &World) -> Vec<(Ms, Verdict)> {
    let outage = world
        .log
        .iter()
        .position(|it| it.verdict == Verdict::Outage);
    let later = world.log[outage.unwrap()..].iter();
    let serving = [
        Verdict::Up,
        Verdict::Degraded,
        Verdict::Regional,
        Verdict::Partial,
    ];
    let later = later.filter(|it| serving.contains(&it.verdict));
    later.map(|it| (it.at, it.verdict)).collect()
}

/// Generates a period: a change, what most agents see, what the others see, and who those are.
fn any_period() -> impl Strategy<Value = (Change, Behavior, Behavior, u8)> {
    let behavior = || proptest::sample::select(DOWN.to_vec());
    let changes = vec![
        Change::None,
        Change::Edit,
        Change::Restart,
        Change::Maintenance,
    ];
    let others = prop_oneof![Just(0), any::<u8>()];
    let change = proptest::sample::select(changes);
    (change, behavior(), behavior(), others)
}

proptest! {
    #[test]
    fn only_a_success_ends_an_outage(
        agents in proptest::sample::select(vec![1, 3, 5, 8]),
        periods in proptest::collection::vec(any_period(), 4),
    ) {
        let plan = periods.clone();
        let mut world = World::new(agents, move |agent, now| match now / (90 * SECOND) {
            0 => Behavior::Healthy,
            1 => Behavior::Refused,
            period => match plan.get(usize::try_from(period).unwrap() - 2) {
                Some((.., others, set)) if set >> agent & 1 == 1 => *others,
                Some((_, most, ..)) => *most,
                None => Behavior::Healthy,
            },
        });
        world.run(180 * SECOND);
        for (change, ..) in periods {
            apply(&mut world, change);
            world.run(world.now + 90 * SECOND);
        }
        prop_assert_eq!(false_recoveries(&world), []);
        apply(&mut world, Change::None);
        world.run(world.now + 90 * SECOND);
        prop_assert_ne!(false_recoveries(&world), [], "{:?}", world.verdicts());
    }
}

#[test]
fn an_edit_or_a_restart_does_not_end_the_outage_of_an_alternative_rule() {
    for change in [Change::Edit, Change::Restart] {
        let mut world = World::new(3, broken(ALL, Behavior::Refused));
        let policy = Policy {
            rule: Some(Rule::Consecutive),
            ..policy()
        };
        world.evaluator.handle_policy(policy, 0);
        world.run(120 * SECOND);
        apply(&mut world, change);
        world.run(180 * SECOND);
        assert_eq!(false_recoveries(&world), [], "{change:?}");
        world.run(240 * SECOND);
        assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
    }
}

#[test]
fn a_target_that_dies_after_flapping_is_an_outage_promptly() {
    let mut late = Vec::new();
    for (agents, interval) in [(1, 60), (3, 10), (3, 60), (8, 10), (8, 60)] {
        for (up, down) in [(80, 100), (20, 20), (5, 30), (40, 8), (7, 4)] {
            for cycles in [1, 4, 9] {
                let dies_at = (120 + cycles * (up + down)) * SECOND;
                let mut world = World::every(interval * SECOND, agents, move |_, now| {
                    let phase = (now / SECOND).checked_sub(120).map(|it| it % (up + down));
                    if now >= dies_at || phase.is_some_and(|phase| phase < down) {
                        Behavior::Refused
                    } else {
                        Behavior::Healthy
                    }
                });
                world.run(dies_at + 600 * SECOND);
                let standing = world.evaluator.standing();
                assert_eq!(standing.verdict, Verdict::Outage);
                let delay = standing.since.saturating_sub(dies_at) / SECOND;
                if delay > interval + 45 {
                    late.push((agents, interval, up, down, cycles, delay));
                }
            }
        }
    }
    assert_eq!(late, []);
}

#[test]
fn retry_after_does_not_delay_an_outage() {
    let declared_at = |retry_after| {
        let mut world = World::new(3, broken(ALL, Behavior::Unavailable));
        world.retry_after = retry_after;
        world.run(240 * SECOND);
        assert_eq!((world.pages(), world.backoffs.len()), (1, 0));
        world.log.iter().map(|it| it.at).collect::<Vec<_>>()
    };
    assert_eq!(declared_at(Some(300 * SECOND)), declared_at(None));
}

#[test]
fn pauses_that_begin_during_an_outage_start_short() {
    let mut world = World::new(3, |_, now| match now / SECOND {
        0..60 => Behavior::Healthy,
        60..120 => Behavior::Refused,
        _ => Behavior::Limited,
    });
    world.retry_after = Some(3600 * SECOND);
    world.run(1200 * SECOND);
    let pauses: Vec<Ms> = world.backoffs.iter().map(|(_, pause)| *pause).collect();
    assert_eq!((pauses[0], pauses.last()), (INTERVAL, Some(&MAX_PAUSE)));
}

#[test]
fn failures_after_a_denial_are_an_outage_promptly() {
    let mut late = Vec::new();
    for (agents, interval) in [(1, 10), (1, 30), (1, 60), (3, 10), (3, 60)] {
        for behavior in [Behavior::Refused, Behavior::ToolFails] {
            for fails_at in [548, 556, 580, 700] {
                let mut world = World::every(interval * SECOND, agents, move |_, now| {
                    match now / SECOND {
                        0..508 => Behavior::Healthy,
                        second if second < fails_at => Behavior::Denied,
                        _ => behavior,
                    }
                });
                world.run((fails_at + interval + 30) * SECOND);
                if world.evaluator.standing().verdict != Verdict::Outage {
                    late.push((agents, interval, behavior, fails_at));
                }
            }
        }
    }
    assert_eq!(late, []);
}

#[test]
fn the_span_of_a_rate_limit_starts_with_its_first_response() {
    let mut world = World::new(3, broken(ALL, Behavior::Limited));
    world.run(120 * SECOND);
    let limited = world.log.last().unwrap();
    assert_eq!(limited.verdict, Verdict::RateLimited);
    assert!(limited.evidence.span_ms <= limited.at - 60 * SECOND);
}
