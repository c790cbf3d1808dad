//! Rules `Degraded` and `Unnoticed`: the target works, but not as it should.

use model::CallLimit;
use model::verdict::Verdict;

use super::{Memory, Proposal};
use crate::agent_set::AgentSet;
use crate::labels::{CERTIFICATE_SCOPE, CONTRACT_SCOPE, Harm, RuleId, Scope, VerdictCause};
use crate::stages::view::{Tally, View};

/// Checks that show a known harm. They lead the others, because their warning is prompt.
pub(super) fn harmful_checks(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let rule = noticeable_checks(view, tally, memory)
        .or_else(|| unnoticed_checks(view, tally, memory))?
        .rule;
    Harm::ALL.into_iter().find_map(|harm| {
        let agents =
            view.set_of(|index| view.ballots.protocol_vote(index).observation.harm() == Some(harm));
        let mut proposal = widespread(
            view,
            tally,
            agents & tally.protocol().degraded,
            rule,
            VerdictCause::Checks,
        )?;
        proposal.scope = Some(Scope::parse(harm.label()));
        Some(proposal)
    })
}

pub(super) fn noticeable_checks(view: &View, tally: &Tally, _: &Memory) -> Option<Proposal> {
    let agents = tally.protocol().noticeable;
    widespread(view, tally, agents, RuleId::Degraded, VerdictCause::Checks)
}

pub(super) fn unnoticed_checks(view: &View, tally: &Tally, _: &Memory) -> Option<Proposal> {
    let contract = view.set_of(|index| {
        view.ballots
            .protocol_vote(index)
            .observation
            .fails_only_contract()
    });
    let agents = tally.protocol().degraded.without(contract);
    let mut proposal = widespread(view, tally, agents, RuleId::Unnoticed, VerdictCause::Checks)?;
    let certificate = view.set_of(|index| {
        view.ballots
            .protocol_vote(index)
            .observation
            .fails_only_certificate()
    });
    // The certificate has its own incident, which must not hide checks that would warn without it.
    if is_widespread(view, tally, agents & certificate)
        && !is_widespread(view, tally, tally.protocol().degraded.without(certificate))
    {
        proposal.scope = Some(Scope::parse(CERTIFICATE_SCOPE));
    }

    let limit_of = |index| view.ballots.protocol_vote(index).observation.call_limit();
    let is_shared = |limit: &&CallLimit| {
        let limited = view.set_of(|index| limit_of(index) == Some(**limit));
        is_widespread(view, tally, agents & limited)
    };
    if let Some(limit) = CallLimit::ALL.iter().find(is_shared) {
        proposal.scope = Some(Scope::parse(limit.as_str()));
    }
    Some(proposal)
}

/// The tool list degrades the target. A change has its own incident, so every other problem leads.
pub(super) fn contract(view: &View, tally: &Tally, _: &Memory) -> Option<Proposal> {
    let agents = tally.protocol().degraded;
    let mut proposal = widespread(view, tally, agents, RuleId::Unnoticed, VerdictCause::Checks)?;
    proposal.scope = Some(Scope::parse(CONTRACT_SCOPE));
    Some(proposal)
}

fn widespread(
    view: &View,
    tally: &Tally,
    set: AgentSet,
    rule: RuleId,
    why: VerdictCause,
) -> Option<Proposal> {
    is_widespread(view, tally, set).then(|| Proposal::new(Verdict::Degraded, rule).with_reason(why))
}

/// Returns whether `set` is a quorum and at least half of the voting agents.
fn is_widespread(view: &View, tally: &Tally, set: AgentSet) -> bool {
    let is_half = set.len() * 2 >= tally.eligible.len();
    !set.is_empty() && is_half && view.is_quorum(set, tally)
}

/// Several versions have been responding for longer than a rollout takes.
pub(super) fn mixed_rollout(view: &View, _: &Tally, _: &Memory) -> Option<Proposal> {
    let is_known = view.current.has_cause(Some(VerdictCause::MixedRollout));
    let versions = view
        .server_versions
        .stuck_versions(view.ballots, is_known, view.now);
    // After a restart, the agent that gets the other version may not have reported yet.
    let is_awaited = is_known
        && view.awaits_results()
        && view.ballots.iter().any(|ballot| ballot.server_version == 0);
    let versions = versions.or_else(|| is_awaited.then(|| view.current.scope.clone())?)?;
    let mut proposal =
        Proposal::new(Verdict::Degraded, RuleId::Unnoticed).with_reason(VerdictCause::MixedRollout);
    proposal.scope = Some(Scope::Listed(versions));
    Some(proposal)
}
