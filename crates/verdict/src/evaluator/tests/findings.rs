//! Findings beside the verdict.

use super::long_running::{TWO, noise, with_panel};
use super::*;
use crate::Symptom::{self, Loss, SlowNetwork};
use crate::{Finding, finding_list, network_findings};

pub(super) const MINUTE: Ms = 60 * SECOND;
pub(super) const FAULT: std::ops::Range<Ms> = 10 * MINUTE..30 * MINUTE;

fn timing(round_trip_ms: u32, retransmits: u32) -> Timing {
    Timing {
        round_trip_us: Some(round_trip_ms * 1000),
        server_us: Some(50_000),
        retransmits: Some(retransmits),
        out_of_order: Some(0),
        handshake_us: Some(round_trip_ms * 2000),
        network_us: Some(round_trip_ms * 4000),
        ..Timing::default()
    }
}

/// Returns a ring in which `impair` decides each agent's timing and behaviour during the fault.
fn ring(agents: usize, impair: impl Fn(usize, Ms) -> (Timing, Behavior) + Copy + 'static) -> World {
    let state = move |agent, now| {
        if FAULT.contains(&now) {
            impair(agent, now)
        } else {
            healthy()
        }
    };
    let mut world = World::every(30 * SECOND, agents, move |agent, now| state(agent, now).1);
    world.timing = Box::new(move |agent, now| state(agent, now).0);
    world
}

fn healthy() -> (Timing, Behavior) {
    (timing(20, 0), Behavior::Healthy)
}

fn slow() -> (Timing, Behavior) {
    (timing(420, 0), Behavior::Takes(2500))
}

pub(super) fn findings(world: &World) -> Vec<Finding> {
    network_findings(&world.evaluator, &world.mesh, world.now)
}

/// Runs until `end`, and returns each symptom and place that appears, once for each time that it does.
pub(super) fn appearances(world: &mut World, end: Ms) -> Vec<(Symptom, String)> {
    let places = |world: &World| {
        Vec::from_iter(findings(world).into_iter().map(|it| (it.symptom, it.place)))
    };
    let mut all = Vec::new();
    while world.now < end {
        let before = places(world);
        world.run(world.now + 5 * SECOND);
        all.extend(places(world).into_iter().filter(|it| !before.contains(it)));
    }
    all
}

/// Asserts that the findings appear within 7 minutes, last unchanged as long as the fault, and then recover.
#[track_caller]
fn assert_found(world: &mut World, expected: &[(Symptom, &str)]) -> Vec<Finding> {
    let found = appearances(world, FAULT.start + 7 * MINUTE);
    assert_eq!(
        Vec::from_iter(found.iter().map(|it| (it.0, &*it.1))),
        expected
    );
    assert_eq!(appearances(world, FAULT.end - SECOND), []);
    let during = findings(world);
    assert_eq!(during.len(), expected.len());
    assert_eq!(appearances(world, FAULT.end + 11 * MINUTE), []);
    let list = finding_list(&world.evaluator).unwrap();
    assert_eq!(
        (list.open.len(), list.recovered.len(), world.pages()),
        (0, expected.len(), 0)
    );
    assert_eq!(list.suspect, None);
    during
}

#[test]
fn a_slow_uplink_of_the_server_is_slow_from_everywhere_also_for_busy_agents() {
    for (agents, lag) in [(1, 0), (8, 0), (1, 200), (8, 200), (8, 5000)] {
        let mut world = ring(agents, |_, _| slow());
        world.lag = lag;
        let found = assert_found(&mut world, &[(SlowNetwork, "everywhere")]).remove(0);
        assert_eq!((found.current_ms, found.usual_ms), (Some(420), Some(20)));
        assert!(found.since.abs_diff(FAULT.start) <= 30 * SECOND);
        assert_eq!(found.summary.contains("either end"), agents == 1);
        if lag == 0 {
            let last = world.log.iter().rfind(|it| it.at < FAULT.end).unwrap();
            assert_eq!(
                (last.verdict, &*last.evidence.rule, &last.scope),
                (Verdict::Degraded, "5c", &None)
            );
        }
    }
}

#[test]
fn random_loss_for_every_agent_is_one_finding() {
    for (agents, seed) in [1, 3, 6].into_iter().cycle().zip(0..18) {
        let mut world = ring(agents, move |_, now| {
            (
                timing(20, 2 * u32::from(noise(now, seed, 100) < 70)),
                Behavior::Healthy,
            )
        });
        let found = assert_found(&mut world, &[(Loss, "everywhere")]);
        assert!(found[0].affected_share > Some(0.4));
    }
}

#[test]
fn each_place_has_its_own_symptom() {
    let mut world = ring(8, |agent, _| match agent {
        0 | 1 => slow(),
        2 | 3 => (timing(20, 3), Behavior::Healthy),
        _ => healthy(),
    });
    let found = assert_found(
        &mut world,
        &[(Loss, "region:us"), (SlowNetwork, "region:eu")],
    );
    assert!(found.iter().all(|it| it.unaffected.len() == 4));
}

fn slow_and_cut() -> World {
    ring(8, |agent, _| match agent {
        0 | 1 => slow(),
        // As with an MTU fault, the agent connects and then repeats its packets.
        2 | 3 => (timing(20, 6), Behavior::Hangs),
        _ => healthy(),
    })
}

#[test]
fn a_cut_region_is_not_lossy_and_does_not_hide_a_slow_one() {
    let mut world = slow_and_cut();
    assert_found(&mut world, &[(SlowNetwork, "region:eu")]);
    assert_eq!(
        world
            .log
            .iter()
            .rfind(|it| it.at < FAULT.end)
            .unwrap()
            .verdict,
        Verdict::Regional
    );
}

#[test]
fn a_restart_changes_nothing_while_the_affected_agents_reconnect() {
    let mut world = slow_and_cut();
    world.run(20 * MINUTE);
    let (before, transitions) = (findings(&world).remove(0), world.log.len());
    restart::restart_from_baselines(&mut world);
    let plan = slow_and_cut().plan;
    world.plan = Box::new(move |agent, now| {
        if agent < 4 && now < 21 * MINUTE {
            Behavior::Dead
        } else {
            plan(agent, now)
        }
    });
    assert_eq!(appearances(&mut world, 25 * MINUTE), []);
    assert_eq!(findings(&world), [before]);
    assert!(
        world.log[transitions..]
            .iter()
            .all(|it| it.verdict == Verdict::Regional),
        "{:?}",
        world.verdicts()
    );
}

#[test]
fn most_agents_on_slow_paths_do_not_blame_the_server_unless_it_is_slow_too() {
    for (server_us, rule) in [(50_000, "5d"), (1_500_000, "5")] {
        let mut world = ring(8, move |agent, _| {
            let (timing, behavior) = if agent < 6 { slow() } else { healthy() };
            (
                Timing {
                    server_us: Some(server_us),
                    ..timing
                },
                behavior,
            )
        });
        assert_eq!(appearances(&mut world, 25 * MINUTE).len(), 1);
        assert_eq!(world.evaluator.standing().evidence.rule, rule);
    }
}

#[test]
fn a_finding_follows_a_fault_that_moves() {
    let mut world = ring(8, |agent, now| {
        if agent / 2 == usize::from(now > 19 * MINUTE) {
            slow()
        } else {
            healthy()
        }
    });
    let places = Vec::from_iter(
        appearances(&mut world, 45 * MINUTE)
            .into_iter()
            .map(|it| it.1),
    );
    assert_eq!(places, ["region:eu", "region:us"]);
}

#[test]
fn gaps_and_stalls_show_loss_on_the_way_back() {
    let mut world = ring(8, |agent, _| match agent {
        0 => (
            Timing {
                out_of_order: Some(1),
                ..timing(20, 1)
            },
            Behavior::Healthy,
        ),
        1 => (
            Timing {
                out_of_order: Some(1),
                handshake_us: Some(300_000),
                ..timing(20, 0)
            },
            Behavior::Healthy,
        ),
        _ => healthy(),
    });
    assert_found(&mut world, &[(Loss, "region:eu")]);
}

#[test]
fn reordering_with_an_occasional_retransmission_is_not_loss() {
    let mut world = with_panel(TWO, 30 * SECOND, |_, _| Behavior::Healthy);
    world.timing = Box::new(|_, now| Timing {
        out_of_order: Some(4),
        ..timing(20, (noise(now, 1, 100) < 25).into())
    });
    assert_eq!(appearances(&mut world, 120 * MINUTE), []);
}

#[test]
fn no_finding_starts_during_maintenance() {
    let mut world = ring(8, |_, _| slow());
    world.evaluator.handle_maintenance(true, world.now);
    assert_eq!(appearances(&mut world, 20 * MINUTE), []);
    world.evaluator.handle_maintenance(false, world.now);
    assert_eq!(appearances(&mut world, 21 * MINUTE).len(), 1);
}

/// Returns a ring in which `route` gives the last byte of the address and the round trip at each time.
fn routed(agents: usize, route: impl Fn(Ms) -> (u8, u32) + Copy + 'static) -> World {
    let mut world = World::every(30 * SECOND, agents, move |_, now| {
        Behavior::Takes(50 + 6 * Ms::from(route(now).1))
    });
    world.timing = Box::new(move |_, now| Timing {
        address: Some([192, 0, 2, route(now).0].into()),
        ..timing(route(now).1, 0)
    });
    world
}

#[test]
fn a_farther_address_starts_silently_also_across_a_restart() {
    for (agents, period) in [
        (1, 10 * MINUTE),
        (1, 40 * MINUTE),
        (6, 10 * MINUTE),
        (6, 40 * MINUTE),
    ] {
        let mut world = routed(agents, move |now| {
            [(1, 20), (2, 220)][(now / period % 2) as usize]
        });
        world.run(40 * MINUTE - SECOND);
        restart::restart_from_baselines(&mut world);
        assert_eq!(appearances(&mut world, 80 * MINUTE), []);
        assert_eq!(world.verdicts(), [UP]);
    }
}

#[test]
fn a_rise_at_all_addresses_is_found_however_many_there_are() {
    for addresses in [2, 200] {
        let mut world = routed(2, move |now| {
            (
                noise(now, 0, addresses) as u8,
                if FAULT.contains(&now) { 420 } else { 20 },
            )
        });
        assert_found(&mut world, &[(SlowNetwork, "everywhere")]);
    }
}

#[test]
fn an_agent_in_a_new_region_starts_silently() {
    let mut world = ring(8, |agent, _| if agent == 0 { slow() } else { healthy() });
    world.run(FAULT.start + MINUTE);
    let mut witnesses = world.evaluator.panel().witnesses().to_vec();
    std::sync::Arc::make_mut(&mut witnesses[0]).region = "jp".into();
    world.evaluator.assign(witnesses, world.now);
    assert_eq!(appearances(&mut world, FAULT.end), []);
}

#[test]
fn loss_outlasts_an_outage() {
    let mut world = ring(8, |_, now| {
        if now < 15 * MINUTE {
            (timing(20, 3), Behavior::Healthy)
        } else {
            (Timing::default(), Behavior::Refused)
        }
    });
    world.run(FAULT.end);
    assert_eq!((findings(&world).len(), world.pages()), (1, 1));
}

#[test]
fn only_an_edit_shortly_before_its_end_closes_a_finding() {
    for (edited_at, expected) in [(FAULT.end, &[SlowNetwork][..]), (17 * MINUTE, &[])] {
        let mut world = ring(8, |_, _| slow());
        world.run(edited_at);
        crate::handle_probe_edit(&mut world.evaluator);
        world.run(45 * MINUTE);
        assert_eq!(finding_list(&world.evaluator).unwrap().edited, expected);
    }
}

#[test]
fn the_first_probe_alone_sets_no_baseline() {
    let mut world = routed(1, |now| (1, if now < 30 * SECOND { 20 } else { 220 }));
    assert_eq!(appearances(&mut world, 20 * MINUTE), []);
}

#[test]
fn a_place_does_not_shrink_while_its_last_agent_recovers() {
    let mut world = ring(8, |agent, now| {
        (
            timing(
                20,
                3 * u32::from(agent == 0 || agent == 1 && now < 20 * MINUTE),
            ),
            Behavior::Healthy,
        )
    });
    assert_found(&mut world, &[(Loss, "region:eu")]);
}

#[test]
fn gaps_do_not_become_usual_during_loss() {
    let mut world = ring(1, |_, now| {
        (
            Timing {
                out_of_order: Some(1),
                ..timing(20, (now / (30 * SECOND) % 2) as u32)
            },
            Behavior::Healthy,
        )
    });
    assert_found(&mut world, &[(Loss, "everywhere")]);
}
