//! Receives probe results.
//!
//! A *refusal* is a response in which the server denies access or rate-limits the agent.

mod recording;

use model::{Outcome, Reason, Step};

use super::Evaluator;
use crate::excuse::excuses_checks;
use crate::stages::evidence::{Observation, Observations, Timing, Vote, classify};
use crate::types::PROTOCOL;
use crate::{Mesh, Ms, ProbeResult};

/// A running probe is suspicious once it has taken this many times as long as the last success.
const SLOW_FACTOR: Ms = 2;

/// An agent's index, its result, the mesh and the time.
pub(super) type Arrival<'a> = (usize, &'a ProbeResult, &'a Mesh, Ms);

impl Evaluator {
    /// Turns a result into votes and re-evaluates the verdict. [`crate::handle_result`] also records its
    /// measurements.
    pub fn handle_outcome(&mut self, agent: &str, seen: &ProbeResult, mesh: &Mesh, now: Ms) {
        let Some(index) = self.witnesses.panel.find(agent) else {
            return;
        };
        let arrival = (index, seen, mesh, now);
        self.track_backlog(arrival);

        if self.is_unusable(arrival) || self.repeat_if_spoilt(arrival) {
            return;
        }

        let mut observations = self.classify_unless_excused(agent, seen, mesh);
        if seen.are_calls_paused {
            // The calls before the rate-limited one were not made either.
            for call in observations.iter_mut().flatten().skip(1) {
                call.take_if(|observation| observation.is_ok());
            }
        }
        self.record_duration(arrival, observations.as_ref());
        let is_overtaken = self.results.ballots.began(index) > Some(seen.began);
        self.record_samples(arrival, observations.as_ref());
        if is_overtaken {
            return observations.map_or((), |observations| {
                self.handle_overtaken(arrival, observations)
            });
        }

        self.record_latest(arrival);
        let Some(observations) = observations else {
            let ballot = &mut self.results.ballots[index];
            ballot.unsettled_or_default().began = Some(seen.began);
            (ballot.is_abstaining, ballot.is_failing) = (true, false);
            return self.decide(mesh, now);
        };
        self.memory
            .episode
            .track(&view!(self, mesh, now), index, seen, &observations);
        if is_success(&observations) {
            self.handle_success(arrival, &observations);
            if self.can_skip_evaluation(index, seen, now) {
                return;
            }
        } else {
            self.handle_error(arrival, observations);
        }
        self.decide(mesh, now);
    }

    /// Passes a result, however old, to the rules that correct the past.
    fn track_backlog(&mut self, (index, seen, mesh, now): Arrival) {
        let view = view!(self, mesh, now);
        self.memory.streaks.track(&view, index, seen, seen.host);

        let next = &mut self.timer.next_evaluation;
        if self.late.track(&view, index, seen, seen.host, next) {
            self.results.ballots.votes_mut(index).fill(Vote::default());
            self.results
                .samples
                .retain(|sample| usize::from(sample.agent) != index);
        }

        let agent = &self.witnesses.panel.witnesses()[index].agent;
        self.memory
            .disproof
            .track(agent, seen, seen.host.canaries, now);
        if self.memory.disproof.is_due(self.current.verdict) {
            self.timer.next_evaluation = self.timer.next_evaluation.min(now);
        }
    }

    fn classify_unless_excused(
        &self,
        agent: &str,
        seen: &ProbeResult,
        mesh: &Mesh,
    ) -> Option<Observations> {
        if seen.outcome != Outcome::Ok && excuses_checks(mesh.fault(agent), &seen.outcome) {
            return None;
        }
        classify(&self.policy, seen)
    }

    /// Asks an agent to repeat a probe that a sporadic fault has spoilt, and keeps its votes meanwhile.
    /// Returns `false` if its latest usable result has expired, which ends the repetitions.
    pub(super) fn repeat_probe(&mut self, index: usize, is_confirmation: bool, now: Ms) -> bool {
        let (ttl, ballots) = (self.policy.ttl(), &mut self.results.ballots);
        let received = ballots.votes(index).iter().filter_map(Vote::received).max();
        let Some(age) = received.map(|at| now.saturating_sub(at)) else {
            return false;
        };
        if age > ttl || ballots[index].is_abstaining {
            return false;
        }

        self.confirmations.handle_result(index);
        // A copy's probes come in addition to those of the agent.
        if is_confirmation || age >= self.policy.interval {
            self.confirmations.ask_later(index, now);
            for vote in ballots.votes_mut(index) {
                vote.extend_during_pause(ttl, now, now);
            }
        }
        true
    }

    /// Records how long a probe occupied the target.
    fn record_duration(&mut self, (index, seen, mesh, now): Arrival, found: Option<&Observations>) {
        if seen.outcome.reason().is_some_and(Reason::is_timeout) {
            self.results.hang_time = seen.took.min(self.policy.timeout);
        }

        if let Some(found) = found {
            let view = view!(self, mesh, now);
            let congestion = &mut self.confirmations.congestion;
            congestion.record(&view, index, seen, found);
        }
    }

    /// Handles a result that arrives after that of a later probe by the same agent. It still counts
    /// on the levels that the later probe did not reach.
    fn handle_overtaken(&mut self, arrival: Arrival, observations: Observations) {
        let (index, seen, mesh, now) = arrival;
        self.confirmations
            .backoff
            .pause_if_limited(&view!(self, mesh, now), index, seen);
        // The later failure matters more, and only one can wait for its self-test.
        if self.results.ballots[index].pending().is_none() {
            let ballots = &self.results.ballots;
            let (began, is_failing) = (ballots.began(index), ballots[index].is_failing);
            if is_success(&observations) {
                self.handle_success(arrival, &observations);
            } else {
                self.handle_error(arrival, observations);
                self.results.ballots[index].unsettled_or_default().began = began;
            }
            self.results.ballots[index].is_failing = is_failing;
        }
        self.decide(mesh, now);
    }

    /// Returns whether this is one more success for a target that is healthy for all agents. Nearly
    /// all results take this fast path.
    fn can_skip_evaluation(&self, index: usize, seen: &ProbeResult, now: Ms) -> bool {
        let is_fast_success =
            seen.outcome == Outcome::Ok && !self.results.ballots[index].latency.is_slow();
        // Alternative rules must evaluate every result.
        let allows_fast_path =
            self.memory.alternative_rule.is_none() && self.confirmations.investigation.is_none();
        allows_fast_path
            && is_fast_success
            && now < self.timer.healthy_until.min(self.timer.next_evaluation)
    }

    /// Handles a failure or refusal. Its self-test may already be here if the result was queued on the
    /// agent's connection.
    fn handle_error(&mut self, (index, seen, mesh, now): Arrival, found: Observations) {
        let ballots = &self.results.ballots;
        let flips = ballots.would_flip(index, &found, self.policy.ttl(), now);
        let is_still_limited = ballots.is_still_limited(index, &found);
        self.results.hold(index, found, seen, seen.host, now);
        let view = view!(self, mesh, now);
        // A repeated rate limit needs no confirmation.
        let is_handled =
            is_still_limited || self.confirmations.suspect(&view, index, seen.began, flips);
        let unsettled = self.results.ballots[index].unsettled_or_default();
        if let Some(pending) = &mut unsettled.pending {
            pending.is_confirmation_handled = is_handled;
        }
        if let Some(early) = unsettled
            .early
            .iter()
            .position(|(seq, ..)| *seq == seen.seq)
        {
            let (_, test, _) = unsettled.early.remove(early);
            self.apply_self_test(index, seen.seq, test, mesh, now);
        }
    }

    fn handle_success(&mut self, arrival: Arrival, observations: &Observations) {
        let (index, seen, mesh, now) = arrival;
        self.record_latency(arrival);

        let (ttl, ballots) = (self.policy.ttl(), &mut self.results.ballots);
        let known = ballots.protocol_vote(index).observation;
        if seen.confirms == Some(false) && known.call_limit().is_some() {
            // Only a probe that makes the call can show that it has become complete.
            ballots.record(index, &vec![Some(known)], (seen.began, now), ttl, true);
        } else {
            ballots.record(index, observations, (seen.began, now), ttl, true);
        }
        let ballot = &mut ballots[index];
        ballot.is_failing = false;
        // A confirmation without tool calls does not show how long a full probe takes.
        if seen.confirms != Some(false) || self.policy.calls.is_empty() {
            ballot.set_took(seen.took);
        }
        let view = view!(self, mesh, now);
        self.memory.unserved.track(
            &view,
            index,
            observations[PROTOCOL].unwrap_or_default(),
            seen.began,
        );
        self.confirmations.confirm_recovery(&view, index);
    }

    /// Records that a probe that started at `began` is still running. If it is unusually slow,
    /// other agents are asked to probe before it times out. This is not a vote.
    pub fn handle_slow(&mut self, agent: &str, began: Ms, mesh: &Mesh, now: Ms) {
        let Some(index) = self.witnesses.panel.find(agent) else {
            return;
        };
        let elapsed = now.saturating_sub(began);
        let took = self.results.ballots[index].took();
        let is_usual = took.is_none_or(|took| took.saturating_mul(SLOW_FACTOR) > elapsed);
        let is_answered = self.results.ballots.began(index) >= Some(began);
        if is_usual || is_answered || elapsed > self.policy.ttl() {
            return;
        }
        let ballot = &mut self.results.ballots[index];
        ballot.unsettled_or_default().slow_since = Some(began);
        let ttl = self.policy.ttl();
        let protocol = self.results.ballots.protocol_vote(index);
        let flips = protocol.observation.is_ok() && protocol.is_fresh(ttl, now);
        let view = view!(self, mesh, now);
        if self.confirmations.suspect(&view, index, began, flips) {
            self.timer.next_evaluation = now; // to start sampling
        }
    }

    /// Records that an agent skipped its slot at `began` because the target's origin asked for a
    /// pause.
    ///
    /// The agent's votes stay valid during the pause, for at most an hour. `is_limited` is true if
    /// the origin rate-limited this agent itself. In that case the skipped slot renews the agent's
    /// rate-limited vote, or creates one if it has no vote.
    pub fn handle_held(&mut self, agent: &str, is_limited: bool, began: Ms, mesh: &Mesh, now: Ms) {
        let ttl = self.policy.ttl();
        let Some(index) = self.witnesses.panel.find(agent) else {
            return;
        };
        if now.saturating_sub(began) > ttl {
            return; // expired
        }
        let is_abstaining = self.results.ballots[index].is_abstaining;
        let votes = self.results.ballots.votes_mut(index);
        // An agent that is rate-limited at once cannot renew its votes about tools, so they must expire.
        let levels = if votes[PROTOCOL].observation.is_limited() {
            1
        } else {
            votes.len()
        };
        for vote in &mut votes[..levels] {
            vote.extend_during_pause(ttl, began.min(now), now);
        }
        let protocol = &mut votes[PROTOCOL];
        // Do not renew the vote if a newer probe exists or the agent is abstaining. Any other kind
        // of vote is kept too, because the rate limit then hit another monitor of the same origin.
        let (step, reason) = (Step::Initialize, Reason::RateLimited);
        let mut observation = protocol.observation;
        if observation == Observation::Nothing {
            // The pause is all that is known about this agent.
            observation = Observation::Refused { step, reason };
        }
        if is_limited && observation.is_limited() && !is_abstaining && began >= protocol.began() {
            protocol.record(observation, began, now, ttl, false);
            self.results.ballots[index].has_reported = true;
        }
        self.decide(mesh, now);
    }
}

/// Records what a probe of the regular schedule measured. Call this before the evaluator gets its result.
pub(super) fn handle_timing(
    evaluator: &mut Evaluator,
    agent: &str,
    seen: &ProbeResult,
    timing: Timing,
    mesh: &Mesh,
) {
    let Some(index) = evaluator.witnesses.panel.find(agent) else {
        return;
    };
    let Evaluator {
        results, policy, ..
    } = evaluator;
    let (path, addresses) = results.path_mut(index);
    addresses.select(path, timing);
    let is_strained = mesh.may_have_delayed(agent, seen.took);
    let was_poor = path.is_poor();
    path.record(&seen.outcome, timing, is_strained, policy.interval);
    path.detour_ms = addresses.detour(path, timing);
    if path.has_symptom() || path.is_poor() != was_poor {
        evaluator.timer.healthy_until = 0;
    }
}

fn is_success(observations: &Observations) -> bool {
    observations
        .iter()
        .flatten()
        .all(|observation| observation.is_ok())
}
