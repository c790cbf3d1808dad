//! Parallax cannot see a server.

use super::*;
use crate::Step::{Disallow, Edit, Maintenance, RetryAfter, Return, StopAgents};
use crate::Target::{self, LockedOut, RateLimiting, Slow};

/// Returns each team's pages about servers, and about monitors without evidence.
#[track_caller]
fn pages(setup: Setup, steps: &[(u64, Step)]) -> [(u32, u32); 2] {
    let report = play(setup, steps);
    [PagerDuty(0), PagerDuty(1)].map(|it| {
        (
            report.pages(it) - report.unseen_pages(it),
            report.unseen_pages(it),
        )
    })
}

#[test]
fn a_mesh_without_agents_pages_each_team_once() {
    for setup in fleets() {
        let steps = [(200, StopAgents), (500, Restart(20))];
        assert_eq!(
            pages(
                Setup {
                    monitors: 4,
                    ..setup
                },
                &steps
            ),
            [(0, 1); 2],
            "{setup:?}"
        );
    }
}

#[test]
fn agents_without_allow_page_the_monitors_team_and_show_no_outage() {
    for setup in fleets() {
        let steps = [(200, Disallow(0, true)), (500, Restart(20))];
        assert_eq!(pages(setup, &steps), [(0, 1), (0, 0)], "{setup:?}");
        // The heartbeat must stop too.
        assert_eq!(
            play(
                Setup {
                    monitors: 1,
                    ..setup
                },
                &steps
            )
            .public_incidents,
            0
        );
    }
}

#[test]
fn a_name_that_moves_to_a_blocked_address_pages_only_as_a_lockout() {
    for setup in fleets() {
        let steps = [(200, Set(0, Target::MISDIRECTED)), (500, Restart(20))];
        assert_eq!(pages(setup, &steps), [(1, 0), (0, 0)], "{setup:?}");
    }
}

#[test]
fn another_cause_of_the_same_gap_does_not_page_again() {
    let steps = [(200, StopAgents), (500, Disallow(0, true)), (1, Return(0))];
    assert_eq!(pages(Setup::PLAIN, &steps), [(0, 1); 2]);
}

#[test]
fn short_gaps_and_maintenance_page_nobody() {
    for interval in [30, 300] {
        let setup = Setup {
            agents: 1,
            interval,
            ..Setup::PLAIN
        };
        for steps in [
            [(590, StopAgents), (120, Return(0))],
            [(590, Restart(60)), (400, Restart(330))],
            [(590, Maintenance(0, true)), (10, Disallow(0, true))],
        ] {
            assert_eq!(pages(setup, &steps), [(0, 0); 2], "{interval} {steps:?}");
        }
    }
}

#[test]
fn a_long_rate_limit_does_not_page_and_does_not_hide_an_outage() {
    for setup in fleets() {
        let steps = [
            (0, RetryAfter(3600)),
            (200, Set(0, RateLimiting)),
            (700, Set(0, Stopped)),
        ];
        assert_eq!(pages(setup, &steps), [(1, 0), (0, 0)], "{setup:?}");
        assert_eq!(pages(setup, &steps[..2]), [(0, 0); 2], "{setup:?}");
    }
}

#[test]
fn a_first_verdict_that_needs_several_slow_probes_is_not_a_gap() {
    let setup = Setup {
        agents: 2,
        interval: 300,
        ..Setup::PLAIN
    };
    let report = play(setup, &[(1, Edit(0)), (180, Set(0, LockedOut(429)))]);
    assert_eq!(report.unseen_pages(PagerDuty(0)), 0);
}

#[test]
fn a_lockout_that_began_while_agents_lacked_allow_pages() {
    play(
        Setup::PLAIN,
        &[
            (200, Disallow(0, true)),
            (200, Set(0, LockedOut(403))),
            (200, Disallow(0, false)),
        ],
    );
}

#[test]
fn results_without_a_verdict_do_not_shorten_the_wait_for_lost_agents() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        ..Setup::PLAIN
    };
    for target in [Stopped, Slow] {
        play(
            setup,
            &[
                (1, Set(0, RateLimiting)),
                (29, Set(0, target)),
                (60, StopAgents),
            ],
        );
    }
}

#[test]
fn a_gap_that_moves_to_another_team_escalates_there() {
    let setup = Setup {
        escalates: true,
        ..Setup::PLAIN
    };
    play(
        setup,
        &[
            (1, StopAgents),
            (1, Step::Relabel(1)),
            (420, Step::Relabel(0)),
        ],
    );
}

#[test]
fn agents_that_are_replaced_at_a_lockout_are_not_singled_out() {
    let setup = Setup {
        monitors: 3,
        agents: 2,
        ..Setup::PLAIN
    };
    play(
        setup,
        &[
            (22, Step::ReplaceAgents),
            (1, Set(2, LockedOut(403))),
            (120, SetAll(Stopped)),
            (60, Restart(10)),
            (348, Set(2, LockedOut(403))),
        ],
    );
}

#[test]
fn a_new_error_of_an_agent_that_was_cut_off_is_evidence() {
    let setup = Setup {
        monitors: 3,
        ..Setup::PLAIN
    };
    play(
        setup,
        &[
            (720, Set(2, Target::Regional)),
            (240, Step::StopAgent(2)),
            (1, SetAll(Erroring)),
            (1, Step::StopAgent(1)),
        ],
    );
}

#[test]
fn a_gap_counts_from_the_end_of_maintenance() {
    play(
        Setup {
            interval: 120,
            ..Setup::PLAIN
        },
        &[
            (1, StopAgents),
            (1, Maintenance(0, true)),
            (1, Maintenance(0, false)),
        ],
    );
}

#[test]
fn losing_the_agents_does_not_renew_the_deadline_of_a_failing_server() {
    let setup = Setup {
        agents: 2,
        ..Setup::PLAIN
    };
    for delay in [60, 120, 170] {
        let steps = [
            (60, Step::ReplaceAgents),
            (1, Set(0, Stopped)),
            (delay, StopAgents),
        ];
        let [(outages, gaps), _] = pages(setup, &steps);
        assert!(outages + gaps > 0, "{delay}");
    }
}

#[test]
fn the_outage_of_a_neighbour_does_not_stand_in_for_that_page() {
    let setup = Setup {
        monitors: 3,
        agents: 2,
        ..Setup::PLAIN
    };
    let steps = [
        (420, Set(0, Stopped)),
        (60, Step::ReplaceAgents),
        (1, SetAll(Unavailable)),
        (120, StopAgents),
    ];
    assert!(pages(setup, &steps).iter().all(|(_, gaps)| *gaps > 0));
}
