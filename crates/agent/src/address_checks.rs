//! Schedules checks of the addresses that probes do not use, and holds their results until each
//! monitor's next probe. This module performs no I/O.

mod families;
mod requests;
mod state;
mod target;
mod unused_family;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::Reason;

pub(crate) use families::Families;
use target::Target;

/// Maximum number of results that accompany one probe.
const MAX_RESULTS: usize = 16;
/// How long the checks of a paused target are postponed.
const PAUSE_DELAY: Duration = Duration::from_secs(15);

/// An origin and a hash of network settings. Monitors with the same key share their handshakes.
pub(crate) type Key = (Arc<str>, u64);

/// What a probe shows about the addresses of its target.
#[derive(Debug)]
pub(crate) struct Observation {
    pub(crate) started: Instant,
    pub(crate) interval: Duration,
    /// The allowed addresses that have a route. Empty if the lookup failed.
    pub(crate) usable: Vec<IpAddr>,
    /// Whether the name has several allowed addresses, with or without a route.
    pub(crate) has_several: bool,
    /// Whether the queries of both families were answered.
    pub(crate) is_answer_complete: bool,
    /// The addresses that were tried before the one that connected.
    pub(crate) skipped: Vec<IpAddr>,
    /// The duration of the TCP and TLS handshakes.
    pub(crate) handshake_time: Duration,
    pub(crate) ending: Ending,
}

/// How far a probe got, and at which address.
#[derive(Debug)]
pub(crate) enum Ending {
    /// Lists the addresses that were tried, if any.
    NotConnected(Vec<(IpAddr, Reason)>),
    HandshakeFailed(IpAddr, Reason),
    /// A request failed that a check can repeat.
    RequestFailed(IpAddr),
    /// The probe failed in a way that no check can repeat, such as in a tool call.
    OtherFailure(IpAddr),
    /// The server refused the client.
    Refused(IpAddr),
    Succeeded(IpAddr),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Handshake,
    /// A probe without tool calls.
    Request,
    /// A connection attempt of a probe that did not connect.
    PartOfProbe,
}

/// A check to run with the settings of `monitor`.
#[derive(Debug)]
pub(crate) struct Check {
    pub(crate) monitor: String,
    pub(crate) address: IpAddr,
    pub(crate) kind: Kind,
    pub(crate) handshake_timeout: Duration,
    started: Instant,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct CheckResult {
    pub(crate) address: IpAddr,
    pub(crate) kind: Kind,
    pub(crate) started: Instant,
    pub(crate) failure: Option<Reason>,
}

/// The state of all targets that have several addresses.
#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    targets: BTreeMap<Key, Box<Target>>,
    keys: BTreeMap<String, Key>,
    queue: BTreeSet<(Instant, Key)>,
    pub(crate) families: Families,
}

impl Scheduler {
    /// Records a probe, and returns the results to send with it. `key` is `None` if the monitor has
    /// no address checks.
    pub(crate) fn handle_probe(
        &mut self,
        monitor: &str,
        key: Option<Key>,
        probe: &Observation,
        now: Instant,
    ) -> Vec<CheckResult> {
        self.families.handle_probe(probe);
        let Some(key) = key else {
            return Vec::new();
        };
        if probe.has_several && !self.keys.contains_key(monitor) {
            let target = self.targets.entry(key.clone());
            target
                .or_insert_with(|| Box::new(Target::new(now)))
                .add(monitor, now);
            self.keys.insert(monitor.to_owned(), key);
        }
        let results = self.update(monitor, |target, families| {
            target.handle_probe(monitor, probe, families, now)
        });
        let mut results = results.unwrap_or_default();
        results.sort_by_key(|result| result.started);
        results.split_off(results.len().saturating_sub(MAX_RESULTS))
    }

    /// Starts a round, because the coordinator has requested a confirmation.
    pub(crate) fn handle_confirmation(&mut self, monitor: &str, now: Instant) {
        self.update(monitor, |target, _| target.request_round(now));
    }

    /// Records a finished check.
    pub(crate) fn handle_check(&mut self, check: &Check, failure: Option<Reason>, now: Instant) {
        self.families.record(check.address, failure, check.started);
        self.update(&check.monitor, |target, families| {
            target.handle_check(check, failure, families, now)
        });
    }

    /// Deletes the state of a monitor that was edited or removed.
    pub(crate) fn remove(&mut self, monitor: &str) {
        let is_last = self.update(monitor, |target, _| target.remove(monitor));
        if let Some(key) = self.keys.remove(monitor)
            && is_last == Some(true)
        {
            self.targets.remove(&key);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.queue.first().map(|(due, _)| *due)
    }

    /// Returns the checks of the next target that is due. `is_paused` receives a monitor's ID.
    pub(crate) fn poll_checks(
        &mut self,
        now: Instant,
        is_paused: impl Fn(&str) -> bool,
    ) -> Option<Vec<Check>> {
        if self.poll_timeout()? > now {
            return None;
        }
        let (_, key) = self.queue.pop_first()?;
        let target = self.targets.get_mut(&key)?;
        let checks = target.poll_checks(now, is_paused);
        target.queued_at = match checks {
            Some(_) => target.poll_timeout(),
            None => Some(now + PAUSE_DELAY),
        };
        self.queue.extend(target.queued_at.map(|due| (due, key)));
        Some(checks.unwrap_or_default())
    }

    /// Changes a monitor's target, and moves it to its new position in the queue.
    fn update<T>(
        &mut self,
        monitor: &str,
        change: impl FnOnce(&mut Target, &Families) -> T,
    ) -> Option<T> {
        let key = self.keys.get(monitor)?;
        let target = self.targets.get_mut(key)?;
        let result = change(target, &self.families);
        if let Some(due) = target.queued_at {
            self.queue.remove(&(due, key.clone()));
        }
        target.queued_at = target.poll_timeout();
        self.queue
            .extend(target.queued_at.map(|due| (due, key.clone())));
        Some(result)
    }
}

#[cfg(test)]
mod tests;
