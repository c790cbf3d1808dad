//! The times and the regions that transitions record for their episode.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use super::*;
use crate::{Recovery, is_recovering, recorded_first_failure};

/// Returns a world in which about 30% of probes fail from 100 s to 700 s.
fn failing_share() -> World {
    World::every(30 * SECOND, 3, |agent, now| {
        let draw = BuildHasherDefault::<DefaultHasher>::default().hash_one((agent, now));
        if (100 * SECOND..700 * SECOND).contains(&now) && draw % 10 < 3 {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    })
}

#[test]
fn scattered_failures_are_dated_by_their_probes_and_not_by_the_verdict() {
    let mut world = failing_share();
    world.run(2000 * SECOND);

    let [.., began, ended] = &world.log[..] else {
        panic!("{:#?}", world.log);
    };
    let first_failure = recorded_first_failure(began).unwrap();
    assert!(
        (100 * SECOND..170 * SECOND).contains(&first_failure),
        "{began:#?}"
    );
    let recovery = Recovery::of(ended).unwrap();
    assert!(
        (630 * SECOND..730 * SECOND).contains(&recovery.at),
        "{ended:#?}"
    );
    assert!(ended.at > recovery.at + 120 * SECOND, "{ended:#?}");
}

#[test]
fn scattered_failures_that_have_stopped_are_recovering_and_their_agents_are_ok() {
    let mut world = failing_share();
    world.run(600 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Degraded);
    assert!(!is_recovering(&world.evaluator));

    world.run(850 * SECOND);
    let current = world.evaluator.view(&world.mesh, world.now);
    assert_eq!(current.verdict, Verdict::Degraded);
    assert!(is_recovering(&world.evaluator));
    assert_eq!(
        (current.evidence.ok.len(), current.evidence.failing.len()),
        (3, 0)
    );
}

#[test]
fn a_transition_follows_each_lasting_change_of_a_providers_failing_regions() {
    let mut world = World::new(6, |agent, now| {
        let period = match agent {
            1 | 2 => 60..900,
            4 => 300..600,
            _ => 0..0,
        };
        if period.contains(&(now / SECOND)) {
            Behavior::Refused
        } else {
            Behavior::Healthy
        }
    });
    let witnesses = world.evaluator.panel().witnesses().iter();
    let mut witnesses = Vec::from_iter(witnesses.map(|witness| Witness::clone(witness)));
    for index in [1, 2, 4] {
        "shared".clone_into(&mut witnesses[index].provider);
    }
    world.evaluator.assign(witnesses, 0);

    for (at, regions) in [(290, 2), (400, 3), (800, 2)] {
        world.run(at * SECOND);
        let latest = world.log.last().unwrap();
        assert_eq!(latest.scope.as_deref(), Some("provider:shared"));
        assert_eq!(
            latest.evidence.failing.len(),
            regions,
            "at {at} s: {:#?}",
            world.log
        );
    }
}

#[test]
fn a_regional_fault_whose_agent_is_removed_is_not_dated_back_to_the_outage_before_it() {
    let mut world = World::new(4, |agent, now| match (agent, now / SECOND) {
        (_, 60..180) | (3, 180..) => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(900 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Regional);

    let others = world.evaluator.panel().witnesses()[..3].iter();
    let others = others.map(|witness| Witness::clone(witness)).collect();
    world.evaluator.assign(others, world.now);
    world.events.retain(|(_, agent, _)| *agent != 3);
    world.run(1200 * SECOND);

    let ended = world.log.last().unwrap();
    assert_eq!(ended.verdict, Verdict::Up);
    assert_eq!(Recovery::of(ended), None);
}
