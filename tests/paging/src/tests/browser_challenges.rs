//! A firewall that asks every client for a browser. [`play`] also checks the SLO and the status page.

use super::{fleets, play};
use crate::Destination::PagerDuty;
use crate::Step::{Block, Restart, Set};
use crate::Target::{Forbidding, Healthy};
use crate::agents::BROWSER_CHALLENGE;
use crate::{Setup, Slo};

#[test]
fn a_challenge_for_everybody_pages_once_and_is_downtime() {
    let steps = [
        (300, Set(0, BROWSER_CHALLENGE)),
        (400, Restart(10)),
        (400, Set(0, Healthy)),
    ];
    for fleet in fleets().filter(|fleet| fleet.agents > 1) {
        let setup = Setup {
            slo: Slo::New,
            ..fleet
        };
        let report = play(setup, &steps);
        let found = (report.pages(PagerDuty(0)), report.public_incidents);
        assert_eq!(found, (1, 1), "{setup:?}");
    }
}

#[test]
fn a_block_does_not_hide_a_challenge_for_everybody() {
    for block in [Block(0, true), Set(0, Forbidding)] {
        let steps = [
            (300, block),
            (600, Set(0, BROWSER_CHALLENGE)),
            (400, Set(0, Healthy)),
        ];
        assert_eq!(
            play(Setup::PLAIN, &steps).pages(PagerDuty(0)),
            1,
            "{block:?}"
        );
    }
}
