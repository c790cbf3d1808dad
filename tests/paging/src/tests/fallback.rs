//! Outages that match no route.

use super::{chat, play};
use crate::Channel::Chat;
use crate::Destination::PagerDuty;
use crate::Route::{Everything, TeamA};
use crate::Setup;
use crate::Step::{DeleteChannel, Restart, Set, SetRoute};
use crate::Target::{Healthy, Regional, Stopped};

#[test]
fn only_an_outage_goes_to_the_chat_and_says_why() {
    for (target, is_sent) in [(Stopped, true), (Regional, false)] {
        let steps = [
            (10, SetRoute(TeamA, false)),
            (10, SetRoute(Everything, false)),
            (300, Set(0, target)),
            (200, Restart(10)),
            (200, Set(0, Healthy)),
        ];
        assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(1)), 0);

        let messages = chat(Setup::PLAIN, &steps);
        let says_why = messages
            .first()
            .map(|(_, text)| text.contains("no route matched srv0"));
        assert_eq!(says_why, is_sent.then_some(true), "{messages:?}");
    }
}

#[test]
fn without_a_chat_an_outage_goes_to_the_pagers() {
    let steps = [
        (10, SetRoute(TeamA, false)),
        (10, DeleteChannel(Chat)),
        (300, Set(0, Stopped)),
        (400, Set(0, Healthy)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(1)), 1);
}
