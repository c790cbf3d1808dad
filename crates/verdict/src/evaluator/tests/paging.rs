//! Tests that each outage pages once, pages in time, and ends when the fault ends.

use super::*;

fn pages_at(world: &World) -> Vec<Ms> {
    let pages = world.log.iter().filter(|change| change.page);
    pages.map(|change| change.at / SECOND).collect()
}

/// A long outage is followed by two short ones and a permanent one, which must page after five
/// minutes.
#[test]
fn earlier_long_outage_does_not_delay_a_page() {
    for long in [300, 900, 2400] {
        let began = 600 + long + 600;
        let mut world = World::new(8, move |_, now| match now / SECOND {
            second if second < 600 => Behavior::Healthy,
            second if second < 600 + long => Behavior::Refused,
            second => match second - 600 - long {
                200..230 | 400..430 | 600.. => Behavior::Refused,
                _ => Behavior::Healthy,
            },
        });
        world.run((began + 1200) * SECOND);
        let last = pages_at(&world).last().copied().unwrap_or(0);
        assert!((began..began + 330).contains(&last), "{long}: {last}");
    }
}

/// Some agents cannot reach the target and a tool fails for the others. Later no agent can reach
/// it.
#[test]
fn worsening_outage_pages_exactly_once_more() {
    for few in 1..=4 {
        let mut world = World::new(8, move |agent, now| match now / SECOND {
            1000.. => Behavior::Refused,
            100.. if agent < few => Behavior::Refused,
            300.. => Behavior::ToolFails,
            _ => Behavior::Healthy,
        });
        let witness = |name: String| Witness {
            region: name.clone(),
            provider: name.clone(),
            agent: name,
            ..Witness::default()
        };
        world
            .evaluator
            .assign(names().into_iter().map(witness).collect(), 0);
        world.run(1600 * SECOND);
        let pages = pages_at(&world);
        assert_eq!(pages.len(), 2, "{few}: {pages:?} {:#?}", world.verdicts());
    }
}

/// A tool fails for a few agents. Later the server becomes unreachable for all the others.
#[test]
fn tool_failures_of_a_few_agents_do_not_split_an_outage() {
    for few in [1, 2, 3] {
        let mut world = World::new(8, move |agent, now| match now / SECOND {
            300.. if agent < few => Behavior::ToolFails,
            800..2000 => Behavior::Refused,
            _ => Behavior::Healthy,
        });
        world.run(1900 * SECOND);
        let actual = world.verdicts();
        let outages = actual.iter().filter(|actual| actual.0 == Verdict::Outage);
        let [pages, outages] = [pages_at(&world).len(), outages.count()];
        assert_eq!((pages, outages), (1, 1), "{few}: {actual:#?}");
    }
}

/// Two agents are permanently denied and a tool fails for the others. Then a user saves the
/// monitor.
#[test]
fn tool_outage_survives_a_monitor_change() {
    for saved in [900, 903, 906, 909] {
        let mut world = World::new(8, |agent, now| match now / SECOND {
            100.. if agent < 2 => Behavior::Denied,
            300.. => Behavior::ToolFails,
            _ => Behavior::Healthy,
        });
        world.run(saved * SECOND);
        let policy = world.evaluator.policy().clone();
        let actual = world.log.len();
        world.evaluator.handle_policy(policy, world.now);
        world.run(1500 * SECOND);
        assert_eq!(world.log.len(), actual, "{saved}: {:#?}", world.verdicts());
        assert_eq!(world.pages(), 1);
    }
}

/// A few agents reach the server but see a tool fail, and the others cannot reach it.
#[test]
fn outage_continues_although_a_few_agents_get_responses() {
    for few in [1, 2, 3] {
        let mut world = World::new(8, move |agent, now| match now / SECOND {
            1000.. if agent < few => Behavior::ToolFails,
            800..4000 => Behavior::Refused,
            _ => Behavior::Healthy,
        });
        world.run(3900 * SECOND);
        let actual = world.verdicts();
        assert_eq!(world.evaluator.standing().verdict, Verdict::Outage);
        assert_eq!((world.pages(), actual.len()), (1, 2), "{few}: {actual:#?}");
    }
}

/// Two agents are rate-limited and the others cannot reach the target. After a coordinator restart,
/// those two report first.
#[test]
fn outage_survives_a_restart_when_limited_agents_report_first() {
    let mut world = World::new(8, |agent, now| match now / SECOND {
        100.. if matches!(agent, 0 | 3) => Behavior::Limited,
        900..915 => Behavior::Dead,
        300.. => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    world.run(900 * SECOND);
    let past: Vec<Transition> = world.log.iter().rev().cloned().collect();
    let mut evaluator = Evaluator::new(policy(), world.now);
    evaluator.begin_replay();
    evaluator.assign(world.evaluator.panel().witnesses().to_vec(), world.now);
    evaluator.end_replay(&past, world.now);
    (world.evaluator, world.mesh) = (evaluator, Mesh::default());
    world.run(1500 * SECOND);
    assert_eq!(world.log.len(), past.len(), "{:#?}", world.verdicts());
}
