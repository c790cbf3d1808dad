//! Ordinary weeks: restarts, maintenance, edits and replaced agents. [`play`] fails if a page or a
//! resolution is late.

use super::{fleets, play};
use crate::Channel::{PagerA, PagerB};
use crate::Destination::{PagerDuty, Slack};
use crate::Step::{Acknowledge, Deploy, Edit, Maintenance, ReplaceAgents, Set, SetAll, Snooze};
use crate::Target::{
    Failing, Flapping, Forbidding, Hanging, Healthy, Regional, Slow, Stopped, ToolFailing,
};
use crate::{History, Setup, Step, trace};

const TWO_AGENTS: Setup = Setup {
    agents: 2,
    interval: 10,
    ..Setup::PLAIN
};
const TWO_OUTAGES: [(u64, Step); 3] = [
    (120, Set(0, Stopped)),
    (60, Set(0, Healthy)),
    (50, Set(0, Stopped)),
];

/// Plays a history, and returns the chat's messages, each with its second.
fn chat(setup: Setup, steps: &[(u64, Step)]) -> Vec<(f64, String)> {
    play(setup, steps);
    let steps = steps.to_vec();
    let lines = trace(&History { setup, steps }).into_iter();
    let second = |line: &str| line.split_whitespace().next().unwrap().parse().unwrap();
    lines
        .filter(|it| it.contains("Slack(0)"))
        .map(|it| (second(&it), it))
        .collect()
}

#[test]
fn an_acknowledgement_ends_after_two_healthy_minutes_or_a_deploy() {
    for (healthy, between, pages) in [(180, Edit(1), 2), (60, Deploy(0), 2), (60, Edit(1), 1)] {
        let rest = [
            (40, Acknowledge(PagerA)),
            (20, Set(0, Healthy)),
            (healthy, between),
            (1, Set(0, Stopped)),
            (300, Set(0, Healthy)),
        ];
        let report = play(TWO_AGENTS, &[&TWO_OUTAGES[..], &rest].concat());
        assert_eq!(report.pages(PagerDuty(0)), pages, "{rest:?}");
    }
}

#[test]
fn a_snooze_covers_flaps_only_if_its_author_saw_one() {
    let rest = [(40, Snooze(PagerA, 7200)), (1, Set(0, Flapping(60, 240)))];
    let report = play(TWO_AGENTS, &[&TWO_OUTAGES[..], &rest].concat());
    assert_eq!(report.pages(PagerDuty(0)), 1);
    let setup = Setup {
        monitors: 3,
        agents: 1,
        ..Setup::PLAIN
    };
    let steps = [
        (166, SetAll(Regional)),
        (624, Set(0, Healthy)),
        (35, Snooze(PagerB, 86400)),
        (54, Set(0, Stopped)),
        (93, SetAll(Failing(70))),
        (240, Set(1, Healthy)),
        (240, Set(1, Stopped)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(1)), 2);
}

#[test]
fn agents_that_were_replaced_do_not_raise_the_quorum() {
    let report = play(
        TWO_AGENTS,
        &[
            (120, ReplaceAgents),
            (310, Set(0, Stopped)),
            (40, Set(0, Healthy)),
        ],
    );
    assert_eq!(report.pages(PagerDuty(0)), 1);
}

#[test]
fn a_repair_during_maintenance_resolves_the_alert() {
    let steps = [
        (120, Set(0, Stopped)),
        (60, Maintenance(0, true)),
        (30, Set(0, Healthy)),
        (870, Maintenance(0, false)),
    ];
    let messages = chat(TWO_AGENTS, &steps);
    let (second, last) = &messages[1];
    assert!(
        *second < 300.0 && last.contains("RESOLVED") && messages.len() == 2,
        "{messages:#?}"
    );
}

#[test]
fn lucky_probes_during_maintenance_are_no_repair() {
    let setup = Setup {
        interval: 60,
        ..TWO_AGENTS
    };
    let steps = [
        (120, Set(0, Failing(33))),
        (600, Maintenance(0, true)),
        (1800, Set(0, Healthy)),
    ];
    let messages = chat(setup, &steps);
    let end = messages.iter().find(|it| it.1.contains("RESOLVED"));
    assert!(end.is_some_and(|it| it.0 > 2520.0), "{messages:#?}");
}

#[test]
fn short_restarts_send_nothing_and_delay_no_resolution() {
    let restart = [(54, Set(0, Stopped)), (6, Set(0, Healthy))];
    assert_eq!(chat(TWO_AGENTS, &restart.repeat(3)), []);
    let outage = [(54, Set(0, Stopped)), (45, Set(0, Healthy))];
    let messages = chat(TWO_AGENTS, &[restart, restart, outage].concat());
    assert!(
        messages.len() == 2 && messages[1].0 < 310.0,
        "{messages:#?}"
    );
}

#[test]
fn restarts_that_take_a_tenth_of_the_time_are_a_warning() {
    let messages = chat(TWO_AGENTS, &[(120, Set(0, Flapping(6, 30)))]);
    assert!(
        messages[0].0 < 120.0 + 300.0 && messages[0].1.contains("WARNING"),
        "{messages:#?}"
    );
}

#[test]
fn an_edit_is_no_recovery() {
    for target in [Failing(33), Failing(75), Regional, Slow] {
        let setup = Setup {
            agents: 3,
            interval: 30,
            ..TWO_AGENTS
        };
        let messages = chat(
            setup,
            &[
                (900, Set(0, target)),
                (900, Edit(0)),
                (400, Set(0, Healthy)),
            ],
        );
        let mut ends = messages.iter().filter(|it| it.1.contains("RESOLVED"));
        assert!(
            ends.next().is_some_and(|it| it.0 > 2200.0),
            "{target:?}: {messages:#?}"
        );
    }
}

#[test]
fn a_wider_failure_has_its_own_start() {
    let steps = [
        (120, Set(0, ToolFailing)),
        (100, Deploy(0)),
        (1, Set(0, Stopped)),
    ];
    let messages = chat(TWO_AGENTS, &steps);
    let since = |at: usize| &messages[at].1.split_once("Since: ").unwrap().1[..8];
    assert!(
        since(0).contains(":02:") && since(1).contains(":03:4"),
        "{messages:#?}"
    );
}

#[test]
fn a_slow_server_pages_nobody() {
    for setup in fleets() {
        assert_eq!(play(setup, &[(600, Set(0, Slow))]).pages(Slack(0)), 0);
    }
}

#[test]
fn an_outage_that_eases_to_a_third_is_not_resolved() {
    let messages = chat(
        TWO_AGENTS,
        &[(120, Set(0, Failing(80))), (300, Set(0, Failing(33)))],
    );
    let end = messages.iter().find(|it| it.1.contains("RESOLVED"));
    assert!(end.is_some_and(|it| it.0 > 420.0 + 720.0), "{messages:#?}");
}

#[test]
fn a_refusal_does_not_end_a_regional_fault() {
    let steps = [
        (480, ReplaceAgents),
        (10, Set(0, Forbidding)),
        (254, Edit(0)),
    ];
    play(
        Setup {
            interval: 30,
            ..TWO_AGENTS
        },
        &steps,
    );
}

#[test]
fn an_acknowledgement_does_not_delay_the_news_of_another_monitor() {
    let setup = Setup {
        monitors: 3,
        agents: 3,
        ..TWO_AGENTS
    };
    play(setup, &[(60, SetAll(Hanging)), (73, Acknowledge(PagerA))]);
}
