//! Eases off a target that rate-limits its agents.

use model::{Outcome, Reason, Step};

use crate::stages::evidence::{Observation, Pending, Vote};
use crate::stages::rules::Memory;
use crate::stages::view::View;
use crate::types::{MAX_PAUSE, PROTOCOL, Queue};
use crate::{Ms, ProbeResult};

/// Number of agents that must be rate-limited before all agents are asked to back off.
const MIN_LIMITED_AGENTS: usize = 2;
/// Minimum duration of a back-off request.
const MIN_BACKOFF: Ms = 1000;

/// Minimum pause in confirmations after the target rate-limits an agent.
const MIN_PAUSE: Ms = 13_000;

#[derive(Debug, Default)]
pub(crate) struct Backoff {
    /// No confirmations are requested before this time.
    pub(crate) probes_paused_until: Ms,
    /// The same after a limit on a tool call, except for confirmations of the whole server.
    calls_paused_until: Ms,
    /// Earliest time at which agents may be asked to back off again.
    next_backoff_at: Ms,
    /// Durations for which all agents should pause.
    pub(crate) queue: Queue<Ms>,
}

impl Backoff {
    /// Returns the end of the pause in confirmations.
    pub(super) fn paused_until(&self, view: &View) -> Ms {
        if view.now < self.calls_paused_until && !is_server_in_doubt(view) {
            self.probes_paused_until.max(self.calls_paused_until)
        } else {
            self.probes_paused_until
        }
    }

    /// Pauses the confirmations if the target has rate-limited the probe.
    pub(crate) fn pause_if_limited(&mut self, view: &View, index: usize, seen: &ProbeResult) {
        let is_rate_limit = seen.outcome.reason() == Some(Reason::RateLimited);
        if !is_rate_limit || view.faulty().contains(index) {
            return;
        }
        let is_limited = |index| {
            let mut votes = view.ballots.votes(index).iter();
            votes.any(|vote| vote.observation.is_limited())
        };
        // The limit may apply to one agent only, so `retry_after` is honoured only if at least two
        // agents are rate-limited.
        let limited = view.set_of(is_limited).len();
        // An agent that is permanently rate-limited does not extend the pause, unless most agents
        // are.
        let is_new = !is_limited(index) || limited * 2 > view.panel.agents().len();
        let pause = seen.retry_after.filter(|_| limited >= 2);
        let pause = pause.unwrap_or(MIN_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE);
        let is_call =
            matches!(&seen.outcome, Outcome::Failed(failure) if failure.step == Step::ToolsCall);
        let until = if is_call {
            &mut self.calls_paused_until
        } else {
            &mut self.probes_paused_until
        };
        if is_new {
            *until = (view.now + pause).max(*until);
        }
    }

    /// Asks all agents to back off after an attested rate limit, if several agents are affected.
    ///
    /// A limit on calls causes no request, because the rest of a probe still works.
    /// No request is made if at least as many other agents have had a different response since the
    /// first rate limit, because the limit is then specific to some agents. Requests are at least
    /// one interval apart, so that permanently rate-limited agents cannot stop the others from
    /// probing.
    pub(crate) fn request(&mut self, view: &View, pending: &Pending, memory: &Memory) {
        let now = view.now;
        let mut observations = pending.observations.iter().flatten();
        let is_limited = observations.any(|observation| observation.is_limited_before_calls());
        // Each agent pauses by itself. A pause for all would hide whether any probe gets through.
        if !is_limited
            || view.is_replaying
            || memory.block.is_suspected()
            || now < self.next_backoff_at
        {
            return;
        }
        let ttl = view.policy.ttl();
        let all = || (0..view.ballots.len()).map(|index| view.ballots.votes(index));
        let limited = all().filter_map(|votes| {
            let votes = votes.iter();
            let fresh = votes.filter(|vote| {
                vote.observation.is_limited_before_calls() && vote.is_fresh(ttl, now)
            });
            fresh.filter_map(Vote::limited_since).min()
        });
        let limited: Vec<Ms> = limited.collect();
        let first = limited.iter().copied().min().unwrap_or(now);
        let others = all().filter(|votes| {
            let protocol = &votes[PROTOCOL];
            !protocol.observation.is_limited()
                && protocol.is_fresh(ttl, now)
                && protocol.began() >= first
        });
        if limited.len() < MIN_LIMITED_AGENTS || others.count() >= limited.len() {
            return;
        }
        let pause = pending.retry_after.unwrap_or(view.policy.interval);
        // A long pause would hide the recovery from an outage. The pauses start at one interval and
        // double, like those of each agent.
        let outage_age = now.saturating_sub(memory.outage.confirmed_at);
        let limit = view
            .unrecovered
            .map_or(pause, |_| outage_age.max(view.policy.interval));
        let pause = pause.min(limit).clamp(MIN_BACKOFF, MAX_PAUSE);
        self.next_backoff_at = now + pause + view.policy.interval;
        self.queue.push(pause);
    }
}

/// Returns whether the whole server may be failing, or recovering from that.
fn is_server_in_doubt(view: &View) -> bool {
    let is_bad = |observation: Observation| observation.is_fail() || observation.is_denied();
    let doubts = |index: usize| {
        let (ballot, protocol) = (&view.ballots[index], view.ballots.protocol_vote(index));
        let pending = ballot
            .pending()
            .and_then(|pending| pending.observations[PROTOCOL]);
        pending.is_some_and(is_bad)
            || is_bad(protocol.observation)
            || protocol.is_persistent()
            || ballot.is_slow(view.policy.ttl(), view.now)
    };
    !(view.set_of(doubts).without(view.faulty())).is_subset(view.witnesses.blocked)
}
