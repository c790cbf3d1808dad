//! Tests of user settings: repeatable calls, maintenance and alternative outage rules.

use super::*;
use crate::rule::Rule;

const MINUTE: Ms = 60 * SECOND;

/// Runs a simulation with a one-minute interval in which the tool fails from 300 s on.
fn failing_tool(is_repeatable: bool) -> World {
    let plan = |_: usize, now: Ms| {
        if now >= 300 * SECOND {
            Behavior::ToolFails
        } else {
            Behavior::Healthy
        }
    };
    let mut world = World::every(MINUTE, 8, plan);
    let policy = Policy {
        calls: vec![Call {
            tool: "lookup".to_owned(),
            is_repeatable,
        }],
        ..Policy::new(MINUTE, 5 * SECOND)
    };
    world.evaluator.handle_policy(policy, 0);
    world.run(500 * SECOND);
    world
}

/// The outage is detected later, and without any confirmations.
#[test]
fn non_repeatable_tool_is_evaluated_from_scheduled_probes() {
    let outage = (Verdict::Outage, Some("tool lookup"));
    let (repeatable, non_repeatable) = (failing_tool(true), failing_tool(false));
    for world in [&repeatable, &non_repeatable] {
        assert_eq!(world.verdicts(), [UP, outage], "{:#?}", world.log);
        assert_eq!(world.pages(), 1);
    }
    assert!(repeatable.confirmations > 0);
    assert_eq!(non_repeatable.confirmations, 0);
    let [early, late] = [&repeatable, &non_repeatable].map(|world| world.log[1].at - 300 * SECOND);
    assert!(early < 20 * SECOND, "{early}");
    assert!(
        (early..=MINUTE + 10 * SECOND).contains(&late),
        "{early} {late}"
    );
}

/// A target that is still down pages when maintenance ends. Restarts during maintenance are
/// ignored.
#[test]
fn end_of_maintenance_resets_the_votes() {
    let with_maintenance = |plan: fn(usize, Ms) -> Behavior, end: Ms| {
        let mut world = World::new(8, plan);
        world.run(50 * SECOND);
        world.evaluator.handle_maintenance(true, world.now);
        world.run(end);
        world.evaluator.handle_maintenance(false, world.now);
        world.run(end + 200 * SECOND);
        world
    };
    let down = with_maintenance(
        |agent, now| broken(ALL, Behavior::Refused)(agent, now),
        120 * SECOND,
    );
    let maintenance = (Verdict::Maintenance, None);
    let out = (Verdict::Outage, Some("protocol"));
    assert_eq!(
        down.verdicts(),
        [UP, maintenance, out, UP],
        "{:#?}",
        down.log
    );
    assert_eq!(down.pages(), 1);
    assert!(down.log[2].at < 131 * SECOND, "{:#?}", down.log[2]);

    let restarts = |_: usize, now: Ms| match now / SECOND {
        60..300 if now / SECOND % 60 < 20 => Behavior::Refused,
        _ => Behavior::Healthy,
    };
    let world = with_maintenance(restarts, 320 * SECOND);
    assert_eq!(world.verdicts(), [UP, maintenance, UP], "{:#?}", world.log);
}

/// Alternative rules request no confirmations, so failures from during maintenance must be
/// discarded.
#[test]
fn end_of_maintenance_does_not_page_with_an_alternative_rule() {
    let mut world = World::new(8, |_, now| match now / SECOND {
        60..115 => Behavior::Refused,
        _ => Behavior::Healthy,
    });
    let policy = Policy {
        rule: Some(Rule::AnyRegion),
        interval: 60 * SECOND,
        ..policy()
    };
    world.evaluator.handle_policy(policy, 0);
    world.run(50 * SECOND);
    world.evaluator.handle_maintenance(true, world.now);
    world.run(115 * SECOND);
    world.evaluator.handle_maintenance(false, world.now);
    world.run(400 * SECOND);
    assert_eq!(world.pages(), 0, "{:#?}", world.log);
}

/// A second outage soon after the first shares its page, unless it continues.
#[test]
fn second_outage_pages_only_if_it_continues() {
    let twice = |end: Ms| {
        move |_: usize, now: Ms| match now / SECOND {
            60..120 => Behavior::Refused,
            second if (300..end).contains(&second) => Behavior::Refused,
            _ => Behavior::Healthy,
        }
    };
    for (end, pages) in [(360, 1), (1000, 2)] {
        let mut world = World::new(8, twice(end));
        world.run(1200 * SECOND);
        assert_eq!(world.pages(), pages, "{end}: {:#?}", world.log);
        let last = world.log.iter().rfind(|change| change.page).unwrap();
        let is_late = last.previous == Verdict::Outage && last.at > 420 * SECOND;
        assert_eq!(is_late, pages == 2, "{last:#?}");
    }
}

/// Runs `rule` on eight agents with a ten-second interval, of which the `affected` ones see
/// `behavior`.
fn by_rule(rule: Rule, affected: &'static [usize], behavior: Behavior) -> World {
    let mut world = World::new(8, broken(affected, behavior));
    let policy = Policy {
        rule: Some(rule),
        ..policy()
    };
    world.evaluator.handle_policy(policy, 0);
    world.run(400 * SECOND);
    world
}

#[test]
fn alternative_rules_give_the_expected_verdicts() {
    let out = vec![UP, (Verdict::Outage, Some("protocol")), UP];
    let table: [(Rule, &[usize], _, &str); 6] = [
        (
            Rule::AnyRegion,
            &[3],
            &out,
            "The target is failing for 1 of 8 agents: connection refused (rule any_region)",
        ),
        (
            Rule::KOfN { k: 2, n: 5 },
            &[0, 1],
            &out,
            "The target is failing for 2 of 5 agents: connection refused (rule k_of_n)",
        ),
        (Rule::KOfN { k: 2, n: 5 }, &[0, 7], &vec![UP], ""),
        (
            Rule::Majority,
            &[0, 1, 2, 3, 4],
            &out,
            "The target is failing for 5 of 8 agents: connection refused (rule majority)",
        ),
        (Rule::Majority, &[0, 1, 2, 3], &vec![UP], ""),
        (
            Rule::Consecutive,
            &[0],
            &out,
            "The target failed 3 times in a row for agent-0: connection refused (rule consecutive)",
        ),
    ];
    for (rule, affected, expected, why) in table {
        let world = by_rule(rule, affected, Behavior::Refused);
        assert_eq!(world.verdicts(), *expected, "{rule:?}: {:#?}", world.log);
        assert_eq!(
            world.confirmations, 0,
            "alternative rules request no confirmations"
        );
        let actual = world.log.iter().find(|c| c.verdict == Verdict::Outage);
        assert_eq!(actual.map_or("", |change| &change.why), why);
        if let Some(change) = actual {
            assert_eq!(change.evidence.decided_by, Some(rule.word()));
            assert!(change.page && change.flags.is_empty(), "{change:#?}");
        }
    }
}

#[test]
fn silence_is_not_an_outage_under_any_rule() {
    let rules = [
        Rule::AnyRegion,
        Rule::KOfN { k: 1, n: 8 },
        Rule::HealthyShare,
        Rule::Majority,
        Rule::Consecutive,
        Rule::PhiAccrual,
    ];
    for rule in rules {
        let world = by_rule(rule, ALL, Behavior::Dead);
        assert!(
            world
                .log
                .iter()
                .all(|change| change.verdict != Verdict::Outage),
            "{rule:?}: {:#?}",
            world.log
        );
    }
}
