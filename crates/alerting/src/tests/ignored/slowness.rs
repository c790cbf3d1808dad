//! When the warning about a slow server starts, and how it ends.

use super::*;

/// Returns a world whose verdict has just turned slow, this long after the first slow probe.
fn slow_for(age: Ms) -> World {
    let mut world = World::default();
    world.wait(age);

    let mut evidence = Evidence::default();
    evidence.explanations.ages = from_value(json!({ "first_failure": age })).unwrap();
    world.judge_by(evidence, Verdict::Degraded, "latency", None);
    world
}

#[test]
fn ten_minutes_count_from_the_first_slow_probe() {
    let mut world = slow_for(3 * MINUTE);
    assert_eq!(world.wait(7 * MINUTE - SCAN), []);
    assert_eq!(world.wait(2 * SCAN).len(), 1);
}

#[test]
fn a_warning_waits_while_the_latest_probes_are_fast() {
    let mut world = slow_for(3 * MINUTE);
    world.wait(6 * MINUTE);
    world.docs.is_recovering = true;
    assert_eq!(world.wait(3 * MINUTE), []);

    world.docs.is_recovering = false;
    assert_eq!(world.wait(MINUTE).len(), 1);
}

#[test]
fn a_slowdown_that_becomes_usual_is_no_recovery() {
    let mut world = slow_for(MINUTE);
    assert_eq!(world.wait(30 * MINUTE).len(), 1);

    world.judge(Verdict::Up, "new_baseline", None);
    assert_eq!(world.wait(15 * MINUTE), []);
    assert!(world.is_first_closed());
}
