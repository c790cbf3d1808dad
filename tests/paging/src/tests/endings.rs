//! Where episodes start and end.
//!
//! [`play`] makes the assertions: it panics if a history breaks any [`Promise`](crate::Promise).
//! Among other things, it checks that an outage is paged and resolved in time with the correct
//! start, that a wider failure is announced, that uptime counts only what was observed, and that
//! gates and the status page agree with the targets' real state.
//!
//! The number in each step is the delay in seconds before that step.

use super::{fleets, play};
use crate::Channel::PagerB;
use crate::Destination::PagerDuty;
use crate::Pipeline::Latest;
use crate::Step::{Deploy, Maintenance, Relabel, Release, Restart, Set, SetAll, Snooze};
use crate::Target::{
    Erroring, Flapping, Hanging, Healthy, LockedOut, RateLimiting, Regional, Slow, Stopped,
    ToolFailing,
};
use crate::{Login, Setup};

#[test]
fn outage_is_resolved_although_a_lesser_problem_remains() {
    for setup in fleets() {
        for rest in [Slow, Regional] {
            play(
                setup,
                &[
                    (600, Set(0, Erroring)),
                    (100, Set(0, rest)),
                    (900, Set(0, Healthy)),
                ],
            );
        }
    }
}

#[test]
fn outage_that_begins_in_maintenance_starts_with_its_first_failure() {
    for setup in fleets() {
        play(
            setup,
            &[
                (60, Maintenance(0, true)),
                (60, Set(0, Stopped)),
                (180, Maintenance(0, false)),
                (90, Set(0, Healthy)),
            ],
        );
    }
}

#[test]
fn usual_challenge_counts_as_uptime() {
    for setup in fleets() {
        play(
            Setup {
                login: Login::Challenged,
                ..setup
            },
            &[(900, Set(0, Stopped)), (45, Set(0, Healthy))],
        );
    }
}

#[test]
fn long_rate_limit_is_not_uptime() {
    play(
        Setup {
            agents: 4,
            interval: 10,
            ..Setup::PLAIN
        },
        &[(240, SetAll(RateLimiting)), (7, Set(1, Healthy))],
    );
}

#[test]
fn hang_after_a_rate_limit_ends_a_snooze() {
    play(
        Setup {
            agents: 2,
            interval: 300,
            ..Setup::PLAIN
        },
        &[
            (420, Set(1, ToolFailing)),
            (420, Snooze(PagerB, 1200)),
            (60, SetAll(RateLimiting)),
            (180, SetAll(Hanging)),
        ],
    );
}

#[test]
fn wider_failure_after_flaps_is_announced() {
    play(
        Setup { ..Setup::PLAIN },
        &[
            (480, SetAll(Flapping(145, 288))),
            (660, Deploy(1)),
            (1, SetAll(ToolFailing)),
            (22, Set(1, Stopped)),
        ],
    );
}

#[test]
fn challenged_monitor_is_not_named_in_the_page_of_another() {
    play(
        Setup {
            monitors: 3,
            login: Login::Challenged,
            ..Setup::PLAIN
        },
        &[(1, Set(2, LockedOut(403))), (55, Set(2, Stopped))],
    );
}

#[test]
fn wider_failure_after_a_deploy_is_announced() {
    play(
        Setup { ..Setup::PLAIN },
        &[
            (1, Set(0, Stopped)),
            (36, Set(0, Healthy)),
            (60, Set(0, Stopped)),
            (60, Set(0, Healthy)),
            (180, Deploy(0)),
            (1, Set(0, ToolFailing)),
            (39, Set(0, Stopped)),
        ],
    );
}

#[test]
fn public_page_does_not_resolve_a_lockout_that_became_a_rate_limit() {
    play(
        Setup {
            agents: 2,
            login: Login::Tokens,
            ..Setup::PLAIN
        },
        &[
            (198, Set(0, LockedOut(429))),
            (16, Set(1, LockedOut(403))),
            (47, Set(1, Regional)),
            (60, SetAll(RateLimiting)),
            (300, SetAll(ToolFailing)),
        ],
    );
}

/// The agents still pause for the previous release's rate limit, so the gate decides late.
#[test]
#[should_panic(expected = "a healthy release is not promoted")]
fn release_after_a_total_limit_is_promoted() {
    play(
        Setup {
            interval: 300,
            ..Setup::PLAIN
        },
        &[
            (1, Set(0, LockedOut(429))),
            (780, Release(0, Latest, Healthy)),
        ],
    );
}

#[test]
fn short_rate_limit_is_not_uptime() {
    play(
        Setup {
            agents: 4,
            interval: 10,
            ..Setup::PLAIN
        },
        &[(120, Set(1, RateLimiting)), (58, Set(1, Healthy))],
    );
}

#[test]
fn slowness_after_a_flapping_outage_and_a_new_label_do_not_page() {
    let steps = [
        (1, Set(0, Flapping(197, 246))),
        (480, Set(0, Slow)),
        (28, Restart(1)),
        (240, Relabel(0)),
    ];
    // The oracle rejects a page about a server that works.
    let report = play(Setup::PLAIN, &steps);
    assert!(report.pages(PagerDuty(0)) > 0, "{report:?}");
}
