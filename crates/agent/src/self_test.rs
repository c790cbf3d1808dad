//! The agent's self-test, which checks whether its own network works.
//!
//! The canaries are checked together in rounds. A failure is attested by a round that started after
//! the failed probe did, because earlier results say nothing about that moment. A canary counts
//! only if it has responded to this agent within the last day, so a canary that is always blocked
//! on this network does not cost the agent its vote.
//!
//! This module does no I/O. The caller passes in the time and performs the checks.

mod resolver;
mod round;
mod stalled;

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use crate::canary::{Lookup, TIMEOUT};
pub(crate) use resolver::may_be_resolver_fault;
use round::Round;
pub(crate) use round::{Masks, RoundId};

/// Minimum time between the starts of two rounds, however many failures need one. Together with the
/// canary timeout, this means a failure is attested within 2.5 s.
const MIN_ROUND_GAP: Duration = Duration::from_millis(500);
/// Interval between rounds while the self-test is healthy.
const HEALTHY_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between rounds until two consecutive rounds have passed, and while the agent is offline.
const UNHEALTHY_INTERVAL: Duration = Duration::from_secs(15);
/// A round that ended longer ago than this cannot attest a new failure.
const MAX_ROUND_AGE: Duration = Duration::from_secs(5);
/// A round ends after this long even if a check never reports back.
const ROUND_TIMEOUT: Duration = TIMEOUT.saturating_add(Duration::from_millis(200));
/// A canary counts for this long after its last response.
const EVIDENCE_TTL: Duration = Duration::from_secs(24 * 3600);
/// How often a canary's last response time is written to disk.
const STORE_INTERVAL: Duration = Duration::from_secs(600);
/// How long a failure waits for peer pings if there are no canaries. A ping may be delayed by up to
/// 500 ms after the previous one, and a round trip around the world takes a third of a second.
const PEER_WAIT: Duration = Duration::from_millis(900);
/// Maximum number of failures waiting for a round. This is more than one per monitor that an agent
/// can have.
const MAX_WAITING: usize = 32_768;

/// A failed probe whose outcome record has been spooled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) monitor: String,
    pub(crate) lane: u16,
    pub(crate) seq: u64,
    /// When the probe started.
    pub(crate) began: Instant,
    /// Whether a slow resolver could explain the failure.
    pub(crate) may_be_resolver_fault: bool,
}

#[derive(Debug)]
struct Canary {
    name: String,
    counts_until: Option<Instant>,
    stored_at: Option<Instant>,
    /// The latest finished lookup, and its round.
    lookup: Lookup,
    lookup_round: RoundId,
}

/// The state of the self-test.
#[derive(Debug)]
pub(crate) struct SelfTest {
    canaries: Vec<Canary>,
    rounds: VecDeque<Round>,
    last_round_id: RoundId,
    /// When the next periodic round is due.
    next_at: Instant,
    /// Failures that wait for a round, each with the time after which that round must start.
    waiting: Vec<(Instant, Failure)>,
    /// Failures that only peers can attest, each with the end of its wait.
    waiting_for_peers: VecDeque<(Instant, Failure)>,
    /// The latest time ever entered in `waiting`. A round must start after it.
    round_needed_after: Option<Instant>,
    ready: VecDeque<(Failure, Masks)>,
    to_store: VecDeque<String>,
    good_in_a_row: u32,
    is_bad: bool,
    has_changed: bool,
    /// Whether the report stream is not open.
    is_offline: bool,
    /// The start and the result of the latest finished round that no stall left empty.
    last_informative: Option<(Instant, Masks)>,
}

impl SelfTest {
    /// Creates a self-test for the canaries `names`. `ages` gives the time since each one last
    /// responded to a previous run of the agent.
    pub(crate) fn new(
        names: &[String],
        ages: &BTreeMap<String, Duration>,
        first_at: Instant,
        now: Instant,
    ) -> Self {
        let canaries = names.iter().map(|name| {
            let remaining = ages
                .get(name)
                .and_then(|age| EVIDENCE_TTL.checked_sub(*age));
            Canary {
                name: name.clone(),
                counts_until: remaining.map(|remaining| now + remaining),
                stored_at: None,
                lookup: Lookup::Skipped,
                lookup_round: 0,
            }
        });
        Self {
            canaries: canaries.collect(),
            rounds: VecDeque::new(),
            last_round_id: 0,
            next_at: first_at,
            waiting: Vec::new(),
            waiting_for_peers: VecDeque::new(),
            round_needed_after: None,
            ready: VecDeque::new(),
            to_store: VecDeque::new(),
            good_in_a_row: 0,
            is_bad: false,
            has_changed: false,
            is_offline: false,
            last_informative: None,
        }
    }

    /// Queues a failure for attestation. Without canaries it is ready immediately.
    pub(crate) fn handle_failure(&mut self, failure: Failure, now: Instant) {
        if self.canaries.is_empty() {
            self.ready.push_back((failure, Masks::default()));
            return;
        }
        let is_fresh = |ended: Instant| now.saturating_duration_since(ended) <= MAX_ROUND_AGE;
        let mut later = self.rounds.iter().filter(|r| r.began > failure.began);
        let usable = later
            .clone()
            .rfind(|round| round.ended.is_some_and(is_fresh));
        if let Some(round) = usable {
            let masks = round.masks_for(&failure);
            self.ready.push_back((failure, masks));
            return;
        }
        let after = if later.any(|round| round.ended.is_none()) {
            failure.began
        } else {
            let newest = self.rounds.back().map(|round| round.began);
            newest.map_or(failure.began, |newest| newest.max(failure.began))
        };
        if self.waiting.len() >= MAX_WAITING {
            // The coordinator treats a missing attestation as a failed one. That is appropriate,
            // because this many failures point to the agent itself.
            tracing::warn!(
                monitor = %failure.monitor,
                "too many failures are waiting for the self-test; skipping this one"
            );
            return;
        }
        self.round_needed_after = self.round_needed_after.max(Some(after));
        self.waiting.push((after, failure));
    }

    /// Queues a failure until the peers have had time to answer. Used if there are no canaries.
    pub(crate) fn wait_for_peers(&mut self, failure: Failure, now: Instant) {
        if self.waiting_for_peers.len() >= MAX_WAITING {
            self.ready.push_back((failure, Masks::default()));
        } else {
            self.waiting_for_peers.push_back((now + PEER_WAIT, failure));
        }
    }

    /// Records whether the report stream is closed. Rounds are then frequent, so that the backlog
    /// shows whether the agent had also lost its canaries.
    pub(crate) fn set_offline(&mut self, is_offline: bool, now: Instant) {
        // The first round keeps its jitter.
        if is_offline && !self.is_offline && self.last_round_id > 0 {
            self.next_at = self.next_at.min(now);
        }
        self.is_offline = is_offline;
    }

    /// Records the result of one canary check.
    pub(crate) fn handle_answer(&mut self, id: RoundId, bit: usize, is_ok: bool, now: Instant) {
        if let (true, Some(canary)) = (is_ok, self.canaries.get_mut(bit)) {
            canary.counts_until = Some(now + EVIDENCE_TTL);
            let stored_at = canary
                .stored_at
                .map(|stored_at| now.saturating_duration_since(stored_at));
            if stored_at.is_none_or(|age| age >= STORE_INTERVAL) {
                canary.stored_at = Some(now);
                self.to_store.push_back(canary.name.clone());
            }
        }
        let Some(at) = self.rounds.iter().position(|round| round.id == id) else {
            return; // The round has already been discarded.
        };
        let round = &mut self.rounds[at];
        // The round may have timed out in a stall before this result was read.
        round.stalled &= !(round.missing & (1 << bit));
        round.missing &= !(1 << bit);
        round.answered |= u64::from(is_ok) << bit;
        if round.ended.is_none() && round.missing & round.needed == 0 {
            self.end(at, now);
        }
    }

    /// Ends the rounds that have timed out, and releases the failures whose wait for peers is over.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        let is_over = |(until, _): &mut (Instant, Failure)| *until <= now;
        while let Some((_, failure)) = self.waiting_for_peers.pop_front_if(is_over) {
            self.ready.push_back((failure, Masks::default()));
        }
        for at in 0..self.rounds.len() {
            let round = &self.rounds[at];
            if round.ended.is_none() && round.began + ROUND_TIMEOUT <= now {
                self.end(at, now);
            }
        }
        // Retain the running rounds and the most recent finished one.
        let newest = self.newest().map(|round| round.id);
        self.rounds
            .retain(|round| round.ended.is_none() || Some(round.id) >= newest);
    }

    fn end(&mut self, at: usize, now: Instant) {
        let newest = self.newest().map(|round| round.began);
        let round = &mut self.rounds[at];
        round.ended = Some(now);
        let (began, masks) = (round.began, round.masks());
        let done = self.waiting.extract_if(.., |(after, _)| began > *after);
        for (_, failure) in done {
            let masks = round.masks_for(&failure);
            self.ready.push_back((failure, masks));
        }
        if newest.is_some_and(|newest| newest > began) {
            return; // A more recent round has already ended.
        }
        if masks.asked == 0 && round.counted != 0 {
            return; // Every check stalled, so the round is neither good nor bad.
        }

        self.last_informative = Some((began, masks));
        self.good_in_a_row = if masks.is_bad() {
            0
        } else {
            self.good_in_a_row.saturating_add(1)
        };
        if self.good_in_a_row >= 2 && !self.is_offline {
            self.next_at = self.next_at.max(began + HEALTHY_INTERVAL);
        }
        self.has_changed |= self.is_bad != masks.is_bad();
        self.is_bad = masks.is_bad();
    }

    /// Returns when the next timer is due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let running = self.rounds.iter().filter(|round| round.ended.is_none());
        let ends = running.map(|round| round.began + ROUND_TIMEOUT).min();
        let next_round_at = (!self.canaries.is_empty()).then(|| self.next_round_at());
        let peers = self.waiting_for_peers.front().map(|(until, _)| *until);
        [ends, next_round_at, peers].into_iter().flatten().min()
    }

    /// Returns when the next round should start. A round triggered by a failure also counts as the
    /// periodic round.
    fn next_round_at(&self) -> Instant {
        let newest = self.rounds.back().map(|round| round.began);
        let round_needed_after = self
            .round_needed_after
            .filter(|after| Some(*after) >= newest);
        round_needed_after.map_or(self.next_at, |after| {
            let from = newest.map_or(after, |newest| newest + MIN_ROUND_GAP);
            self.next_at.min(from)
        })
    }

    /// Starts a round if one is due. The caller must then check every canary.
    pub(crate) fn poll_round(&mut self, now: Instant) -> Option<RoundId> {
        if self.canaries.is_empty() || self.next_round_at() > now {
            return None;
        }
        let all = self.canaries.iter().enumerate();
        let (mut counted, mut all_canaries) = (0, 0);
        for (bit, canary) in all {
            all_canaries |= 1 << bit;
            counted |= u64::from(canary.counts_until.is_some_and(|until| now < until)) << bit;
        }
        // Check every canary, but after the first round wait only for those that count.
        let needed = if self.newest().is_some() {
            counted
        } else {
            all_canaries
        };
        self.last_round_id += 1;
        self.next_at = now + UNHEALTHY_INTERVAL;
        self.rounds.push_back(Round {
            id: self.last_round_id,
            began: now,
            ended: None,
            counted,
            needed,
            missing: all_canaries,
            answered: 0,
            slow: 0,
            stalled: 0,
        });
        if needed == 0 {
            self.end(self.rounds.len() - 1, now);
        }
        Some(self.last_round_id)
    }

    /// Returns the next failure that is ready for attestation, with the result of its round.
    pub(crate) fn poll_attested(&mut self) -> Option<(Failure, Masks)> {
        self.ready.pop_front()
    }

    /// Returns the next canary whose response time should be written to disk.
    pub(crate) fn poll_canary_to_store(&mut self) -> Option<String> {
        self.to_store.pop_front()
    }

    /// Returns the latest result if the self-test has changed between passing and failing since the
    /// last call.
    pub(crate) fn poll_change(&mut self) -> Option<Masks> {
        let has_changed = std::mem::take(&mut self.has_changed);
        let newest = self.newest().filter(|_| has_changed);
        newest.map(Round::masks)
    }

    /// Returns the start time and result of the most recent finished round.
    pub(crate) fn last(&self) -> Option<(Instant, Masks)> {
        self.newest().map(|round| (round.began, round.masks()))
    }

    /// Like [`Self::last`], but skips rounds that a stall left empty. Returns `None` if no canary counts.
    pub(crate) fn last_counted(&self) -> Option<(Instant, Masks)> {
        let mut rounds = [self.last(), self.last_informative].into_iter().flatten();
        rounds.find(|(_, masks)| masks.asked != 0)
    }

    /// Returns `true` if any canaries are configured.
    pub(crate) const fn has_canaries(&self) -> bool {
        !self.canaries.is_empty()
    }

    /// Returns `true` if any failure has not been attested yet.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty() || !self.ready.is_empty() || !self.waiting_for_peers.is_empty()
    }

    /// Renumbers the waiting failures after the spool fell back to memory. In each lane, the
    /// sequence number in `new_bases` becomes 0. Earlier failures stay on the failed disk and get
    /// no attestation.
    pub(crate) fn handle_renumbered(&mut self, new_bases: &BTreeMap<u16, u64>) {
        let renumber = |failure: &mut Failure| {
            let base = new_bases.get(&failure.lane);
            let seq = base.and_then(|base| failure.seq.checked_sub(*base));
            failure.seq = seq.unwrap_or_default();
            seq.is_some()
        };
        self.waiting.retain_mut(|(_, failure)| renumber(failure));
        self.waiting_for_peers
            .retain_mut(|(_, failure)| renumber(failure));
        self.ready.retain_mut(|(failure, _)| renumber(failure));
    }

    fn newest(&self) -> Option<&Round> {
        self.rounds.iter().rfind(|round| round.ended.is_some())
    }
}

#[cfg(test)]
mod tests;
