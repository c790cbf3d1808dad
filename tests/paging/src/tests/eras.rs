//! A server whose legacy era fails while its modern era works.

use super::{chat, fleets, play};
use crate::Destination::PagerDuty;
use crate::Step::{Deploy, Restart, Set};
use crate::Target::{Healthy, LegacyBroken, LegacyFailing};
use crate::{Setup, Step};

const DOWN: Step = Set(0, LegacyFailing(100));

#[test]
fn an_era_that_is_down_pages_once_within_4_minutes_and_is_published() {
    let steps = [(300, DOWN), (600, Set(0, Healthy))];
    for setup in fleets() {
        let report = play(setup, &steps);
        let alerts = (report.pages(PagerDuty(0)), report.resolutions(PagerDuty(0)));
        assert_eq!(alerts, (1, 1), "{setup:?}");
        assert_eq!(report.pages(PagerDuty(1)), 0);
        assert_eq!(report.public_incidents, 1);

        let messages = chat(setup, &steps);
        let title = "is down for legacy clients, such as the TypeScript SDK";
        let page = messages.iter().find(|(_, text)| text.contains(title));
        let is_on_time = |(second, _): &(u64, String)| (345..=540).contains(second);
        assert!(page.is_some_and(is_on_time), "{setup:?} {messages:?}");
    }
}

#[test]
fn restarts_neither_prevent_nor_repeat_the_page() {
    let steps = [
        (300, Restart(20)),
        (10, DOWN),
        (400, Restart(20)),
        (400, Set(0, Healthy)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(0)), 1);
}

#[test]
fn an_era_that_never_worked_pages_nobody() {
    let steps = [
        (0, Set(1, LegacyBroken)),
        (300, Set(1, LegacyFailing(100))),
        (600, Set(1, Healthy)),
    ];
    assert_eq!(play(Setup::PLAIN, &steps).pages(PagerDuty(1)), 0);
}

#[test]
fn a_rolling_deploy_with_a_few_errors_pages_nobody() {
    let mut steps = vec![(300, Deploy(0))];
    for _replica in 0..3 {
        steps.extend([(40, Set(0, LegacyFailing(50))), (20, Set(0, Healthy))]);
    }
    for setup in fleets() {
        assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 0, "{setup:?}");
    }
}

#[test]
fn a_bad_replica_and_hours_of_rare_errors_page_nobody() {
    let setup = Setup {
        agents: 2,
        interval: 60,
        ..Setup::PLAIN
    };
    for (percent, seconds) in [(33, 3600), (2, 43_200)] {
        let steps = [
            (300, Set(0, LegacyFailing(percent))),
            (seconds, Set(0, Healthy)),
        ];
        assert_eq!(play(setup, &steps).pages(PagerDuty(0)), 0, "{percent}%");
    }
}
