//! What stored probes add to the verdicts.

use super::*;
use Sighting::{AttestedFailure, Failure, Nothing, OwnError};

/// Returns whether a probe is among a random-looking share of all, in percent.
fn is_hit(agent: usize, number: usize, percent: u64) -> bool {
    let mut bits = (number as u64 * 3 + agent as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (bits >> 33) % 100 < percent
}

#[test]
fn a_backlog_gives_every_outage_and_the_successes_between_them() {
    let mut world = World::new();
    world.stop(5..95);
    for agent in 0..3 {
        let is_down = |minute| (20..40).contains(&minute) || (60..61).contains(&minute);
        world.probe(agent, 0..110, |minute, _| fails(is_down(minute), Failure));
    }
    assert_eq!(world.totals().measured(), 10 * MINUTE);

    world.measure(0..110);
    assert_eq!(world.outages(), [full(20..40), full(60..61)]);
    assert_eq!(world.totals().uptime_percent(), Some(79.0));
}

#[test]
fn another_backlog_and_the_order_of_measurements_change_only_what_they_prove() {
    let mut world = World::new();
    world.stop(5..95).probe(0, 0..110, |minute, _| {
        fails((20..40).contains(&minute), OwnError)
    });
    assert_eq!(world.measure(0..110).outages(), [full(20..40)]);

    world
        .probe(1, 0..110, |_, _| Sighting::Served)
        .measure(30..110)
        .measure(0..30);
    assert_eq!(world.outages(), [(20..40, "eu".to_owned())]);
    // One of two agents got the server's own error for a fifth of the time.
    assert_eq!(world.totals().uptime_percent(), Some(90.0));
}

#[test]
fn an_agent_that_may_have_lost_its_network_proves_no_outage() {
    for (failure, down, measured) in [
        (AttestedFailure, 20, 100),
        (Failure, 0, 80),
        (Nothing, 0, 80),
    ] {
        let mut world = World::new();
        world.stop(5..95).probe(0, 0..110, |minute, _| {
            fails((20..40).contains(&minute), failure)
        });
        let totals = world.measure(0..110).totals();
        assert_eq!(
            (totals.down / MINUTE, totals.measured() / MINUTE),
            (down, measured),
            "{failure:?}"
        );
    }
}

#[test]
fn an_outage_that_has_just_begun_does_not_make_an_earlier_one_look_scattered() {
    let mut world = World::new();
    world.stop(5..12);
    for agent in 0..3 {
        world.probe(agent, 5..14, |minute, number| {
            fails((8..10).contains(&minute) || number == 17, OwnError)
        });
    }
    assert_eq!(world.measure(0..14).outages(), [full(8..10)]);
}

#[test]
fn a_short_outage_does_not_hide_the_next_one() {
    for (agents, short_outages) in [(2, &[4][..]), (3, &[4]), (2, &[2, 5])] {
        let mut world = World::new();
        world.stop(1..14);
        for agent in 0..agents {
            world.probe(agent, 1..14, |minute, number| {
                fails(
                    (8..10).contains(&minute) || short_outages.contains(&number),
                    OwnError,
                )
            });
        }
        assert_eq!(
            world.measure(0..14).outages(),
            [full(8..10)],
            "{agents} {short_outages:?}"
        );
    }
}

#[test]
fn probes_end_an_outage_whose_verdict_has_outlasted_a_stop() {
    for end in [30, 52] {
        let mut world = World::new();
        world.set(10, Outage, "").stop(20..50).set(52, Up, "");
        for agent in 0..2 {
            world.probe(agent, 0..110, |minute, _| {
                fails((10..end).contains(&minute), OwnError)
            });
        }
        assert_eq!(world.measure(0..110).outages(), [full(10..end)]);
    }
}

#[test]
fn a_fault_that_is_open_at_the_upgrade_loses_uptime_only_afterwards() {
    let mut world = World::new();
    let regional = transition(at(10), Regional, "server_5xx");
    world.log.handle_transition(&regional);
    world.log.keep_figures(at(32), Some(&regional));
    world.set(52, Up, "");
    for agent in 0..2 {
        world.probe(agent, 0..110, |minute, _| {
            fails(agent == 0 && (10..52).contains(&minute), OwnError)
        });
    }
    let timeline = world.measure(0..110).timeline();
    assert_eq!(timeline.totals(&minutes(0..32)).lost, 0);
    assert_eq!(timeline.totals(&minutes(32..100)).lost, 10 * MINUTE);
}

#[test]
fn a_success_before_a_missed_slot_does_not_delay_an_outage() {
    let mut world = World::new();
    world.stop(5..95);
    for agent in 0..3 {
        world.probe(agent, 0..110, |minute, _| {
            fails((20..40).contains(&minute), OwnError)
        });
    }
    world.probes.retain(|probe| {
        probe.agent != "c" || !minutes(20..21).contains(&probe.at) || probe.at > at(20) + INTERVAL
    });
    let timeline = world.measure(0..110).timeline();
    assert_eq!(
        timeline.outages(&minutes(0..100))[0].period,
        minutes(20..40)
    );
}

#[test]
fn time_without_probes_stays_unobserved() {
    let mut world = World::new();
    world.stop(5..95);
    for period in [0..30, 70..110] {
        world.probe(0, period, |_, _| Sighting::Served);
    }
    assert_eq!(world.measure(0..110).totals().measured(), 60 * MINUTE);
}

#[test]
fn results_that_arrived_in_time_do_not_replace_a_verdict() {
    let mut world = World::new();
    world.set(10, Verdict::RateLimited, "").set(50, Up, "");
    world.probe(0, 0..110, |_, _| Sighting::Served);
    assert_eq!(world.measure(0..110).totals().measured(), 60 * MINUTE);
}

#[test]
fn scattered_errors_in_a_backlog_cost_their_share_and_are_no_outage() {
    for (percent, uptime) in [(1, 99.0..=100.0), (20, 76.0..=88.0), (40, 57.0..=71.0)] {
        let mut world = World::new();
        world.stop(5..95);
        for agent in 0..2 {
            world.probe(agent, 0..110, |_, number| {
                fails(is_hit(agent, number, percent), OwnError)
            });
        }
        let totals = world.measure(0..110).totals();
        assert!(
            uptime.contains(&totals.uptime_percent().unwrap()),
            "{percent}: {totals:?}"
        );
        assert_eq!(totals.down, 0, "{percent}");
    }
}

#[test]
fn a_fault_loses_the_share_that_its_verdict_counts() {
    for (verdict, reason, failure, uptime) in [
        (Regional, "server_5xx", OwnError, 80.0),
        (Regional, "tcp_timeout", AttestedFailure, 100.0),
        (Verdict::Partial, "tcp_timeout", AttestedFailure, 80.0),
        (Degraded, "errors", AttestedFailure, 80.0),
        (Degraded, "latency", OwnError, 100.0),
        (Up, "", OwnError, 100.0),
    ] {
        let mut world = World::new();
        world.set(10, verdict, reason).set(50, Up, "");
        world.probe(0, 0..110, |minute, _| {
            fails((10..50).contains(&minute), failure)
        });
        world
            .probe(1, 0..110, |_, _| Sighting::Served)
            .measure(0..110);
        assert_eq!(
            world.totals().uptime_percent(),
            Some(uptime),
            "{verdict} {reason}"
        );
        assert_eq!(world.log.head().unmeasured_since(), None);

        let region = |name| {
            world
                .timeline()
                .region_totals(name, &minutes(0..100))
                .uptime_percent()
        };
        let own = if reason == "latency" || verdict == Up {
            100.0
        } else {
            60.0
        };
        assert_eq!(
            (region("eu"), region("us")),
            (Some(own), Some(100.0)),
            "{verdict} {reason}"
        );
    }
}

#[test]
fn absurd_probes_measure_nothing_outside_the_gap() {
    let mut world = World::new();
    world.stop(40..50).probe(0, 0..110, |_, _| OwnError);
    for probe in &mut world.probes {
        probe.interval = DAY;
        probe.duration = 10 * MINUTE;
    }
    world.probes.extend(world.probes.clone());
    assert_eq!(world.measure(0..110).outages(), [full(40..50)]);
}
