//! Combines the logs of a component's monitors, and the gaps, into one history.

use std::collections::BTreeMap;
use std::ops::Range;

use verdict::Ms;

use super::log::{self, Service};
use super::{Gaps, Log, time};
use crate::Change;

/// What happens to a monitor at one moment.
#[derive(Debug, Clone, Copy)]
enum Event {
    Entry(Service),
    /// A gap begins (1) or ends (-1).
    Gap(i32),
    /// An outage that was found in late probes begins (1) or ends (-1).
    Late(i32),
}

/// Returns a monitor's states, oldest first. No verdict holds during a gap.
pub(super) fn timeline(log: &Log, left_at: Option<Ms>, gaps: &Gaps, now: Ms) -> Vec<(Ms, Service)> {
    let entries = log.entries(left_at);
    let mut events: Vec<_> = entries
        .map(|it| (it.from, Event::Entry(it.service)))
        .collect();
    let mut add = |period: Range<Ms>, event: fn(i32) -> Event| {
        events.extend([(period.start, event(1)), (period.end, event(-1))]);
    };
    let stale = log.stale_since.map(|since| since..now.max(since));
    for gap in gaps.all(now).chain(log.gaps.all(now)).chain(stale) {
        add(gap, Event::Gap);
    }
    for (_, outage) in log.late() {
        add(outage.clone(), Event::Late);
    }
    events.sort_by_key(|(at, _)| *at);
    let (mut declared, mut gaps, mut late) = (Service::Unmonitored, 0, 0);
    let states = events.into_iter().map(|(at, event)| {
        match event {
            Event::Entry(service) => declared = service,
            Event::Gap(step) => gaps += step,
            Event::Late(step) => late += step,
        }
        let service = match declared {
            Service::Unmonitored | Service::Maintenance => declared,
            Service::Up
            | Service::Degraded
            | Service::Unseen
            | Service::Partial
            | Service::Down => match (late, gaps) {
                (1.., _) => Service::Down,
                (_, 1..) => Service::Unseen,
                _ => declared,
            },
        };
        (at, service)
    });
    states.collect()
}

/// Returns the worst state of the monitors at every moment, oldest first. Each log comes with the
/// time at which its monitor left the component.
pub(super) fn changes<'a>(
    logs: impl Iterator<Item = (&'a Log, Option<Ms>)>,
    gaps: &Gaps,
    now: Ms,
) -> Vec<Change> {
    let mut steps = Vec::new();
    for (log, left_at) in logs {
        let mut previous = Service::Unmonitored;
        for (at, service) in timeline(log, left_at, gaps, now) {
            steps.push((at, std::mem::replace(&mut previous, service), service));
        }
    }
    steps.sort_by_key(|(at, ..)| *at);
    // The number of monitors in each state.
    let mut counts = BTreeMap::<Service, i32>::new();
    let changes = steps.into_iter().map(|(at, previous, service)| {
        *counts.entry(previous).or_default() -= 1;
        *counts.entry(service).or_default() += 1;
        let worst = counts.iter().rev().find(|(_, count)| **count > 0);
        let worst = worst.map_or(Service::Unmonitored, |(service, _)| *service);
        Change {
            at: time(at),
            state: log::state(worst),
        }
    });
    changes.collect()
}
