//! Measures the agent's own health: whether it reaches its canaries and peers, and how late its
//! probes start.
//!
//! Heartbeats report these signals, and so does the *attestation* that follows each failed probe.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use dial::{AddressLog, Dialer, Fallback};
use futures_util::FutureExt as _;
use rpc::v1;
use tokio::task::JoinSet;

use crate::address_checks::Families;
use crate::canary::{self, Lookup, Reached, Unreached};
use crate::clock::{Clock, now, wall_ms};
use crate::disk::Disk;
use crate::lag::Lag;
use crate::other_monitors::OtherMonitors;
use crate::peers::Peers;
use crate::record;
use crate::resolver_timer::ResolverTimer;
use crate::self_test::{Failure, Masks, RoundId, SelfTest};
use crate::stalls::Stalls;

/// The first self-test round starts at a random time within this period after startup.
const FIRST_ROUND_JITTER: Duration = Duration::from_secs(1);
/// Unreachable canaries are logged in this round. A canary that has never responded does not count
/// in the self-test, so nothing else would report it.
const FIRST_ROUND: RoundId = 1;

/// The result of one part of a canary's check.
pub(crate) struct CanaryResult {
    round: RoundId,
    /// The canary's index in the settings, which is also its bit in the masks.
    bit: usize,
    part: Part,
}

enum Part {
    /// A connection to one address, which is no part of the self-test.
    Family(IpAddr, Option<model::Reason>, Instant),
    /// The result, and when the lookup started.
    Lookup(Lookup, Instant),
    /// The result, the addresses that were tried, and when the check started.
    Connection(Result<Reached, Unreached>, AddressLog, Instant),
}

pub(crate) struct Health {
    pub(crate) self_test: SelfTest,
    pub(crate) peers: Peers,
    pub(crate) lag: Lag,
    pub(crate) stalls: Stalls,
    pub(crate) resolver: ResolverTimer,
    canaries: Vec<String>,
    dialer: Dialer,
    canary_checks: JoinSet<CanaryResult>,
}

impl Health {
    /// Schedules the first round. `ages` holds how long ago each canary last responded, if known.
    pub(crate) fn new(
        canaries: &[String],
        ages: &BTreeMap<String, Duration>,
        peers: Peers,
        dialer: Dialer,
        boot: Instant,
    ) -> Self {
        // Add jitter so that agents that start together do not all check the canaries at once.
        let first_at = boot + FIRST_ROUND_JITTER.mul_f64(fastrand::f64());
        Self {
            self_test: SelfTest::new(canaries, ages, first_at, boot),
            peers,
            lag: Lag::new(boot),
            stalls: Stalls::default(),
            resolver: ResolverTimer::new(dialer.clone(), canaries),
            canaries: canaries.to_vec(),
            dialer,
            canary_checks: JoinSet::new(),
        }
    }

    /// Returns `true` while a canary's check or lookup runs.
    pub(crate) fn is_checking(&self) -> bool {
        !self.canary_checks.is_empty()
    }

    /// Starts the self-test for a failed probe.
    pub(crate) fn attest_failure(&mut self, failure: Failure, at: Instant) {
        if self.self_test.has_canaries() || !self.peers.has_usable(at) {
            self.self_test.handle_failure(failure, at);
        } else {
            // A canary round would also ping the peers. Without canaries, ping them here.
            self.peers.request_pings();
            self.self_test.wait_for_peers(failure, at);
        }
    }

    /// Ends the rounds that have timed out, and starts those that are due.
    pub(crate) fn handle_timeout(&mut self, families: &mut Families, at: Instant) {
        let has_stalled_since = |began| self.stalls.fill_most_since(began, at);
        self.self_test.handle_stalls(has_stalled_since, at);
        self.self_test.handle_timeout(at);
        while let Some(round) = self.self_test.poll_round(at) {
            self.peers.request_pings();
            self.check_canaries(round, families);
        }
    }

    /// Returns the lane and the attestation of a failure whose self-test has finished.
    pub(crate) fn poll_attestation(
        &mut self,
        other_monitors: &OtherMonitors,
        at: Instant,
    ) -> Option<(u16, v1::Record)> {
        let (failure, canaries) = self.self_test.poll_attested()?;
        let other_monitors = other_monitors.count(&failure.monitor, failure.began);
        let lane = failure.lane;
        let peers = self.peers.reached(failure.began, at);
        let lag = self.lag.worst(at);
        let record = record::attestation(failure, canaries, peers, other_monitors, lag);
        Some((lane, record))
    }

    /// Stores which canaries have responded, so that they count after a restart.
    pub(crate) fn store_canaries(&mut self, disk: Option<&Disk>) {
        while let Some(name) = self.self_test.poll_canary_to_store() {
            if let Some(disk) = disk {
                disk.canary(&name, Some(wall_ms()));
            }
        }
    }

    /// Returns `true`, and logs the change, if the self-test has started or stopped failing.
    pub(crate) fn poll_change(&mut self) -> bool {
        let Some(masks) = self.self_test.poll_change() else {
            return false;
        };
        let asked = masks.asked.count_ones();
        let answered = masks.answered.count_ones();
        if masks.is_bad() {
            tracing::warn!(
                asked,
                answered,
                "most canaries are unreachable; this agent's results may be excluded from \
                     verdicts; check its network connection"
            );
        } else {
            tracing::info!(asked, answered, "canaries are reachable again");
        }
        true
    }

    /// Returns a heartbeat in which only the health signals are set.
    pub(crate) fn heartbeat(&mut self, clock: &Clock, at: Instant) -> v1::Heartbeat {
        let since_boot = |at: Instant| record::micros(clock.since_boot(at));
        let (tested_at, canaries) = match self.self_test.last() {
            Some((began, canaries)) => (since_boot(began), canaries),
            // Without canaries, report an empty round as of now. With canaries, report nothing
            // until the first round has finished.
            None if !self.self_test.has_canaries() => (since_boot(at), Masks::default()),
            None => (0, Masks::default()),
        };
        let peers = self.peers.recently_reached(at);
        v1::Heartbeat {
            canaries_asked: canaries.asked,
            canaries_ok: canaries.answered,
            tested_at_us: tested_at,
            peers_asked: peers.asked,
            peers_ok: peers.answered,
            peers: self.peers.path_stats(),
            scheduler_lag_us: record::micros(self.lag.worst(at)),
            is_stalling: self.stalls.are_frequent(at),
            dns_failing: self.self_test.is_dns_failing(),
            dns_us: self.self_test.dns_time().map(record::micros),
            ..Default::default()
        }
    }

    /// Checks all canaries concurrently, so a round takes as long as the slowest one.
    fn check_canaries(&mut self, round: RoundId, families: &mut Families) {
        self.check_silent_families(round, families);
        for (bit, name) in self.canaries.iter().enumerate() {
            let known = self.self_test.addresses(bit);
            let mut dialer = self.dialer.clone();
            let fallback = Fallback::watch(&mut dialer);
            let started = now();
            let connection = move |reached| Part::Connection(reached, fallback.log(), started);
            let (check, lookup) = canary::check(dialer, name.clone(), known);
            let result = move |part| CanaryResult { round, bit, part };
            let lookup = lookup.map(move |lookup| Part::Lookup(lookup, started));
            self.canary_checks.spawn(lookup.map(result));
            self.canary_checks.spawn(check.map(connection).map(result));
        }
    }

    /// Tries one canary over each address family in which a target does not respond. A canary's own check
    /// may use the other family, so several targets that lose IPv4 together would look like the agent's fault.
    fn check_silent_families(&mut self, round: RoundId, families: &mut Families) {
        let canaries = &self.canaries;
        let known = (0..canaries.len()).flat_map(|bit| {
            self.self_test
                .addresses(bit)
                .into_iter()
                .map(move |address| (bit, address))
        });
        let started = now();
        for (bit, address) in families.select_references(known.collect(), started) {
            let check = canary::try_address(self.dialer.clone(), canaries[bit].clone(), address);
            self.canary_checks
                .spawn(check.map(move |failure| CanaryResult {
                    round,
                    bit,
                    part: Part::Family(address, failure, started),
                }));
        }
    }

    /// Waits for a canary's result. Returns `None` if no check is running.
    pub(crate) async fn join_next(&mut self) -> Option<CanaryResult> {
        loop {
            match self.canary_checks.join_next().await? {
                Ok(result) => return Some(result),
                // The task panicked. The round times out without this canary.
                Err(error) => tracing::error!(%error, "canary check task failed"),
            }
        }
    }

    /// Records a canary's result. Returns `true` if a connection's result completed the first round.
    pub(crate) fn handle_canary_result(
        &mut self,
        result: CanaryResult,
        families: &mut Families,
        at: Instant,
    ) -> bool {
        let CanaryResult { round, bit, part } = result;
        match part {
            // A stall can cause a timeout, which then shows nothing about the resolver.
            Part::Lookup(Lookup::TimedOut, started) if self.stalls.fill_most_since(started, at) => {
            }
            Part::Lookup(lookup, _) => self.self_test.handle_lookup(round, bit, lookup, at),
            Part::Family(address, failure, started) => families.record(address, failure, started),
            Part::Connection(result, log, started) => {
                for (address, reason) in &log.failed {
                    families.record(*address, Some(*reason), started);
                }
                if result.is_ok()
                    && let Some(address) = log.connected
                {
                    families.record(address, None, started);
                }
                let was_untested = self.self_test.last().is_none();
                if result == Err(Unreached::TimedOut) && self.stalls.fill_most_since(started, at) {
                    self.self_test.handle_stalled(round, bit, at);
                } else {
                    self.handle_connection(round, bit, result, at);
                }
                return was_untested && self.self_test.last().is_some();
            }
        }
        false
    }

    fn handle_connection(
        &mut self,
        round: RoundId,
        bit: usize,
        result: Result<Reached, Unreached>,
        at: Instant,
    ) {
        if let Err(problem) = &result {
            let canary = self.canaries.get(bit);
            if round == FIRST_ROUND {
                tracing::warn!(
                    canary,
                    problem = problem.to_string(),
                    "cannot reach a canary, so it cannot confirm that this agent's network \
                     works; allow connections to it, or set --canaries to reachable hosts"
                );
            } else {
                tracing::debug!(canary, %problem, "canary check failed");
            }
        }
        if result == Ok(Reached::DespiteSlowLookup) {
            self.self_test.handle_slow_answer(round, bit, at);
        } else {
            self.self_test.handle_answer(round, bit, result.is_ok(), at);
        }
    }
}
