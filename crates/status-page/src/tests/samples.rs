//! Sample pages.

use jiff::{SignedDuration, Timestamp};

use crate::State::{Degraded, NoData, Operational, Outage, PartialOutage};
use crate::{Component, Day, Incident, Maintenance, Page, Region, State, Text, Update, UpdateKind};

const DAY: i64 = 1440;

/// Returns the time `minutes` before the samples were read.
fn ago(minutes: i64) -> Timestamp {
    "2026-03-17T14:05:00Z".parse::<Timestamp>().unwrap() - SignedDuration::from_mins(minutes)
}

/// Returns the last 90 days of a component that has existed for `age` minutes.
fn days(age: i64, events: &[(i64, i64, State)]) -> Vec<Day> {
    let since_midnight = 14 * 60 + 5;
    let days = (0..90).rev().map(|days_ago| {
        let midnight = since_midnight + days_ago * DAY;
        let overlap = |start: i64, duration: i64| {
            let minutes = start.min(midnight) - (start - duration).max(midnight - DAY).max(0);
            SignedDuration::from_mins(minutes.max(0))
        };
        let time_in = |is_wanted: &dyn Fn(State) -> bool| -> SignedDuration {
            let own = events.iter().filter(|(.., state)| is_wanted(*state));
            own.map(|(start, duration, _)| overlap(*start, *duration))
                .sum()
        };
        Day {
            date: ago(midnight)
                .to_zoned_datetime(jiff::tz::TimeZone::UTC)
                .date(),
            operational: overlap(age, age) - time_in(&|state| state != Operational),
            maintenance: time_in(&|state| state == State::Maintenance),
            degraded: time_in(&|state| state == Degraded),
            partial_outage: time_in(&|state| state == PartialOutage),
            outage: time_in(&|state| state == Outage),
            lost: SignedDuration::ZERO,
        }
    });
    days.collect()
}

/// `events` holds the start in minutes ago, the duration in minutes and the state.
fn component(name: &str, age: i64, events: &[(i64, i64, State)]) -> Component {
    let region = |name| Region {
        name: Text::new(name),
        state: Operational,
    };
    Component {
        id: crate::slugs([name]).remove(0),
        name: Text::new(name),
        state: Operational,
        since: Some(ago(events
            .last()
            .map_or(age, |(start, duration, _)| start - duration))),
        regions: ["Asia Pacific", "Europe", "North America"]
            .map(region)
            .into(),
        days: days(age, events),
        description: None,
        group: None,
        is_login_only: false,
    }
}

fn incident(
    component: &str,
    start: i64,
    duration: Option<i64>,
    impact: State,
    note: &str,
) -> Incident {
    let update = |minutes, kind| Update {
        at: ago(start - minutes),
        kind,
    };
    let mut updates = vec![
        update(0, UpdateKind::Detected(impact)),
        update(2, UpdateKind::Acknowledged),
        update(6, UpdateKind::Note(Text::new(note))),
    ];
    updates.extend(duration.map(|minutes| update(minutes, UpdateKind::Resolved)));
    Incident {
        id: format!("{start:x}"),
        impact,
        components: vec![component.to_owned()],
        started: ago(start),
        resolved: duration.map(|minutes| ago(start - minutes)),
        updates,
        revised: None,
        unobserved: None,
    }
}

pub(super) fn healthy() -> Page {
    let search = [
        (61 * DAY, 23, Outage),
        (33 * DAY, 60, State::Maintenance),
        (12 * DAY, 41, PartialOutage),
    ];
    let tickets = [
        (74 * DAY, 35, Degraded),
        (47 * DAY, 18, PartialOutage),
        (21 * DAY, 9, Outage),
    ];
    Page {
        name: "main".to_owned(),
        title: Text::new("Example status"),
        url: Some("https://status.example.com/status/main".to_owned()),
        updated: ago(0),
        days: 90,
        components: vec![
            component("Documentation search", 200 * DAY, &search),
            component("Tickets", 200 * DAY, &tickets),
            component("Billing", 200 * DAY, &[(5 * DAY, 30, State::Maintenance)]),
            component("Code assistant", 52 * DAY, &[(27 * DAY, 75, Degraded)]),
        ],
        incidents: vec![
            incident(
                "documentation-search",
                12 * DAY,
                Some(41),
                PartialOutage,
                "Traffic from Europe is being rerouted.",
            ),
            incident(
                "tickets",
                21 * DAY,
                Some(9),
                Outage,
                "We are rolling back a release.",
            ),
            incident(
                "tickets",
                47 * DAY,
                Some(18),
                PartialOutage,
                "One load balancer is being replaced.",
            ),
            incident(
                "documentation-search",
                61 * DAY,
                Some(23),
                Outage,
                "The index is being restored.",
            ),
        ],
        maintenance: vec![Maintenance {
            components: vec!["tickets".to_owned(), "billing".to_owned()],
            from: ago(-4 * DAY - 715),
            until: ago(-4 * DAY - 775),
            planned_at: None,
            texts: Vec::new(),
        }],
        description: None,
        link: None,
        has_logo: false,
        cancelled: Vec::new(),
    }
}

pub(super) fn fault() -> Page {
    let mut page = healthy();
    let [search, tickets, ..] = &mut page.components[..] else {
        unreachable!()
    };
    search.state = Outage;
    search.days[89].outage = SignedDuration::from_mins(14);
    search
        .regions
        .iter_mut()
        .for_each(|region| region.state = Outage);
    (tickets.state, tickets.regions[1].state) = (PartialOutage, Outage);
    tickets.days[89].partial_outage = SignedDuration::from_mins(4);
    let note = "A release at 13:49 UTC caused the errors. We are rolling it back and expect recovery within 15 minutes.";
    page.incidents
        .insert(0, incident("documentation-search", 14, None, Outage, note));
    page
}

pub(super) fn empty() -> Page {
    let mut page = healthy();
    (page.incidents, page.maintenance, page.url) = (Vec::new(), Vec::new(), None);
    page.components.truncate(1);
    let only = &mut page.components[0];
    (only.state, only.since, only.regions) = (NoData, None, Vec::new());
    only.days = days(0, &[]);
    page
}

/// Returns a page with `text` in every field that holds text, and every section in use.
pub(super) fn with_text(text: &str) -> Page {
    let mut page = fault();
    page.title = Text::new(text);
    for component in &mut page.components {
        component.name = Text::new(text);
        component.regions[0].name = Text::new(text);
    }
    let incidents = (1..8).map(|day| incident("tickets", day * DAY, Some(9), Outage, text));
    page.incidents = incidents.collect();
    page.incidents
        .insert(0, incident("tickets", 14, None, Outage, text));
    let components = vec!["billing".to_owned()];
    page.maintenance.insert(
        0,
        Maintenance {
            components,
            from: ago(5),
            until: ago(-DAY),
            planned_at: None,
            texts: Vec::new(),
        },
    );
    page
}
