//! Histories in which one problem turns into another, or a monitor changes its team. [`play`] fails
//! if one breaks a promise.

use super::play;
use crate::Channel::{PagerA, PagerB};
use crate::Destination::{Alertmanager, PagerDuty};
use crate::Receiver::{Unreachable, Working};
use crate::Step::{
    Acknowledge, AcknowledgeAtPager, Answer, Maintenance, Point, Relabel, Restart, Set, SetAll,
    SetRoute,
};
use crate::Target::{Forbidding, Healthy, Regional, Stopped, ToolFailing};
use crate::{Route, Setup, generate, run};

const ONE_AGENT: Setup = Setup {
    agents: 1,
    ..Setup::PLAIN
};

#[test]
fn maintenance_does_not_end_an_outage_while_a_tool_fails() {
    let steps = [
        (121, Set(0, Stopped)),
        (540, Maintenance(0, true)),
        (60, Set(0, ToolFailing)),
        (60, Maintenance(0, false)),
        (24, Maintenance(0, true)),
    ];
    // The page after maintenance replaces the first alert, and the final repair ends that page.
    assert_eq!(play(ONE_AGENT, &steps).resolutions(PagerDuty(0)), 2);
}

#[test]
fn an_edit_does_not_end_an_outage_while_a_tool_fails() {
    let setup = Setup {
        monitors: 1,
        ..Setup::PLAIN
    };
    let steps = [
        (109, Set(0, Stopped)),
        (107, Relabel(0)),
        (437, Set(0, ToolFailing)),
        (6, Relabel(0)),
        (9, Restart(70)),
    ];
    // Once for the outage, and once when the monitor returns to the team.
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 2);
}

#[test]
fn a_tool_that_fails_after_a_long_denial_is_confirmed_at_once() {
    let setup = Setup {
        monitors: 3,
        interval: 60,
        ..ONE_AGENT
    };
    let steps = [(1014, Set(2, Forbidding)), (864, Set(2, ToolFailing))];
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 1);
}

#[test]
fn an_alert_names_a_member_that_fails_again_after_flapping() {
    let setup = Setup {
        monitors: 4,
        ..ONE_AGENT
    };
    let steps = [
        (300, SetAll(Stopped)),
        (60, SetAll(Forbidding)),
        (60, SetAll(Regional)),
        (60, SetAll(ToolFailing)),
        (60, SetAll(Healthy)),
        (60, Set(3, Stopped)),
        (60, Set(1, Stopped)),
    ];
    // The first outage, the second monitor's return, and the first one's after it has outlasted that page.
    assert!(play(setup, &steps).pages(PagerDuty(1)) <= 3);
}

#[test]
fn a_monitor_that_moves_to_another_team_pages_it_once() {
    let steps = [(1, Relabel(1)), (60, SetAll(Stopped)), (300, Relabel(1))];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(1)), 1);
}

#[test]
fn a_failure_that_widens_just_after_a_move_pages_again() {
    let setup = Setup {
        monitors: 3,
        ..Setup::PLAIN
    };
    let steps = [
        (120, SetAll(ToolFailing)),
        (240, Set(2, Forbidding)),
        (89, Relabel(2)),
        (1, Set(2, Stopped)),
    ];
    // The team's own monitor, the move, and the whole server.
    assert_eq!(play(setup, &steps).pages(PagerDuty(1)), 3);
}

#[test]
fn a_relapse_that_moves_to_another_incident_has_its_own_start() {
    let steps = [
        (48, Set(0, Stopped)),
        (1, Relabel(0)),
        (180, Set(1, Stopped)),
        (411, Relabel(1)),
        (1, Set(1, Healthy)),
        (47, Relabel(1)),
        (1, Set(1, Stopped)),
        (180, SetAll(Healthy)),
        (90, Set(0, Stopped)),
        (180, Relabel(0)),
        (180, Set(1, Stopped)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(0)), 2);
}

#[test]
fn a_team_is_not_paged_for_a_monitor_that_recovered_before_it_moved() {
    let steps = [
        (1, Relabel(0)),
        (60, SetAll(Stopped)),
        (120, Set(0, Healthy)),
        (30, Relabel(0)),
        (1, Acknowledge(PagerA)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(0)), 0);
}

#[test]
fn failures_that_follow_each_other_for_minutes_page_again() {
    let setup = Setup {
        monitors: 3,
        has_routes: false,
        ..Setup::PLAIN
    };
    let steps = [
        (120, Set(1, Stopped)),
        (57, Set(0, Stopped)),
        (86, AcknowledgeAtPager(PagerB)),
        (28, Set(2, Stopped)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(1)), 2);
}

#[test]
fn an_acknowledgement_does_not_replace_a_waiting_update() {
    let setup = Setup {
        monitors: 3,
        ..Setup::PLAIN
    };
    let steps = [
        (540, SetAll(Stopped)),
        (32, Answer(PagerDuty(0), Unreachable)),
        (60, Acknowledge(PagerA)),
        (600, Answer(PagerDuty(0), Working)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 1);
}

/// Further seeds that once broke a promise.
#[test]
fn rare_histories_break_no_promise() {
    for seed in [
        41246, 56288, 57372, 64273, 82145, 87061, 89557, 93251, 98590,
    ] {
        assert_eq!(run(&generate::faults(seed)).err(), None, "seed {seed}");
    }
}

#[test]
fn new_routes_page_nobody_twice() {
    // Without routes, every pager receives the one incident of both monitors.
    let setup = Setup {
        has_routes: false,
        ..Setup::PLAIN
    };
    for (first, second) in [(0, 1), (1, 0)] {
        for between in [Restart(10), Acknowledge(PagerA), AcknowledgeAtPager(PagerB)] {
            let steps = [
                (120, SetAll(Stopped)),
                (200, SetRoute(Route::TeamB, true)),
                (100, between),
                (200, Set(first, Healthy)),
                (1500, Set(second, Healthy)),
            ];
            let report = play(setup, &steps);
            let counts = |place| (report.pages(place), report.resolutions(place));
            assert_eq!(
                [PagerDuty(0), PagerDuty(1)].map(counts),
                [(1, 1); 2],
                "{steps:?}"
            );
        }
    }
}

#[test]
fn a_further_channel_does_not_repeat_an_acknowledged_page() {
    let steps = [
        (10, SetRoute(Route::Everything, false)),
        (120, Set(0, Stopped)),
        (100, Acknowledge(PagerA)),
        (100, SetRoute(Route::Everything, true)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(0)), 1);
}

#[test]
fn a_destination_that_returns_gets_no_repeated_resolution() {
    play(
        Setup {
            has_alertmanager: true,
            ..Setup::PLAIN
        },
        &[
            (1284, Set(1, Stopped)),
            (216, Point(PagerB, Alertmanager(1))),
            (120, Point(PagerB, Alertmanager(0))),
        ],
    );
}
