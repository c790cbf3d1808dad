//! Corrects a log where a refusal means more than that the monitor cannot see its target.

use verdict::{AccessHistory, Ms};

use crate::Service;
use crate::log::Entry;

/// Returns `entries` with each lockout as an outage, and the usual challenge as a success. The return of
/// another usual refusal ends an outage, without claiming that the service works.
pub(crate) fn overlay(entries: Vec<Entry>, access: &AccessHistory) -> Vec<Entry> {
    let edges = access
        .lockouts
        .iter()
        .chain(&access.challenges)
        .flat_map(|it| [it.start, it.end]);
    let edges = edges.chain(access.returns.iter().copied());
    let mut edges = edges.filter(|at| *at < Ms::MAX).peekable();
    if edges.peek().is_none() {
        return entries;
    }
    let declared = entries.iter().map(|it| (it.at, it.from, Some(*it)));
    let mut events: Vec<_> = declared.chain(edges.map(|at| (at, at, None))).collect();
    events.sort_by_key(|(at, ..)| *at);
    let (mut declared, mut result) = (Service::Unmonitored, Vec::<Entry>::new());
    for (at, from, change) in events {
        declared = change.map_or(declared, |it| it.service);
        let is_watched = !matches!(declared, Service::Unmonitored | Service::Maintenance);
        let service = if is_watched && access.is_locked_out(at) {
            Service::Down
        } else if declared == Service::Unseen && access.is_challenged(at) {
            Service::Up
        } else if declared == Service::Unseen && access.returns.contains(&at) {
            Service::Unmonitored
        } else {
            declared
        };
        // A lockout begins with its own first probe, and not with the missing data before it.
        let locked_out_since = access.locked_out_since(at);
        let from = locked_out_since.map_or(from, |since| since.max(from));
        result.pop_if(|last| {
            last.service == Service::Unseen && service != Service::Unseen && from <= last.from
        });

        let last = result.last();
        if last.is_none_or(|it| it.service != service) {
            let from = last.map_or(from, |it| it.from.max(from));
            let began = locked_out_since.or(change.and_then(|it| it.began));
            result.push(Entry {
                at,
                from,
                service,
                began,
            });
        }
    }
    result
}
