//! Histories that still break a promise. A fix moves its history to the file of its subject.

use super::{Setup, play};
use crate::{Login, Pipeline::*, Route::*, Step::*, Target::*};

#[test]
#[should_panic(expected = "there are more warnings than causes")]
fn a_firewall_that_refuses_most_probes_warns_once() {
    play(
        Setup {
            monitors: 3,
            agents: 1,
            interval: 10,
            pages_warnings: true,
            ..Setup::PLAIN
        },
        &[(82, Release(0, Retrying, Refusing(75)))],
    );
}

#[test]
#[should_panic(expected = "a component is operational without a recent success")]
fn a_usual_challenge_ends_while_replaced_agents_raise_the_quorum() {
    play(
        Setup {
            agents: 2,
            login: Login::Challenged,
            ..Setup::PLAIN
        },
        &[(60, ReplaceAgents), (1, Set(0, Forbidding))],
    );
}

#[test]
#[should_panic(expected = "a component is operational without a recent success")]
fn a_success_ends_the_pause_that_a_rate_limit_has_caused() {
    // The fault depends on which agent is limited first.
    for wait in (60..120).step_by(5) {
        play(
            Setup {
                agents: 2,
                ..Setup::PLAIN
            },
            &[
                (1, RetryAfter(600)),
                (1, Set(1, Stopped)),
                (wait, Set(1, RateLimiting)),
                (1388, SetRoute(TeamA, true)),
            ],
        );
    }
}

#[test]
#[should_panic(expected = "an alert outlasts")]
fn a_block_behind_a_bot_challenge_is_no_flap() {
    play(
        Setup {
            monitors: 3,
            ..Setup::PLAIN
        },
        &[
            (1, Block(2, true)),
            (1, Set(2, Forbidding)),
            (180, Set(2, Healthy)),
        ],
    );
}

#[test]
#[should_panic(expected = "an alert outlasts the problems of its monitors")]
fn short_restarts_after_an_outage_do_not_prolong_its_alert() {
    play(
        Setup {
            interval: 10,
            ..Setup::PLAIN
        },
        &[
            (1, Set(0, Stopped)),
            (120, Set(0, Healthy)),
            (240, Set(0, Flapping(6, 239))),
            (6, Set(0, Flapping(6, 152))),
            (240, Set(0, Healthy)),
        ],
    );
}

#[test]
#[should_panic(expected = "the monitor is down, but there is no critical alert")]
fn an_outage_after_scattered_failures_and_a_block_pages_in_time() {
    // The fault depends on which probes fail.
    for wait in (97..3000).step_by(20) {
        play(
            Setup {
                interval: 60,
                escalates: true,
                ..Setup::PLAIN
            },
            &[
                (210, Set(0, Stopped)),
                (19, Restart(10)),
                (wait, Set(1, Failing(33))),
                (240, Block(1, true)),
                (240, Set(1, Stopped)),
            ],
        );
    }
}

#[test]
#[should_panic(expected = "one gap in the evidence pages twice")]
fn maintenance_of_another_monitor_does_not_repeat_a_page_for_a_gap() {
    play(
        Setup {
            has_routes: false,
            ..Setup::PLAIN
        },
        &[
            (1, Disallow(1, true)),
            (660, Disallow(0, true)),
            (180, Maintenance(1, true)),
            (60, Maintenance(1, false)),
        ],
    );
}

#[test]
#[should_panic(expected = "an outage is not shown")]
fn an_outage_is_published_in_time_when_the_unblocked_agent_returns() {
    play(
        Setup {
            monitors: 3,
            agents: 2,
            login: Login::Challenged,
            ..Setup::PLAIN
        },
        &[
            (60, StopAgent(1)),
            (1, Set(2, Stopped)),
            (1, Block(0, true)),
            (240, Set(0, Stopped)),
            (1, Return(1)),
        ],
    );
}
