//! Handles changes to a monitor's agents, policy, interval and maintenance state.

use std::sync::Arc;

use super::alternative_rule::AlternativeRule;
use super::ballot::{Ballots, Vote};
use super::budget::Budget;
use super::edge::Edges;
use super::flap::Flaps;
use super::pace::Pace;
use super::rollout::ServerVersions;
use super::{Evaluator, Policy};
use crate::Ms;
use crate::witness::{Panel, Witness};

/// Time that agents are given to receive a new or changed monitor.
const PROPAGATION_DELAY: Ms = 5000;

impl Evaluator {
    /// Sets the agents that probe the target. Agents that remain keep their votes.
    ///
    /// Prefer witnesses from [`Mesh::share`](crate::Mesh::share) to owned ones, so that all
    /// monitors share one copy of each agent's strings.
    pub fn assign<W: Into<Arc<Witness>>>(&mut self, witnesses: Vec<W>, now: Ms) {
        let witnesses: Vec<Arc<Witness>> = witnesses.into_iter().map(Into::into).collect();
        if self.panel.witnesses() == witnesses {
            return;
        }
        let panel = Panel::new(witnesses);
        let old_indices = panel.witnesses().iter();
        let old_indices: Vec<_> = old_indices
            .map(|witness| self.panel.find(&witness.agent))
            .collect();
        let mut ballots = std::mem::take(&mut self.ballots);
        self.ballots = Ballots::new(old_indices.len(), 1 + self.policy.calls.len());
        for (index, from) in old_indices.iter().enumerate() {
            if let Some(from) = from {
                self.ballots.move_from(index, &mut ballots, *from);
            }
        }
        self.clear_stances(now);
        let is_unmoved = |(index, from): (usize, &Option<usize>)| *from == Some(index);
        if old_indices.len() != self.panel.witnesses().len()
            || !old_indices.iter().enumerate().all(is_unmoved)
        {
            // Planned confirmations refer to agents by index, so they must be remapped.
            let new_index = |old: usize| old_indices.iter().position(|from| *from == Some(old));
            let due = std::mem::take(&mut self.due).into_iter();
            let due = due.filter_map(|(when, old)| Some((when, new_index(old)?)));
            self.due = due.collect();
            self.samples.retain(|sample| {
                let index = new_index(sample.agent.into()).and_then(|it| u8::try_from(it).ok());
                index.inspect(|index| sample.agent = *index).is_some()
            });
            if self.is_explained() && !self.is_replaying {
                // A fault has been reported, so ask new agents to probe as soon as they have
                // received the monitor.
                let new = (0..old_indices.len()).filter(|index| old_indices[*index].is_none());
                self.due
                    .extend(new.map(|index| (now + PROPAGATION_DELAY, index)));
            }
        }
        if let Some(alternative_rule) = &mut self.alternative_rule {
            alternative_rule.assign(&old_indices);
        }
        let before = std::mem::replace(&mut self.panel, panel);
        self.faulty.set((u64::MAX, 0));
        self.regroup_regions(&before);
        self.edges.reindex(&old_indices);
        self.next_evaluation = self.next_evaluation.min(now);
    }

    /// Replaces the policy and discards all votes, which describe the old monitor. The verdict
    /// stays until new results arrive.
    pub fn handle_policy(&mut self, policy: Policy, now: Ms) {
        let levels = 1 + policy.calls.len();
        self.mesh_report
            .record_hosting_change(&self.policy.hosting, &policy.hosting);
        self.alternative_rule = AlternativeRule::for_policy(&policy, self.panel.witnesses().len());
        // An edit is not a recovery, so evidence of a degradation stays until results outweigh it.
        let is_slow = self.standing.reason.as_deref() == Some("latency");
        let is_intermittent = self.is_unsteady();
        let old = std::mem::replace(&mut self.policy, policy);
        self.samples.retain_levels(|level| {
            is_intermittent
                && (level == 0 || old.calls.get(level - 1) == self.policy.calls.get(level - 1))
        });
        if !is_intermittent {
            self.flaps = Flaps::default();
        }
        let new = Ballots::new(self.panel.witnesses().len(), levels);
        let mut old = std::mem::replace(&mut self.ballots, new);
        for (new, old) in self
            .ballots
            .iter_mut()
            .zip(old.iter_mut())
            .filter(|_| is_slow)
        {
            new.latency = std::mem::take(&mut old.latency);
        }
        if self.standing.reason.as_deref() != Some("mixed_rollout") {
            self.server_versions = ServerVersions::default();
        }
        self.fails_since = None;
        (self.incident, self.too_few_since, self.shrinking_since) = (None, None, None);
        (self.paused_until, self.next_backoff_at) = (0, 0);
        self.edges = Edges::default();
        self.pace = Pace::default();
        self.late.clear();
        self.output.clear_backoffs();
        self.due.clear();
        if self.is_explained() {
            // The change may have fixed the reported fault. Probe as soon as the agents have
            // received it.
            self.due = (0..self.ballots.len())
                .map(|index| (now + PROPAGATION_DELAY, index))
                .collect();
        }
        self.reset_regions();
        self.next_evaluation = now;
    }

    /// Returns whether the verdict is about failures with successes between them.
    fn is_unsteady(&self) -> bool {
        let evidence = &self.standing.evidence;
        evidence.rule.starts_with('3') || self.failing_share().is_some()
    }

    /// Starts or ends maintenance. During maintenance the verdict is `maintenance` and nothing
    /// pages.
    pub fn handle_maintenance(&mut self, is_declared: bool, now: Ms) {
        if self.in_maintenance != is_declared {
            self.in_maintenance = is_declared;
            if is_declared {
                self.repair = self.repair.with_relapses(self.is_unsteady());
            }
            self.samples.clear();
            if !is_declared {
                self.reset_and_probe(now);
            }
            self.next_evaluation = self.next_evaluation.min(now);
        }
    }

    /// Discards all votes, because the failures so far were expected, and asks every agent to probe
    /// now.
    pub(super) fn reset_and_probe(&mut self, now: Ms) {
        self.ballots.all_mut().fill(Vote::default());
        self.alternative_rule =
            AlternativeRule::for_policy(&self.policy, self.panel.witnesses().len());
        self.incident = None;
        self.samples.clear();
        (self.budget, self.pace) = (Budget::default(), Pace::default());
        self.due = (0..self.ballots.len()).map(|index| (now, index)).collect();
    }

    /// Asks every agent to probe as soon as possible.
    pub fn look_now(&mut self) {
        self.due = (0..self.ballots.len()).map(|index| (0, index)).collect();
        self.next_evaluation = 0;
    }

    /// Returns whether the target responded to any probe that started at or after `since`.
    #[must_use]
    pub fn is_answered_since(&self, since: Ms) -> bool {
        self.answered_at().is_some_and(|at| at >= since)
    }

    /// Returns when the latest probe started to which the target responded, among the agents'
    /// current votes.
    #[must_use]
    pub fn answered_at(&self) -> Option<Ms> {
        let votes = (0..self.ballots.len()).map(|index| &self.ballots.votes(index)[0]);
        let answered = votes.filter(|vote| !vote.observation.is_fail());
        answered.map(|vote| vote.began()).max()
    }

    /// Changes the probe interval. Existing votes are kept.
    pub fn handle_interval(&mut self, interval: Ms, now: Ms) {
        if self.policy.interval != interval {
            self.policy.interval = interval;
            if let Some(alternative_rule) = &mut self.alternative_rule {
                alternative_rule.handle_interval(interval);
            }
            self.next_evaluation = self.next_evaluation.min(now);
        }
    }
}
