//! A firewall blocks one agent while something else happens.

use super::*;
use crate::Login;
use crate::Step::{
    Block, Disallow, Disconnect, Edit, Maintenance, Return, Snooze, StopAgent, StopAgents,
};
use crate::Target::{Failing, Forbidding, LockedOut, RateLimiting, Regional};

const TWO: Setup = Setup {
    agents: 2,
    monitors: 1,
    ..Setup::PLAIN
};

#[test]
fn an_outage_behind_a_firewall_pages() {
    let faults = [
        Erroring,
        Hanging,
        ToolFailing,
        LockedOut(401),
        LockedOut(429),
        Failing(95),
    ];
    for setup in fleets().skip(1) {
        for (n, fault) in faults.into_iter().enumerate() {
            let between = [Block(0, true), Restart(20), Edit(0)][(n + setup.agents) % 3];
            let steps = [
                (200, Block(0, true)),
                (300, between),
                (100, Set(0, fault)),
                (500, Set(0, Healthy)),
                (400, Block(0, false)),
            ];
            assert_eq!(
                play(setup, &steps).pages(PagerDuty(0)),
                1,
                "{setup:?} {steps:?}"
            );
        }
    }
}

#[test]
fn a_blocked_agent_that_is_left_alone_pages_as_unseen_and_not_as_an_outage() {
    for (start, end) in [
        (Block(0, true), Block(0, false)),
        (Set(0, Regional), Set(0, Healthy)),
    ] {
        for between in [start, Restart(20), Edit(0)] {
            let steps = [
                (200, start),
                (300, StopAgent(1)),
                (400, between),
                (900, Return(1)),
                (200, end),
            ];
            let report = play(TWO, &steps);
            assert_eq!(
                (
                    report.pages(PagerDuty(0)),
                    report.unseen_pages(PagerDuty(0))
                ),
                (1, 1),
                "{steps:?}"
            );
        }
    }
}

#[test]
fn an_outage_that_starts_together_with_a_block_pages() {
    play(TWO, &[(540, Block(0, true)), (1, Set(0, Stopped))]);
}

#[test]
fn a_blocked_agent_does_not_turn_another_refusal_into_a_lockout() {
    play(
        Setup::PLAIN,
        &[
            (10, Set(0, Forbidding)),
            (1, Block(0, true)),
            (300, Set(0, Healthy)),
        ],
    );
    play(
        Setup {
            agents: 2,
            ..Setup::PLAIN
        },
        &[(31, Set(1, RateLimiting)), (60, Block(1, true))],
    );
    play(
        Setup::PLAIN,
        &[
            (360, Set(0, Forbidding)),
            (420, Block(0, true)),
            (1, Set(0, ToolFailing)),
            (120, Acknowledge(PagerA)),
            (1, Set(0, Stopped)),
        ],
    );
    play(
        Setup {
            has_alertmanager: true,
            ..Setup::PLAIN
        },
        &[
            (480, Set(1, Forbidding)),
            (60, Block(1, true)),
            (1, Edit(1)),
        ],
    );
    play(
        Setup {
            interval: 10,
            ..Setup::PLAIN
        },
        &[
            (4, Set(0, Stopped)),
            (1, Set(1, Forbidding)),
            (57, Block(1, true)),
            (105, StopAgents),
        ],
    );
}

#[test]
fn an_outage_behind_a_block_pages_for_a_monitor_without_a_credential() {
    play(
        Setup {
            agents: 2,
            login: Login::Challenged,
            ..Setup::PLAIN
        },
        &[(240, Block(0, true)), (1, Set(0, Stopped))],
    );
}

#[test]
fn a_chat_hears_of_a_relapse_while_a_warning_shares_the_incident() {
    play(
        Setup {
            monitors: 4,
            ..Setup::PLAIN
        },
        &[(1, Block(3, true)), (14, Set(1, Flapping(122, 38)))],
    );
}

#[test]
fn a_lockout_does_not_end_while_a_tool_fails() {
    play(
        Setup {
            monitors: 4,
            agents: 2,
            ..Setup::PLAIN
        },
        &[
            (60, Maintenance(3, true)),
            (300, Set(3, ToolFailing)),
            (1, Block(3, true)),
            (1, Disconnect(1)),
            (420, Maintenance(3, false)),
            (180, Return(1)),
        ],
    );
}

#[test]
fn a_block_does_not_end_a_total_rate_limit() {
    play(
        Setup {
            has_routes: false,
            ..Setup::PLAIN
        },
        &[
            (82, Set(0, LockedOut(429))),
            (180, Snooze(PagerB, 600)),
            (60, Block(0, true)),
        ],
    );
}

#[test]
fn a_total_rate_limit_pages_although_one_agent_is_blocked() {
    play(
        Setup {
            monitors: 3,
            ..Setup::PLAIN
        },
        &[(420, Block(2, true)), (1, Set(2, LockedOut(429)))],
    );
}

#[test]
fn a_buffered_success_makes_a_singled_out_agent_a_witness_again() {
    play(
        Setup {
            monitors: 3,
            agents: 2,
            ..Setup::PLAIN
        },
        &[
            (120, Set(2, Regional)),
            (180, Disconnect(0)),
            (540, Set(2, Healthy)),
            (180, Disconnect(1)),
            (180, Set(2, Stopped)),
            (114, Return(0)),
        ],
    );
}

#[test]
fn a_rate_limit_is_reported_although_the_other_agent_is_blocked() {
    play(TWO, &[(300, Block(0, true)), (1, Set(0, RateLimiting))]);
}

#[test]
fn a_block_during_a_tool_failure_pages_as_unseen_when_the_other_agent_stops() {
    for delay in [60, 90] {
        let steps = [
            (300, Set(0, ToolFailing)),
            (200, Block(0, true)),
            (delay, StopAgent(1)),
            (900, Set(0, Healthy)),
        ];
        let report = play(TWO, &steps);
        assert_eq!(report.unseen_pages(PagerDuty(0)), 1, "{delay}");
        assert_eq!(report.pages(PagerDuty(0)), 2, "{delay}");
    }
}

#[test]
fn disallowing_an_address_after_a_block_is_not_published() {
    play(
        Setup {
            interval: 300,
            ..Setup::PLAIN
        },
        &[
            (134, Block(1, true)),
            (196, Disallow(1, true)),
            (1, Set(0, Stopped)),
        ],
    );
}
