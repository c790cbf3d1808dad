//! The grounds that a transition states: its evidence, flags and explanation.

use model::Reason;
use model::verdict::{Fault, Flag, Verdict};

use crate::current::{CurrentVerdict, is_partial};
use crate::labels::{Cause, RuleId, SINGLED_OUT};
use crate::stages::rules::alternative::with_alternative_votes;
use crate::stages::rules::outage::span;
use crate::stages::rules::share::failing_share;
use crate::stages::rules::{Finding, Memory, degraded, path};
use crate::stages::view::{Tally, View, tally};
use crate::transition::{Abstains, Said, sentence_with_share};
use crate::witness::fault_place::Sides;
use crate::witness::{Domain, Set, told};
use crate::{Evidence, Transition, Witness};

/// Explains a transition, with the share of probes that fail and the latest HTTP status of its error.
pub(super) fn explain(view: &View, change: &Transition) -> String {
    let mut next = CurrentVerdict::after(change);
    next.evidence.clone_from(&change.evidence);
    let share = failing_share(&next, view.policy, view.samples, view.witnesses);
    let is_cause = |(_, reason)| next.cause() == Some(Cause::Reason(reason));
    let mut samples = view.samples.level(next.evidence.level).of(Set::MAX);
    let latest = samples.rfind(|it| it.observation.error().is_some_and(is_cause));
    let why = sentence_with_share(&next, share.as_ref());
    model::internal::with_status(&why, latest.map(|it| it.status))
}

/// Returns the flags of the verdict that `finding` is about to become.
pub(super) fn flags(view: &View, finding: &Finding, tally: &Tally) -> Vec<Flag> {
    let mut flags = Vec::new();
    // The quorum and attestation flags do not apply to alternative rules.
    let is_by_quorum = view.policy.rule.is_none();
    if view.quorum() == 2 && is_by_quorum {
        flags.push(Flag::WeakQuorum);
    }
    let is_attested = |index| view.ballots.votes(index)[finding.level].is_fully_attested;
    let attested =
        tally.levels[finding.level].attested | view.witnesses.blocked & view.set_of(is_attested);
    let has_failures = finding.failing != 0 && !finding.is_about_paths();
    if is_by_quorum && has_failures && attested & finding.failing == 0 {
        flags.push(Flag::WeaklyAttested);
    }
    if finding.period.is_some() {
        flags.push(Flag::Flapping);
    }
    let previous = view.current.verdict;
    let was_accepted = matches!(previous, Verdict::Up | Verdict::Degraded)
        || previous == Verdict::Regional && view.witnesses.blocked != 0;
    let was_refused = view.current.flags.contains(&Flag::CredentialRefused);
    let is_change = was_accepted || (previous == finding.verdict && was_refused);
    // A bot challenge is not about the credential.
    let is_rejection = finding.verdict == Verdict::AuthWalled
        && finding.reason != Some(Cause::Reason(Reason::WafChallenge));
    if is_rejection && view.policy.holds_credential && is_change {
        flags.push(Flag::CredentialRefused);
    }
    flags
}

/// Computes up-to-date evidence for the current verdict. Returns `None` if the verdict still
/// holds although no agent fails any more.
pub(crate) fn evidence_now(view: &View, memory: &Memory) -> Option<Evidence> {
    let tally = tally(view);
    let current = &view.current;
    if current.is_about_paths() {
        return Some(evidence(view, &path::troubled(view)?, &tally, memory));
    } else if current.evidence.is_by(RuleId::AgentsBlocked) {
        return None;
    }
    let level_index = current.evidence.level.min(tally.levels.len() - 1);
    let level = &tally.levels[level_index];
    let mut finding = Finding::new(current.verdict, RuleId::Up);
    let failing = match current.verdict {
        Verdict::Up | Verdict::Maintenance => 0,
        Verdict::Degraded => level.intermittent,
        Verdict::RateLimited => level.limited,
        Verdict::Regional | Verdict::Partial => level.persistent,
        Verdict::Outage | Verdict::AuthWalled | Verdict::Unknown => level.fail | level.denied,
    };
    if current.verdict != Verdict::Up {
        let is_by_votes = view.policy.rule.is_none() && current.verdict != Verdict::Unknown;
        if failing == 0 && is_by_votes {
            return None;
        }
        finding.level = level_index;
    }
    finding.failing = failing;
    let mut evidence = evidence(view, &finding, &tally, memory);
    if current.verdict != Verdict::Up {
        evidence.rule.clone_from(&current.evidence.rule);
    }
    evidence.rhythm_ms = current.evidence.rhythm_ms;
    Some(evidence)
}

pub(crate) fn evidence(view: &View, finding: &Finding, tally: &Tally, memory: &Memory) -> Evidence {
    let level = &tally.levels[finding.level];
    let reach = level.ok & !finding.failing;
    let ttl = view.policy.ttl();
    let witness = |(index, witness): (usize, &Witness)| {
        let votes = view.ballots.votes(index);
        // If the agent cannot reach the server, show that failure instead of its tool vote.
        let is_cut_off = votes[0].observation.is_fail();
        let vote = &votes[if is_cut_off { 0 } else { finding.level }];
        let in_a_row = vote.fails().max(u32::from(vote.oks));
        Said::new(witness, vote.observation.error(), vote.began(), in_a_row)
    };
    let silent = view.panel.all() & !tally.eligible & !(finding.failing & view.witnesses.blocked);
    let silent = view.panel.members(silent).map(|(index, witness)| {
        let fault = view.mesh.fault(&witness.agent).map(Fault::as_str);
        let ballot = &view.ballots[index];
        let why = fault.unwrap_or(match ballot.has_reported {
            false => "no_result",
            true if view.witnesses.blocked >> index & 1 == 1 => SINGLED_OUT,
            true if ballot.is_abstaining => "agent_fault",
            true => "stale",
        });
        Abstains {
            agent: witness.agent.clone(),
            why: why.to_owned(),
        }
    });
    let name = |(_, witness): (usize, &Witness)| witness.agent.clone();
    let explanations = view.panel.explanations(finding.failing);
    let explanation = told(&explanations).filter(|it| !it.is_empty());
    let figures = if finding.is_about_paths() {
        Some(path::describe(view, finding.failing))
    } else if finding.reason == Some(Cause::Latency) {
        degraded::describe_latency(view, tally)
    } else {
        None
    };
    let mut evidence = Evidence {
        decided_by: None,
        rule: finding.rule.label().to_owned(),
        quorum: view.quorum(),
        level: finding.level,
        about: view.policy.scope(finding.level).label(),
        independent: view.panel.independent(view.panel.all()),
        independent_eligible: view.panel.independent(tally.eligible),
        independent_failing: view.panel.independent(finding.failing),
        independent_ok: view.panel.independent(reach),
        failing: view.panel.members(finding.failing).map(witness).collect(),
        ok: view.panel.members(reach).map(name).collect(),
        abstaining: silent.collect(),
        span_ms: span(view, finding.failing, level),
        explanations: explanation.into_iter().chain(figures).collect(),
        ttl_ms: ttl,
        rhythm_ms: finding.period,
        group: memory
            .fails_since
            .and_then(|_| view.mesh.group(&view.policy.hosting)),
    };
    if is_partial(finding.verdict) && is_too_wide(view, &explanations, reach) {
        let place = Sides::of(&evidence, view.panel).label();
        evidence.explanations.extend(place);
    }
    with_alternative_votes(view, evidence, memory)
}

/// Returns whether a success rules out one of the explanations, and no shared dependency remains.
fn is_too_wide(view: &View, explanations: &[Vec<Domain>], ok: Set) -> bool {
    let is_ruled_out = |it: &Domain| view.panel.touched(it) & ok != 0;
    let mut domains = explanations.iter().flatten();
    domains.clone().any(is_ruled_out)
        && domains
            .all(|it| is_ruled_out(it) || matches!(it, Domain::Region(_) | Domain::Provider(_)))
}
