//! Decides what the agent's DNS resolver means for the self-test.
//!
//! A slow resolver does not fail the self-test, but one that resolves no canary does.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use model::{Reason, Report};

use super::{Canary, RoundId, SelfTest};
use crate::canary::Lookup;
use crate::lost_time::lookup_us;

/// Returns whether a slow resolver could explain the failure of a probe.
pub(crate) fn may_be_resolver_fault(report: &Report) -> bool {
    match report.outcome.reason() {
        // The reason for an authorization server does not say which phase failed.
        Some(Reason::DnsTimeout | Reason::DnsServfail | Reason::AuthServerDown) => true,
        // The lookup may have left too little time for a later phase.
        Some(reason) if reason.is_timeout() => lookup_us(report) > report.total_us / 2,
        Some(_) | None => false,
    }
}

impl SelfTest {
    /// Records the lookup of a canary's name, unless that of a later round has already finished.
    pub(crate) fn handle_lookup(&mut self, id: RoundId, bit: usize, lookup: Lookup, now: Instant) {
        if let Some(canary) = self.canaries.get_mut(bit)
            && canary.lookup_round <= id
        {
            canary.lookup = lookup;
            canary.lookup_round = id;
        }
        if self.is_dns_failing() {
            self.discard_slow_answers(now);
        }
    }

    /// Records that a canary responded although its lookup was slow.
    pub(crate) fn handle_slow_answer(&mut self, id: RoundId, bit: usize, now: Instant) {
        if let Some(round) = self.rounds.iter_mut().find(|round| round.id == id) {
            round.slow |= 1 << bit;
            round.counted |= 1 << bit;
        }
        self.handle_answer(id, bit, true, now);
    }

    /// Counts the canaries with a slow lookup as failed, and starts a round if there were any.
    fn discard_slow_answers(&mut self, now: Instant) {
        for round in self.rounds.iter_mut().filter(|round| round.slow != 0) {
            round.answered &= !std::mem::take(&mut round.slow);
            self.next_at = now;
        }
    }

    /// Returns the addresses from a canary's latest lookup. There are none if it failed.
    pub(crate) fn addresses(&self, bit: usize) -> Vec<IpAddr> {
        match self.canaries.get(bit).map(|canary| &canary.lookup) {
            Some(Lookup::Resolved(addresses, _)) => addresses.clone(),
            Some(Lookup::Skipped | Lookup::Failed(_) | Lookup::TimedOut) | None => Vec::new(),
        }
    }

    /// Returns the mask of the canaries whose names should resolve. A name that this network always
    /// blocks would make the resolver look slow.
    pub(crate) fn resolvable(&self, now: Instant) -> u64 {
        let mut mask = 0;
        for (bit, canary) in self.canaries.iter().enumerate() {
            let has_responded = canary.counts_until.is_some_and(|until| now < until);
            mask |=
                u64::from(has_responded || matches!(canary.lookup, Lookup::Resolved(..))) << bit;
        }
        mask
    }

    /// Returns the median time of the latest lookups, or `None` if no name resolved.
    pub(crate) fn dns_time(&self) -> Option<Duration> {
        let times = self
            .canaries
            .iter()
            .filter_map(|canary| match canary.lookup {
                Lookup::Resolved(_, took) => Some(took),
                Lookup::Skipped | Lookup::Failed(_) | Lookup::TimedOut => None,
            });
        let mut times = Vec::from_iter(times);
        times.sort_unstable();
        Some(times[times.len().checked_sub(1)? / 2])
    }

    /// Returns `true` if no canary's name resolves, including that of one which used to respond.
    pub(crate) fn is_dns_failing(&self) -> bool {
        let has_broken =
            |canary: &Canary| canary.lookup.has_failed() && canary.counts_until.is_some();
        self.canaries.iter().any(has_broken) && self.dns_time().is_none()
    }
}
