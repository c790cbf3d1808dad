//! Histories in which failures, refusals and rate limits make the rules wait for each other.

use super::{Setup, play};
use crate::{Channel::*, Step::*, Target::*};

#[test]
fn a_second_total_limit_pages_despite_a_long_interval() {
    play(
        Setup {
            monitors: 3,
            agents: 1,
            interval: 300,
            ..Setup::PLAIN
        },
        &[
            (360, Disallow(0, true)),
            (102, Set(2, LockedOut(429))),
            (180, SetAll(Healthy)),
            (300, Set(2, LockedOut(429))),
            (540, ReplaceAgents),
        ],
    );
}

#[test]
fn a_blocked_agent_that_is_left_alone_in_a_tool_outage_is_no_lockout() {
    play(
        Setup {
            agents: 2,
            interval: 10,
            ..Setup::PLAIN
        },
        &[
            (9, Set(0, ToolFailing)),
            (1, Block(0, true)),
            (480, StopAgent(1)),
        ],
    );
}

#[test]
fn an_outage_after_a_rate_limit_pages_in_time_when_an_agent_stops() {
    play(
        Setup {
            agents: 2,
            interval: 60,
            ..Setup::PLAIN
        },
        &[
            (21, Set(0, Stopped)),
            (47, Set(0, RateLimiting)),
            (140, Set(0, Healthy)),
            (7, Set(0, Stopped)),
            (1, StopAgent(1)),
        ],
    );
}

#[test]
fn a_flap_after_an_acknowledged_incident_notifies_the_chat() {
    play(
        Setup {
            interval: 10,
            ..Setup::PLAIN
        },
        &[
            (1, DeleteChannel(PagerB)),
            (1, Set(0, Stopped)),
            (39, Acknowledge(PagerA)),
            (1, Relabel(0)),
            (240, Set(0, Healthy)),
            (60, Set(0, Stopped)),
            (60, Set(0, Healthy)),
            (180, Set(0, Stopped)),
        ],
    );
}

#[test]
fn a_rate_limit_does_not_preserve_an_old_failure_of_a_tool() {
    play(
        Setup {
            agents: 1,
            interval: 10,
            ..Setup::PLAIN
        },
        &[(34, Set(0, ToolFailing)), (17, Set(0, RateLimiting))],
    );
}

#[test]
fn a_gap_that_interrupts_a_lockout_pages_in_time() {
    play(
        Setup {
            agents: 2,
            interval: 60,
            ..Setup::PLAIN
        },
        &[(360, Set(0, LockedOut(429))), (60, Disallow(0, true))],
    );
}
