//! Scenarios that span hours: outages that end late, recur or get worse.

use super::*;

pub(super) fn with_panel(
    regions: &[(&str, &str)],
    interval: Ms,
    plan: impl Fn(usize, Ms) -> Behavior + 'static,
) -> World {
    let mut world = World::every(interval, regions.len().min(8), plan);
    let witness = |(n, (region, provider)): (usize, &(&str, &str))| Witness {
        agent: format!("agent-{n}"),
        region: (*region).to_owned(),
        provider: (*provider).to_owned(),
        ..Witness::default()
    };
    world
        .evaluator
        .assign(regions.iter().enumerate().map(witness).collect(), 0);
    world.events.clear();
    for agent in 0..regions.len() {
        let offset = (agent as u64 * 618 % 1000) * interval / 1000;
        world.events.push((offset, agent, Event::Start(None)));
    }
    world
}

pub(super) fn noise(now: Ms, agent: usize, modulus: u64) -> u64 {
    let mut hash = (now / 50) ^ (agent as u64) << 40;
    for _ in 0..3 {
        hash = (hash ^ (hash >> 31)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    (hash >> 33) % modulus
}

pub(super) const THREE: &[(&str, &str)] = &[("eu", "a"), ("us", "b"), ("ap", "c")];
pub(super) const TWO: &[(&str, &str)] = &[("eu", "a"), ("us", "b")];

/// Runs without canaries until `until`, and then with canaries until `end`.
fn run_with_late_canaries(world: &mut World, until: Ms, end: Ms) {
    world.canaries = 0;
    world.run(until);
    world.canaries = 5;
    world.run(end);
}

fn pages_at(world: &World) -> Vec<Ms> {
    let pages = world.log.iter().filter(|change| change.page);
    pages.map(|change| change.at / SECOND).collect()
}

/// Some agents are permanently cut off. During an outage they restart, or the monitor is changed,
/// or their own fault begins. In each case the outage ends and the next one pages.
#[test]
fn outage_ends_regardless_of_when_other_agents_were_cut_off() {
    for (n, few) in [(2, 1), (3, 1), (4, 2), (8, 4)] {
        for variant in ["restarted", "corrected", "cut off during the outage"] {
            let since = if variant == "cut off during the outage" {
                2000
            } else {
                300
            };
            let plan = move |agent, now| match now / SECOND {
                2000..2100 if agent < few && variant == "restarted" => Behavior::Dead,
                second if agent < few && second >= since => Behavior::Refused,
                1800..2400 | 9000..9600 => Behavior::Refused,
                _ => Behavior::Healthy,
            };
            let mut world = if n == 2 {
                with_panel(TWO, INTERVAL, plan)
            } else {
                World::new(n, plan)
            };
            world.run(2000 * SECOND);
            if variant == "corrected" {
                let policy = world.evaluator.policy.clone();
                world.evaluator.handle_policy(policy, world.now);
            }
            world.run(3200 * SECOND);
            let actual = world.evaluator.standing().verdict;
            assert_ne!(actual, Verdict::Outage, "{few} of {n} {variant}");
            world.run(9100 * SECOND);
            assert_eq!(
                world.pages(),
                2,
                "{few} of {n} {variant}: {:?}",
                pages_at(&world)
            );
        }
    }
}

/// The target is down for 30 s every six minutes, and later for 200 s of every 240 s.
#[test]
fn worsening_crash_loop_pages_again() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        second if second >= 18_000 => {
            if second % 240 < 200 {
                Behavior::Refused
            } else {
                Behavior::Healthy
            }
        }
        second if second >= 360 && second % 360 < 30 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(26_000 * SECOND);
    let pages = pages_at(&world);
    assert!(pages.iter().any(|time| *time >= 18_000), "{pages:?}");
    assert!(pages.len() <= 6, "{pages:?}");
}

#[test]
fn crash_loop_is_recognised_while_one_agent_is_cut_off() {
    let mut world = World::new(8, |agent, now| match now / SECOND {
        300.. if agent == 0 => Behavior::Refused,
        second if second >= 360 && second % 360 < 30 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(18_000 * SECOND);
    assert!(world.pages() <= 3, "{:?}", pages_at(&world));
}

/// A tool fails intermittently for hours, and then the whole server goes down.
#[test]
fn intermittent_tool_does_not_delay_the_page_for_a_protocol_outage() {
    let mut world = World::new(8, |agent, now| match now / SECOND {
        10_000.. => Behavior::Refused,
        300..400 => Behavior::ToolFails,
        300.. if noise(now, agent, 2) == 0 => Behavior::ToolFails,
        _ => Behavior::Healthy,
    });
    world.run(10_900 * SECOND);
    let last = pages_at(&world).last().copied();
    assert!(
        last.is_some_and(|time| (10_000..10_030).contains(&time)),
        "{:?}",
        pages_at(&world)
    );
}

/// A short outage is followed by a permanent one, which pages after the documented five minutes.
#[test]
fn one_crash_delays_the_next_page_by_at_most_five_minutes() {
    for gap in [60, 120, 240] {
        let mut world = World::new(8, move |_, now| match now / SECOND {
            600..630 => Behavior::Refused,
            second if second >= 630 + gap => Behavior::Refused,
            _ => Behavior::Healthy,
        });
        world.run(2000 * SECOND);
        let pages = pages_at(&world);
        assert!(pages.len() == 2 && pages[1] <= 940, "{gap}: {pages:?}");
    }
}

/// The agents have no canaries at first. Later one of three succeeds for a minute.
#[test]
fn weakly_attested_failure_becomes_a_single_outage() {
    let mut world = with_panel(THREE, INTERVAL, |agent, now| match now / SECOND {
        1500..1560 if agent == 0 => Behavior::Healthy,
        300..2400 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.evaluator.set_strict(true);
    run_with_late_canaries(&mut world, 900 * SECOND, 3000 * SECOND);
    let out = (Verdict::Outage, Some("protocol"));
    let unknown = (Verdict::Unknown, Some("protocol"));
    assert_eq!(
        world.verdicts(),
        [UP, unknown, out, UP],
        "{:?}",
        pages_at(&world)
    );
}

/// After an outage all three agents are denied access, and then one of them is accepted again.
#[test]
fn auth_walled_after_an_outage_survives_one_success() {
    let mut world = with_panel(THREE, INTERVAL, |agent, now| match now / SECOND {
        300..900 => Behavior::Refused,
        900..1800 => Behavior::Denied,
        1800..2400 if agent > 0 => Behavior::Denied,
        _ => Behavior::Healthy,
    });
    world.run(2300 * SECOND);
    assert_eq!(world.evaluator.standing().verdict, Verdict::AuthWalled);
}

/// Some agents are permanently cut off. The server goes down and then recovers, except for one
/// tool.
#[test]
fn tool_outage_left_after_a_protocol_outage_does_not_page_again() {
    for (n, few) in [(3, 1), (4, 2), (8, 2), (8, 4)] {
        let mut world = World::new(n, move |agent, now| match now / SECOND {
            300.. if agent < few => Behavior::Refused,
            1800..2400 => Behavior::Refused,
            2400..3200 => Behavior::ToolFails,
            _ => Behavior::Healthy,
        });
        world.run(5000 * SECOND);
        assert_eq!(
            world.pages(),
            1,
            "{few} of {n}: {:?} {:?}",
            pages_at(&world),
            world.verdicts()
        );
        assert_ne!(world.evaluator.standing().verdict, Verdict::Outage);
    }
}

/// With hourly probes, the outage continues although one of three agents succeeds for a minute. It
/// ends although another agent is cut off during it.
#[test]
fn outage_with_hourly_probes_is_continuous_and_ends() {
    let mut world = with_panel(THREE, 3600 * SECOND, |agent, now| match now / SECOND {
        20_000.. if agent == 0 => Behavior::Refused,
        18_000..18_060 if agent == 1 => Behavior::Healthy,
        10_790..40_000 | 80_000..90_000 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(39_000 * SECOND);
    let out = (Verdict::Outage, Some("protocol"));
    assert_eq!(world.verdicts(), [UP, out]);
    world.run(54_000 * SECOND);
    assert_ne!(world.evaluator.standing().verdict, Verdict::Outage);
    world.run(89_000 * SECOND);
    assert_eq!(world.pages(), 2, "{:?}", pages_at(&world));
}

#[test]
fn a_rarely_probed_target_is_rarely_evaluated_but_no_vote_expires_unseen() {
    const HOUR: Ms = 3600 * SECOND;
    let mut world = World::every(600 * SECOND, 3, |_, _| Behavior::Healthy);
    world.run(HOUR);
    let before = world.evaluator.evaluations();
    while world.now < 2 * HOUR {
        world.run(world.now + 10 * SECOND);
        let ballots = &world.evaluator.results.ballots;
        let expiry = ballots.first_expiry(world.evaluator.policy().ttl());
        assert!(world.evaluator.poll_timeout() <= expiry + 1);
    }
    // The hour has 18 results.
    assert!(world.evaluator.evaluations() - before <= 18);
}
