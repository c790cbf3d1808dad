//! Refusals, judged by the usual answer. [`play`] also checks the SLO and the status page.

use super::{fleets, play};
use crate::Channel::PagerA;
use crate::Destination::PagerDuty;
use crate::Step::{Acknowledge, ReplaceAgents, Restart, Set, SetAll};
use crate::Target::{
    Erroring, Failing, Flapping, Forbidding, Hanging, Healthy, LockedOut, RateLimiting, Regional,
    Slow, Stopped,
};
use crate::{Login, Setup, Slo};

#[test]
fn a_lockout_pages_once_and_is_downtime() {
    for fleet in fleets() {
        for (login, target, pages) in [
            (Login::None, LockedOut(401), 1),
            (Login::None, LockedOut(403), 1),
            (Login::None, LockedOut(429), 1),
            (Login::Tokens, LockedOut(404), 1),
            (Login::None, Forbidding, 0),
            (Login::None, RateLimiting, 0),
        ] {
            let setup = Setup {
                login,
                slo: Slo::New,
                ..fleet
            };
            let steps = [
                (300, Set(0, target)),
                (400, Restart(10)),
                (400, Set(0, Healthy)),
            ];
            let report = play(setup, &steps);
            let found = (report.pages(PagerDuty(0)), report.public_incidents);
            assert_eq!(found, (pages, pages), "{target:?} {setup:?}");
        }
    }
}

#[test]
fn the_return_of_the_usual_challenge_is_a_recovery() {
    let steps = [
        (300, Set(0, Erroring)),
        (150, Acknowledge(PagerA)),
        (10, Restart(10)),
        (60, Set(0, Healthy)),
        (900, Set(0, Erroring)),
    ];
    for fleet in fleets() {
        let report = play(
            Setup {
                login: Login::Challenged,
                ..fleet
            },
            &steps,
        );
        assert_eq!(
            (report.pages(PagerDuty(0)), report.public_incidents),
            (2, 2),
            "{fleet:?}"
        );
    }
}

#[test]
fn a_late_timeout_does_not_delay_the_page_for_a_total_limit() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        ..Setup::PLAIN
    };
    let report = play(
        setup,
        &[(132, Set(1, Hanging)), (28, Set(1, LockedOut(429)))],
    );
    assert_eq!(report.pages(PagerDuty(1)), 1);
}

#[test]
fn a_setup_mistake_stays_out_of_the_alert_of_another_monitor() {
    let setup = Setup {
        login: Login::Challenged,
        ..Setup::PLAIN
    };
    let steps = [
        (1, Set(1, Forbidding)),
        (120, Set(1, Stopped)),
        (120, Set(1, Healthy)),
    ];
    let report = play(setup, &steps);
    assert_eq!(
        (report.pages(PagerDuty(0)), report.pages(PagerDuty(1))),
        (0, 1)
    );
}

const CHALLENGED: Setup = Setup {
    login: Login::Challenged,
    ..Setup::PLAIN
};

#[test]
fn the_first_challenge_ends_an_outage_that_predates_the_monitor() {
    let setup = Setup {
        pages_warnings: true,
        ..CHALLENGED
    };
    let report = play(setup, &[(1, Set(0, Stopped)), (120, Set(0, Healthy))]);
    assert_eq!(report.pages(PagerDuty(0)), 1);
}

#[test]
fn a_rate_limit_does_not_replace_the_usual_challenge() {
    let steps = [
        (120, Set(0, RateLimiting)),
        (60, Set(0, Stopped)),
        (227, Set(0, RateLimiting)),
    ];
    assert_eq!(play(CHALLENGED, &steps).pages(PagerDuty(0)), 1);
}

#[test]
fn a_restart_does_not_delay_the_end_of_a_second_outage() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        ..CHALLENGED
    };
    let report = play(
        setup,
        &[(168, Set(0, Flapping(205, 278))), (540, Restart(1))],
    );
    assert_eq!(report.pages(PagerDuty(0)), 3, "two outages and a relapse");
}

#[test]
fn a_late_success_does_not_delay_the_page_for_a_total_limit() {
    let report = play(
        Setup::PLAIN,
        &[(76, Set(0, Slow)), (4, Set(0, LockedOut(429)))],
    );
    assert_eq!(report.pages(PagerDuty(0)), 1);
}

#[test]
fn scattered_failures_between_challenges_are_not_a_lockout() {
    let report = play(
        Setup {
            agents: 1,
            ..CHALLENGED
        },
        &[(146, SetAll(Failing(33)))],
    );
    assert_eq!(report.pages(PagerDuty(0)), 0);
}

#[test]
fn a_regional_fault_does_not_delay_the_outage_of_a_challenged_monitor() {
    let setup = Setup {
        agents: 2,
        interval: 300,
        ..CHALLENGED
    };
    let steps = [
        (140, Set(1, Stopped)),
        (109, Set(0, Regional)),
        (219, Set(0, Stopped)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 1);
}

#[test]
fn challenges_end_an_unsteady_outage_promptly() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        ..CHALLENGED
    };
    let steps = [
        (220, Set(0, Stopped)),
        (143, Set(0, Healthy)),
        (109, Set(0, Stopped)),
        (12, Set(0, Healthy)),
        (180, Set(0, Stopped)),
    ];
    assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 2);
}

#[test]
fn failures_between_challenges_do_not_count_as_a_success_after_a_restart() {
    let setup = Setup {
        agents: 2,
        ..CHALLENGED
    };
    let steps = [
        (660, ReplaceAgents),
        (1, Set(0, RateLimiting)),
        (304, Set(0, Failing(95))),
        (5, Restart(70)),
        (300, Set(0, Healthy)),
    ];
    assert!(play(setup, &steps).pages(PagerDuty(0)) <= 1);
}

#[test]
fn a_firewall_does_not_end_the_unsteady_outage_of_a_challenged_monitor() {
    let steps = [(180, Set(0, Failing(95))), (660, Set(0, Forbidding))];
    assert_eq!(play(CHALLENGED, &steps).pages(PagerDuty(0)), 1);
}
