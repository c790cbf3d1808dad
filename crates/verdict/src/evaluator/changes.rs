//! Handles restarts, and changes to a monitor's agents, policy, interval and maintenance state.

use std::sync::Arc;

use model::Step;
use model::verdict::Verdict;

use super::Evaluator;
use crate::current::{CurrentVerdict, Unrecovered, discards_samples};
use crate::labels::Harm;
use crate::stages::evidence::Vote;
use crate::stages::reports::Agreements;
use crate::stages::rules::alternative::AlternativeRule;
use crate::stages::rules::backstop::Unserved;
use crate::stages::rules::flap::Flaps;
use crate::stand_ins::Steps;
use crate::types::PROTOCOL;
use crate::{Ms, Panel, Policy, Transition, Witness};

/// Time that agents are given to receive a new or changed monitor.
const PROPAGATION_DELAY: Ms = 5000;

/// Time that agents get to reconnect after a coordinator restart before they are asked to probe.
const RECONNECT_GRACE: Ms = 30_000;

impl Evaluator {
    /// Starts replaying stored results. They update the votes but cause no transitions.
    pub fn begin_replay(&mut self) {
        self.is_replaying = true;
    }

    /// Records that the replay omits the results from before `since`. A fault that some agents see,
    /// or that comes and goes, then does not end until those results would no longer count.
    pub const fn limit_history(&mut self, since: Ms) {
        self.memory.history_since = Some(since);
    }

    /// Ends the replay and restores the verdict from `past`, the stored transitions, newest first.
    pub fn end_replay(&mut self, past: &[Transition], now: Ms) {
        self.is_replaying = false;
        self.results.by_address.resume(now);
        if let Some(last) = past.first() {
            self.current = CurrentVerdict::after(last);
            // The clock may have been ahead when the transition was stored.
            self.current.since = self.current.since.min(now);
        }
        self.unrecovered = Unrecovered::restore(past, now);
        self.memory.restore(past, self.current.since, now);
        if let Some(since) = self.memory.history_since {
            self.memory.unserved.restore(&self.current, since);
        }
        self.transitions.paging.restore(past, now);
        self.late.restore(past, now);
        self.witnesses.singled_out.restore(past);
        self.witnesses
            .expect_backlog(now + RECONNECT_GRACE + self.policy.ttl());
        if let Some(resumed) = past.iter().find(|transition| discards_samples(transition)) {
            self.results
                .samples
                .retain(|sample| sample.began >= resumed.at);
        }
        (self.confirmations.investigation, self.timer.next_evaluation) = (None, now);
        for ballot in self.results.ballots.iter_mut() {
            if let Some(unsettled) = ballot.unsettled_mut() {
                unsettled.pending = None;
            }
        }
        let was_in_maintenance =
            past.first().map(|transition| transition.verdict) == Some(Verdict::Maintenance);
        if was_in_maintenance && !self.in_maintenance {
            // Maintenance ended while the coordinator was down. Give the agents time to reconnect.
            self.reset_and_probe(now + RECONNECT_GRACE);
        } else if self.memory.history_since.is_some() && self.needs_omitted_results() {
            let agents = self.results.ballots.len();
            self.confirmations.ask_all(agents, now + RECONNECT_GRACE);
        }
    }

    /// Returns whether the results that a short replay has omitted could decide about a failure.
    fn needs_omitted_results(&self) -> bool {
        let mut ballots = self.results.ballots.iter();
        if self.current.is_faultless() {
            return ballots.any(|ballot| ballot.is_failing);
        }
        self.current.is_explained() && ballots.any(|ballot| !ballot.has_reported)
    }

    /// Sets the agents that probe the target. Agents that remain keep their votes.
    ///
    /// Prefer witnesses from [`Mesh::share`](crate::Mesh::share) to owned ones, so that all
    /// monitors share one copy of each agent's strings.
    pub fn assign<W: Into<Arc<Witness>>>(&mut self, witnesses: Vec<W>, now: Ms) {
        let witnesses: Vec<Arc<Witness>> = witnesses.into_iter().map(Into::into).collect();
        if self.witnesses.panel.witnesses() == witnesses {
            return;
        }
        let panel = Panel::new(witnesses);
        // An agent that has moved has other paths, so it starts like a new one.
        let old_index = |new: &Arc<Witness>| {
            let index = self.witnesses.panel.find(&new.agent)?;
            let old = &self.witnesses.panel.witnesses()[index];
            (old.region == new.region && old.provider == new.provider).then_some(index)
        };
        let old_indices: Vec<_> = panel.witnesses().iter().map(old_index).collect();
        self.reindex_results(&panel, &old_indices, now);
        // During a fault, new agents probe as soon as they have received the monitor.
        let is_needed = self.current.is_explained() && !self.is_replaying;
        self.confirmations
            .reindex(&old_indices, is_needed.then_some(now + PROPAGATION_DELAY));
        if let Some(alternative_rule) = &mut self.memory.alternative_rule {
            alternative_rule.assign(&old_indices);
        }
        self.memory.block.reindex(&old_indices);
        self.memory.browser_challenges.reindex(&old_indices);
        let before = self.witnesses.replace(panel);
        self.witnesses.expect_backlog(now + self.policy.ttl());
        self.mesh_report
            .set_agreements(Agreements::default(), &before, now);
        self.regions.regroup(&before, &self.witnesses.panel);
        self.timer.next_evaluation = self.timer.next_evaluation.min(now);
    }

    /// Adapts the results to a new panel. An agent that returns gets its usual latency back.
    fn reindex_results(&mut self, panel: &Panel, old_indices: &[Option<usize>], now: Ms) {
        let results = &mut self.results;
        let before = self.witnesses.panel.witnesses().iter().enumerate();
        let leaving = before.filter(|(_, witness)| panel.find(&witness.agent).is_none());
        let leaving = Vec::from_iter(leaving.map(|(index, witness)| {
            (
                Arc::clone(witness),
                std::mem::take(&mut results.ballots[index].latency),
            )
        }));

        results.reindex(old_indices, 1 + self.policy.calls.len());
        for (index, witness) in panel.witnesses().iter().enumerate() {
            if let Some(latency) = results.absent.take(witness, now) {
                results.ballots[index].latency = latency;
            }
        }
        results.absent.add(leaving, now);
    }

    /// Replaces the policy and discards all votes, which describe the old monitor. The verdict
    /// stays until new results arrive. The usual latency stays unless other tools are called.
    pub fn handle_policy(&mut self, policy: Policy, now: Ms) {
        let levels = 1 + policy.calls.len();
        self.mesh_report
            .record_hosting_change(&self.policy.hosting, &policy.hosting);
        self.memory.alternative_rule =
            AlternativeRule::for_policy(&policy, self.witnesses.panel.witnesses().len());
        let is_intermittent = self.is_unsteady();
        let old = std::mem::replace(&mut self.policy, policy);
        if let Some(deploy) = self.deploy.take() {
            self.begin_deploy(deploy.until);
        }
        self.results.samples.retain_levels(|level| {
            is_intermittent
                && (level == PROTOCOL
                    || old.calls.get(level - 1) == self.policy.calls.get(level - 1))
        });
        if !is_intermittent {
            self.memory.flaps = Flaps::default();
        }
        self.results.reset(levels, self.current.cause());
        let tools =
            |policy: &Policy| Vec::from_iter(policy.calls.iter().map(|call| call.tool.clone()));
        if tools(&old) != tools(&self.policy) {
            self.relearn_latency();
        }
        self.witnesses.restart_wait();
        self.witnesses.expect_backlog(now + self.policy.ttl());
        (self.memory.fails_since, self.transitions.shrinking_since) = (None, None);
        self.late.clear();
        self.confirmations.reset();
        if self.current.is_explained() {
            // The change may have fixed the reported fault. Probe as soon as the agents have
            // received it.
            self.confirmations
                .ask_all(self.results.ballots.len(), now + PROPAGATION_DELAY);
        }
        self.regions.reset();
        self.timer.next_evaluation = now;
    }

    /// Returns whether the verdict is about failures with successes between them.
    fn is_unsteady(&self) -> bool {
        let evidence = &self.current.evidence;
        evidence.is_unsteady() || self.failing_share().is_some()
    }

    /// Starts or ends maintenance. During maintenance the verdict is `maintenance` and nothing
    /// pages.
    pub fn handle_maintenance(&mut self, is_declared: bool, now: Ms) {
        if self.in_maintenance != is_declared {
            self.in_maintenance = is_declared;
            if is_declared {
                self.memory.repair = self.memory.repair.with_relapses(self.is_unsteady());
            }
            self.results.samples.clear();
            if !is_declared {
                self.reset_and_probe(now);
            }
            self.timer.next_evaluation = self.timer.next_evaluation.min(now);
        }
    }

    /// Discards all votes, because the failures so far were expected, and asks every agent to probe.
    fn reset_and_probe(&mut self, at: Ms) {
        self.results.ballots.all_mut().fill(Vote::default());
        self.witnesses.evidence_at = Some(at);
        if self.witnesses.is_single() {
            self.witnesses.restart_wait();
        }
        self.memory.alternative_rule =
            AlternativeRule::for_policy(&self.policy, self.witnesses.panel.witnesses().len());
        self.confirmations.investigation = None;
        self.results.samples.clear();
        (self.confirmations.budget, self.confirmations.pace) = Default::default();
        self.confirmations.ask_all(self.results.ballots.len(), at);
    }

    /// Asks every agent to probe as soon as possible.
    pub fn look_now(&mut self) {
        self.confirmations.ask_all(self.results.ballots.len(), 0);
        self.timer.next_evaluation = 0;
    }

    /// Changes the probe interval. Existing votes are kept.
    pub fn handle_interval(&mut self, interval: Ms, now: Ms) {
        if self.policy.interval != interval {
            self.policy.interval = interval;
            if let Some(alternative_rule) = &mut self.memory.alternative_rule {
                alternative_rule.handle_interval(interval);
            }
            self.timer.next_evaluation = self.timer.next_evaluation.min(now);
        }
    }

    /// Sets whether verdicts need a quorum even in a small fleet. The default is `false`. The
    /// setting applies from the next evaluation, and [`Self::handle_policy`] does not reset it.
    pub const fn set_strict(&mut self, is_strict: bool) {
        self.witnesses.is_strict = is_strict;
    }
}

/// Sets whether failed checks lead slowness in the verdict, so that an ignored warning cannot hide them.
pub const fn ignore_slowness(evaluator: &mut Evaluator, is_ignored: bool) {
    evaluator.witnesses.ignores_slowness = is_ignored;
}

/// Sets the steps whose faults the agents cannot end, because they are stand-ins that omit some of the
/// monitor's settings. Pass none for agents that apply every setting.
pub fn set_unjudged_steps(evaluator: &mut Evaluator, steps: &[Step], now: Ms) {
    let steps = Steps::of(steps.iter().copied());
    let before = std::mem::replace(&mut evaluator.witnesses.unjudged_steps, steps);

    // An upgraded agent stays assigned, and its earlier successes must not end the fault.
    let has_fault = evaluator.unrecovered.is_some() || evaluator.current.is_explained();
    if has_fault && before != steps && before != Steps::default() {
        evaluator.reset_and_probe(now + PROPAGATION_DELAY);
    }
}

/// Returns the tool whose wrong results caused the open fault. Only a checked result can end that.
#[must_use]
pub fn tool_with_wrong_results(evaluator: &Evaluator) -> Option<&str> {
    let current = &evaluator.current;
    let level = if matches!(current.verdict, Verdict::Regional | Verdict::Partial) {
        crate::current::wrong_result(&current.evidence)?
    } else {
        evaluator.unrecovered?.wrong_result?
    };
    Some(&evaluator.policy.calls.get(level - 1)?.tool)
}

/// Returns whether the target is degraded because it fails the clients of one protocol era.
#[must_use]
pub fn has_era_fault(evaluator: &Evaluator) -> bool {
    let current = &evaluator.current;
    let harm = Harm::of(current.scope.as_deref());
    current.verdict == Verdict::Degraded
        && harm.is_some_and(|harm| harm == Harm::OneEra || harm.era_down().is_some())
}

/// Records an edit that changes what the monitor's probes do or accept.
pub fn handle_probe_edit(evaluator: &mut Evaluator) {
    evaluator.memory.unserved = Unserved::default();
    evaluator.memory.episode.handle_edit();
    evaluator.note_edit_in_findings();
    if !evaluator.has_findings() {
        evaluator.results.by_address = Default::default();
    }
    // The edit may name another host.
    evaluator.results.dns.by_agent.clear();
    evaluator.results.dns.has_ipv4_worked = false;
}
