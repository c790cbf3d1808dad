//! Receives probe results and self-tests.
//!
//! After a failure or refusal, an agent runs a *self-test* of its own network. The self-test's
//! result is called an *attestation* in the protocol. A *refusal* is a response in which the server
//! denies access or rate-limits the agent.

use model::verdict::Verdict;
use model::{Outcome, Reason};

use super::ballot::{Observations, Pending, ProbeTime, Vote};
use super::{Evaluator, MAX_PAUSE, Seen};
use crate::Ms;
use crate::mesh::{Attested, Mesh};

/// How long a failure waits for its self-test before the agent abstains.
pub(super) const SELF_TEST_TIMEOUT: Ms = 3000;
/// Maximum number of self-tests stored per agent while their failures have not arrived.
const MAX_EARLY_SELF_TESTS: usize = 4;
/// Minimum pause in confirmations after the target rate-limits an agent.
const MIN_PAUSE: Ms = 13_000;

impl Evaluator {
    /// Records the result of a probe and re-evaluates the verdict.
    pub fn handle_outcome(&mut self, agent: &str, seen: &Seen, mesh: &Mesh, now: Ms) {
        self.handle_response(agent, seen, 0, mesh, now);
    }

    /// Like [`Self::handle_outcome`], with the HTTP status of a failure, or 0 if it has none.
    /// [`Self::failing_share`] reports it. Pass 0 for a 429 that states this client's quota.
    pub fn handle_response(
        &mut self,
        agent: &str,
        seen: &Seen,
        http_status: u16,
        mesh: &Mesh,
        now: Ms,
    ) {
        let Some(index) = self.panel.find(agent) else {
            return;
        };
        self.track_late(index, seen, now);
        let ttl = self.policy.ttl();
        let cancelled = Outcome::Inconclusive {
            reason: Reason::Cancelled,
        };
        // Ignore expired results. A probe cancelled by an agent's shutdown leaves its votes
        // unchanged.
        if now.saturating_sub(seen.began) > ttl || seen.outcome == cancelled {
            return;
        }
        let observations = self.classify(seen);
        if seen.outcome.reason().is_some_and(Reason::is_timeout) {
            self.hang_time = seen.took.min(self.policy.timeout);
        }
        let is_overtaken = self.ballots.began(index) > Some(seen.began);
        if let Some(observations) = &observations {
            self.record_samples(index, observations, seen.began, http_status);
        }
        if is_overtaken {
            return self.handle_overtaken(index, observations, seen, mesh, now);
        }
        self.ballots[index].record_result();
        self.track_barrier(index, seen, http_status, mesh);
        self.edges.record(index, seen, now);
        self.record_server_version(index, seen, now);
        self.record_for_alternative_rule(index, seen, now);
        self.pause_if_limited(index, seen, mesh, now);
        let Some(observations) = observations else {
            let ballot = &mut self.ballots[index];
            ballot.investigation_or_default().began = Some(seen.began);
            (ballot.is_abstaining, ballot.is_failing) = (true, false);
            self.decide(mesh, now);
            return;
        };
        if is_success(&observations) {
            self.handle_success(index, &observations, seen, now);
            if self.can_skip_evaluation(index, seen, mesh, now) {
                return;
            }
        } else {
            self.handle_error(index, observations, seen, mesh, now);
        }
        self.decide(mesh, now);
    }

    /// Handles a result that arrives after that of a later probe by the same agent. It still counts
    /// on the levels that the later probe did not reach.
    fn handle_overtaken(
        &mut self,
        index: usize,
        observations: Option<Observations>,
        seen: &Seen,
        mesh: &Mesh,
        now: Ms,
    ) {
        let Some(observations) = observations else {
            return;
        };
        self.pause_if_limited(index, seen, mesh, now);
        // The later failure matters more, and only one can wait for its self-test.
        if self.ballots[index].pending().is_none() {
            let (began, is_failing) = (self.ballots.began(index), self.ballots[index].is_failing);
            if is_success(&observations) {
                self.handle_success(index, &observations, seen, now);
            } else {
                self.handle_error(index, observations, seen, mesh, now);
                self.ballots[index].investigation_or_default().began = began;
            }
            self.ballots[index].is_failing = is_failing;
        }
        self.decide(mesh, now);
    }

    /// Pauses the confirmations if the target has rate-limited the probe.
    fn pause_if_limited(&mut self, index: usize, seen: &Seen, mesh: &Mesh, now: Ms) {
        let is_rate_limit = seen.outcome.reason() == Some(Reason::RateLimited);
        if !is_rate_limit || self.faulty(mesh) >> index & 1 == 1 {
            return;
        }
        let is_limited = |index| {
            let mut votes = self.ballots.votes(index).iter();
            votes.any(|vote| vote.observation.is_limited())
        };
        // The limit may apply to one agent only, so `retry_after` is honoured only if at least two
        // agents are rate-limited.
        let limited = self.set_of(is_limited).count_ones();
        // An agent that is permanently rate-limited does not extend the pause, unless most agents
        // are.
        let is_new = !is_limited(index) || limited * 2 > self.panel.all().count_ones();
        let pause = seen.retry_after.filter(|_| limited >= 2);
        let pause = pause.unwrap_or(MIN_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE);
        if is_new {
            self.paused_until = self.paused_until.max(now + pause);
        }
    }

    /// Returns whether this is one more success for a target that is healthy for all agents. Nearly
    /// all results take this fast path.
    fn can_skip_evaluation(&self, index: usize, seen: &Seen, mesh: &Mesh, now: Ms) -> bool {
        let is_fast_success = seen.outcome == Outcome::Ok && !self.ballots[index].latency.is_slow();
        let is_mesh_unchanged = self.faulty.get().0 == mesh.version();
        // Alternative rules must evaluate every result.
        let allows_fast_path = self.alternative_rule.is_none() && self.incident.is_none();
        allows_fast_path
            && is_fast_success
            && is_mesh_unchanged
            && now < self.healthy_until.min(self.next_evaluation)
    }

    /// Stores a failure or refusal until its self-test arrives. The self-test may already be here
    /// if the result was queued on the agent's connection.
    fn handle_error(
        &mut self,
        index: usize,
        observations: Observations,
        seen: &Seen,
        mesh: &Mesh,
        now: Ms,
    ) {
        let flips = self
            .ballots
            .would_flip(index, &observations, self.policy.ttl(), now);
        let is_still_limited = self.ballots.is_still_limited(index, &observations);
        let ballot = &mut self.ballots[index];
        ballot.is_failing = observations
            .iter()
            .flatten()
            .any(|observation| observation.is_fail());
        let investigation = ballot.investigation_or_default();
        investigation.began = Some(seen.began);
        let is_unavailable = seen.outcome.reason() == Some(Reason::Upstream5xx);
        let downtime = seen.retry_after.filter(|_| is_unavailable);
        investigation.unavailable_until = downtime.map(|downtime| now.saturating_add(downtime));
        investigation.pending = Some(Pending {
            seq: seen.seq,
            observations,
            began: seen.began,
            received: now,
            is_confirmation_handled: false,
            retry_after: seen.retry_after,
            until: now + SELF_TEST_TIMEOUT,
        });
        let early = investigation
            .early
            .iter()
            .position(|early| early.0 == seen.seq);
        let early = early.map(|n| investigation.early.remove(n));
        // A repeated rate limit needs no confirmation.
        let is_confirmation_handled =
            is_still_limited || self.suspect(index, seen.began, flips, mesh, now);
        if let Some(pending) = &mut self.ballots[index].investigation_or_default().pending {
            pending.is_confirmation_handled = is_confirmation_handled;
        }
        if let Some((seq, attested, _)) = early {
            self.apply_self_test(index, seq, attested, mesh, now);
        }
    }

    fn handle_success(&mut self, index: usize, observations: &Observations, seen: &Seen, now: Ms) {
        let ttl = self.policy.ttl();
        let last_ok = self.ballots.votes(index)[0].last_ok();
        if self.standing.verdict == Verdict::Outage && last_ok.is_some_and(|at| at + ttl < now) {
            self.ballots[index].latency.expire_slowness();
        }
        self.ballots.record(
            index,
            observations,
            ProbeTime {
                began: seen.began,
                received: now,
            },
            ttl,
            true,
        );
        let ballot = &mut self.ballots[index];
        ballot.is_failing = false;
        // A confirmation without tool calls does not show how long a full probe takes.
        if seen.confirms != Some(false) || self.policy.calls.is_empty() {
            ballot.set_took(seen.took);
        }
        if seen.confirms.is_none() {
            ballot.latency.record_trend(seen.took, self.policy.interval);
            ballot.latency.record(seen.took);
        }
        self.confirm_recovery(index, now);
    }

    /// Records the self-test that follows a failure. The failure becomes a vote only if the
    /// self-test passed.
    pub fn handle_attestation(
        &mut self,
        agent: &str,
        of_seq: u64,
        attested: Attested,
        mesh: &Mesh,
        now: Ms,
    ) {
        if let Some(index) = self.panel.find(agent) {
            self.late.handle_self_test(agent, of_seq, attested);
            self.apply_self_test(index, of_seq, attested, mesh, now);
            self.decide(mesh, now);
        }
    }

    fn apply_self_test(
        &mut self,
        index: usize,
        of_seq: u64,
        attested: Attested,
        mesh: &Mesh,
        now: Ms,
    ) {
        if matches!(attested, Attested::Bad(_)) {
            // Failures that earlier self-tests have confirmed remain evidence.
            let confirmed = self
                .ballots
                .votes(index)
                .iter()
                .filter_map(Vote::last_fail)
                .max();
            self.samples
                .retain(|it| usize::from(it.agent) != index || Some(it.began) <= confirmed);
        }
        let investigation = self.ballots[index].investigation_or_default();
        let Some(pending) = investigation
            .pending
            .take_if(|pending| pending.seq == of_seq)
        else {
            investigation.early.push((of_seq, attested, now));
            if investigation.early.len() > MAX_EARLY_SELF_TESTS {
                investigation.early.remove(0);
            }
            return;
        };
        match attested {
            Attested::Full | Attested::Weak => {
                let is_fully_attested = attested == Attested::Full;
                let ttl = self.policy.ttl();
                let ballots = &mut self.ballots;
                let flips = ballots.would_flip(index, &pending.observations, ttl, now);
                let is_still_limited = ballots.is_still_limited(index, &pending.observations);
                let time = ProbeTime {
                    began: pending.began,
                    received: pending.received,
                };
                ballots.record(index, &pending.observations, time, ttl, is_fully_attested);
                if !pending.is_confirmation_handled {
                    self.suspect_after_self_test(index, pending.began, flips, mesh, now);
                }
                if !is_still_limited {
                    self.confirm_failure(index, mesh, now);
                }
                self.request_backoff(&pending, now);
            }
            Attested::Bad(_) => {
                self.ballots[index].is_abstaining = true;
                let votes = self.ballots.votes_mut(index).iter_mut();
                votes.for_each(Vote::clear_connected_failures);
            }
        }
    }
}

fn is_success(observations: &Observations) -> bool {
    observations.iter().flatten().all(|it| it.is_ok())
}
