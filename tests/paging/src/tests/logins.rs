//! Login checks, a shared issuer, and faults that only some clients have.

use super::{fleets, play};
use crate::Destination::PagerDuty;
use crate::Step::{Issuer, Set};
use crate::Target::{
    Healthy, LegacyBroken, LockedOut, SignUpBroken, Stopped, ToolFailing, Unprotected,
};
use crate::{History, Login, Setup, Step, trace};

/// Returns setups in which each team has three servers at different hosting providers.
fn setups() -> impl Iterator<Item = Setup> {
    fleets().map(|fleet| Setup {
        monitors: 6,
        shares_domain: false,
        login: Login::Checked,
        ..fleet
    })
}

fn messages(setup: Setup, steps: &[(u64, Step)]) -> String {
    trace(&History {
        setup,
        steps: steps.to_vec(),
    })
    .join("\n")
}

#[test]
fn a_stopped_issuer_pages_each_team_once_and_is_named() {
    let steps = [(300, Issuer(false)), (600, Issuer(true))];
    for setup in setups() {
        let (report, text) = (play(setup, &steps), messages(setup, &steps));
        assert_eq!(
            [0, 1].map(|it| report.pages(PagerDuty(it))),
            [1, 1],
            "{text}"
        );
        assert!(
            text.contains("Users cannot log in to srv0, srv2 and srv4 through login.example.net"),
            "{text}"
        );
    }
}

#[test]
fn a_login_that_has_worked_pages_for_a_monitor_that_is_always_challenged() {
    for fleet in fleets() {
        let setup = Setup {
            login: Login::Challenged,
            ..fleet
        };
        let twice = [
            (300, Issuer(false)),
            (600, Issuer(true)),
            (1500, Issuer(false)),
            (600, Issuer(true)),
        ];
        let text = messages(setup, &twice);
        assert_eq!(play(setup, &twice).pages(PagerDuty(0)), 2, "{text}");
        assert!(text.contains("Users cannot log in to srv0"), "{text}");

        let restart = [(300, Issuer(false)), (40, Issuer(true))];
        assert_eq!(play(setup, &restart).pages(PagerDuty(0)), 0, "{setup:?}");
    }
}

#[test]
fn an_issuer_may_fail_for_under_45_s() {
    for setup in setups() {
        for (start, seconds) in [(300, 20), (300, 44), (325, 44)] {
            let steps = [(start, Issuer(false)), (seconds, Issuer(true))];
            let text = messages(setup, &steps);
            assert!(
                !text.contains("CRITICAL") && !text.contains("WARNING"),
                "{setup:?} {text}"
            );
        }
    }
}

#[test]
fn a_fault_of_some_clients_warns_promptly_with_its_own_title() {
    for setup in fleets() {
        for target in [LegacyBroken, SignUpBroken, Unprotected] {
            let steps = [
                (300, Set(0, target)),
                (setup.interval + 90, Set(0, Healthy)),
            ];
            assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 0);
            let text = messages(setup, &steps);
            assert!(
                text.lines()
                    .any(|it| it.contains("WARNING") && it.contains(target.harm().unwrap())),
                "{text}"
            );
        }
    }
}

#[test]
fn an_outage_is_wider_than_a_failing_tool_and_a_stopped_issuer() {
    let steps = [
        (1, Set(0, ToolFailing)),
        (34, Set(0, LockedOut(403))),
        (120, Set(0, Stopped)),
    ];
    assert!(
        play(
            Setup {
                login: Login::Tokens,
                ..Setup::PLAIN
            },
            &steps
        )
        .pages(PagerDuty(0))
            >= 2
    );
}
