//! Rule `Outage`: decides when an outage starts.

mod ending;
mod hung_tool;

use model::verdict::Verdict;

use super::majority::failing_majority;
use super::share::{
    fails_between_challenges, has_outage_evidence, has_withheld_success, masked_outage,
    unsteady_outage,
};
use super::weak::{have_failed_while_connected, weak_outage};
use super::{Memory, Proposal, backstop};
use crate::Ms;
use crate::agent_set::AgentSet;
use crate::labels::{RuleId, VerdictCause};
use crate::stages::evidence::{Vote, Weight};
use crate::stages::view::{LevelTally, Tally, View};
use crate::stages::witnesses::singled_out::first_error;
use crate::types::PROTOCOL;
pub(crate) use ending::{failing_before_verdict, ongoing_outage};

/// This many failing agents for each successful one are an outage, wherever they are.
const OVERWHELMING: u32 = 8;

/// The course of a verdict that affects all clients.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(super) global_since: Ms,
    /// When the conditions for declaring an outage were last met.
    pub(crate) confirmed_at: Ms,
    /// Whether the verdict has ended, but nothing replaces it yet.
    pub(crate) has_ended: bool,
    /// Whether occasional successes have masked the outage.
    is_masked: bool,
}

impl Progress {
    /// Records whether the current outage is masked. The agents that failed first are then the
    /// evidence for the outage, and not an earlier fault.
    pub(super) fn update_masked(&mut self, view: &View, tally: &Tally) {
        let is_masked = |(index, level)| masked_outage(view, index, level).is_some();
        self.is_masked = view.current.verdict == Verdict::Outage
            && (self.is_masked || tally.levels.iter().enumerate().any(is_masked));
    }
}

/// Returns `true` when the verdict's conditions first stop holding. It stays until a rule replaces it.
pub(crate) fn advance_outage(view: &View, tally: &Tally, memory: &mut Memory) -> bool {
    let is_declared = declared_outage(view, tally, memory).is_some();
    if is_declared {
        memory.outage.confirmed_at = view.now;
    }
    let has_ended =
        view.current.is_global() && !is_declared && ongoing_outage(view, tally, memory).is_none();
    !std::mem::replace(&mut memory.outage.has_ended, has_ended) && has_ended
}

pub(crate) fn find(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let mut found =
        declared_outage(view, tally, memory).or_else(|| ongoing_outage(view, tally, memory))?;
    if found.verdict == Verdict::AuthWalled && fails_between_challenges(view, tally) {
        found.rule = RuleId::UnsteadyChallenge;
    }
    Some(found)
}

/// Proposes an outage if a quorum fails (rule `Outage`), or else if weaker evidence suffices (rule
/// `WeakOutage`). If neither finds an outage, rule `Unserved` goes before their other verdicts.
fn declared_outage(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let by_witnesses = by_quorum(view, tally)
        .or_else(|| hung_tool::find(view, tally))
        .or_else(|| weak_outage(view, tally));
    match by_witnesses {
        Some(found) if found.verdict == Verdict::Outage => Some(found),
        other => backstop::find(view, tally, memory).or(other),
    }
}

/// Rule `Outage`: returns `outage` if a quorum fails on some level, or `auth_walled` if a quorum is
/// denied access.
fn by_quorum(view: &View, tally: &Tally) -> Option<Proposal> {
    let is_protocol_outage =
        view.current.verdict == Verdict::Outage && view.current.evidence.level == PROTOCOL;
    let mut levels = tally.levels.iter().enumerate();
    let found = levels.find_map(|(level_index, level)| {
        // A protocol outage narrows to a tool outage only if a quorum reaches the server again
        // and still sees the tool fail.
        let reach = level.fail & tally.protocol().ok;
        let is_tool_only = view.panel.independent_in(reach) >= view.quorum();
        if (level_index == PROTOCOL || !is_protocol_outage || is_tool_only)
            && (view.current.is_global() || !has_withheld_success(view, level, tally))
        {
            if has_outage_evidence(view, level_index)
                && meets_outage_conditions(view, level.fail, level)
            {
                return outage_proposal(view, level_index, level);
            }
            if let Some(down) = masked_outage(view, level_index, level)
                .or_else(|| failing_majority(view, level_index, tally))
            {
                let level = with_failing(view, level_index, level, down);
                return outage_proposal(view, level_index, &level);
            }
        }
        // A few agents may be unable to connect while the rest are denied access.
        let is_mostly_denied = view.panel.independent_in(level.fail) < view.quorum()
            && level.fail.len() < level.denied.len();
        // One more or one fewer denied agent must not end a declared outage.
        let is_declared = view.current.verdict == Verdict::Outage;
        let is_unproven =
            |weight: &Weight| weight.recovered_since.is_none() && weight.may_be_recovering();
        let is_clear = !is_declared
            || are_exceptions(view, level.fail, level.denied)
                && !unsteady_outage(view, tally).is_some_and(is_unproven);
        let is_denied =
            is_mostly_denied && is_clear && meets_outage_conditions(view, level.denied, level);
        let denial = Proposal::new(Verdict::AuthWalled, RuleId::Outage);
        is_denied.then(|| denial.on(view, level_index, level.denied))
    });
    found.or_else(|| tool_unusable(view, tally))
}

/// Returns a tool outage if some agents cannot reach the server and the tool fails for all the
/// others.
fn tool_unusable(view: &View, tally: &Tally) -> Option<Proposal> {
    let (protocol, tools) = tally.levels.split_first()?;
    let is_protocol_quorum = view.panel.independent_in(protocol.fail) >= view.quorum();
    let is_declared = view.current.verdict == Verdict::Outage;
    if is_declared && view.current.evidence.level != PROTOCOL {
        return None; // a declared tool outage keeps its scope until it ends
    }
    let newest = view.onset.map_or(0, |onset| onset.wave);
    let probed_in_wave = view.set_of(|index| view.ballots.protocol_vote(index).began() >= newest);
    tools.iter().enumerate().find_map(|(index, tool)| {
        // An agent that cannot reach the server has no evidence about the tool.
        let tool_failures = tool.fail.without(protocol.fail) & probed_in_wave;
        let combined = LevelTally {
            fail: protocol.fail | tool_failures,
            twice: protocol.twice | (tool.twice & tool_failures),
            attested: protocol.attested | (tool.attested & tool_failures),
            saw_ok: tool.saw_ok,
            span: protocol.span.min(tool.span),
            ..LevelTally::default()
        };
        // If nearly all agents cannot reach the server, this will be a protocol outage once
        // they confirm it.
        let is_tool = !tool_failures.is_empty() && !outvotes(view, protocol.fail, tool_failures);
        let is_all = !protocol.fail.is_empty() && is_tool && combined.fail == tally.eligible;
        let is_outage = is_all
            && (has_outage_evidence(view, PROTOCOL) || has_outage_evidence(view, 1 + index))
            && meets_outage_conditions(view, combined.fail, &combined);
        if !is_outage {
            None
        } else if is_declared && is_protocol_quorum {
            outage_proposal(view, PROTOCOL, protocol) // keep the scope of the declared outage
        } else {
            outage_proposal(view, 1 + index, &combined)
        }
    })
}

/// Returns `level` as if the latest result of each agent in `down` were a failure.
fn with_failing(view: &View, level_index: usize, level: &LevelTally, down: AgentSet) -> LevelTally {
    let was_attested = |index: usize| view.ballots.votes(index)[level_index].is_fully_attested;
    LevelTally {
        fail: level.fail | down,
        attested: down & view.set_of(was_attested),
        ..level.clone()
    }
}

/// Builds an outage proposal. If no failure is fully attested, it is downgraded to `unknown`,
/// except in a small fleet, which waits until the agents have shown that they are connected.
fn outage_proposal(view: &View, level_index: usize, level: &LevelTally) -> Option<Proposal> {
    let mut proposal =
        Proposal::new(Verdict::Outage, RuleId::Outage).on(view, level_index, level.fail);
    let is_declared = view.current.verdict == Verdict::Outage;
    let is_fully_attested = level.attested.overlaps(level.fail);
    // A declared outage is not withdrawn because attestation becomes weak.
    if !is_fully_attested && !is_declared && !view.policy.accept_weak {
        if view.allows_weak_evidence() {
            return have_failed_while_connected(view, level_index, level.fail).then_some(proposal);
        }
        proposal.verdict = Verdict::Unknown;
        proposal.reason = Some(VerdictCause::WeaklyAttested);
    }
    Some(proposal)
}

/// Returns whether the failures of the agents in `fail` are independent, confirmed and long
/// enough for an outage.
pub(crate) fn meets_outage_conditions(view: &View, fail: AgentSet, level: &LevelTally) -> bool {
    if fail.is_empty() {
        return false;
    }
    let quorum = view.quorum();
    let independent = |set: AgentSet| view.panel.independent_in(set);
    let count = fail.len();
    let fails = independent(fail);
    let twice = twice(view, fail, level);
    let confirmed = if level.ok_since.is_empty() && !level.saw_ok {
        let minimum = if quorum > 2 { 1 } else { 2 };
        independent(twice) >= minimum || fails > quorum
    } else {
        // Some agent has succeeded, so a quorum must have failed twice. Successes weigh the
        // same as unconfirmed failures, so one more success can never cause an outage.
        let voters = count + level.ok_since.len();
        independent(twice) >= quorum && twice.len() * 5 >= voters * 3
    };
    let outvoted = outvotes(view, fail, level.ok_since);
    // If the agents that never failed use other edges, only a part of the target is down.
    let edge_fault = view.edges.explanation(fail, level.ok_steady, fails);
    let lasts = span(view, fail, level) >= view.span();
    fails >= quorum
        && confirmed
        && outvoted
        && lasts
        && (edge_fault.is_none() || overwhelms(with_blocked(view, fail), level.ok_since))
}

/// Returns whether the failing agents outnumber the successful ones enough to disregard them.
pub(super) fn outvotes(view: &View, fail: AgentSet, ok: AgentSet) -> bool {
    let fail = with_blocked(view, fail);
    let [fails, oks] = [fail, ok].map(|set| view.panel.independent_in(set));
    overwhelms(fail, ok) || (fails >= 3 * oks && fail.len() >= 4 * ok.len())
}

/// Adds the singled-out agents that have the same error. They do not vote, but may be the first
/// that a spreading outage reached, so they weigh against successes.
fn with_blocked(view: &View, fail: AgentSet) -> AgentSet {
    let error = |index| first_error(view.ballots.votes(index));
    let is_shared = |index| {
        error(index).is_some()
            && view
                .panel
                .members_of(fail)
                .any(|(other, _)| error(other) == error(index))
    };
    let blocked = view
        .panel
        .members_of(view.witnesses.blocked.without(view.faulty()));
    fail | blocked
        .map(|(index, _)| index)
        .filter(|index| is_shared(*index))
        .collect()
}

/// Returns whether so few agents succeed that no edge, region or provider makes the fault a partial one.
pub(super) const fn overwhelms(fail: AgentSet, ok: AgentSet) -> bool {
    fail.len() >= OVERWHELMING * ok.len()
}

/// Returns the agents in `fail` that failed at least twice in a row.
pub(crate) fn twice(view: &View, fail: AgentSet, level: &LevelTally) -> AgentSet {
    if fail == level.fail {
        return level.twice;
    }
    fail & view.set_of(|index| view.ballots.votes(index).iter().any(|v| v.fails() >= 2))
}

/// Returns the time from the first to the latest failed probe of the agents in `fail`.
pub(crate) fn span(view: &View, fail: AgentSet, level: &LevelTally) -> Ms {
    if fail == level.fail {
        return level.span;
    }
    // An agent's vote about a tool is older than the error that keeps it from calling that tool.
    let denied = || {
        view.panel.members_of(fail).filter_map(|(index, _)| {
            let mut votes = view.ballots.votes(index).iter();
            votes.find(|vote| vote.observation.error().is_some())
        })
    };
    let began = |vote: &Vote| vote.limited_since().unwrap_or_else(|| vote.first_fail());
    let first = denied().map(began).min();
    let last = denied().map(Vote::began).max();
    last.unwrap_or(0).saturating_sub(first.unwrap_or(0))
}

/// Returns whether the failing agents are exceptions next to those that get a response: either
/// one fault explains them, or they are outnumbered four to one.
fn are_exceptions(view: &View, fail: AgentSet, answered: AgentSet) -> bool {
    view.panel.independent_in(fail) <= 1 || answered.len() >= 4 * fail.len()
}
