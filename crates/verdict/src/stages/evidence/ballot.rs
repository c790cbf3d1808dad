//! Stores each agent's votes and probe state for one target.
//!
//! An agent has one vote per level: the protocol, and each configured tool. A probe that does not
//! reach a level leaves that vote unchanged until it expires.

use std::ops::{Index, IndexMut};

use model::{Outcome, Reason};

use super::latency::Latency;
use super::vote::{Observation, Vote};
use crate::Ms;
use crate::agent_set::AgentSet;
use crate::excuse::{Examination, HostFacts, PreviousRoute};
use crate::types::PROTOCOL;

/// A failed probe that is waiting for its self-test.
#[derive(Debug, Clone)]
pub(crate) struct Pending {
    pub(crate) seq: u64,
    pub(crate) observations: Observations,
    pub(crate) time: ProbeTime,
    pub(crate) host: HostFacts,
    /// Whether this failure has already triggered confirmations, or needs none.
    pub(crate) is_confirmation_handled: bool,
    /// The pause that the target requested.
    pub(crate) retry_after: Option<Ms>,
    /// Deadline for the self-test. `Ms::MAX` once the deadline has passed.
    pub(crate) until: Ms,
}

/// The observations of one probe, indexed by level. `None` for levels that the probe did not reach.
pub(crate) type Observations = Vec<Option<Observation>>;

/// When a probe started, and when its result was received.
type ProbeTime = (Ms, Ms);

/// One agent's state for one target, apart from its votes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ballot {
    pub(crate) latency: Latency,
    /// Duration of the last successful probe in milliseconds, or 0 if there was none.
    took: u32,
    /// Whether the agent has ever reported a result.
    pub(crate) has_reported: bool,
    /// Whether the agent abstains because its last result was inconclusive or not attested.
    pub(crate) is_abstaining: bool,
    /// Whether the last result was a failure, attested or not.
    pub(crate) is_failing: bool,
    /// One-based index of the server version that last responded to the agent, or 0 if unknown.
    pub(crate) server_version: u8,
    unsettled: Option<Box<Unsettled>>,
}

/// An agent's probes that have not simply succeeded. It is boxed to keep healthy ballots small.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unsettled {
    pub(crate) pending: Option<Pending>,
    /// Self-tests that arrived before their failures, as (sequence number, result, arrival time).
    pub(crate) early: Vec<(u64, Examination, Ms)>,
    /// Start of the last probe, if that probe did not succeed.
    pub(crate) began: Option<Ms>,
    /// Start of a running probe that is taking much longer than usual.
    pub(crate) slow_since: Option<Ms>,
    /// Since when a fault of the agent's host has made every probe inconclusive.
    pub(crate) unable_since: Option<Ms>,
    /// The start of the first of the latest probes in a row for which the host had lost its route.
    pub(crate) route_lost_since: Option<Ms>,
}

impl Ballot {
    /// Returns the duration of the last successful probe.
    pub(crate) fn took(&self) -> Option<Ms> {
        (self.took != 0).then_some(Ms::from(self.took))
    }

    pub(crate) fn set_took(&mut self, took: Ms) {
        self.took = u32::try_from(took.max(1)).unwrap_or(u32::MAX);
    }

    pub(crate) fn pending(&self) -> Option<&Pending> {
        self.unsettled.as_ref()?.pending.as_ref()
    }

    /// Returns whether a probe is hanging. A report older than `ttl` is ignored, because no result
    /// will follow it.
    pub(crate) fn is_slow(&self, ttl: Ms, now: Ms) -> bool {
        let since = self
            .unsettled
            .as_ref()
            .and_then(|unsettled| unsettled.slow_since);
        since.is_some_and(|since| now.saturating_sub(since) <= ttl)
    }

    pub(crate) fn unable_since(&self) -> Option<Ms> {
        self.unsettled.as_ref()?.unable_since
    }

    /// Returns the starts of the first and the latest probe for which the host had lost its route.
    pub(crate) fn route_lost(&self) -> Option<(Ms, Ms)> {
        let unsettled = self.unsettled.as_ref()?;
        unsettled.route_lost_since.zip(unsettled.began)
    }

    /// Records whether the host had lost its route for the probe that started at `began`.
    pub(crate) fn record_route(&mut self, host: &HostFacts, began: Ms) {
        if host.unsent == Some(PreviousRoute::Lost) {
            self.unsettled_or_default()
                .route_lost_since
                .get_or_insert(began);
        } else if let Some(unsettled) = &mut self.unsettled {
            unsettled.route_lost_since = None;
        }
    }

    /// Returns the unsettled state, creating it if necessary.
    pub(crate) fn unsettled_or_default(&mut self) -> &mut Unsettled {
        self.unsettled.get_or_insert_default()
    }

    /// Returns the unsettled state if it exists.
    pub(crate) fn unsettled_mut(&mut self) -> Option<&mut Unsettled> {
        self.unsettled.as_deref_mut()
    }

    /// Returns whether a failure is waiting for a self-test that is not yet overdue.
    pub(crate) fn is_waiting(&self) -> bool {
        let pending = self.pending();
        pending.is_some_and(|pending| pending.until != Ms::MAX)
    }

    /// Records that a result arrived, and clears everything that the agent was expected to report.
    pub(crate) fn record_result(&mut self, outcome: &Outcome, now: Ms) {
        self.has_reported = true;
        if outcome.reason() == Some(Reason::ProberInternal) {
            self.unsettled_or_default().unable_since.get_or_insert(now);
        } else if let Some(unsettled) = &mut self.unsettled {
            unsettled.unable_since = None;
        }
        if let Some(unsettled) = &mut self.unsettled {
            (unsettled.pending, unsettled.began) = (None, None);
            unsettled.slow_since = None;
        }
    }

    /// Frees the unsettled state unless it is in use or newer than `window`. Returns whether it is gone.
    pub(crate) fn release(&mut self, window: Ms, now: Ms) -> bool {
        self.unsettled.take_if(|unsettled| {
            let is_old = unsettled
                .early
                .iter()
                .all(|(.., at)| now.saturating_sub(*at) > window);
            is_old
                && unsettled.pending.is_none()
                && unsettled.began.or(unsettled.slow_since).is_none()
        });
        self.unsettled.is_none()
    }

    /// Abstains if a self-test is overdue. Its failure stays pending, because the delay may be the
    /// coordinator's.
    pub(crate) fn handle_timeout(&mut self, now: Ms) {
        let pending = self
            .unsettled_mut()
            .and_then(|unsettled| unsettled.pending.as_mut());
        if let Some(pending) = pending.filter(|pending| pending.until <= now) {
            pending.until = Ms::MAX;
            self.is_abstaining = true;
        }
    }
}

/// The ballots and votes of all agents, indexed like the panel.
#[derive(Debug, Default)]
pub(crate) struct Ballots {
    levels: usize,
    /// `levels` consecutive votes per agent: the protocol first, then the configured tools.
    votes: Vec<Vote>,
    ballots: Vec<Ballot>,
}

impl Index<usize> for Ballots {
    type Output = Ballot;

    fn index(&self, index: usize) -> &Ballot {
        &self.ballots[index]
    }
}

impl IndexMut<usize> for Ballots {
    fn index_mut(&mut self, index: usize) -> &mut Ballot {
        &mut self.ballots[index]
    }
}

impl Ballots {
    /// Creates ballots that contain no votes.
    pub(crate) fn new(agents: usize, levels: usize) -> Self {
        Self {
            levels,
            votes: vec![Vote::default(); agents * levels],
            ballots: vec![Ballot::default(); agents],
        }
    }

    pub(crate) fn reindex(&mut self, before: &[Option<usize>], levels: usize) {
        let mut old = std::mem::replace(self, Self::new(before.len(), levels));
        for (index, from) in before.iter().enumerate() {
            let Some(from) = *from else { continue };
            self[index] = std::mem::take(&mut old[from]);
            self.votes_mut(index).clone_from_slice(old.votes(from));
        }
    }

    /// Returns the agents whose index satisfies `predicate`.
    pub(crate) fn set_of(&self, predicate: impl Fn(usize) -> bool) -> AgentSet {
        (0..self.len()).filter(|index| predicate(*index)).collect()
    }

    pub(crate) const fn len(&self) -> usize {
        self.ballots.len()
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Ballot> {
        self.ballots.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> std::slice::IterMut<'_, Ballot> {
        self.ballots.iter_mut()
    }

    /// Returns one agent's votes, indexed by level.
    pub(crate) fn votes(&self, index: usize) -> &[Vote] {
        &self.votes[index * self.levels..][..self.levels]
    }

    pub(crate) fn protocol_vote(&self, index: usize) -> &Vote {
        &self.votes(index)[PROTOCOL]
    }

    pub(crate) fn votes_mut(&mut self, index: usize) -> &mut [Vote] {
        &mut self.votes[index * self.levels..][..self.levels]
    }

    /// Returns the votes of all agents.
    pub(crate) fn all(&self) -> &[Vote] {
        &self.votes
    }

    pub(crate) fn any_vote(&self, predicate: impl Fn(&Vote) -> bool) -> bool {
        self.votes.iter().any(predicate)
    }

    pub(crate) fn all_mut(&mut self) -> &mut [Vote] {
        &mut self.votes
    }

    /// Returns the start of the agent's last probe.
    pub(crate) fn began(&self, index: usize) -> Option<Ms> {
        let unsettled = self[index].unsettled.as_ref();
        let protocol = self.protocol_vote(index);
        let voted = (protocol.observation != Observation::Nothing).then(|| protocol.began());
        unsettled.and_then(|unsettled| unsettled.began).or(voted)
    }

    /// Updates an agent's votes with the observations of one probe.
    pub(crate) fn record(
        &mut self,
        index: usize,
        observations: &Observations,
        (began, received): ProbeTime,
        ttl: Ms,
        is_fully_attested: bool,
    ) {
        for (vote, observation) in self.votes_mut(index).iter_mut().zip(observations) {
            if let Some(observation) = observation {
                vote.record(*observation, began, received, ttl, is_fully_attested);
            }
        }
        self.ballots[index].is_abstaining = false;
    }

    /// Returns the time at which the first vote expires unless it is renewed.
    pub(crate) fn first_expiry(&self, ttl: Ms) -> Ms {
        let oldest = self.votes.iter().map(Vote::refreshed_at).min();
        oldest.map_or(0, |at| at.saturating_add(ttl))
    }

    /// Returns whether the observations would turn a fresh vote from success to an error, or from
    /// refused to failed.
    pub(crate) fn would_flip(&self, index: usize, new: &Observations, ttl: Ms, now: Ms) -> bool {
        self.changes(index, new).any(|(vote, new)| {
            let is_worse = new.is_fail()
                && (vote.observation.is_denied()
                    || vote.observation.is_limited() && vote.fails() == 0);
            (!new.is_ok() && vote.observation.is_ok() || is_worse) && vote.is_fresh(ttl, now)
        })
    }

    fn changes(
        &self,
        index: usize,
        new: &Observations,
    ) -> impl Iterator<Item = (&Vote, Observation)> {
        let pairs = self.votes(index).iter().zip(new);
        pairs.filter_map(|(vote, new)| Some((vote, (*new)?)))
    }

    /// Returns whether the observations contain no error other than a rate limit that the agent has
    /// already reported.
    pub(crate) fn is_still_limited(&self, index: usize, observations: &Observations) -> bool {
        self.changes(index, observations)
            .all(|(vote, new)| new.is_ok() || new.is_limited() && vote.observation.is_limited())
    }

    /// Returns whether the agent has an unexpired vote and is not abstaining.
    pub(crate) fn has_fresh_vote(&self, index: usize, ttl: Ms, now: Ms) -> bool {
        let is_fresh = |vote: &Vote| vote.is_fresh(ttl, now);
        !self.ballots[index].is_abstaining && self.votes(index).iter().any(is_fresh)
    }

    /// Returns the agent's unexpired vote on a level. A success is withheld while a failure on the
    /// same level is waiting for its self-test.
    pub(crate) fn vote(&self, index: usize, level: usize, ttl: Ms, now: Ms) -> Option<&Vote> {
        let vote = self.votes(index).get(level);
        let vote = vote.filter(|vote| vote.is_fresh(ttl, now))?;
        let pending = self.ballots[index].pending();
        let newer = pending.and_then(|pending| *pending.observations.get(level)?);
        let is_contradicted =
            newer.is_some_and(|observation| !observation.is_ok()) && vote.observation.is_ok();
        (!is_contradicted).then_some(vote)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Size matters: a million monitors with ten agents each need ten million ballots.
    #[test]
    fn vote_and_ballot_fit_in_80_bytes() {
        let size = size_of::<Vote>() + size_of::<Ballot>();
        assert!(size <= 80, "{size}");
    }
}
