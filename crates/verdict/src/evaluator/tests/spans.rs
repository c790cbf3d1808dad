//! Tests of a monitor that wants to hear only of outages of three minutes.

use super::*;

const LONG_SPAN: Ms = 180 * SECOND;

fn patient(agents: usize, plan: impl Fn(usize, Ms) -> Behavior + 'static) -> World {
    let mut world = World::new(agents, move |agent, now| plan(agent, now / SECOND));
    let policy = Policy {
        span: LONG_SPAN,
        ..policy()
    };
    world.evaluator.handle_policy(policy, 0);
    world.run(1200 * SECOND);
    world
}

#[test]
fn one_shorter_failure_leaves_the_verdict_as_it_was() {
    use Behavior::{Denied, Hangs, Healthy, Refused, ToolFails, Unavailable, Violates};
    for agents in [1, 2, 3, 8] {
        for usual in [Healthy, Violates(&[CheckId::EraAnswered])] {
            for failure in [Refused, Unavailable, Hangs, ToolFails, Denied] {
                let world = patient(agents, move |_, second| match second {
                    300..460 => failure,
                    _ => usual,
                });

                let changes = world.log.iter().filter(|change| change.at > 300 * SECOND);
                assert_eq!(changes.count(), 0, "{agents} {failure:?}: {:#?}", world.log);
            }
        }
    }
}

#[test]
fn a_longer_failure_is_an_outage_from_its_first_probe() {
    for agents in [1, 2, 3, 8] {
        let world = patient(agents, |_, second| match second {
            300..600 => Behavior::Refused,
            _ => Behavior::Healthy,
        });

        let outage = (Verdict::Outage, Some("protocol"));
        assert_eq!(world.verdicts(), [UP, outage, UP], "{agents}");
        let Transition { at, evidence, .. } = &world.log[1];
        assert!((480..=500).contains(&(at / SECOND)), "{agents}: {at}");
        let first = (at - evidence.span_ms) / SECOND;
        assert!((300..=310).contains(&first), "{agents}: {first}");
    }
}

#[test]
fn a_fault_of_one_region_does_not_wait_for_the_span() {
    for agents in [3, 8] {
        let world = patient(agents, |agent, second| match (agent, second) {
            (0 | 1, 300..400) => Behavior::Refused,
            _ => Behavior::Healthy,
        });

        assert_eq!(world.log[1].verdict, Verdict::Regional, "{agents}");
        assert!(world.log[1].at < 340 * SECOND, "{:#?}", world.log);
    }
}

#[test]
fn a_crash_loop_is_reported_although_each_failure_is_shorter() {
    for agents in [1, 2, 3, 8] {
        for (down, up) in [(20, 40), (60, 60), (120, 20)] {
            let world = patient(agents, move |_, second| match second {
                300.. if (second - 300) % (down + up) < down => Behavior::Refused,
                _ => Behavior::Healthy,
            });

            let is_fault = |change: &Transition| {
                change.verdict == Verdict::Outage
                    || change.verdict == Verdict::Degraded && change.scope.is_some()
            };
            let first = world.log.iter().find(|change| is_fault(change));
            assert!(
                first.is_some_and(|change| change.at < 960 * SECOND),
                "{agents} {down} {up}: {:#?}",
                world.log
            );
        }
    }
}
