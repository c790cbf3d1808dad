//! Keeps a monitor's state steady while mixed releases give its agents alternating tool lists.
//!
//! While an agent's lists alternate, it is judged by the one with the highest [`Rank`]. The lists
//! alternate once an agent changes to that list after any agent has left it. A release and its
//! rollback therefore do not alternate, and each takes effect at once.

use std::collections::BTreeMap;

use contract::replaced_since;
use model::contract::ChangeClass;

use super::Contract;

/// An alternation ends when no agent has returned to the list for this many times the usual gap.
/// Gaps are counted in the probes of all agents.
const GAPS_TO_END: u64 = 10;
/// The gap that is assumed before any is measured. It is that of a release with a tenth of the traffic.
const FIRST_GAP: u64 = 11;
/// The longest gap that continues an alternation, and the most probes that one agent may miss the list.
const MAX_GAP: u64 = 150;
/// The probes without a return that end an alternation once a deploy or a rollback has finished.
const GAP_AFTER_DEPLOY: u64 = 12;

/// What a tool list means for the contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It precedes the pinned list, whose rollout is not complete.
    Earlier,
    Pinned,
    /// It differs from the pinned list without degrading the monitor.
    Changed,
    Violating,
}

/// How the agents of one monitor move to and from the list with the highest rank.
#[derive(Debug)]
pub(super) struct Alternation {
    /// The pinned list and the monitor's generation, on which the ranks depend.
    pin: String,
    generation: u64,
    rank: Rank,
    /// The most severe class of change when an agent last saw the list.
    class: Option<ChangeClass>,
    /// Whether the list is not the pinned one, which can violate the monitor's requirements too.
    is_drift: bool,
    /// The number of each agent's probes since it saw the list, or `MAX_GAP` if it has not.
    missed: BTreeMap<String, u64>,
    has_left: bool,
    /// The number of returns to the list, and the sum of the gaps between them.
    returns: u64,
    gaps: u64,
    /// The number of probes since an agent first left the list, or last returned to it.
    gap: u64,
    /// The gap that ends the alternation, unless the usual gap gives a shorter one.
    max_gap: u64,
}

impl Alternation {
    fn new(pin: &str, generation: u64, rank: Rank) -> Self {
        Self {
            pin: pin.to_owned(),
            generation,
            rank,
            class: None,
            is_drift: false,
            missed: BTreeMap::new(),
            has_left: false,
            returns: 0,
            gaps: 0,
            gap: 0,
            max_gap: MAX_GAP,
        }
    }

    /// Records a probe that saw a list of `rank`.
    fn record(&mut self, agent: &str, rank: Rank) {
        if rank > self.rank {
            let mut missed = std::mem::take(&mut self.missed);
            missed.values_mut().for_each(|probes| *probes = MAX_GAP);
            *self = Self::new(&self.pin, self.generation, rank);
            self.missed = missed;
        }
        self.gap += 1;

        let is_seen = rank == self.rank;
        let Some(missed) = self.missed.get_mut(agent) else {
            let missed = if is_seen { 0 } else { MAX_GAP };
            self.missed.insert(agent.to_owned(), missed);
            return;
        };
        if is_seen && *missed > 0 && self.has_left {
            self.returns += 1;
            self.max_gap = MAX_GAP;
            self.gaps += std::mem::take(&mut self.gap);
        } else if !is_seen && *missed == 0 && !self.has_left {
            self.has_left = true;
            self.gap = 0;
        }
        *missed = if is_seen { 0 } else { MAX_GAP.min(*missed + 1) };
    }

    fn has_ended(&self) -> bool {
        let limit = GAPS_TO_END * (self.gaps + FIRST_GAP) / (self.returns + 1);
        self.gap >= limit.min(self.max_gap)
    }
}

impl Contract {
    /// Records a successful probe of `agent`. Returns `true` if that changes [`Self::drift`].
    pub(in super::super) fn handle_success(&mut self, agent: &str, generation: u64) -> bool {
        let before = self.alternating_drift();
        self.track_alternation(agent, generation);
        before != self.alternating_drift()
    }

    /// Records that a deploy has finished, which has probably ended the mix.
    pub(in super::super) fn handle_finished_deploy(&mut self) {
        if let Some(state) = &mut self.alternation {
            state.max_gap = state.max_gap.min(state.gap + GAP_AFTER_DEPLOY);
        }
    }

    fn track_alternation(&mut self, agent: &str, generation: u64) {
        if self.alternation.is_none() && !self.is_drifting() {
            return;
        }
        let (Some(pin), Some(sighting)) =
            (self.standing.pin(), self.standing.sightings().get(agent))
        else {
            return;
        };
        let pin = pin.fingerprint.as_str();
        let list = sighting.fingerprint.as_deref();
        let rank = if self.is_rejected(agent) {
            Rank::Violating
        } else if list == Some(pin) {
            Rank::Pinned
        } else if list.is_some_and(|list| replaced_since(&self.standing, list).is_some()) {
            Rank::Earlier
        } else if self.standing.is_changed(agent, &self.spec.degrade_on) {
            Rank::Violating
        } else {
            Rank::Changed
        };

        let fresh = || Box::new(Alternation::new(pin, generation, rank));
        let mut state = self.alternation.take().unwrap_or_else(fresh);
        if state.pin != pin && state.returns > 0 {
            // The lists still alternate after an approval, and the approved one now decides.
            pin.clone_into(&mut state.pin);
            state.generation = generation;
            state.rank = Rank::Pinned;
            state.is_drift = false;
        } else if state.pin != pin || state.generation != generation {
            state = fresh();
        }

        state.record(agent, rank);
        if rank == state.rank {
            state.class = self.standing.worst();
            state.is_drift = list != Some(pin);
        }
        if !state.has_ended() {
            self.alternation = Some(state);
        }
    }

    /// Returns the state of the alternation, if the lists alternate and no approval has outdated it.
    fn alternating(&self) -> Option<&Alternation> {
        let state = self.alternation.as_deref()?;
        (state.returns > 0 && state.pin == self.standing.pin()?.fingerprint).then_some(state)
    }

    /// Returns whether the list that decides for `agent` violates the contract, if its lists alternate.
    pub(super) fn alternating_violation(&self, agent: &str) -> Option<bool> {
        let state = self.alternating()?;
        let missed = *state.missed.get(agent)?;
        (missed < MAX_GAP).then_some(state.rank == Rank::Violating)
    }

    /// Returns the drift that agents keep returning to, with its class if that is known.
    #[expect(clippy::option_option, reason = "the class can be unknown")]
    pub(super) fn alternating_drift(&self) -> Option<Option<ChangeClass>> {
        let state = self.alternating()?;
        (state.is_drift && state.rank > Rank::Pinned).then_some(state.class)
    }
}

#[cfg(test)]
mod tests;
