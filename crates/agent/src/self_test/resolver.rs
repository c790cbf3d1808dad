//! Decides what the agent's DNS resolver means for the self-test.
//!
//! A slow resolver does not fail the self-test, unless it may be making probes fail.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use model::{Phase, Reason, Report};

use super::{Canary, RoundId, SelfTest};
use crate::canary::Lookup;

/// How long slow lookups fail the self-test after a failure that they could explain. It spans
/// several probes, so that the agent's vote does not come and go with each.
const STRICT_PERIOD: Duration = Duration::from_secs(300);

/// Returns whether a slow resolver could explain the failure of a probe.
pub(crate) fn may_be_resolver_fault(report: &Report) -> bool {
    match report.outcome.reason() {
        // The reason for an authorization server does not say which phase failed.
        Some(Reason::DnsTimeout | Reason::DnsServfail | Reason::AuthServerDown) => true,
        // The lookup may have left too little time for a later phase.
        Some(reason) if reason.is_timeout() => {
            let lookups = report
                .steps
                .iter()
                .filter_map(|step| step.phases_us.get(&Phase::Dns));
            lookups.sum::<u64>() > report.total_us / 2
        }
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
        let is_ok = self.strict_until.is_none_or(|until| until <= now);
        if let Some(round) = self.rounds.iter_mut().find(|round| round.id == id) {
            round.slow |= u64::from(is_ok) << bit;
            round.counted |= 1 << bit;
        }
        self.handle_answer(id, bit, is_ok, now);
    }

    /// Makes slow lookups fail the self-test. Call it before a failure that they could explain is queued.
    pub(crate) fn suspect_resolver(&mut self, now: Instant) {
        self.strict_until = Some(now + STRICT_PERIOD);
        self.discard_slow_answers(now);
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
            Some(Lookup::Skipped | Lookup::Failed(_)) | None => Vec::new(),
        }
    }

    /// Returns the median time of the latest lookups, or `None` if no name resolved.
    pub(crate) fn dns_time(&self) -> Option<Duration> {
        let times = self
            .canaries
            .iter()
            .filter_map(|canary| match canary.lookup {
                Lookup::Resolved(_, took) => Some(took),
                Lookup::Skipped | Lookup::Failed(_) => None,
            });
        let mut times = Vec::from_iter(times);
        times.sort_unstable();
        Some(times[times.len().checked_sub(1)? / 2])
    }

    /// Returns `true` if no canary's name resolves, including that of one which used to respond.
    pub(crate) fn is_dns_failing(&self) -> bool {
        let has_broken =
            |it: &Canary| matches!(it.lookup, Lookup::Failed(_)) && it.counts_until.is_some();
        self.canaries.iter().any(has_broken) && self.dns_time().is_none()
    }
}
