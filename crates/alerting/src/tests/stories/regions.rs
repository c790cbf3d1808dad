//! Faults that only some agents see: where they are, how long they last, and what to do.

use model::Reason::{DnsNxdomain, Forbidden, HttpTimeoutBody, TcpTimeout, TlsCertName};
use model::verdict::Verdict;

use super::agent::Link;
use super::*;

const THREE: &[&str] = &["eu-a", "us-b", "ap-c"];
const FIVE: &[&str] = &["eu-a", "us-b", "ap-c", "sa-d", "af-e"];

fn at_one_address(error: Option<Reason>) -> Network {
    Network::with(&[(A, error)])
}

/// The last agent resolves `B`. The others resolve `A`, which fails for 5 minutes.
fn geo_dns(agents: &'static [&'static str], seed: u64, error: Reason) -> World {
    World::new(agents, 1, seed, move |_, agent, second| {
        if agent + 1 == agents.len() {
            Network::with(&[(B, None)])
        } else {
            at_one_address(during(second, 300, error))
        }
    })
}

#[test]
fn an_address_that_serves_most_regions_pages_by_name() {
    for (agents, error) in [(FOUR, Upstream5xx), (FOUR, TcpRefused), (FIVE, Upstream5xx)] {
        for seed in 0..4 {
            let mut world = geo_dns(agents, seed, error);
            assert_eq!(pages(world.run_until(90)), 1, "{}", world.log);
            assert_story(&mut world, "at 192.0.2.1", 300, 2);
        }
    }
}

#[test]
fn an_address_that_serves_two_of_three_regions_warns_by_name() {
    for error in [Upstream5xx, TcpRefused] {
        let mut world = geo_dns(THREE, 0, error);
        assert_story(&mut world, "at 192.0.2.1", 300, 2);
        assert_eq!(pages(&world), 0, "{}", world.log);
    }
}

#[test]
fn resolvers_that_keep_a_bad_address_first_page_although_one_prefers_the_other() {
    let mut world = World::new(FOUR, 1, 0, |_, agent, second| {
        let mut network = Network::with(&[(A, during(second, 9999, Upstream5xx)), (B, None)]);
        network.addresses.rotate_left((agent == 3).into());
        network
    });
    assert_eq!(pages(world.run_until(300)), 1, "{}", world.log);
}

#[test]
fn a_fault_that_spreads_to_most_agents_pages() {
    for agents in [FOUR, &["eu-a", "eu-b", "us-c", "ap-d"]] {
        for error in [TcpTimeout, Upstream5xx] {
            let mut world = World::new(agents, 1, 0, move |_, agent, second| {
                let start = [0, 200, 400, 9999][agent];
                at_one_address(during(second - start, 9999, error))
            });
            assert_eq!(pages(world.run_until(400)), 0, "{}", world.log);
            assert_eq!(pages(world.run_until(400 + 300)), 1, "{}", world.log);
        }
    }
}

#[test]
fn the_last_region_to_fail_is_no_longer_called_reachable() {
    let mut world = World::new(FOUR, 1, 0, |_, agent, second| {
        let start = if agent == 3 { 300 } else { 0 };
        at_one_address(during(second - start, 9999, TcpTimeout))
    });

    assert_eq!(world.run_until(290).incidents[&1].regions.len(), 3);
    assert!(world.messages[0].1.contains("Still reachable from: sa"));
    assert_eq!(world.run_until(300 + 130).incidents[&1].regions.len(), 4);
}

#[test]
fn a_block_of_one_agent_is_no_lockout_when_the_other_stops() {
    let mut lockouts = Vec::new();
    for stop in (5..200).step_by(15) {
        for (seed, interval) in [(0, 60), (1, 60), (2, 30), (3, 10), (0, 120)] {
            let mut world = World::new(TWO, 1, seed, move |_, agent, second| Network {
                link: if agent == 1 && second >= stop {
                    Link::Dead
                } else {
                    Link::Up
                },
                ..at_one_address(during(second, 9999, Forbidden).filter(|_| agent == 0))
            })
            .with_interval(interval);
            world.run_until(900);

            // Without that verdict, the other agent had stopped before the first refusal.
            let has_had = |verdict| world.fleet.past.iter().any(|past| past.verdict == verdict);
            assert!(
                has_had(Verdict::Regional) || stop <= interval as i64,
                "{}",
                world.log
            );
            if has_had(Verdict::Regional) && has_had(Verdict::AuthWalled) {
                lockouts.push(format!("stop at {stop}: {}", world.log));
            }
        }
    }
    assert!(lockouts.is_empty(), "{}", lockouts.concat());
}

#[test]
fn agents_that_fail_with_the_server_are_not_called_reachable() {
    for seed in 0..4 {
        let agents = &["eu-a", "us-a", "ap-c", "sa-d"];
        let mut world = World::new(agents, 1, seed, |_, agent, second| Network {
            link: if agent < 2 && second >= 0 {
                Link::Dead
            } else {
                Link::Up
            },
            ..at_one_address(during(second, 9999, TcpTimeout))
        });

        let (_, page) = &world.run_until(120).messages[0];
        assert!(!page.contains("Still reachable"), "{page}");
        assert!(page.contains("No result from: eu and us"), "{page}");
    }
}

/// The path from us is cut until `healed_at`. The agent in eu loses the coordinator until `returns_at`,
/// and its probes get `error` meanwhile.
fn with_backlog(healed_at: i64, returns_at: i64, error: Option<Reason>) -> World {
    World::new(TWO, 1, 0, move |_, agent, second| {
        if agent == 1 {
            return at_one_address(during(second, healed_at, TcpTimeout));
        }
        Network {
            link: if (-10..returns_at).contains(&second) {
                Link::Cut
            } else {
                Link::Up
            },
            ..at_one_address(error.and_then(|error| during(second, healed_at, error)))
        }
    })
}

#[test]
fn a_backlog_of_successes_turns_an_outage_into_a_regional_fault() {
    for (healed_at, returns_at) in [(600, 200), (200, 200), (200, 230), (200, 400), (200, 900)] {
        let mut world = with_backlog(healed_at, returns_at, None);
        assert_eq!(pages(world.run_until(1500)), 1, "{}", world.log);

        assert_eq!(world.incidents.len(), 1, "{}", world.log);
        let incident = &world.incidents[&1];
        assert_eq!(incident.title, "m0 is failing from us", "{}", world.log);
        let mut timeline = incident.timeline.iter();
        assert!(timeline.any(|entry| entry.text.contains("not an outage")));
        assert!((duration(incident) - healed_at).abs() <= 120);

        if returns_at < 300 {
            let (resolution, text) = world.messages.last().unwrap();
            assert!(
                text.contains("eu-a reached the server throughout"),
                "{text}"
            );
            assert!(resolution.starts_with("RESOLVED: m0 is failing from us"));
        }
    }
}

#[test]
fn a_backlog_of_failures_confirms_an_outage() {
    for returns_at in [150, 230, 400] {
        let mut world = with_backlog(200, returns_at, Some(TcpTimeout));
        assert_eq!(world.run_until(1500).incidents[&1].title, "m0 is down");
    }
}

#[test]
fn failures_at_the_end_of_a_backlog_keep_the_outage() {
    for returns_at in (390..450).step_by(10) {
        let mut world = World::new(TWO, 1, 0, move |_, agent, second| Network {
            link: if agent == 0 && (-10..returns_at).contains(&second) {
                Link::Cut
            } else {
                Link::Up
            },
            ..at_one_address(during(second - [300, 0][agent], 9999, TcpTimeout))
        });
        let incident = &world.run_until(600).incidents[&1];
        let mut timeline = incident.timeline.iter();
        assert!(
            !timeline.any(|entry| entry.text.contains("not an outage")),
            "{}",
            world.log
        );
    }
}

#[test]
fn a_resolution_covers_every_cut_of_a_flapping_route() {
    let mut world = World::new(FOUR, 1, 0, |_, agent, second| {
        let is_cut = agent == 0 && (0..270).contains(&second) && second % 90 < 55;
        at_one_address(is_cut.then_some(TcpTimeout))
    })
    .with_interval(10);
    assert_story(&mut world, "from eu", 235, 2);

    let (_, resolution) = &world.messages[1];
    assert!(resolution.contains("Episodes: 3 between"), "{resolution}");
}

#[test]
fn a_fault_of_another_region_is_no_flap() {
    let mut world = World::new(FOUR, 1, 0, |_, agent, second| {
        let cut = [0..120, 300..420, 0..0, 0..0][agent].contains(&second);
        at_one_address(cut.then_some(TcpTimeout))
    });
    let world = world.run_until(600);
    assert!(world.incidents[&2].is_resolved(), "{}", world.log);
}

#[test]
fn a_name_that_expires_from_caches_warns_once_and_then_pages() {
    for seed in 0..4 {
        let mut world = World::new(FIVE, 1, seed, |_, agent, second| {
            let start = 60 * agent as i64;
            at_one_address(during(second - start, 600 - start, DnsNxdomain))
        });
        let World { messages, log, .. } = world.run_until(1500);

        assert_eq!(messages.len(), 3, "{log}");
        let advice = "Next step: Check the host's DNS record";
        assert!(messages[0].1.contains(advice), "{}", messages[0].1);
        assert!(messages[1].0.starts_with("CRITICAL"), "{log}");
        assert!(
            messages[2].1.contains("Earlier: a lesser problem"),
            "{}",
            messages[2].1
        );
    }
}

#[test]
fn a_warning_that_has_spread_is_updated_within_minutes() {
    let mut world = World::new(FIVE, 1, 0, |_, agent, second| {
        let start = [0, 200, 9999, 9999, 9999][agent];
        at_one_address(during(second - start, 9999, TcpTimeout))
    });
    let World { messages, log, .. } = world.run_until(200 + 120 + 200);

    assert_eq!(messages.len(), 2, "{log}");
    assert!(messages[1].0.contains("from eu and us"), "{log}");
}

#[test]
fn the_next_step_follows_from_the_error() {
    for (failing, error, advice, wrong) in [
        (2, HttpTimeoutBody, "MTU", "Check its load"),
        (1, HttpTimeoutBody, "MTU", "Check its load"),
        (1, TlsCertName, "where its DNS record points", "route"),
        (1, TcpRefused, "that the server is running", "network path"),
        (1, TcpTimeout, "network path", "that the host is running"),
    ] {
        let mut world = World::new(THREE, 1, 0, move |_, agent, second| {
            at_one_address(during(second, 300, error).filter(|_| agent < failing))
        });
        let (_, warning) = &world.run_until(200).messages[0];
        let step = warning.lines().find(|line| line.starts_with("Next step"));
        let step = step.unwrap();
        assert!(step.contains(advice) && !step.contains(wrong), "{warning}");
    }
}
