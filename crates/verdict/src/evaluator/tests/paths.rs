//! Slow and lossy paths.

use super::long_running::{TWO, noise, with_panel};
use super::*;
use crate::Baselines;

const MINUTE: Ms = 60 * SECOND;
const FAULT: std::ops::Range<Ms> = 10 * MINUTE..30 * MINUTE;
const EU: (Verdict, Option<&str>) = (Verdict::Degraded, Some("region:eu"));

/// Adds `[round trip, server time, retransmissions]` for some agents of the ring. Agent 7 is always far.
fn impaired(agents: &'static [usize], extra: [u32; 3], period: std::ops::Range<Ms>) -> World {
    let mut world = World::every(30 * SECOND, 8, |_, _| Behavior::Healthy);
    world.timing = Box::new(move |agent, now| {
        let [rtt, server, lost] =
            extra.map(|it| it * u32::from(agents.contains(&agent) && period.contains(&now)));
        let usual = if agent == 7 { 400 } else { 20 };
        Timing {
            round_trip_us: Some((usual + rtt) * 1000),
            server_us: Some((50 + server) * 1000),
            retransmits: Some(lost),
            ..Timing::default()
        }
    });
    world
}

#[test]
fn impaired_region_or_provider_warns_with_figures_and_resolves() {
    for (agents, extra, scope, reason, figures) in [
        (
            &[0, 1][..],
            [250, 0, 0],
            "region:eu",
            "latency",
            "from eu is 270 ms, and is usually 20 ms",
        ),
        (&[1, 2], [80, 0, 0], "provider:b", "latency", "is 100 ms"),
        (
            &[0],
            [250, 0, 0],
            "region:eu or provider:a",
            "latency",
            "from agent-0 is 270 ms",
        ),
        (
            &[0, 1],
            [0, 900, 0],
            "region:eu",
            "latency",
            "own time for eu is 950 ms",
        ),
        (
            &[0, 1],
            [0, 0, 3],
            "region:eu",
            "loss",
            "9 of the last 40 probes from eu",
        ),
    ] {
        let mut world = impaired(agents, extra, FAULT);
        world.run(FAULT.start + 6 * MINUTE);
        let regions = world.evaluator.regions(&world.mesh, world.now);
        let states = [0, 1].map(|it| (regions[it].state, regions[it].reason));
        assert_eq!(
            states,
            [
                (RegionState::Ok, None),
                (RegionState::Degraded, Some(reason))
            ]
        );
        world.run(FAULT.end + 11 * MINUTE);
        assert_eq!(world.verdicts(), [UP, (Verdict::Degraded, Some(scope)), UP]);
        assert!(world.log[1].why.contains(figures), "{}", world.log[1].why);
        assert_eq!(
            [1, 2].map(|it| world.log[it].reason.as_deref()),
            [Some(reason), None]
        );
        assert_eq!((world.pages(), world.confirmations), (0, 0));
    }
}

/// An upgrade of the agents in eu raises the measured time of a server that has not changed.
#[test]
fn another_method_of_timing_is_no_slowdown_and_hides_no_later_one() {
    const UPGRADE: Ms = 10 * MINUTE;
    const SLOWDOWN: Ms = 30 * MINUTE;
    let mut world = World::every(30 * SECOND, 8, |_, _| Behavior::Healthy);
    world.timing = Box::new(|agent, now| {
        let (method, server_ms) = match (agent, now) {
            (0 | 1, SLOWDOWN..) => (1, 6000),
            (0 | 1, UPGRADE..) => (1, 3300),
            _ => (0, 2000),
        };
        Timing {
            round_trip_us: Some(20_000),
            server_us: Some(server_ms * 1000),
            method,
            ..Timing::default()
        }
    });

    // The coordinator restarts before the upgrade, and before the slowdown.
    for until in [UPGRADE - SECOND, SLOWDOWN - SECOND] {
        world.run(until);
        let stored = Baselines::of(&world.evaluator, |at| at);
        world.evaluator.results.paths.fill(Default::default());
        let stored = serde_json::to_string(&stored).unwrap();
        let stored: Baselines = serde_json::from_str(&stored).unwrap();
        stored.restore(&mut world.evaluator, |at| at, world.now);
    }
    assert_eq!(world.verdicts(), [UP]);

    world.run(SLOWDOWN + 10 * MINUTE);
    assert_eq!(world.verdicts(), [UP, EU]);
    let why = &world.log[1].why;
    assert!(why.contains("is 6000 ms, and is usually 33"), "{why}");
}

#[test]
fn brief_or_small_changes_and_a_slow_server_name_no_region() {
    let minute = FAULT.start..FAULT.start + MINUTE;
    for (agents, extra, period) in [
        (&[0, 1][..], [900, 900, 9], minute),
        (&[0], [80, 300, 1], FAULT),
        (ALL, [80, 900, 1], FAULT),
    ] {
        let mut world = impaired(agents, extra, period);
        world.run(45 * MINUTE);
        assert_eq!(world.verdicts(), [UP], "{extra:?}");
    }
}

#[test]
fn warning_outlasts_a_restart_only_with_the_baselines() {
    let verdicts = |restart: fn(&mut World)| {
        let mut world = impaired(&[0, 1], [250, 0, 0], FAULT);
        world.run(20 * MINUTE);
        restart(&mut world);
        world.run(FAULT.end);
        let during = world.evaluator.standing().verdict;
        world.run(FAULT.end + 11 * MINUTE);
        assert_eq!(world.verdicts(), [UP, EU, UP]);
        during
    };
    assert_eq!(verdicts(restart::restart_from_baselines), Verdict::Degraded);
    assert_eq!(verdicts(restart::restart_without_history), Verdict::Up);
}

#[test]
fn warning_that_ends_without_a_recovery_says_so() {
    let mut world = impaired(&[0, 1], [80, 0, 0], FAULT.start..Ms::MAX);
    world.run(8 * 60 * MINUTE);
    assert_eq!(world.verdicts(), [UP, EU, UP]);
    assert_eq!(world.log[2].reason.as_deref(), Some("new_baseline"));
}

#[test]
fn slow_path_outlasts_an_edit_and_does_not_delay_an_outage() {
    let mut world = impaired(&[0, 1], [250, 0, 0], FAULT);
    world.plan = Box::new(|agent, now| {
        broken(ALL, Behavior::Refused)(agent, now.saturating_sub(19 * MINUTE))
    });
    world.run(17 * MINUTE);
    world
        .evaluator
        .handle_policy(world.evaluator.policy.clone(), world.now);
    world.run(29 * MINUTE);
    assert_eq!(
        world.verdicts(),
        [UP, EU, (Verdict::Outage, Some("protocol")), EU]
    );
    assert!(world.log[2].page && world.log[2].at < 20 * MINUTE + 15 * SECOND);
}

#[test]
fn path_that_loses_probes_stays_reported_and_never_pages() {
    for seed in 0..12 {
        let mut world = with_panel(TWO, 30 * SECOND, move |agent, now| {
            if agent == 0 && FAULT.contains(&now) && noise(now, seed, 100) < 28 {
                Behavior::Hangs
            } else {
                Behavior::Healthy
            }
        });
        world.timing = impaired(&[0], [0, 0, 3], FAULT).timing;
        world.run(45 * MINUTE);
        let up = |at| {
            world
                .log
                .iter()
                .rfind(|it| it.at <= at * MINUTE)
                .unwrap()
                .verdict
                == Verdict::Up
        };
        assert!(
            !(16..30).any(up) && up(45) && world.pages() == 0,
            "{seed}: {:?}",
            world.verdicts()
        );
    }
}

#[test]
fn agents_that_are_short_of_cpu_do_not_make_a_target_slow() {
    for (took, is_slow) in [(2000, false), (9000, true)] {
        let mut world = impaired(&[0, 1], [0, 900, 0], FAULT);
        world.run(FAULT.start);
        (world.lag, world.plan) = (200, Box::new(move |_, _| Behavior::Takes(took)));
        world.run(FAULT.end);
        assert_eq!(world.log.len() > 1, is_slow, "{:?}", world.verdicts());
    }
}

#[test]
fn path_that_is_no_longer_measured_has_not_recovered() {
    for (extra, is_silent) in [([0, 0, 3], true), ([250, 0, 0], false)] {
        let mut world = impaired(&[0, 1], extra, FAULT);
        world.run(20 * MINUTE);
        world.timing = Box::new(|_, _| Timing::default());
        world.plan = Box::new(move |agent, _| {
            if is_silent && agent < 2 {
                Behavior::Dead
            } else {
                Behavior::Healthy
            }
        });
        world.run(30 * MINUTE);
        assert_eq!(world.verdicts(), [UP, EU, UP]);
        assert_eq!(world.log[2].reason.as_deref(), Some("new_baseline"));
    }
}

#[test]
fn a_slow_server_outlasts_the_delay_of_its_warning_at_a_short_interval() {
    let mut world = World::new(2, |_, now| {
        if now < 240 * SECOND {
            Behavior::Healthy
        } else {
            Behavior::Slow
        }
    });
    world.run(1500 * SECOND);
    assert_eq!(world.verdicts(), [UP, (Verdict::Degraded, None)]);
}

#[test]
fn ignored_slowness_does_not_hide_failed_checks() {
    for (is_ignored, reason) in [(false, "latency"), (true, "checks")] {
        let mut world = World::new(8, |agent, now| match agent {
            _ if now < 240 * SECOND => Behavior::Healthy,
            0..4 => Behavior::Slow,
            _ => Behavior::Violates(&[]),
        });
        world.evaluator.policy.quorum = Some(2);
        crate::ignore_slowness(&mut world.evaluator, is_ignored);
        world.run(400 * SECOND);
        assert_eq!(world.evaluator.standing().reason.as_deref(), Some(reason));
    }
}
