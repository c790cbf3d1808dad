//! Histories about gates, figures and the status page.

use super::{fleets, play};
use crate::Channel::PagerA;
use crate::Destination::PagerDuty;
use crate::Pipeline::{Anonymous, Backdated, Latest, Numbered, Retrying, Unmarked};
use crate::Step::{
    Announce, Create, Delete, Maintenance, Pause, Release, Resolve, Restart, Set, SetAll, Snooze,
    StopAgent, StopAgents, Withdraw,
};
use crate::Target::{
    Erroring, Failing, Forbidding, Hanging, Healthy, RateLimiting, Refusing, Reworded, Slow,
    Stopped,
};
use crate::{Setup, Slo, Step};

/// Plays the steps with every fleet, and compares the promotions and rollbacks.
#[track_caller]
fn assert_decisions(steps: &[(u64, Step)], expected: (u32, u32)) {
    for setup in fleets() {
        let report = play(setup, steps);
        assert_eq!((report.promotions, report.rollbacks), expected, "{setup:?}");
    }
}

#[test]
fn every_pipeline_gets_a_decision_about_each_release() {
    for pipeline in [Numbered, Backdated, Retrying, Latest, Unmarked, Anonymous] {
        let release = |target| (120, Release(0, pipeline, target));
        assert_decisions(&[Healthy, Healthy, Erroring].map(release), (2, 1));
    }
}

#[test]
fn a_second_attempt_is_judged_again() {
    let steps = [
        (60, Release(0, Numbered, Erroring)),
        (200, Release(0, Retrying, Healthy)),
    ];
    assert_decisions(&steps, (1, 1));
}

#[test]
fn a_withdrawn_version_is_not_restored() {
    let steps = [
        (60, Release(0, Numbered, Healthy)),
        (300, Release(0, Numbered, Healthy)),
        (300, Withdraw(0)),
        (60, Release(0, Numbered, Erroring)),
    ];
    assert_decisions(&steps, (2, 1));
}

#[test]
fn a_server_that_stops_during_a_restart_is_not_promoted() {
    let steps = [
        (60, Release(0, Numbered, Healthy)),
        (50, Restart(70)),
        (1, Set(0, Stopped)),
    ];
    assert_decisions(&steps, (0, 1));
}

#[test]
fn a_release_that_refuses_probes_is_neither_promoted_nor_blamed_for_its_predecessor() {
    let steps = [
        (60, Set(0, Erroring)),
        (180, Release(0, Numbered, Refusing(75))),
    ];
    assert_decisions(&steps, (0, 0));
}

#[test]
fn internal_matters_are_not_published() {
    for target in [Reworded, Forbidding, Refusing(75)] {
        for setup in fleets() {
            let steps = [(60, Release(0, Numbered, target)), (600, StopAgent(3))];
            assert_eq!(play(setup, &steps).public_incidents, 0, "{target:?}");
        }
    }
}

#[test]
fn an_outage_is_published_once_whatever_people_do() {
    let actions = [Pause(0, true), Resolve(PagerA), Delete(0), StopAgents];
    for action in actions {
        let steps = [
            (60, Set(0, Stopped)),
            (300, action),
            (60, Set(0, Healthy)),
            (60, Create(0)),
        ];
        assert_eq!(play(Setup::PLAIN, &steps).public_incidents, 1, "{action:?}");
    }
    assert_eq!(play(Setup::PLAIN, &[(60, Announce(1))]).public_incidents, 1);
}

#[test]
fn an_outage_while_the_coordinator_is_stopped_is_published() {
    let steps = [
        (120, Restart(400)),
        (10, Set(0, Stopped)),
        (200, Set(0, Healthy)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).public_incidents, 1);
}

#[test]
fn an_slo_counts_skipped_slots_and_stops_passing_without_probes() {
    let setup = Setup {
        interval: 10,
        slo: Slo::Established,
        ..Setup::PLAIN
    };
    let steps = [
        (60, Set(0, Hanging)),
        (600, SetAll(Healthy)),
        (600, SetAll(Forbidding)),
    ];
    assert!(play(setup, &steps).alerts_due > 0);
}

#[test]
fn a_rebuilt_tag_ends_the_gate_of_a_retry() {
    let steps = [
        (120, Release(0, Latest, Erroring)),
        (540, Release(0, Retrying, Healthy)),
        (1, Release(0, Latest, Healthy)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).promotions, 1);
}

#[test]
fn a_gate_can_start_as_soon_as_maintenance_has_ended() {
    let steps = [
        (102, Set(0, Stopped)),
        (22, Maintenance(0, true)),
        (513, Maintenance(0, false)),
        (2, Release(0, Retrying, Healthy)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).promotions, 1);
}

#[test]
fn a_rate_limit_after_scattered_failures_is_not_uptime() {
    let steps = [
        (600, Set(0, Failing(33))),
        (420, Set(0, RateLimiting)),
        (180, Set(0, Stopped)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).public_incidents, 1);
}

#[test]
fn one_recovery_does_not_resolve_an_outage_that_was_closed_by_hand() {
    let setup = Setup {
        monitors: 4,
        has_routes: false,
        ..Setup::PLAIN
    };
    let steps = [
        (480, SetAll(Forbidding)),
        (240, Set(3, Stopped)),
        (46, Set(3, RateLimiting)),
        (271, Set(0, Stopped)),
        (8, Snooze(PagerA, 1200)),
    ];
    assert!(play(setup, &steps).public_incidents > 0);
}

#[test]
fn a_recovery_during_a_restart_is_confirmed() {
    let setup = Setup {
        interval: 300,
        has_routes: false,
        ..Setup::PLAIN
    };
    let steps = [
        (206, Restart(400)),
        (199, Set(0, Stopped)),
        (720, Set(0, Healthy)),
        (1, Restart(70)),
        (480, Resolve(PagerA)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 1);
}

#[test]
fn slowness_from_before_a_long_outage_does_not_outlast_it() {
    let setup = Setup {
        monitors: 3,
        interval: 300,
        pages_warnings: true,
        ..Setup::PLAIN
    };
    let steps = [
        (2, Release(2, Unmarked, Healthy)),
        (44, Set(2, Slow)),
        (120, SetAll(Stopped)),
    ];
    assert_ne!(play(setup, &steps).pages(PagerDuty(0)), 0);
}
