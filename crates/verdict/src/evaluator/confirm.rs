//! Requests confirmation probes when an agent reports a failure or a recovery.

use model::Step;
use model::verdict::Verdict;

use super::ballot::Vote;
use super::budget::BUDGET_WINDOW;
use super::{Ask, Evaluator, Incident};
use crate::Ms;
use crate::mesh::Mesh;
use crate::witness::Set;

/// Delay before a failing agent probes again, and the minimum time between an agent's last probe
/// and a confirmation.
const RETRY_DELAY: Ms = 3000;
/// The retry delay once a wave of failures is older than [`FAST_RETRY_PERIOD`].
const SLOW_RETRY_DELAY: Ms = 15_000;
/// How long after the start of a wave the short retry delay applies.
const FAST_RETRY_PERIOD: Ms = 60_000;
/// Time between confirmation rounds while the verdict does not explain the failures.
const ROUND_INTERVAL: Ms = 20_000;
/// Time between confirmation rounds while the target recovers.
const RECOVERY_ROUND_INTERVAL: Ms = 8000;
/// After a wave has lasted this long, scheduled probes are sufficient.
const CONFIRMATION_PERIOD: Ms = 600_000;
/// The least time in which a healthy target is expected to respond. TCP repeats a lost connection
/// request after 1 and 3 s.
const MIN_EXPECTED: Ms = 4000;
/// Consecutive failures after which an agent stops retrying, if the verdict explains them.
const CONCLUSIVE_FAILURES: u32 = 3;
/// Rounds that one agent's isolated failures may start within [`BUDGET_WINDOW`].
const MAX_ROUNDS: usize = 3;
/// If the panel has more agents than this, a round asks only some of them.
const LARGE_PANEL: usize = 12;
/// Added to the policy's span so that a retry starts just after the span has elapsed.
pub(super) const SPAN_MARGIN: Ms = 20;
/// Time allowed for a confirmation's result to arrive after its expected time.
const RESULT_GRACE: Ms = 5000;

impl Evaluator {
    /// Handles an attested failure. Schedules a retry by the same agent, and asks the other agents
    /// to probe if the verdict does not explain the failure yet.
    pub(super) fn confirm_failure(&mut self, index: usize, mesh: &Mesh, now: Ms) {
        let Some(incident) = self.incident.clone() else {
            return;
        };
        let age = now.saturating_sub(incident.wave);
        // An agent that was denied or rate-limited is not failing, so it falls back to its
        // schedule.
        let keeps_probing = self.has_long_interval() && self.ballots[index].is_failing;
        if self.is_replaying || (age > CONFIRMATION_PERIOD && !keeps_probing) {
            return;
        }
        let is_explained = self.is_explained() && !self.awaits_weak_outage(mesh, now);
        let fails = self.ballots.votes(index).iter().map(Vote::fails).max();
        let is_conclusive = fails.unwrap_or(0) >= CONCLUSIVE_FAILURES && is_explained;
        if !is_conclusive {
            let gap = match age {
                0..FAST_RETRY_PERIOD => RETRY_DELAY,
                FAST_RETRY_PERIOD..=CONFIRMATION_PERIOD => SLOW_RETRY_DELAY,
                _ => self.long_interval_retry_delay(),
            };
            self.ask_later(index, self.next_retry_at(index, gap, now));
        } else if keeps_probing {
            self.ask_later(index, now + self.long_interval_retry_delay());
        }
        if age > CONFIRMATION_PERIOD {
            return;
        }
        let is_late = now.saturating_sub(incident.last_round) > ROUND_INTERVAL;
        let spreads = !incident.is_shared && self.is_shared(index, now);
        if !is_explained && (is_late || spreads) {
            self.start_round(index, mesh, now);
        }
    }

    /// Handles a success during an incident. Schedules the probes that show whether it is over.
    pub(super) fn confirm_recovery(&mut self, index: usize, now: Ms) {
        if !self.is_replaying && self.ballots.votes(index).iter().any(Vote::is_persistent) {
            // A restart restores the failures, but not their incident.
            self.incident.get_or_insert(Incident {
                began: self.standing.since,
                wave: now,
                rounds: 1,
                last_round: 0,
                is_shared: true,
            });
        }
        let Some(incident) = self.incident.clone().filter(|_| !self.is_replaying) else {
            return;
        };
        let is_long =
            now.saturating_sub(incident.wave) > CONFIRMATION_PERIOD && !self.has_long_interval();
        if is_long && self.standing.verdict != Verdict::Outage {
            return;
        }
        let votes = self.ballots.votes(index);
        let failed_in_incident = |vote: &Vote| {
            vote.observation.is_ok() && vote.last_fail().is_some_and(|time| time >= incident.began)
        };
        // After a single isolated failure, the other agents' successes are sufficient.
        let is_open =
            incident.is_shared || self.standing.verdict != Verdict::Up || self.weak.is_single;
        let succeeded_once = |vote: &Vote| is_open && failed_in_incident(vote) && vote.oks < 2;
        let is_persistent = |vote: &Vote| vote.observation.is_ok() && vote.is_persistent();
        let is_outage = self.standing.verdict == Verdict::Outage;
        // An agent that succeeds during an outage probes twice, because one success may be chance.
        let is_new = |vote: &Vote| {
            let before = vote.ok_before().is_some_and(|time| time >= incident.began);
            is_outage && vote.observation.is_ok() && !before
        };
        let needs_retry = |vote: &Vote| succeeded_once(vote) || is_persistent(vote) || is_new(vote);
        let should_retry = votes.iter().any(needs_retry);
        let wants_others = is_outage || votes.iter().any(is_persistent);
        if should_retry {
            self.ask_later(index, now + RETRY_DELAY);
        }
        if wants_others && now.saturating_sub(incident.last_round) > RECOVERY_ROUND_INTERVAL {
            self.recheck_failing_agents(index, now);
        }
    }

    /// Returns whether scheduled probes are too far apart to detect a recovery promptly.
    const fn has_long_interval(&self) -> bool {
        self.policy.interval > FAST_RETRY_PERIOD
    }

    /// Returns the retry delay for monitors with long intervals: a tenth of the interval, but at
    /// least a minute.
    fn long_interval_retry_delay(&self) -> Ms {
        (self.policy.interval / 10).max(FAST_RETRY_PERIOD)
    }

    /// Returns when a failing agent should retry: normally `gap` after its last probe. If the
    /// failures will have lasted long enough for an outage shortly after that, the retry waits for
    /// that moment, which saves a probe.
    fn next_retry_at(&self, index: usize, gap: Ms, now: Ms) -> Ms {
        let began = self.ballots.began(index).unwrap_or(now);
        let when = began.saturating_add(gap).max(now);
        let votes = self.ballots.all().iter();
        let new = votes.filter(|vote| vote.observation.is_fail() && !vote.is_persistent());
        let first = new.map(Vote::first_fail).min();
        let span_reached = first.map_or(when, |first| first + self.policy.span + SPAN_MARGIN);
        if (when..when + gap).contains(&span_reached) {
            span_reached
        } else {
            when
        }
    }

    /// Returns whether the current verdict already explains the failures.
    pub(super) fn is_explained(&self) -> bool {
        match self.standing.verdict {
            Verdict::Outage | Verdict::Regional | Verdict::Partial | Verdict::AuthWalled => true,
            Verdict::Up
            | Verdict::Degraded
            | Verdict::RateLimited
            | Verdict::Unknown
            | Verdict::Maintenance => false,
        }
    }

    /// Asks other agents that may vote to probe now, because the agent at `from` failed.
    pub(super) fn start_round(&mut self, from: usize, mesh: &Mesh, now: Ms) {
        let is_shared = self.is_shared(from, now);
        let started = &mut self.ballots[from].investigation_or_default().rounds;
        started.retain(|time| now.saturating_sub(*time) <= BUDGET_WINDOW);
        let Some(incident) = self.incident.as_mut() else {
            return;
        };
        // One agent must not use up the budget. Repeated or shared failures get twice as many
        // rounds, because they may turn out to affect every agent.
        let max_rounds = if is_shared { 2 } else { 1 } * MAX_ROUNDS;
        if started.len() >= max_rounds {
            return;
        }
        started.push(now);
        incident.rounds += 1;
        incident.last_round = now;
        incident.is_shared = is_shared;
        let wave = incident.wave;
        let candidates = self.set_of(|index| {
            let agent = &self.panel.witnesses()[index].agent;
            // A probe from just before the wave shows nothing about it, so that agent is asked
            // too.
            let began = self.ballots.began(index);
            let is_late =
                began.is_none_or(|began| began < wave || now.saturating_sub(began) > RETRY_DELAY);
            index != from && mesh.fault(agent).is_none() && is_late
        });
        let quorum = usize::try_from(self.quorum()).unwrap_or(0);
        let chosen = if !is_shared {
            // Usually a single probe was lost. These agents plus the failing one exceed the quorum
            // by one.
            self.panel.choose(from, candidates, quorum)
        } else if self.ballots.len() > LARGE_PANEL {
            self.panel.choose(from, candidates, 2 * quorum + 2)
        } else {
            candidates
        };
        for index in (0..self.ballots.len()).filter(|index| chosen >> index & 1 == 1) {
            self.ask_later(index, now);
        }
        self.ask_due(mesh, now);
    }

    /// Returns whether there is more than one lost probe. That is the case if the agent failed
    /// twice in a row, or if another agent is hanging, has failed in this wave or has recently
    /// alternated between success and failure (as with one bad replica).
    pub(super) fn is_shared(&self, from: usize, now: Ms) -> bool {
        if self
            .ballots
            .votes(from)
            .iter()
            .any(|vote| vote.fails() >= 2)
        {
            return true;
        }
        let wave = self.incident.as_ref().map_or(0, |incident| incident.wave);
        let fails = |index: usize| {
            let ballot = &self.ballots[index];
            let began = self.ballots.began(index).unwrap_or(0);
            let fails =
                ballot.is_slow(self.policy.ttl(), now) || (ballot.is_failing && began >= wave);
            index != from && (fails || self.samples.recovered() >> index & 1 == 1)
        };
        (0..self.ballots.len()).any(fails)
    }

    /// Asks the agents that failed or were denied to probe again, because the target may have
    /// recovered.
    fn recheck_failing_agents(&mut self, from: usize, now: Ms) {
        if let Some(incident) = self.incident.as_mut() {
            incident.last_round = now;
        }
        for index in 0..self.ballots.len() {
            let mut votes = self.ballots.votes(index).iter();
            let is_failing =
                votes.any(|vote| vote.observation.is_fail() || vote.observation.is_denied());
            if index != from && is_failing {
                self.ask_later(index, now);
            }
        }
        self.next_evaluation = self.next_evaluation.min(now);
    }

    fn ask_later(&mut self, index: usize, when: Ms) {
        let is_soon = |(then, planned): &(Ms, usize)| *planned == index && *then <= when;
        if !self.due.iter().any(is_soon) {
            self.due.push((when, index));
        }
    }

    /// Requests the confirmations that are due, within the budget and unless the target asked for a
    /// pause.
    pub(super) fn ask_due(&mut self, mesh: &Mesh, now: Ms) {
        let (due, later) = std::mem::take(&mut self.due)
            .into_iter()
            .partition(|(when, _)| *when <= now);
        self.due = later;
        let due: Vec<(Ms, usize)> = due;
        for (_, index) in due {
            self.ask(index, mesh, now);
        }
    }

    fn ask(&mut self, index: usize, mesh: &Mesh, now: Ms) {
        // Alternative rules ignore confirmations. The end of maintenance asks every agent.
        if self.policy.rule.is_some() || self.in_maintenance {
            return;
        }
        let agent = &self.panel.witnesses()[index].agent;
        let ballot = &self.ballots[index];
        let is_asked = ballot.asked_until().is_some_and(|until| until > now);
        // Keep an agent's probes at least `RETRY_DELAY` apart.
        let began = self.ballots.began(index).max(ballot.asked_at());
        let earliest = began.map_or(0, |began| began.saturating_add(RETRY_DELAY));
        let earliest = earliest.max(self.paced_at(now));
        if earliest > now && !is_asked {
            self.ask_later(index, earliest);
            return;
        }
        if is_asked || mesh.fault(agent).is_some() || now < self.paused_until {
            return;
        }
        let is_affordable = self.budget.available_at(self.allowance(), self.is_urgent()) <= now;
        if let Some(with_calls) = self.needs_calls().filter(|_| is_affordable) {
            self.request(index, with_calls, now);
        }
    }

    /// Returns the time in which a healthy target responds to these agents: four times their longest
    /// last success. A probe that takes longer has not failed.
    pub(super) fn expected_time(&self, agents: Set) -> Ms {
        let times = self
            .panel
            .members(agents)
            .map(|(index, _)| self.ballots[index].took());
        let times = times.map(|took| took.map_or(Ms::MAX, |took| took.saturating_mul(4)));
        times.fold(MIN_EXPECTED, Ms::max).min(self.policy.timeout)
    }

    /// Requests a confirmation and charges it to the budget.
    pub(super) fn request(&mut self, index: usize, with_calls: bool, now: Ms) {
        self.budget.spend(self.allowance(), now);
        self.spend_pace(now);
        // A probe without calls would report a recovery although a tool still fails.
        let awaits_success = self.unrecovered.is_some()
            || matches!(
                self.standing.verdict,
                Verdict::Unknown | Verdict::Maintenance
            );
        let can_call = self.policy.calls.iter().any(|call| call.is_repeatable);
        let with_calls = with_calls || (can_call && awaits_success);
        let expected = self.expected_time(1 << index);
        let ballot = &mut self.ballots[index];
        let is_overdue = ballot.is_overdue(now);
        let investigation = ballot.investigation_or_default();
        investigation.has_missed_deadline = is_overdue;
        // The deadline is that of the oldest request that is still open.
        let open = investigation.asked_until.filter(|until| *until > now);
        investigation.asked_until = open.or(Some(now + expected + RESULT_GRACE));
        investigation.asked_at = Some(now);
        investigation.unanswered = investigation.unanswered.saturating_add(1);
        self.output.ask(Ask {
            agent: self.panel.witnesses()[index].agent.clone(),
            to_step: if with_calls {
                Step::ToolsCall
            } else {
                Step::ToolsList
            },
            timeout: self.policy.timeout,
            with_calls,
        });
    }

    /// Returns whether a confirmation must call tools to reproduce the failure. Returns `None` if
    /// only non-repeatable calls failed, which only scheduled probes can confirm.
    fn needs_calls(&self) -> Option<bool> {
        let mut is_protocol = false;
        let (mut is_tool, mut is_repeatable) = (false, false);
        for (index, ballot) in self.ballots.iter().enumerate() {
            let observations = ballot
                .pending()
                .into_iter()
                .flat_map(|pending| &pending.observations);
            let mut observations = observations.copied();
            for (level, vote) in self.ballots.votes(index).iter().enumerate() {
                let pending_error = observations
                    .next()
                    .flatten()
                    .and_then(super::Observation::error);
                if pending_error.or(vote.observation.error()).is_none() && !vote.is_persistent() {
                    continue;
                }
                match level
                    .checked_sub(1)
                    .and_then(|index| self.policy.calls.get(index))
                {
                    None => is_protocol = true,
                    Some(call) => {
                        is_tool = true;
                        is_repeatable |= call.is_repeatable;
                    }
                }
            }
        }
        if !is_protocol && !is_tool && self.is_explained() {
            // No failure has been reported since the monitor changed, so check the level that the
            // current verdict is about.
            let call_index = self.standing.evidence.level.checked_sub(1);
            if let Some(call) = call_index.and_then(|index| self.policy.calls.get(index)) {
                return call.is_repeatable.then_some(true);
            }
        }
        (is_protocol || !is_tool || is_repeatable).then_some(is_repeatable)
    }
}
