//! One fault is one story: few messages, the fault's own place, and its true duration.

mod agent;
mod catalogue;
mod fleet;
mod logins;
mod refusals;
mod regions;
mod replacements;
mod responses;
mod rollouts;
mod world;

use api_types::incidents::{Incident, MemberState};
use model::Reason::{self, TcpRefused, Upstream5xx};
use model::monitor::WarningKind;

use crate::PeerPath;
use agent::{A, B, Network};
use world::{World, roll};

const FOUR: &[&str] = &["eu-a", "us-b", "ap-c", "sa-d"];
const TWO: &[&str] = &["eu-a", "us-b"];
const FLEETS: [&[&str]; 3] = [&["eu-a"], TWO, FOUR];

fn during(second: i64, duration: i64, error: Reason) -> Option<Reason> {
    (0..duration).contains(&second).then_some(error)
}

fn duration(incident: &Incident) -> i64 {
    let end = api_types::ended_at(incident);
    end.map_or(0, |end| end.0.duration_since(incident.since.0).as_secs())
}

/// Asserts that one incident has given at most `limit` messages, which all name `place`, and that its
/// duration is within two intervals of `seconds`.
#[track_caller]
fn assert_story(world: &mut World, place: &str, seconds: i64, limit: usize) {
    let World {
        messages,
        incidents,
        log,
        ..
    } = world.run_until(seconds + 1600);

    assert!((2..=limit).contains(&messages.len()), "{log}");
    assert!(
        messages
            .iter()
            .all(|(headline, _)| headline.contains(place)),
        "{log}"
    );
    assert!(messages.last().unwrap().0.starts_with("RESOLVED"), "{log}");
    assert_eq!(incidents.len(), 1, "{log}");
    assert!((duration(&incidents[&1]) - seconds).abs() <= 120, "{log}");
}

fn pages(world: &World) -> usize {
    world
        .messages
        .iter()
        .filter(|(headline, _)| headline.starts_with("CRITICAL"))
        .count()
}

#[test]
fn a_page_from_stand_ins_names_the_agents_to_upgrade() {
    let mut world = World::new(TWO, 1, 0, |_, _, second| {
        Network::with(&[(A, during(second, 300, TcpRefused))])
    });
    world.fleet.upgrade_advice = Some(assessment::Upgrade {
        agents: vec!["eu-a".to_owned()],
        fields: vec!["widgets"],
    });

    let World { messages, log, .. } = world.run_until(200);
    let (headline, text) = &messages[0];
    assert!(headline.starts_with("CRITICAL"), "{log}");
    assert!(text.contains("until you upgrade the agent eu-a"), "{text}");
}

#[test]
fn a_cdn_location_has_one_warning_for_all_its_domains() {
    let shared = &["eu-a", "eu-e", "us-b", "ap-c"][..];
    for (agents, place) in [
        (shared, "at cloudflare FRA"),
        (TWO, "from eu"),
        (FOUR, "from eu"),
    ] {
        for (seed, seconds) in [(0, 420), (1, 420), (2, 1500)] {
            let mut world = World::new(agents, 6, seed, move |_, agent, second| {
                let is_near = agents[agent].starts_with("eu");
                Network {
                    edge: Some(if is_near {
                        "cloudflare FRA"
                    } else {
                        "cloudflare IAD"
                    }),
                    ..Network::with(&[(
                        A,
                        during(second, seconds * i64::from(is_near), Upstream5xx),
                    )])
                }
            });
            assert_story(&mut world, place, seconds, 3);
        }
    }
}

/// For 10 minutes, the first agent's paths gain a delay, and `loss` percent of its probes lose packets.
fn congested(agents: &'static [&'static str], monitors: usize, delay_ms: u32, loss: u64) -> World {
    World::new(agents, monitors, loss, move |monitor, agent, second| {
        let is_hit = agent == 0 && (0..600).contains(&second);
        Network {
            round_trip_ms: 40 + delay_ms * u32::from(is_hit),
            loses_packets: roll((monitor, agent, second)) < if is_hit { loss } else { 1 },
            ..Network::with(&[(A, None)])
        }
    })
}

#[test]
fn a_congested_agent_has_one_warning_that_names_it() {
    assert_one_warning_about_the_agent(&[(3, 300, 0), (3, 0, 85)]);
}

#[test]
fn a_congested_agent_has_one_warning_that_names_it_at_full_size() {
    assert_one_warning_about_the_agent(&[(20, 300, 85), (20, 300, 40), (20, 0, 60)]);
}

/// Each case has the number of monitors, the delay and the loss.
fn assert_one_warning_about_the_agent(cases: &[(usize, u32, u64)]) {
    for agents in FLEETS {
        for &(monitors, delay_ms, loss) in cases {
            let mut world = congested(agents, monitors, delay_ms, loss);
            world.run_until(540).restart_tracker();
            assert!(
                world.run_until(600 + 720).incidents[&1].is_resolved(),
                "{}",
                world.log
            );
            assert_story(&mut world, "Agent eu-a has a poor network", 600, 2);
        }
    }
}

#[test]
fn lost_pings_warn_only_if_they_outlast_the_warning_about_the_agent() {
    let mut world = congested(FOUR, 3, 300, 0);
    let path = |(agent, peer, lost): (&str, &str, u32)| PeerPath {
        agent: agent.into(),
        peer: peer.into(),
        is_connected: true,
        pings: 100,
        lost,
    };
    world.run_until(60).pings = [("eu-a", "us-b", 25), ("us-b", "ap-c", 0)].map(path).into();

    assert_eq!(world.run_until(1100).messages.len(), 2, "{}", world.log);
    assert!(
        world.run_until(1500).messages[2]
            .0
            .contains("Agent eu-a is losing packets")
    );
}

#[test]
fn ignored_loss_does_not_hide_an_agents_delay() {
    for (delay_ms, messages) in [(0, 0), (300, 2)] {
        let mut world = congested(TWO, 3, delay_ms, 100);
        world.fleet.preferences.ignore_warnings = [WarningKind::PacketLoss].into();
        assert_eq!(
            world.run_until(2200).messages.len(),
            messages,
            "{}",
            world.log
        );
    }
}

#[test]
fn a_path_that_stays_slow_after_its_agent_has_recovered_gets_its_own_warning() {
    let mut world = World::new(TWO, 3, 0, |monitor, agent, second| Network {
        round_trip_ms: if agent == 0 && second >= 0 && (second < 600 || monitor == 0) {
            340
        } else {
            40
        },
        ..Network::with(&[(A, None)])
    });
    world.run_until(2100);

    assert!(world.incidents[&1].is_resolved(), "{}", world.log);
    assert_eq!(world.incidents[&1].members[0].state, MemberState::Moved);
    assert!(
        world
            .messages
            .iter()
            .all(|(headline, _)| !headline.starts_with("RESOLVED")),
        "{}",
        world.log
    );
    assert_eq!(world.incidents[&2].title, "m0 is slow from eu");
}

#[test]
fn a_finding_has_current_figures_and_ends_with_its_last_affected_probe() {
    for agents in FLEETS {
        let mut slow = congested(agents, 1, 300, 0);
        assert!(
            slow.run_until(590).incidents[&1]
                .summary
                .contains("is 340 ms")
        );
        assert!(
            slow.run_until(680).incidents[&1]
                .summary
                .contains("is 40 ms")
        );
        assert_story(&mut slow, "is slow from eu", 600, 2);
        assert!(
            slow.messages[1].1.contains("is 340 ms"),
            "the resolution recalls the problem"
        );

        assert_story(
            &mut congested(agents, 1, 0, 90),
            "is losing packets from eu",
            600,
            2,
        );

        let mut withdrawn = World::new(agents, 1, 0, |_, _, second| {
            Network::with(
                &[(A, during(second, 9999, TcpRefused)), (B, None)][usize::from(second > 390)..],
            )
        });
        assert_story(&mut withdrawn, "at 192.0.2.1", 390, 2);
    }
}

fn is_b_first(seed: u64, agent: usize, minute: i64) -> bool {
    (agent, minute) != (0, 0) && roll((seed, agent, minute)) < 50
}

/// Resolvers keep each order of two addresses for a minute. At second 0, the first agent has `A` first.
fn round_robin(
    agents: &'static [&'static str],
    seed: u64,
    errors: fn(i64) -> [Option<Reason>; 2],
) -> World {
    World::new(agents, 1, seed, move |_, agent, second| {
        let minute = second.div_euclid(60);
        let mut network = Network::with(&[(A, errors(second)[0]), (B, errors(second)[1])]);
        if is_b_first(seed, agent, minute) {
            network.addresses.reverse();
        }
        network
    })
}

#[test]
fn one_of_two_rotating_addresses_has_one_warning_until_it_works() {
    for agents in FLEETS {
        for seed in 0..12 {
            let mut world = round_robin(agents, seed, |second| {
                [during(second, 600, Upstream5xx), None]
            });

            // If no probe of several witnesses succeeds for three minutes, the server counts as down.
            let is_unserved =
                |minute| (0..agents.len()).all(|agent| !is_b_first(seed, agent, minute));
            if agents.len() > 1 && (0..8).any(|start| (start..start + 3).all(is_unserved)) {
                assert!(pages(world.run_until(1200)) <= 1, "{}", world.log);
                continue;
            }

            assert_story(&mut world, "at 192.0.2.1", 600, 2);
            assert_eq!(pages(&world), 0, "{}", world.log);
            assert!(world.messages[0].1.contains("but works at 192.0.2.2"));
        }
    }
}

#[test]
fn the_second_rotating_address_pages_when_it_fails_too() {
    for agents in FLEETS {
        for seed in 0..6 {
            let mut later = round_robin(agents, seed, |second| {
                [0, 300].map(|start| during(second - start, 9999, Upstream5xx))
            });
            assert_eq!(pages(later.run_until(300 + 140)), 1, "{}", later.log);

            let mut together = round_robin(agents, seed, |second| {
                [during(second, 9999, Upstream5xx); 2]
            });
            assert_eq!(pages(together.run_until(90)), 1, "{}", together.log);
        }
    }
}

#[test]
fn the_address_that_every_probe_uses_pages_by_name_and_stays_open_until_it_works() {
    for agents in FLEETS {
        for (reordered_at, messages) in [(9999, 2), (180, 3)] {
            let mut world = World::new(agents, 1, 0, move |_, _, second| {
                let mut network =
                    Network::with(&[(A, during(second, 600, Upstream5xx)), (B, None)]);
                network
                    .addresses
                    .rotate_left((second >= reordered_at).into());
                network
            });
            assert_eq!(pages(world.run_until(90)), 1, "{}", world.log);
            assert!(
                world.messages[0]
                    .1
                    .contains("fails at 192.0.2.1, but works at 192.0.2.2")
            );
            assert_story(&mut world, "at 192.0.2.1", 600, messages);
        }
    }
}

#[test]
fn a_rotation_that_stops_at_the_bad_address_pages_after_three_minutes() {
    let mut world = World::new(TWO, 1, 0, |_, agent, second| {
        let mut network = Network::with(&[(A, during(second, 9999, Upstream5xx)), (B, None)]);
        network
            .addresses
            .rotate_left(if second < 0 { agent } else { 0 });
        network
    });

    assert_eq!(pages(world.run_until(170)), 0, "{}", world.log);
    assert_eq!(pages(world.run_until(200)), 1, "{}", world.log);
}

#[test]
fn a_failover_by_dns_pages_once_and_ends_when_the_agents_have_moved() {
    for agents in FLEETS {
        let mut world = World::new(agents, 1, 0, |_, agent, second| {
            let has_moved = second >= 150 + 5 * agent as i64;
            Network::with(&[if has_moved {
                (B, None)
            } else {
                (A, during(second, 9999, TcpRefused))
            }])
        });
        assert_story(&mut world, "is down", 150, 2);
    }
}

#[test]
fn a_regional_fault_keeps_its_start_through_an_outage() {
    for agents in [TWO, FOUR] {
        let mut world = World::new(agents, 1, 0, |_, agent, second| {
            let cut = [0..900, 360..540, 180..720, 360..540][agent].contains(&second);
            Network::with(&[(A, cut.then_some(TcpRefused))])
        });
        world.run_until(1500);

        let (_, last) = world.incidents.last_key_value().unwrap();
        assert!((duration(last) - 900).abs() <= 120, "{}", world.log);
        assert_eq!(pages(&world), 1, "{}", world.log);
    }
}

#[test]
fn a_restart_of_half_a_minute_is_reported_as_such_with_a_hint() {
    for agents in FLEETS {
        let mut world = World::new(agents, 1, 0, |_, _, second| {
            Network::with(&[(A, during(second, 31, Upstream5xx))])
        });
        world.run_until(300);

        assert!(
            (31..=45).contains(&duration(&world.incidents[&1])),
            "{}",
            world.log
        );
        assert!(world.messages[1].1.contains("parallax deploy create"));
    }
}
