//! The address checks of one origin.
//!
//! A *round* checks addresses that the latest probe did not use. A *suspect* is an address that has
//! failed, and is retried on its own schedule.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use model::{Class, Reason};

use super::families::{Families, is_silence};
use super::state::{Address, Monitor};
use super::{Check, CheckResult, Ending, Kind, Observation};

const FIRST_ROUND_DELAY: Duration = Duration::from_secs(2);
const ROUND_INTERVAL: Duration = Duration::from_secs(120);
const CHECKS_PER_FAMILY: usize = 2;
/// The time between rounds that failures start. It doubles while they continue.
const MIN_EXTRA_GAP: Duration = Duration::from_secs(15);
const MAX_EXTRA_GAP: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
const REQUEST_INTERVAL: Duration = Duration::from_secs(60);
const MIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Checks stop if no probe has resolved the name for this long.
const MAX_ANSWER_AGE: Duration = Duration::from_secs(600);
pub(super) const MAX_SUSPECTS: usize = 4;
pub(super) const SUCCESSES_TO_CLEAR: u8 = 3;

#[derive(Debug)]
pub(super) struct Target {
    /// The target's position in the scheduler's queue.
    pub(super) queued_at: Option<Instant>,
    addresses: BTreeMap<IpAddr, Address>,
    monitors: BTreeMap<String, Monitor>,
    resolved_at: Instant,
    /// The address of the latest probe.
    in_use: Option<IpAddr>,
    /// A slowly falling maximum of the probes' handshake times.
    handshake_time: Duration,
    round_at: Instant,
    /// When the latest round that a failure requested started, or will start.
    extra_at: Option<Instant>,
    extra_gap: Duration,
    /// The earliest time for the next pair of requests.
    requests_at: Instant,
    /// The earliest time for the next request over an unused family.
    family_at: Instant,
}

impl Target {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            queued_at: None,
            addresses: BTreeMap::new(),
            monitors: BTreeMap::new(),
            resolved_at: now,
            in_use: None,
            handshake_time: Duration::ZERO,
            round_at: now + FIRST_ROUND_DELAY,
            extra_at: None,
            extra_gap: MIN_EXTRA_GAP,
            requests_at: now,
            family_at: now,
        }
    }

    pub(super) fn add(&mut self, id: &str, now: Instant) {
        self.monitors.insert(id.to_owned(), Monitor::new(now));
    }

    /// Removes a monitor. Returns `true` if it was the last one.
    pub(super) fn remove(&mut self, id: &str) -> bool {
        self.monitors.remove(id);
        self.monitors.is_empty()
    }

    /// Records a probe, and returns the results to send with it.
    pub(super) fn handle_probe(
        &mut self,
        id: &str,
        probe: &Observation,
        families: &Families,
        now: Instant,
    ) -> Vec<CheckResult> {
        self.handle_answer(probe, now);
        self.handshake_time = probe.handshake_time.max(self.handshake_time * 3 / 4);
        let started = probe.started;
        let attempt = |address, reason| CheckResult {
            address,
            kind: Kind::PartOfProbe,
            started,
            failure: Some(reason),
        };
        let mut results = Vec::new();
        self.in_use = match probe.ending {
            Ending::NotConnected(ref attempts) => {
                results.extend(attempts.iter().map(|(ip, reason)| attempt(*ip, *reason)));
                results.retain(|result| {
                    self.handle_failure(result, families, now) && probe.has_several
                });
                None
            }
            Ending::HandshakeFailed(ip, reason) => {
                self.handle_failure(&attempt(ip, reason), families, now);
                Some(ip)
            }
            Ending::RequestFailed(ip)
            | Ending::OtherFailure(ip)
            | Ending::Refused(ip)
            | Ending::Succeeded(ip) => {
                self.addresses.entry(ip).and_modify(Address::handle_reached);
                Some(ip)
            }
        };
        if !matches!(probe.ending, Ending::Succeeded(_) | Ending::Refused(_)) {
            self.request_round(now);
        }
        if let Some(monitor) = self.monitors.get_mut(id) {
            monitor.interval = probe.interval;
            monitor.unused_family.handle_probe(probe);
            if let Ending::RequestFailed(ip) = probe.ending {
                monitor.suspects.handle_failed_probe(ip);
            } else if let Ending::Succeeded(ip) = probe.ending {
                monitor.suspects.handle_success(ip);
            }
            results.extend(std::mem::take(&mut monitor.unsent));
        }
        // The server may have moved before a check ran, or the agent's network may have broken.
        results.retain(|result| {
            let ip = result.address;
            let since = self
                .addresses
                .get(&ip)
                .and_then(|address| address.failing_since);
            let is_own_fault = is_silence(result.failure)
                && families.reached_at(ip, now) < since
                && self.other_hosts_fail(ip, families, now);
            self.addresses.contains_key(&ip) && !is_own_fault
        });
        results
    }

    /// Returns whether another host has been silent since the family of `ip` last worked.
    fn other_hosts_fail(&self, ip: IpAddr, families: &Families, now: Instant) -> bool {
        families
            .silent(ip, now)
            .any(|other| !self.addresses.contains_key(other))
    }

    fn handle_answer(&mut self, probe: &Observation, now: Instant) {
        if probe.usable.is_empty() {
            return;
        }
        self.resolved_at = now;
        self.addresses.retain(|ip, address| {
            // A probe does not wait for a late answer about the other family.
            let is_answered = probe.is_answer_complete
                || probe
                    .usable
                    .iter()
                    .any(|other| other.is_ipv6() == ip.is_ipv6());
            let is_recent = address
                .resolved_at
                .is_some_and(|at| now < at + ROUND_INTERVAL);
            probe.usable.contains(ip) || (!is_answered && is_recent)
        });
        for ip in &probe.usable {
            let address = self.addresses.entry(*ip).or_default();
            address.resolved_at = Some(now);
            let is_fresh = address
                .checked_at
                .is_some_and(|at| now < at + MIN_EXTRA_GAP);
            if probe.skipped.contains(ip) && address.failing_since.is_none() && !is_fresh {
                address.due_at = Some(now);
            }
        }
    }

    /// Records a failed connection. Returns `false` if the agent's own network may be the cause.
    fn handle_failure(&mut self, result: &CheckResult, families: &Families, now: Instant) -> bool {
        let suspects = self
            .addresses
            .values()
            .filter(|address| address.successes_needed > 0)
            .count();
        let others_fail = self.other_hosts_fail(result.address, families, now);
        let Some(address) = self.addresses.get_mut(&result.address) else {
            return false;
        };
        let is_first = address.failing_since.is_none();
        let since = *address.failing_since.get_or_insert(result.started);
        let reached_at = families.reached_at(result.address, now);
        let is_credible = !is_silence(result.failure)
            || reached_at >= Some(since)
            || (address.was_reached && !others_fail);
        // If the family worked recently, it may prove to work again before the retry.
        if !is_credible && reached_at.is_none() {
            address.successes_needed = 0;
            address.due_at = None;
            return false;
        }
        if address.successes_needed > 0 || suspects < MAX_SUSPECTS {
            address.successes_needed = SUCCESSES_TO_CLEAR;
            address
                .due_at
                .get_or_insert(result.started + RETRY_INTERVAL);
        }
        if is_first {
            self.request_round(now);
        }
        is_credible
    }

    pub(super) fn handle_check(
        &mut self,
        check: &Check,
        failure: Option<Reason>,
        families: &Families,
        now: Instant,
    ) {
        let result = CheckResult {
            address: check.address,
            kind: check.kind,
            started: check.started,
            failure,
        };
        let is_request = check.kind == Kind::Request;
        let is_reported = match failure.map(Reason::class) {
            Some(Class::Ours) => return,
            Some(Class::Refused | Class::Tool | Class::Contract) => false,
            Some(Class::Network) if !is_request || is_silence(failure) => {
                self.handle_failure(&result, families, now)
            }
            Some(Class::Network | Class::Http | Class::Protocol) => true,
            None => {
                if let Some(address) = self.addresses.get_mut(&check.address) {
                    address.handle_reached();
                    if !is_request {
                        address.count_success();
                    }
                }
                true
            }
        };
        for (id, monitor) in &mut self.monitors {
            let is_recipient = if is_request {
                *id == check.monitor
            } else {
                // A handshake does not show that requests work again.
                failure.is_some() || !monitor.suspects.contains(check.address)
            };
            if is_recipient {
                monitor.handle_result(result, is_reported);
            }
        }
    }

    /// Starts a round as soon as the limit on such rounds allows.
    pub(super) fn request_round(&mut self, now: Instant) {
        let at = match self.extra_at {
            Some(last) if last >= now => return,
            Some(last) if now < last + ROUND_INTERVAL => {
                let at = now.max(last + self.extra_gap);
                self.extra_gap = (self.extra_gap * 2).min(MAX_EXTRA_GAP);
                at
            }
            Some(_) | None => {
                self.extra_gap = MIN_EXTRA_GAP;
                now
            }
        };
        self.extra_at = Some(at);
        self.round_at = self.round_at.min(at);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        if self.addresses.len() < 2 || self.monitors.is_empty() {
            return None;
        }
        let retries = self.addresses.values().filter_map(|address| address.due_at);
        let failing = self
            .monitors
            .values()
            .filter(|monitor| !monitor.suspects.is_empty());
        let requests = failing.map(|monitor| monitor.requests_at.max(self.requests_at));
        let monitors = self.monitors.values();
        let routine = monitors.filter_map(|monitor| monitor.unused_family.poll_timeout());
        let requests = requests.chain(routine.map(|due| due.max(self.family_at)));
        let due = retries.chain(requests).fold(self.round_at, Instant::min);
        (due < self.resolved_at + MAX_ANSWER_AGE).then_some(due)
    }

    /// Returns the checks that are due, or `None` if all monitors are paused.
    pub(super) fn poll_checks(
        &mut self,
        now: Instant,
        is_paused: impl Fn(&str) -> bool,
    ) -> Option<Vec<Check>> {
        let id = self.monitors.keys().find(|id| !is_paused(id))?.clone();
        let handshake_timeout = (self.handshake_time * 3).clamp(MIN_TIMEOUT, RETRY_INTERVAL);
        let check = |monitor: &str, address, kind| Check {
            monitor: monitor.to_owned(),
            address,
            kind,
            handshake_timeout,
            started: now,
        };
        let mut checks = Vec::new();
        if let Some((id, pair)) = self.poll_requests(now) {
            checks.extend(pair.into_iter().map(|ip| check(&id, ip, Kind::Request)));
        }
        if let Some((id, ip)) = self.poll_unused_family(now)
            && !is_paused(&id)
        {
            checks.push(check(&id, ip, Kind::Request));
        }
        if self.round_at <= now {
            self.start_round(&checks, now);
        }
        for (ip, address) in &mut self.addresses {
            if address.due_at.is_some_and(|due| due <= now) {
                address.checked_at = Some(now);
                address.due_at = (address.successes_needed > 0).then_some(now + RETRY_INTERVAL);
                checks.push(check(&id, *ip, Kind::Handshake));
            }
        }
        Some(checks)
    }

    /// Returns the failing monitor that has waited longest, and the addresses for its requests.
    fn poll_requests(&mut self, now: Instant) -> Option<(String, Vec<IpAddr>)> {
        for monitor in self.monitors.values_mut() {
            monitor
                .suspects
                .retain(|ip| self.addresses.contains_key(ip));
        }
        let failing = self
            .monitors
            .iter_mut()
            .filter(|(_, monitor)| !monitor.suspects.is_empty());
        let (id, monitor) = failing.min_by_key(|(_, monitor)| monitor.requests_at)?;
        if now < self.requests_at.max(monitor.requests_at) {
            return None;
        }
        self.requests_at = now + REQUEST_INTERVAL;
        monitor.requests_at = now + monitor.suspects.pair_interval(monitor.interval);
        let reachable = self
            .addresses
            .iter()
            .filter(|(_, address)| address.failing_since.is_none());
        let reachable = reachable.map(|(ip, _)| *ip).collect();
        Some((id.clone(), monitor.suspects.next_pair(reachable)))
    }

    /// Returns the monitor that has waited longest for its routine request, and the address.
    fn poll_unused_family(&mut self, now: Instant) -> Option<(String, IpAddr)> {
        let monitors = self.monitors.iter_mut();
        let (due, id, monitor) = monitors
            .filter_map(|(id, monitor)| Some((monitor.unused_family.poll_timeout()?, id, monitor)))
            .min_by_key(|(due, ..)| *due)?;
        if now < due.max(self.family_at) {
            return None;
        }

        self.family_at = now + REQUEST_INTERVAL;
        let address = monitor.unused_family.take_turn(&self.addresses, now)?;
        monitor.suspects.is_empty().then(|| (id.clone(), address))
    }

    /// Makes the unused addresses due that have waited longest.
    fn start_round(&mut self, requests: &[Check], now: Instant) {
        self.round_at = now + ROUND_INTERVAL;
        let is_covered = |ip: IpAddr| {
            let is_requested = |(id, monitor): (&String, &Monitor)| {
                monitor.suspects.contains(ip)
                    || requests
                        .iter()
                        .any(|check| check.address == ip && check.monitor == *id)
            };
            self.in_use == Some(ip) || self.monitors.iter().all(is_requested)
        };
        for is_ipv6 in [false, true] {
            let unused = self.addresses.iter_mut().filter(|(ip, address)| {
                ip.is_ipv6() == is_ipv6 && address.due_at.is_none() && !is_covered(**ip)
            });
            let mut unused = Vec::from_iter(unused);
            unused.sort_by_key(|(_, address)| address.checked_at);
            for (_, address) in unused.into_iter().take(CHECKS_PER_FAMILY) {
                address.due_at = Some(now);
            }
        }
    }
}
