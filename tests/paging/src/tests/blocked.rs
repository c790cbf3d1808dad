//! A firewall blocks one agent while something else happens.

use super::*;
use crate::Step::{Block, Edit, Return, StopAgent};
use crate::Target::{Failing, LockedOut, Regional};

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
