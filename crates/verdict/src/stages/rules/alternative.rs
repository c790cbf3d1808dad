//! Applies an alternative outage [`Rule`] instead of the quorum, if the policy selects one. The
//! rule only distinguishes `up` from `outage`.

use model::verdict::Verdict;
use model::{Class, Outcome, Reason, Step};

use super::{Memory, Proposal};
use crate::agent_set::AgentSet;
use crate::labels::{RuleId, VerdictCause};
use crate::rule::Count;
use crate::stages::view::{Tally, View};
use crate::transition::Said;
use crate::{Evidence, Ms, Policy, ProbeResult, Rule, Witness};

/// The rule's state and each agent's last result.
#[derive(Debug)]
pub(crate) struct AlternativeRule {
    count: Count,
    last: Vec<Option<LastResult>>,
}

#[derive(Debug, Clone, Copy)]
struct LastResult {
    began: Ms,
    error: Option<(Step, Reason)>,
}

impl AlternativeRule {
    /// Creates the state for the policy's rule, or returns `None` if the policy uses the quorum.
    pub(crate) fn for_policy(policy: &Policy, agents: usize) -> Option<Box<Self>> {
        let count = |rule: Rule| Count::new(rule, agents, policy.interval, policy.timeout);
        let state = |rule| Self {
            count: count(rule),
            last: vec![None; agents],
        };
        policy.rule.map(state).map(Box::new)
    }

    /// Adapts to a new panel. `old_indices` holds each agent's previous index. Agents that remain
    /// keep their results.
    pub(crate) fn assign(&mut self, old_indices: &[Option<usize>]) {
        let last =
            |index: &Option<usize>| index.and_then(|index| self.last.get(index).copied().flatten());
        self.last = old_indices.iter().map(last).collect();
        self.count.assign(old_indices);
    }

    pub(crate) const fn handle_interval(&mut self, interval: Ms) {
        self.count.handle_interval(interval);
    }

    /// Records a scheduled probe. Other tools have no confirmations.
    pub(crate) fn record(&mut self, index: usize, seen: &ProbeResult, now: Ms) {
        let error = match &seen.outcome {
            Outcome::Ok | Outcome::Degraded { .. } => None,
            Outcome::Inconclusive { .. } => return,
            Outcome::Failed(failure) => match failure.class() {
                Class::Ours => return,
                Class::Contract => None,
                Class::Network | Class::Http | Class::Protocol | Class::Tool | Class::Refused => {
                    Some((failure.step, failure.reason))
                }
            },
        };
        if let Some(last) = self.last.get_mut(index) {
            let began = seen.began;
            *last = Some(LastResult { began, error });
        }
        self.count.handle_result(index, error.is_none(), now);
    }

    /// Returns the failing and the successful agents among those that the rule considers.
    pub(super) fn failing_and_ok(&self) -> (AgentSet, AgentSet) {
        let add = |(fail, ok), (index, is_ok): (usize, bool)| match is_ok {
            true => (fail, ok | AgentSet::only(index)),
            false => (fail | AgentSet::only(index), ok),
        };
        self.count
            .votes()
            .fold((AgentSet::NONE, AgentSet::NONE), add)
    }

    /// Advances the rule's clock and returns its next deadline.
    pub(crate) fn advance(&mut self, now: Ms) -> Option<Ms> {
        self.count.handle_timeout(now);
        self.count.poll_timeout()
    }
}

/// Returns the rule's proposal, or `None` to keep the current verdict.
pub(crate) fn find(view: &View, _: &Tally, memory: &Memory) -> Option<Proposal> {
    let state = memory.alternative_rule.as_ref()?;
    let (fail, ok) = state.failing_and_ok();
    let is_new = state.last.iter().all(Option::is_none);
    let is_long = |since: Ms| view.now.saturating_sub(since) > view.policy.ttl();
    if is_new && !view.witnesses.too_few_since().is_some_and(is_long) {
        return None; // keep the verdict until an agent reports
    }
    // Missing results alone are never an outage, whatever the rule.
    if (fail | ok).is_empty() {
        return Some(
            Proposal::new(Verdict::Unknown, RuleId::TooFewVotes)
                .with_reason(VerdictCause::NoEvidence),
        );
    }
    if !state.count.is_out() || fail.is_empty() {
        return Some(Proposal::new(Verdict::Up, RuleId::Outage));
    }
    let mut proposal = Proposal::new(Verdict::Outage, RuleId::Outage);
    let errors = state.last.iter().enumerate();
    let errors = errors.filter(|(index, _)| fail.contains(*index));
    let mut reasons: Vec<Reason> = errors
        .filter_map(|(_, last)| Some(last.as_ref()?.error?.1))
        .collect();
    reasons.sort_unstable();
    let frequency = |reason: &Reason| reasons.iter().filter(|known| *known == reason).count();
    // Ties go to the reason that is declared first.
    let most_common = reasons.iter().rev().max_by_key(|reason| frequency(reason));
    proposal.reason = most_common.map(|reason| VerdictCause::Reason(*reason));
    (proposal.scope, proposal.failing) = (Some(view.policy.scope(0)), fail);
    Some(proposal)
}

/// Replaces the votes in `evidence` with those of the alternative rule, if there is one.
pub(crate) fn with_alternative_votes(view: &View, evidence: Evidence, memory: &Memory) -> Evidence {
    let Some(state) = &memory.alternative_rule else {
        return evidence;
    };
    let (fail, ok) = state.failing_and_ok();
    let failing_agent = |(index, witness): (usize, &Witness)| {
        let last = state.last.get(index).copied().flatten();
        let error = last.and_then(|last| last.error);
        let began = last.map_or(0, |last| last.began);
        Said::new(witness, error, began, state.count.in_a_row(index))
    };
    let name = |(_, witness): (usize, &Witness)| witness.agent.clone();
    Evidence {
        decided_by: Some(state.count.rule().word()),
        independent_failing: view.panel.independent_in(fail),
        independent_ok: view.panel.independent_in(ok),
        failing: view.panel.members_of(fail).map(failing_agent).collect(),
        ok: view.panel.members_of(ok).map(name).collect(),
        ..evidence
    }
}
