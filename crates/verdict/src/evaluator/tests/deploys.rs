//! Tests of the longer span during a deploy.

use std::ops::Range;

use super::*;
use crate::handle_deploy;

/// Returns a world whose deploy started at 50 s, and whose target is down during `seconds`.
fn deploying(agents: usize, seconds: Range<Ms>) -> World {
    let mut world = World::new(agents, move |_, now| {
        if seconds.contains(&(now / SECOND)) {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    world.run(50 * SECOND);
    handle_deploy(&mut world.evaluator, Some(world.now), world.now);
    world
}

#[test]
fn restart_does_not_page_even_if_the_result_precedes_the_next_probe() {
    for agents in [1, 2, 3, 8] {
        let mut world = deploying(agents, 100..125);
        world.run(125 * SECOND);
        handle_deploy(&mut world.evaluator, None, world.now);
        world.run(300 * SECOND);
        assert_eq!(world.verdicts(), [UP], "{agents}: {:#?}", world.log);
        assert_eq!(world.evaluator.policy().span, SPAN);
    }
}

#[test]
fn lasting_failure_pages_after_the_longer_span() {
    for agents in [1, 2, 3, 8] {
        let mut world = deploying(agents, 100..900);
        world.run(129 * SECOND);
        assert_eq!(world.pages(), 0, "{agents}");
        // A repeated marker must not discard the votes.
        handle_deploy(&mut world.evaluator, Some(50 * SECOND), world.now);
        world.run(145 * SECOND);
        assert_eq!(world.pages(), 1, "{agents}");
    }
}

#[test]
fn deploy_without_a_result_ends_after_ten_minutes() {
    let mut world = deploying(8, 655..675);
    world.run(700 * SECOND);
    assert_eq!(world.pages(), 1);
}

#[test]
fn edit_during_a_deploy_keeps_the_longer_of_both_spans() {
    for (span, during) in [(5000, 30_000), (45_000, 45_000)] {
        let World {
            mut evaluator, now, ..
        } = deploying(8, 0..0);
        evaluator.handle_policy(Policy { span, ..policy() }, now);
        assert_eq!(evaluator.policy().span, during);
        handle_deploy(&mut evaluator, None, now);
        assert_eq!(evaluator.policy().span, span);
    }
}
