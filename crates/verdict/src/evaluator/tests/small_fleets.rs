//! Tests of fleets that cannot supply a quorum, which get verdicts on weak evidence.

use super::long_running::{THREE, TWO, with_panel};
use super::*;

const MINUTE: Ms = 60 * SECOND;
const ONE: &[(&str, &str)] = &[("eu", "a")];
const ONE_PROVIDER: &[(&str, &str)] = &[("eu", "a"), ("us", "a"), ("ap", "a")];
const ONE_REGION: &[(&str, &str)] = &[("eu", "a"), ("eu", "b"), ("eu", "c"), ("eu", "d")];
const OUT: (Verdict, Option<&str>) = (Verdict::Outage, Some("protocol"));
/// When the target fails. The first agent has a slot at this time.
const START: Ms = 5 * MINUTE;
const END: Ms = START + 13 * MINUTE;

fn stopped(behavior: Behavior) -> impl Fn(usize, Ms) -> Behavior + Copy {
    move |_, now| match now {
        START..END => behavior,
        _ => Behavior::Healthy,
    }
}

/// Creates a simulation with the default timeout of a monitor, which makes votes last longest.
fn fleet(
    locations: &[(&str, &str)],
    interval: Ms,
    plan: impl Fn(usize, Ms) -> Behavior + 'static,
) -> World {
    let mut world = with_panel(locations, interval, plan);
    world.evaluator.policy.timeout = 30 * SECOND;
    world
}

/// Returns the only page, after checking that it came within a minute and admits weak evidence.
#[track_caller]
fn weak_page(world: &World) -> &Transition {
    assert_eq!(world.pages(), 1, "{:#?}", world.log);
    let page = world.log.iter().find(|change| change.page).unwrap();
    assert!((START..=START + MINUTE).contains(&page.at), "{page:#?}");
    assert!(page.flags.contains(&Flag::WeakQuorum), "{page:#?}");
    assert!(page.why.contains("This is weak evidence"), "{}", page.why);
    page
}

#[test]
fn single_witness_gives_up_and_then_pages() {
    for locations in [ONE, ONE_PROVIDER, ONE_REGION] {
        for (interval, canaries) in [(INTERVAL, 5), (MINUTE, 5), (MINUTE, 0), (START, 5)] {
            for behavior in [Behavior::Refused, Behavior::Hangs] {
                let mut world = fleet(locations, interval, stopped(behavior));
                world.canaries = canaries;
                world.run(END + 2 * MINUTE);
                // Probes that still hang after the recovery can look like intermittent failures.
                assert_eq!(world.verdicts()[..3], [UP, OUT, UP], "{:#?}", world.log);
                assert!(world.log[2].at >= END);
                let page = weak_page(&world);
                assert!(page.why.contains("second provider"), "{}", page.why);
                assert_eq!(page.evidence.rule, "1b");
                assert!(world.log[0].why.contains("This is weak evidence"));
            }
        }
    }
}

#[test]
fn single_witness_gets_the_other_verdicts_too() {
    let table = [
        (Behavior::ToolFails, Verdict::Outage, Some("tool lookup"), 1),
        (Behavior::Denied, Verdict::AuthWalled, Some("protocol"), 0),
        (Behavior::Limited, Verdict::RateLimited, Some("protocol"), 0),
        (Behavior::Slow, Verdict::Degraded, None, 0),
    ];
    for locations in [ONE, ONE_PROVIDER] {
        for (behavior, verdict, scope, pages) in table {
            let mut world = fleet(locations, MINUTE, stopped(behavior));
            world.run(END + 10 * MINUTE);
            let expected = [UP, (verdict, scope), UP];
            assert_eq!(world.verdicts(), expected, "{:#?}", world.log);
            assert_eq!(world.pages(), pages);
        }
    }
}

#[test]
fn small_fleet_without_canaries_pages() {
    for locations in [TWO, THREE] {
        for interval in [INTERVAL, MINUTE] {
            for behavior in [Behavior::Refused, Behavior::Hangs] {
                let mut world = fleet(locations, interval, stopped(behavior)).without_canaries();
                world.run(END + 2 * MINUTE);
                assert_eq!(world.verdicts(), [UP, OUT, UP], "{:#?}", world.log);
                assert!(weak_page(&world).flags.contains(&Flag::WeaklyAttested));
            }
        }
    }
}

/// The other agents die with the server, or a few seconds later, and never return.
#[test]
fn last_live_agent_pages() {
    for (locations, delay) in [(TWO, 0), (THREE, 0), (TWO, 2 * SECOND)] {
        for interval in [INTERVAL, MINUTE] {
            for behavior in [Behavior::Refused, Behavior::Hangs] {
                let mut world = fleet(locations, interval, move |agent, now| {
                    if agent > 0 && now >= START + delay {
                        return Behavior::Dead;
                    }
                    stopped(behavior)(agent, now)
                });
                // A hang is a failure only at its timeout.
                let timeout = if behavior == Behavior::Hangs { 10 } else { 0 };
                world.run(START + (20 + timeout) * SECOND);
                assert_ne!(world.evaluator.standing().verdict, Verdict::Up);
                world.run(END + 5 * MINUTE);
                weak_page(&world);
                let ups = world.log.iter().filter(|c| c.verdict == Verdict::Up);
                assert_eq!(ups.filter(|c| (START..END).contains(&c.at)).count(), 0);
                assert_eq!(world.verdicts().last(), Some(&UP), "{:#?}", world.log);
            }
        }
    }
}

#[test]
fn healthy_target_stays_up_while_one_of_two_agents_is_down() {
    let mut world = fleet(TWO, MINUTE, |agent, now| match (agent, now) {
        (1, START..) => Behavior::Dead,
        _ => Behavior::Healthy,
    });
    world.run(END);
    assert_eq!(world.verdicts(), [UP]);
}

/// The agent still reaches the coordinator, as it does when both run on one host.
#[test]
fn agents_whose_own_network_is_down_do_not_page() {
    for locations in [ONE, TWO, ONE_PROVIDER] {
        for canaries in [1, 5] {
            let mut world = fleet(locations, MINUTE, stopped(Behavior::Offline));
            world.canaries = canaries;
            world.run(END + 3 * MINUTE);
            let expected = [UP, (Verdict::Unknown, None), UP];
            assert_eq!(world.verdicts(), expected, "{:#?}", world.log);
        }
    }
}

/// Agents without canaries lose their network for 70 s, and then upload the failed probes.
#[test]
fn failures_from_a_time_without_a_connection_do_not_page() {
    for locations in [ONE, TWO] {
        let mut world = fleet(locations, INTERVAL, |_, now| match now / SECOND {
            300..370 => Behavior::Dead,
            _ => Behavior::Healthy,
        });
        world.evaluator.policy.interval = MINUTE; // no uploaded result has expired
        world.run(370 * SECOND);
        for (agent, second) in (0..locations.len()).flat_map(|n| (30..37).map(move |s| (n, s))) {
            let seen = ProbeResult {
                began: second * 10 * SECOND,
                seq: 1_000_000 + second,
                outcome: Outcome::of_failure(Failure {
                    step: Step::Initialize,
                    phase: Phase::Dns,
                    reason: Reason::DnsTimeout,
                }),
                ..ProbeResult::default()
            };
            let test = Event::Test(seen.seq, SelfTest::default());
            world.handle(agent, Event::Outcome(Box::new(seen)));
            world.handle(agent, test);
        }
        world.run(600 * SECOND);
        assert_eq!(world.pages(), 0, "{:#?}", world.log);
        assert_eq!(world.verdicts().last(), Some(&UP));
    }
}

#[test]
fn short_failure_of_a_single_witness_does_not_page() {
    for behavior in [Behavior::Refused, Behavior::Hangs] {
        let mut world = fleet(ONE, MINUTE, move |_, now| match now / SECOND {
            300..315 => behavior,
            _ => Behavior::Healthy,
        });
        world.run(END);
        assert_eq!(world.verdicts(), [UP]);
    }
}

#[test]
fn one_success_at_the_same_provider_prevents_an_outage() {
    let mut world = fleet(ONE_PROVIDER, MINUTE, |agent, now| match agent {
        2 => Behavior::Healthy,
        _ => stopped(Behavior::Refused)(agent, now),
    });
    world.run(END);
    assert_eq!(world.pages(), 0);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Regional);
}

/// The first agent has a broken path, and the agent that shows this restarts.
#[test]
fn known_path_fault_does_not_page_while_the_other_agent_is_away() {
    let mut world = fleet(TWO, MINUTE, |agent, now| match (agent, now / SECOND) {
        (0, 300..) => Behavior::Refused,
        (1, 500..680) => Behavior::Dead,
        _ => Behavior::Healthy,
    });
    world.run(END);
    assert_eq!(world.pages(), 0, "{:#?}", world.log);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Regional);
}

#[test]
fn weak_outage_ends_when_a_returning_agent_reaches_the_target() {
    let mut world = fleet(TWO, MINUTE, |agent, now| match (agent, now / SECOND) {
        (0, 300..) => Behavior::Refused,
        (1, 100..500) => Behavior::Dead,
        _ => Behavior::Healthy,
    });
    world.run(620 * SECOND);
    weak_page(&world);
    assert_eq!(world.evaluator.standing().verdict, Verdict::Regional);
}

/// Only one agent stays connected, and its path fails.
#[test]
fn last_agent_of_a_large_fleet_pages_only_after_three_minutes() {
    let two_providers = [("a", "x"), ("b", "y"), ("c", "x"), ("d", "y"), ("e", "x")];
    for locations in [&RING[..], &two_providers] {
        let mut world = fleet(locations, MINUTE, |agent, now| match (agent, now) {
            (0, START..) => Behavior::Refused,
            (_, START..) => Behavior::Dead,
            _ => Behavior::Healthy,
        });
        world.run(START + 20 * SECOND);
        assert_eq!(world.evaluator.standing().verdict, Verdict::Unknown);
        world.run(START + 179 * SECOND);
        assert_eq!(world.pages(), 0, "{:#?}", world.log);
        world.run(START + 4 * MINUTE);
        assert_eq!(world.pages(), 1, "{:#?}", world.log);
    }
}

/// After a restart, the agent with a broken path reconnects 30 s before the other one.
#[test]
fn first_agent_to_reconnect_after_a_restart_does_not_page() {
    let mut world = fleet(TWO, INTERVAL, |agent, now| match (agent, now / SECOND) {
        (0, 300..) => Behavior::Refused,
        (1, 300..330) => Behavior::Dead,
        _ => Behavior::Healthy,
    });
    world.run(START);
    world.restart();
    world.run(END);
    assert_eq!(world.pages(), 0, "{:#?}", world.log);
}

#[test]
fn weak_outage_survives_a_restart_without_paging_again() {
    let mut world = fleet(ONE, MINUTE, stopped(Behavior::Refused));
    world.run(START + 2 * MINUTE);
    world.restart();
    world.run(END + 2 * MINUTE);
    assert_eq!(world.verdicts(), [UP, OUT, UP], "{:#?}", world.log);
    weak_page(&world);
}

#[test]
fn strict_monitor_never_pages_on_weak_evidence() {
    let table = [
        (ONE, 5, usize::MAX, "too_few_witnesses"),
        (ONE_PROVIDER, 5, usize::MAX, "too_few_witnesses"),
        (TWO, 0, usize::MAX, "weakly_attested"),
        (TWO, 5, 1, "too_few_to_tell"),
    ];
    for (locations, canaries, dies, reason) in table {
        for quorum in [None, Some(2)] {
            let mut world = fleet(locations, MINUTE, move |agent, now| match now {
                START.. if agent == dies => Behavior::Dead,
                _ => stopped(Behavior::Refused)(agent, now),
            });
            (world.canaries, world.evaluator.policy.quorum) = (canaries, quorum);
            world.evaluator.set_strict(quorum.is_none());
            world.run(END);
            assert_eq!(world.pages(), 0, "{:#?}", world.log);
            assert_eq!(world.evaluator.standing().reason.as_deref(), Some(reason));
        }
    }
}

#[test]
fn strictness_keeps_the_default_quorum_and_an_explicit_one_is_at_least_two() {
    let mut world = fleet(&RING, MINUTE, |_, _| Behavior::Healthy);
    world.evaluator.set_strict(true);
    for (quorum, expected) in [(None, 3), (Some(0), 2), (Some(1), 2), (Some(4), 4)] {
        world.evaluator.policy.quorum = quorum;
        assert_eq!(world.evaluator.quorum(), expected, "{quorum:?}");
    }
}

#[test]
fn evidence_is_no_longer_weak_once_a_quorum_confirms_the_outage() {
    let mut world = fleet(TWO, MINUTE, |agent, now| match (agent, now / SECOND) {
        (1, 100..500) => Behavior::Dead,
        _ => stopped(Behavior::Refused)(agent, now),
    });
    world.run(START + MINUTE);
    let why =
        |world: &World| crate::transition::sentence(&world.evaluator.view(&world.mesh, world.now));
    assert!(why(&world).contains("weak evidence"));
    world.run(END);
    assert!(!why(&world).contains("weak evidence"), "{}", why(&world));
    weak_page(&world);
}

#[test]
fn names_that_differ_in_case_are_one_witness() {
    let table = [
        [("eu", "hetzner"), ("EU", "Hetzner")],
        [("eu", "a"), ("Eu", "b")],
        [("eu", "hetzner"), ("us", "HETZNER")],
    ];
    for locations in table {
        let world = fleet(&locations, MINUTE, |_, _| Behavior::Healthy);
        assert_eq!(world.evaluator.panel().usual(), 1, "{locations:?}");
    }
    let world = fleet(&table[0], MINUTE, |_, _| Behavior::Healthy);
    assert_eq!(world.evaluator.regions(&world.mesh, 0).len(), 1);
}

impl World {
    /// Replaces the evaluator with one that knows only the stored transitions.
    fn restart(&mut self) {
        let past: Vec<Transition> = self.log.iter().rev().cloned().collect();
        let mut evaluator = Evaluator::new(self.evaluator.policy().clone(), self.now);
        evaluator.begin_replay();
        evaluator.assign(self.evaluator.panel().witnesses().to_vec(), self.now);
        evaluator.end_replay(&past, self.now);
        self.evaluator = evaluator;
    }
}

#[test]
fn a_strict_monitor_needs_its_quorum_however_long_the_server_fails() {
    let mut world = fleet(TWO, INTERVAL, |agent, now| match (agent, now) {
        (0, START..) => Behavior::Refused,
        (_, START..) => Behavior::Dead,
        _ => Behavior::Healthy,
    });
    world.evaluator.set_strict(true);
    world.run(START + 10 * MINUTE);
    assert_eq!(world.pages(), 0, "{:#?}", world.log);
    assert!(crate::overdue_evidence(&world.evaluator).is_some());
}

#[test]
fn an_edit_at_the_start_of_maintenance_is_not_a_recovery() {
    for (edited_at, follows_edit) in [(400, true), (500, false)] {
        let mut world = fleet(TWO, INTERVAL, |_, now| match now / SECOND {
            300..399 => Behavior::Refused,
            _ => Behavior::Healthy,
        });
        world.run(399_900);
        world.evaluator.handle_maintenance(true, 399_900);
        world.run(edited_at * SECOND);
        assert_eq!(world.evaluator.standing().verdict, Verdict::Maintenance);
        crate::handle_probe_edit(&mut world.evaluator);
        world.run(600 * SECOND);
        world.evaluator.handle_maintenance(false, 600 * SECOND);
        world.run(700 * SECOND);
        let is_closed = world
            .log
            .iter()
            .any(|it| it.evidence.explanations.follows_edit);
        assert_eq!(is_closed, follows_edit, "{:#?}", world.log);
    }
}

#[test]
fn an_explanation_does_not_wait_for_an_agent_that_has_returned() {
    let mut world = fleet(TWO, INTERVAL, |_, _| Behavior::Healthy);
    world.run(START);
    let current = &mut world.evaluator.current;
    current.verdict = Verdict::Degraded;
    current.evidence.independent = 2;
    current.evidence.independent_eligible = 1;
    current.evidence.abstaining = vec![crate::transition::Abstains {
        agent: "agent-1".to_owned(),
        why: "lag".to_owned(),
    }];
    assert!(crate::transition::sentence(current).contains("Waiting for agent-1 (lag)"));
    let why = crate::transition::sentence(&world.evaluator.view(&world.mesh, START));
    assert!(!why.contains("Waiting") && !why.contains("weak"), "{why}");
}
