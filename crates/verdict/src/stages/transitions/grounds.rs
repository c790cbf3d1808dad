//! The grounds that a transition states: its evidence, flags and explanation.

use model::verdict::{Fault, Flag, Verdict};
use model::{Reason, with_status};

use crate::agent_set::AgentSet;
use crate::current::{CurrentVerdict, is_partial};
use crate::labels::{RuleId, SINGLED_OUT, VerdictCause};
use crate::rollout::Rollout;
use crate::stages::evidence::is_lookup_failure;
use crate::stages::rules::alternative::with_alternative_votes;
use crate::stages::rules::outage::span;
use crate::stages::rules::share::{failing_share, has_stopped_failing};
use crate::stages::rules::{Memory, Proposal, path, slow};
use crate::stages::view::{Tally, View, tally};
use crate::stages::witnesses::singled_out::first_error;
use crate::transition::explanation_list::Explanations;
use crate::transition::{Abstains, Said, Share, sentence_with_share};
use crate::types::PROTOCOL;
use crate::witness::fault_place::Sides;
use crate::witness::{Domain, told};
use crate::{Evidence, Transition, Witness};

/// Explains a transition, with the latest HTTP status of its error. Returns the share of probes that fail.
pub(super) fn explain(view: &View, change: &mut Transition) -> Option<Share> {
    let mut next = CurrentVerdict::after(change);
    next.evidence.clone_from(&change.evidence);
    let share = failing_share(&next, view.policy, view.samples, view.witnesses);
    let is_cause = |(_, reason)| next.cause() == Some(VerdictCause::Reason(reason));
    let mut samples = view.samples.level(next.evidence.level).of(AgentSet::ANY);
    let latest = samples.rfind(|sample| sample.observation.error().is_some_and(is_cause));
    let why = sentence_with_share(&next, share.as_ref());
    change.why = with_status(&why, latest.map(|sample| sample.status));
    share
}

/// Returns the flags of the verdict that `proposal` is about to become.
pub(super) fn flags(view: &View, proposal: &Proposal, tally: &Tally) -> Vec<Flag> {
    let mut flags = Vec::new();
    // The quorum and attestation flags do not apply to alternative rules.
    let is_by_quorum = view.policy.rule.is_none();
    if view.quorum() == 2 && is_by_quorum {
        flags.push(Flag::WeakQuorum);
    }
    let is_attested = |index| view.ballots.votes(index)[proposal.level].is_fully_attested;
    let attested =
        tally.levels[proposal.level].attested | view.witnesses.blocked & view.set_of(is_attested);
    let has_failures = !proposal.failing.is_empty() && !proposal.is_about_paths();
    if is_by_quorum && has_failures && !attested.overlaps(proposal.failing) {
        flags.push(Flag::WeaklyAttested);
    }
    if proposal.period.is_some() {
        flags.push(Flag::Flapping);
    }
    let previous = view.current.verdict;
    let was_accepted = matches!(previous, Verdict::Up | Verdict::Degraded)
        || previous == Verdict::Regional && !view.witnesses.blocked.is_empty();
    let was_refused = view.current.flags.contains(&Flag::CredentialRefused);
    let is_change = was_accepted || (previous == proposal.verdict && was_refused);
    // A bot challenge is not about the credential.
    let is_rejection = proposal.verdict == Verdict::AuthWalled
        && proposal.reason != Some(VerdictCause::Reason(Reason::WafChallenge));
    if is_rejection && view.policy.holds_credential && is_change {
        flags.push(Flag::CredentialRefused);
    }
    flags
}

/// Computes up-to-date evidence for the current verdict. If no agent fails any more, the failures are
/// those of the transition, but the missing agents are still the present ones.
pub(crate) fn evidence_now(view: &View, memory: &Memory) -> Evidence {
    let has_stopped = has_stopped_failing(view.current, view.policy, view.samples, view.witnesses);
    let present = if has_stopped {
        None
    } else {
        present_evidence(view, memory)
    };
    present.unwrap_or_else(|| {
        let mut stored = view.current.evidence.clone();
        let present = evidence(
            view,
            &Proposal::new(Verdict::Up, RuleId::Up),
            &tally(view),
            memory,
        );
        if has_stopped {
            stored.failing.clear();
            stored.independent_failing = 0;
            stored.ok = present.ok;
            stored.independent_ok = present.independent_ok;
        }
        if view.current.is_about_slow_target()
            && let Some(figures) = slow::describe(view, tally(view).slow)
        {
            stored.explanations.measurement = Some(figures);
        }
        stored.independent = present.independent;
        stored.independent_eligible = present.independent_eligible;
        stored.abstaining = present.abstaining;
        stored.abstaining.retain(|missing| {
            stored
                .failing
                .iter()
                .all(|said| said.agent != missing.agent)
        });
        stored
    })
}

/// Returns `None` if the verdict still holds although no agent fails any more.
fn present_evidence(view: &View, memory: &Memory) -> Option<Evidence> {
    let tally = tally(view);
    let current = &view.current;
    if current.is_about_paths() {
        return Some(evidence(
            view,
            &path::summarise(view, &tally)?,
            &tally,
            memory,
        ));
    } else if current.evidence.is_by(RuleId::AgentsBlocked) {
        return None;
    }
    let level_index = current.evidence.level.min(tally.levels.len() - 1);
    let level = &tally.levels[level_index];
    let mut proposal = Proposal::new(current.verdict, RuleId::Up);
    let failing = match current.verdict {
        Verdict::Up | Verdict::Maintenance => AgentSet::NONE,
        Verdict::Degraded => level.intermittent,
        Verdict::RateLimited => level.limited,
        Verdict::Regional | Verdict::Partial => level.persistent,
        Verdict::Outage | Verdict::AuthWalled | Verdict::Unknown => level.fail | level.denied,
    };
    if current.verdict != Verdict::Up {
        let is_by_votes = view.policy.rule.is_none() && current.verdict != Verdict::Unknown;
        if failing.is_empty() && is_by_votes {
            return None;
        }
        proposal.level = level_index;
    }
    proposal.failing = failing;
    let mut evidence = evidence(view, &proposal, &tally, memory);
    if current.verdict != Verdict::Up {
        evidence.rule.clone_from(&current.evidence.rule);
    }
    evidence.rhythm_ms = current.evidence.rhythm_ms;
    Some(evidence)
}

/// Returns the agents that are known to reach the target. A success from before a fault shows nothing
/// about that fault, because its agent may have failed with the target.
pub(super) fn reaching(view: &View, proposal: &Proposal, tally: &Tally) -> AgentSet {
    let level = &tally.levels[proposal.level];
    let ok = level.ok.without(proposal.failing);
    if proposal.failing.is_empty() || view.policy.rule.is_some() {
        return ok;
    }

    match proposal.verdict {
        Verdict::Up | Verdict::Degraded | Verdict::RateLimited | Verdict::Maintenance => ok,
        Verdict::Regional | Verdict::Partial => ok & level.ok_since,
        // The investigation can be that of an older regional fault.
        Verdict::Outage | Verdict::AuthWalled | Verdict::Unknown => {
            let began = |index: usize| view.ballots.votes(index)[proposal.level].began();
            let failing = view.panel.members_of(proposal.failing);
            let latest = failing.map(|(index, _)| began(index)).max().unwrap_or(0);
            let first = latest.saturating_sub(span(view, proposal.failing, level));
            ok & level.ok_since & view.set_of(|index| began(index) >= first)
        }
    }
}

/// Describes a slowdown, a lossy path or a stuck rollout.
pub(super) fn measurement(
    view: &View,
    proposal: &Proposal,
    tally: &Tally,
    memory: &Memory,
) -> Option<String> {
    if proposal.is_about_paths() {
        Some(path::describe(view))
    } else if proposal.reason == Some(VerdictCause::Latency) {
        slow::describe(view, tally.slow)
    } else if proposal.reason == Some(VerdictCause::NewBaseline) {
        slow::describe_acceptance(view, memory)
    } else if proposal.reason == Some(VerdictCause::MixedRollout) {
        let behind = Rollout::of(view)?.behind.join(", ");
        Some(format!("An earlier version still runs in {behind}"))
    } else {
        None
    }
}

/// Returns the edges or instances of the target that explain an outage.
fn target_part(view: &View, proposal: &Proposal, tally: &Tally) -> Option<String> {
    let has_no_address =
        matches!(proposal.reason, Some(VerdictCause::Reason(reason)) if is_lookup_failure(reason));
    if proposal.verdict != Verdict::Outage || has_no_address {
        return None;
    }

    let level = &tally.levels[proposal.level];
    let failing = proposal.failing | level.persistent & view.witnesses.blocked;
    let steady = reaching(view, proposal, tally) & level.ok_steady;
    let faults = view.panel.independent_in(failing);
    Some(view.edges.explanation(failing, steady, faults)?.label())
}

/// Records what explains the evidence. `reach` are the agents that reach the target.
fn add_explanations(
    view: &View,
    proposal: &Proposal,
    tally: &Tally,
    memory: &Memory,
    reach: AgentSet,
    evidence: &mut Evidence,
) {
    let covers = view.panel.explanations_of(proposal.failing);
    let mut explanations = Explanations {
        scope: told(&covers).filter(|scope| !scope.is_empty()),
        target_part: target_part(view, proposal, tally),
        measurement: measurement(view, proposal, tally, memory),
        ..Explanations::default()
    };

    if is_partial(proposal.verdict) && is_too_wide(view, &covers, reach) {
        explanations.place = Sides::of(evidence, view.panel).label();
    }
    evidence.explanations = explanations;
}

pub(crate) fn evidence(
    view: &View,
    proposal: &Proposal,
    tally: &Tally,
    memory: &Memory,
) -> Evidence {
    let level = &tally.levels[proposal.level];
    let reach = reaching(view, proposal, tally);
    let ttl = view.policy.ttl();
    let witness = |(index, witness): (usize, &Witness)| {
        let votes = view.ballots.votes(index);
        // If the agent cannot reach the server, show that failure instead of its tool vote.
        let is_cut_off = votes[PROTOCOL].observation.is_fail();
        let vote = &votes[if is_cut_off { PROTOCOL } else { proposal.level }];
        let in_a_row = vote.fails().max(u32::from(vote.oks));
        Said::new(witness, vote.observation.error(), vote.began(), in_a_row)
    };
    let silent = view
        .panel
        .agents()
        .without(tally.eligible)
        .without(proposal.failing & view.witnesses.blocked);
    let outdated = level.ok.without(proposal.failing).without(reach);
    let silent = view
        .panel
        .members_of(silent | outdated)
        .map(|(index, witness)| {
            let fault = view.mesh.fault(&witness.agent).map(Fault::as_str);
            let ballot = &view.ballots[index];
            let why = fault.unwrap_or(match ballot.has_reported {
                false => "no_result",
                true if view.witnesses.blocked.contains(index) => SINGLED_OUT,
                true if ballot.is_abstaining => "agent_fault",
                true => "stale",
            });
            Abstains {
                agent: witness.agent.clone(),
                why: why.to_owned(),
            }
        });
    let name = |(_, witness): (usize, &Witness)| witness.agent.clone();
    let mut evidence = Evidence {
        decided_by: None,
        rule: proposal.rule.label().to_owned(),
        quorum: view.quorum(),
        level: proposal.level,
        about: view.policy.scope(proposal.level).label(),
        independent: view.panel.independent_in(view.panel.agents()),
        independent_eligible: view.panel.independent_in(tally.eligible),
        independent_failing: view.panel.independent_in(proposal.failing),
        independent_ok: view.panel.independent_in(reach),
        failing: view
            .panel
            .members_of(proposal.failing)
            .map(witness)
            .collect(),
        ok: view.panel.members_of(reach).map(name).collect(),
        abstaining: silent.collect(),
        span_ms: span(view, proposal.failing, level),
        ttl_ms: ttl,
        rhythm_ms: proposal.period,
        group: memory
            .fails_since
            .and_then(|_| view.mesh.group(&view.policy.hosting)),
        ..Evidence::default()
    };
    if proposal.reason == Some(VerdictCause::WitnessesSilent)
        && let Some(at) = view.witnesses.evidence_at
    {
        evidence.span_ms = view.now.saturating_sub(at.max(view.current.since));
    }
    add_explanations(view, proposal, tally, memory, reach, &mut evidence);
    add_singled_out(view, proposal, tally, &mut evidence);
    with_alternative_votes(view, evidence, memory)
}

/// Lists the singled-out agents as failing when the witnesses fail too. They have not decided the
/// verdict, but their regions are affected.
fn add_singled_out(view: &View, proposal: &Proposal, tally: &Tally, evidence: &mut Evidence) {
    let levels = tally.levels.iter();
    let persistent = levels.fold(AgentSet::NONE, |all, level| all | level.persistent);
    let added = persistent & view.witnesses.blocked.without(proposal.failing);
    let is_global = matches!(proposal.verdict, Verdict::Outage | Verdict::AuthWalled);
    if !is_global || proposal.failing.is_empty() || added.is_empty() {
        return;
    }

    let latest = |failing: &[Said]| failing.iter().map(|said| said.began).max().unwrap_or(0);
    let latest_witness = latest(&evidence.failing);
    for (index, witness) in view.panel.members_of(added) {
        let votes = view.ballots.votes(index);
        let vote = &votes[first_error(votes).map_or(0, |(level, _)| level)];
        let said = Said::new(
            witness,
            vote.observation.error(),
            vote.began(),
            vote.fails(),
        );
        evidence
            .abstaining
            .retain(|entry| entry.agent != said.agent);
        evidence.failing.push(said);
    }

    evidence.independent_failing = view.panel.independent_in(proposal.failing | added);
    // The span ends with the latest listed probe, and must still start with the witnesses' first.
    evidence.span_ms += latest(&evidence.failing) - latest_witness;
}

/// Returns whether a success rules out one of the explanations, and no shared dependency remains.
fn is_too_wide(view: &View, explanations: &[Vec<Domain>], ok: AgentSet) -> bool {
    let is_ruled_out = |domain: &Domain| view.panel.agents_in(domain).overlaps(ok);
    let mut domains = explanations.iter().flatten();
    domains.clone().any(is_ruled_out)
        && domains.all(|domain| {
            is_ruled_out(domain) || matches!(domain, Domain::Region(_) | Domain::Provider(_))
        })
}
