//! The agents upload a backlog, because the coordinator could not be reached from 60 s on.

use super::*;
use crate::is_past_outage;

/// Returns a world in which each agent has uploaded its backlog at its time in `returns`, and the
/// transitions since the loss of contact.
fn reconnect(
    returns: &[Ms],
    plan: impl Fn(usize, Ms) -> Behavior + 'static,
) -> (World, Vec<Transition>) {
    let mut world = World::new(returns.len(), plan);
    world.run(60 * SECOND);
    let known = world.log.len();
    while world.now < 400 * SECOND {
        for (at, index, event) in &mut world.events {
            if matches!(event, Event::Outcome(_) | Event::Test(..)) {
                *at = (*at).max(returns[*index] * SECOND);
            }
        }
        let now = world.now;
        let is_lost = |index: usize| now < returns[index] * SECOND;
        let events = &mut world.events;
        events.retain(|(_, index, it)| !(is_lost(*index) && matches!(it, Event::Start(Some(_)))));
        world.run(now + 50);
    }
    let transitions = world.log[known..].to_vec();
    (world, transitions)
}

fn fails(until: Ms, behavior: Behavior) -> impl Fn(usize, Ms) -> Behavior {
    move |_, now| {
        if (70 * SECOND..until * SECOND).contains(&now) {
            behavior
        } else {
            Behavior::Healthy
        }
    }
}

fn is_fault(it: &Transition) -> bool {
    let is_suspected = it.reason.as_deref() == Some("too_few_to_tell");
    is_suspected || !matches!(it.verdict, Verdict::Up | Verdict::Unknown)
}

#[test]
fn an_outage_that_has_ended_is_reported_once_and_causes_no_verdict() {
    for behavior in [Behavior::Refused, Behavior::Hangs, Behavior::ToolFails] {
        for returns in [&[152, 152][..], &[151, 200], &[300], &[155, 160, 165, 210]] {
            let (mut world, log) = reconnect(returns, fails(140, behavior));
            assert!(!log.iter().any(is_fault), "{returns:?}: {log:#?}");
            let past: Vec<_> = log.iter().filter(|it| is_past_outage(it)).collect();
            assert_eq!(past.len(), 1, "{behavior:?} {returns:?}: {log:#?}");
            assert!((140 * SECOND..150 * SECOND).contains(&past[0].since));
            world.run(1000 * SECOND);
            assert_eq!(world.evaluator.standing().verdict, Verdict::Up);
        }
    }
}

#[test]
fn an_outage_that_continues_pages_and_is_not_reported_again() {
    for returns in [&[152, 152][..], &[152], &[152, 152, 152, 300]] {
        let (_, log) = reconnect(returns, fails(250, Behavior::Refused));
        let page = log.iter().find(|it| it.page).unwrap();
        assert!(page.at < 185 * SECOND, "{returns:?}: {log:#?}");
        assert!(!log.iter().any(is_past_outage), "{returns:?}: {log:#?}");
    }
}

#[test]
fn brief_failures_and_those_of_an_agent_are_no_past_outage() {
    let one_agent = |index, now| match index {
        0 => fails(140, Behavior::Refused)(index, now),
        _ => Behavior::Healthy,
    };
    for (_, log) in [
        reconnect(&[160, 160], one_agent),
        reconnect(&[160, 160], fails(140, Behavior::Offline)),
        reconnect(&[160, 160], fails(85, Behavior::Refused)),
    ] {
        let is_reported = |it: &Transition| is_fault(it) || is_past_outage(it);
        assert!(!log.iter().any(is_reported), "{log:#?}");
    }
}

#[test]
fn late_successes_disprove_an_outage_once_even_after_a_restart() {
    for has_restarted in [false, true] {
        let mut world = World::new(2, |agent, now| match (agent, now / SECOND) {
            (0, 60..) => Behavior::Dead,
            (1, 70..200) => Behavior::Hangs,
            _ => Behavior::Healthy,
        });
        world.run(300 * SECOND);
        assert_eq!(world.pages(), 1);
        if has_restarted {
            let panel = world.evaluator.panel().witnesses().to_vec();
            let past = Vec::from_iter(world.log.iter().rev().cloned());
            world.evaluator = Evaluator::new(policy(), world.now);
            world.evaluator.assign(panel, world.now);
            world.evaluator.end_replay(&past, world.now);
        }

        for began in (60..300).step_by(10).map(|second| second * SECOND) {
            let seen = ProbeResult {
                began,
                seq: began,
                ..ProbeResult::default()
            };
            world
                .events
                .push((world.now, 0, Event::Outcome(Box::new(seen))));
        }
        world.run(600 * SECOND);

        let agents = world
            .log
            .iter()
            .flat_map(|change| change.evidence.explanations.reached_by.clone());
        assert_eq!(Vec::from_iter(agents), ["agent-0"], "{:#?}", world.log);
    }
}
