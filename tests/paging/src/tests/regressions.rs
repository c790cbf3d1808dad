//! Histories that once broke a promise. [`play`] fails if one does again.

use super::play;
use crate::Channel::{Chat, PagerA, PagerB};
use crate::Destination::{PagerDuty, Slack};
use crate::Receiver::{Mute, Status, Working};
use crate::Route::{Everything, Rollback, TeamA};
use crate::Step::{
    Acknowledge, Answer, DeleteChannel, Maintenance, Point, Relabel, Resolve, Restart, Set, SetAll,
    SetRoute, StopAgents,
};
use crate::Target::{Forbidding, Healthy, RateLimiting, Stopped, ToolFailing, Unavailable};
use crate::{History, Setup, Slo, Step, trace};

/// Plays a history, and returns how often team A's first pager rang.
#[track_caller]
fn pages(setup: Setup, steps: &[(u64, Step)]) -> u32 {
    play(setup, steps).pages(PagerDuty(0))
}

#[test]
fn a_503_with_retry_after_pages() {
    assert_eq!(pages(Setup::PLAIN, &[(1, Set(0, Unavailable))]), 1);
}

#[test]
fn an_outage_that_turns_into_a_refusal_keeps_its_alert() {
    for refusal in [Forbidding, RateLimiting] {
        let steps = [(1, Set(0, Stopped)), (120, Set(0, refusal))];
        assert_eq!(pages(Setup::PLAIN, &steps), 1);
    }
}

#[test]
fn an_outage_just_after_a_resolution_pages_with_its_own_start() {
    let steps = [
        (60, Set(0, Stopped)),
        (60, Set(0, Healthy)),
        (240, Set(0, Stopped)),
    ];
    assert_eq!(pages(Setup::PLAIN, &steps), 2);
}

#[test]
fn an_acknowledgement_does_not_cover_another_teams_later_outage() {
    let setup = Setup {
        escalates: true,
        ..Setup::PLAIN
    };
    let steps = [
        (60, Set(1, Stopped)),
        (60, Acknowledge(PagerB)),
        (10, Set(0, Stopped)),
    ];
    let report = play(setup, &steps);
    assert_eq!(
        report.pages(PagerDuty(2)),
        1,
        "only team A's outage escalates"
    );
}

#[test]
fn an_acknowledgement_does_not_cover_a_later_monitor_of_the_team() {
    let setup = Setup {
        monitors: 3,
        ..Setup::PLAIN
    };
    let steps = [
        (120, Set(2, Stopped)),
        (60, Acknowledge(PagerA)),
        (1, Set(0, Stopped)),
    ];
    assert_eq!(pages(setup, &steps), 2);
}

#[test]
fn a_resolved_outage_pages_again() {
    let steps = [(1, Set(0, Stopped)), (60, Resolve(PagerA))];
    assert_eq!(pages(Setup::PLAIN, &steps), 2);
}

#[test]
fn a_tool_outage_that_widens_pages_again() {
    let steps = [(1, Set(0, ToolFailing)), (300, Set(0, Stopped))];
    assert_eq!(pages(Setup::PLAIN, &steps), 2);
}

#[test]
fn a_rollback_route_leaves_the_pagers_routed() {
    let setup = Setup {
        has_routes: false,
        ..Setup::PLAIN
    };
    let steps = [(1, Set(0, Stopped)), (240, SetRoute(Rollback, true))];
    assert_eq!(pages(setup, &steps), 1);
}

#[test]
fn a_monitor_that_loses_its_routes_gets_a_warning() {
    let steps = [
        (1, SetRoute(TeamA, false)),
        (1, SetRoute(Everything, false)),
    ];
    assert_eq!(pages(Setup::PLAIN, &steps), 0);
}

#[test]
fn a_page_arrives_after_a_404_or_a_400() {
    for status in [404, 400] {
        let steps = [
            (1, Answer(PagerDuty(0), Status(status))),
            (1, Set(0, Stopped)),
            (40, Answer(PagerDuty(0), Working)),
        ];
        assert_eq!(pages(Setup::PLAIN, &steps), 1);
    }
}

#[test]
fn an_edited_or_deleted_channel_closes_its_alerts() {
    let steps = [
        (60, SetAll(Stopped)),
        (120, Point(PagerA, PagerDuty(3))),
        (1, Point(Chat, Slack(1))),
        (1, DeleteChannel(PagerB)),
        (1, Restart(1)),
    ];
    let report = play(Setup::PLAIN, &steps);
    let resolutions = [0, 1, 3].map(|it| report.resolutions(PagerDuty(it)));
    assert_eq!(resolutions, [1, 1, 1]);
}

#[test]
fn losing_all_agents_stops_the_heartbeat_and_pages() {
    assert_eq!(pages(Setup::PLAIN, &[(1, StopAgents)]), 1);
}

#[test]
fn a_few_failed_probes_during_a_restart_burn_no_budget_alert() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        slo: Slo::Established,
        ..Setup::PLAIN
    };
    let steps = [
        (720, Restart(400)),
        (180, Set(0, Stopped)),
        (70, SetAll(Healthy)),
    ];
    assert_eq!(pages(setup, &steps), 0);
}

#[test]
fn an_acknowledgement_does_not_swallow_the_name_of_a_new_member() {
    let setup = Setup {
        monitors: 4,
        ..Setup::PLAIN
    };
    let report = play(
        setup,
        &[(1, SetAll(ToolFailing)), (50, Acknowledge(PagerB))],
    );
    assert_eq!(report.pages(PagerDuty(1)), 1);
}

#[test]
fn two_failing_channels_are_reported_on_the_third() {
    let steps = [
        (1, Set(0, Stopped)),
        (1, Answer(Slack(0), Status(503))),
        (57, Answer(PagerDuty(0), Mute)),
    ];
    assert!(play(Setup::PLAIN, &steps).pages(PagerDuty(1)) > 0);
}

#[test]
fn a_single_agent_pages_for_a_tool_that_fails_after_a_denial() {
    let setup = Setup {
        agents: 1,
        interval: 10,
        ..Setup::PLAIN
    };
    assert_eq!(
        pages(setup, &[(1, Set(0, Forbidding)), (40, Set(0, ToolFailing))]),
        1
    );
}

#[test]
fn a_rate_limit_is_dated_from_its_first_probe() {
    let steps = vec![(3, Set(0, RateLimiting))];
    let lines = trace(&History {
        setup: Setup::PLAIN,
        steps,
    });
    let warning = lines
        .iter()
        .find(|line| line.contains("WARNING: srv0"))
        .unwrap();
    assert!(warning.contains("Since: 08:00:"), "{warning}");
}

#[test]
fn an_alert_ends_after_its_muted_member_has_moved_to_another_team() {
    let steps = [
        (1, Relabel(0)),
        (60, SetAll(Stopped)),
        (120, Maintenance(0, true)),
        (1, Set(1, Healthy)),
        (120, Relabel(0)),
    ];
    let report = play(Setup::PLAIN, &steps);
    assert_eq!(report.resolutions(PagerDuty(1)), 1);
}

#[test]
fn a_tool_outage_widens_after_its_votes_were_lost() {
    let setup = Setup {
        agents: 1,
        ..Setup::PLAIN
    };
    let steps = [
        (41, Set(0, ToolFailing)),
        (637, Restart(400)),
        (1, Set(0, Stopped)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 2);
}
