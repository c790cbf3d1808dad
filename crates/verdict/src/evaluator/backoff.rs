//! Handles rate limiting: slots that agents skip, and requests for all agents to back off.

use model::{Reason, Step};

use super::ballot::{Observation, Pending, Vote};
use super::{Evaluator, MAX_PAUSE};
use crate::Ms;
use crate::mesh::Mesh;

/// Number of agents that must be rate-limited before all agents are asked to back off.
const MIN_LIMITED_AGENTS: usize = 2;
/// Minimum duration of a back-off request.
const MIN_BACKOFF: Ms = 1000;

impl Evaluator {
    /// Records that an agent skipped its slot at `began` because the target's origin asked for a
    /// pause.
    ///
    /// The agent's votes stay valid during the pause, for at most an hour. `is_limited` is true if
    /// the origin rate-limited this agent itself. In that case the skipped slot renews the agent's
    /// rate-limited vote, or creates one if it has no vote.
    pub fn handle_held(&mut self, agent: &str, is_limited: bool, began: Ms, mesh: &Mesh, now: Ms) {
        let ttl = self.policy.ttl();
        let Some(index) = self.panel.find(agent) else {
            return;
        };
        if now.saturating_sub(began) > ttl {
            return; // expired
        }
        let is_abstaining = self.ballots[index].is_abstaining;
        if is_limited && !is_abstaining {
            self.repeat_unavailable(index, began, now);
        }
        let votes = self.ballots.votes_mut(index);
        for vote in votes.iter_mut() {
            vote.extend_during_pause(ttl, began.min(now), now);
        }
        let protocol = &mut votes[0];
        // Do not renew the vote if a newer probe exists or the agent is abstaining. Any other kind
        // of vote is kept too, because the rate limit then hit another monitor of the same origin.
        let observation = match protocol.observation {
            Observation::Refused { .. } if protocol.observation.is_limited() => {
                protocol.observation
            }
            // The pause is all that is known about this agent.
            Observation::Nothing => Observation::Refused {
                step: Step::Initialize,
                reason: Reason::RateLimited,
            },
            Observation::Refused { .. } | Observation::Ok { .. } | Observation::Fail { .. } => {
                return self.decide(mesh, now);
            }
        };
        if is_limited && !is_abstaining && began >= protocol.began() {
            protocol.record(observation, began, now, ttl, false);
            self.ballots[index].has_reported = true;
        }
        self.decide(mesh, now);
    }

    /// Counts a slot that an agent skipped after a 503 as another failure, unless some agent has
    /// succeeded since. Agents of release 0.1.0 pause for the whole `Retry-After` of a 503, so they
    /// cannot confirm the outage by probing.
    fn repeat_unavailable(&mut self, index: usize, began: Ms, now: Ms) {
        let investigation = self.ballots[index].investigation_mut();
        let until = investigation.and_then(|it| it.unavailable_until);
        if until.is_none_or(|until| began > until) {
            return;
        }
        let ttl = self.policy.ttl();
        for level in 0..=self.policy.calls.len() {
            let vote = &self.ballots.votes(index)[level];
            let is_unavailable = matches!(vote.observation.error(), Some((_, Reason::Upstream5xx)));
            let has_succeeded =
                |other: usize| self.ballots.votes(other)[level].last_ok() > Some(vote.first_fail());
            if is_unavailable && began > vote.began() && self.set_of(has_succeeded) == 0 {
                self.record_sample(index, level, vote.observation, began, 503);
                let vote = &mut self.ballots.votes_mut(index)[level];
                vote.record(vote.observation, began, now, ttl, vote.is_fully_attested);
            }
        }
    }

    /// Asks all agents to back off after an attested rate limit, if several agents are affected.
    ///
    /// No request is made if at least as many other agents have had a different response since the
    /// first rate limit, because the limit is then specific to some agents. Requests are at least
    /// one interval apart, so that permanently rate-limited agents cannot stop the others from
    /// probing.
    pub(super) fn request_backoff(&mut self, pending: &Pending, now: Ms) {
        let is_limited = pending
            .observations
            .iter()
            .flatten()
            .any(|observation| observation.is_limited());
        // Each agent pauses by itself. A pause for all would hide whether any probe gets through.
        if !is_limited
            || self.is_replaying
            || self.barrier.is_suspected()
            || now < self.next_backoff_at
        {
            return;
        }
        let ttl = self.policy.ttl();
        let all = || (0..self.ballots.len()).map(|index| self.ballots.votes(index));
        let limited = all().filter_map(|votes| {
            let votes = votes.iter();
            let fresh =
                votes.filter(|vote| vote.observation.is_limited() && vote.is_fresh(ttl, now));
            fresh.filter_map(Vote::limited_since).min()
        });
        let limited: Vec<Ms> = limited.collect();
        let first = limited.iter().copied().min().unwrap_or(now);
        let others = all().filter(|votes| {
            let protocol = &votes[0];
            !protocol.observation.is_limited()
                && protocol.is_fresh(ttl, now)
                && protocol.began() >= first
        });
        if limited.len() < MIN_LIMITED_AGENTS || others.count() >= limited.len() {
            return;
        }
        let pause = pending.retry_after.unwrap_or(self.policy.interval);
        // A long pause would hide the recovery from an outage. The pauses start at one interval and
        // double, like those of each agent.
        let outage_age = now.saturating_sub(self.outage_confirmed_at);
        let limit = self
            .unrecovered
            .map_or(pause, |_| outage_age.max(self.policy.interval));
        let pause = pause.min(limit).clamp(MIN_BACKOFF, MAX_PAUSE);
        self.next_backoff_at = now + pause + self.policy.interval;
        self.output.push_backoff(pause);
    }
}
