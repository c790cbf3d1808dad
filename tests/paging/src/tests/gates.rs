//! Releases beside another fault.

use super::{Setup, fleets, play};
use crate::{Channel::*, Login, Pipeline::*, Step::*, Target::*};

#[test]
fn a_gate_decides_although_the_server_blocks_one_of_two_agents() {
    for (target, expected) in [(Healthy, (1, 0)), (Erroring, (0, 1)), (Hanging, (0, 1))] {
        let report = play(
            Setup {
                agents: 2,
                ..Setup::PLAIN
            },
            &[(120, Block(0, true)), (400, Release(0, Numbered, target))],
        );
        assert_eq!(
            (report.promotions, report.rollbacks),
            expected,
            "{target:?}"
        );
    }
}

#[test]
fn a_release_that_hangs_or_locks_users_out_is_rolled_back() {
    for setup in fleets() {
        for target in [Hanging, LockedOut(401)] {
            assert_eq!(
                play(setup, &[(300, Release(0, Numbered, target))]).rollbacks,
                1
            );
        }
    }
}

#[test]
fn a_release_after_refusals_and_maintenance_is_promoted() {
    play(
        Setup {
            agents: 2,
            interval: 60,
            has_routes: false,
            ..Setup::PLAIN
        },
        &[
            (177, Release(1, Latest, Healthy)),
            (65, Release(1, Anonymous, Healthy)),
            (61, Release(0, Latest, Refusing(75))),
            (3, Maintenance(0, true)),
            (67, Maintenance(0, false)),
            (60, Release(0, Anonymous, Reworded)),
        ],
    );
}

#[test]
fn an_outage_just_after_a_snooze_has_ended_pages_again() {
    play(
        Setup {
            monitors: 4,
            login: Login::Challenged,
            ..Setup::PLAIN
        },
        &[
            (61, Release(3, Latest, Stopped)),
            (128, Release(1, Anonymous, Healthy)),
            (134, Release(0, Latest, Stopped)),
            (136, Snooze(PagerA, 1200)),
            (440, Release(0, Anonymous, Erroring)),
            (1, Delete(3)),
            (118, Release(1, Anonymous, Stopped)),
            (92, Release(0, Anonymous, Refusing(75))),
            (136, Set(0, Failing(95))),
            (180, Set(0, LockedOut(429))),
            (237, Set(0, Stopped)),
        ],
    );
}

#[test]
fn a_gate_waits_for_an_agent_that_lost_its_connection_during_an_earlier_gate() {
    let steps = [
        (120, Release(0, Numbered, Healthy)),
        (1, Disconnect(0)),
        (300, Release(0, Numbered, Regional)),
        (100, Return(0)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).promotions, 0);
}
