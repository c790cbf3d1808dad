//! Decides whether a proposal changes the current verdict, and builds the transition.

pub(crate) mod grounds;
pub(crate) mod late;
mod paging;

use std::collections::BTreeSet;

use model::verdict::Verdict;

use super::rules::{Memory, Proposal, address, slow};
use super::view::{Tally, View};
use crate::current::{CurrentVerdict, is_partial};
use crate::labels::{RuleId, Scope, VerdictCause};
use crate::transition::Said;
use crate::transition::episode_times::EpisodeAges;
use crate::transition::explanation_list::Explanations;
use crate::types::{PROTOCOL, Queue};
use crate::witness::fault_place::Sides;
use crate::{Evidence, Ms, Transition, Witness};
use grounds::{evidence, explain, flags, measurement, reaching};
use paging::Paging;

/// How long a regional or partial fault must affect fewer agents before its scope is updated.
const SHRINK_DELAY: Ms = 30_000;

/// Errors or regions that alternate must not fill the history. After a burst of transitions that change
/// only those, one is allowed in each period. The status has the latest ones meanwhile.
const BURST: Ms = 5;
const PERIOD: Ms = 300_000;

/// Why a transition is due.
enum News {
    Verdict,
    Scope,
    /// The verdict stays, but has another reason or effect on users.
    Meaning,
    /// Further results have changed where a fault is.
    Place,
    /// An outage has reached an address or an agent that worked.
    WiderOutage,
    /// Late results show that the last outage was a fault of only some places.
    DisprovedOutage,
    /// A rate limit after an outage has lasted without a failure.
    LastingLimit,
    /// A browser challenge has reached every agent.
    TotalChallenge,
    /// The error or the regions have changed.
    Details,
}

#[derive(Debug, Default)]
pub(crate) struct Transitions {
    /// Since when a regional or partial fault has affected fewer agents than its reported scope.
    pub(crate) shrinking_since: Option<Ms>,
    /// Since when a regional or partial fault has left a region that its transition lists.
    receding_since: Option<Ms>,
    /// Until when the allowance for transitions that change only the error or the regions is used up.
    restated_until: Ms,
    pub(crate) paging: Paging,
    pub(crate) queue: Queue<Transition>,
}

impl Transitions {
    /// Returns a transition if `proposal` differs from the current verdict or a deferred page is due.
    pub(crate) fn consider(
        &mut self,
        view: &View,
        proposal: &mut Proposal,
        tally: &Tally,
        memory: &Memory,
    ) -> Option<Transition> {
        let now = view.now;
        self.paging.observe(view, tally);
        if self.is_shrinking(view, proposal) {
            proposal.verdict = view.current.verdict;
            proposal.scope = view.current.scope();
        }
        // A partial fault can outlast its failing votes, and keeps its reason meanwhile.
        if is_partial(proposal.verdict) && is_partial(view.current.verdict) {
            proposal.reason = proposal.reason.or_else(|| view.current.cause());
        }
        let news = self.news(view, proposal, tally, memory);
        let is_outage = proposal.verdict == Verdict::Outage;
        let may_page = is_outage && self.paging.may_page(view, proposal, memory);
        let is_page_due = self.paging.is_page_deferred && may_page;
        if news.is_none() && !is_page_due {
            return None;
        }
        let (previous, flags) = (view.current.verdict, flags(view, proposal, tally));
        let page = self.paging.update(view, proposal, may_page);
        self.receding_since = None;
        let since = if proposal.verdict == previous {
            view.current.since
        } else {
            self.restated_until = 0;
            now
        };
        let mut change = Transition {
            at: now,
            since,
            previous,
            verdict: proposal.verdict,
            scope: proposal.scope.as_ref().map(Scope::label),
            reason: proposal.reason.map(|cause| cause.label().to_owned()),
            flags,
            why: String::new(),
            page,
            evidence: evidence(view, proposal, tally, memory),
            place: None,
        };
        let share = explain(view, &mut change);
        memory.episode.extend_span(&mut change.evidence);

        let first_failure = (memory.eras.first_failure(proposal))
            .or_else(|| memory.streaks.first_error(view, &change))
            .or_else(|| share.and_then(|_| first_scattered_failure(view, proposal)))
            .or_else(|| slow::first_slow_probe(view, proposal, tally));
        let recovery = memory.streaks.recovery(view, &change);
        change.evidence.explanations = Explanations {
            ages: EpisodeAges::new(first_failure, recovery, now),
            is_lasting_limit: memory.lasting_limit.has_lasted(view, change.verdict),
            is_total_challenge: memory.browser_challenges.is_total(view, proposal, tally),
            reached_by: memory.disproof.reached_by(change.verdict),
            follows_edit: memory.episode.follows_edit(&change),
            share,
            addresses: address::split(view, proposal),
            ..change.evidence.explanations.clone()
        };
        Some(change)
    }

    /// Returns the first way in which `proposal` is news, if there is one.
    fn news(
        &mut self,
        view: &View,
        proposal: &Proposal,
        tally: &Tally,
        memory: &Memory,
    ) -> Option<News> {
        let current = view.current;
        let was_unnoticed = current.evidence.is_by(RuleId::Unnoticed);

        if proposal.verdict != current.verdict {
            Some(News::Verdict)
        } else if proposal.scope.as_ref().map(Scope::label) != current.scope {
            Some(News::Scope)
        } else if (proposal.rule == RuleId::Unnoticed) != was_unnoticed
            || !has_same_meaning(view, proposal, tally, memory)
        {
            Some(News::Meaning)
        } else if has_new_place(view, proposal, tally, memory) {
            Some(News::Place)
        } else if address::has_spread(view) || has_reached_further(view, proposal, tally) {
            Some(News::WiderOutage)
        } else if memory.disproof.is_due(proposal.verdict) {
            Some(News::DisprovedOutage)
        } else if memory.lasting_limit.is_due(view, proposal.verdict) {
            Some(News::LastingLimit)
        } else if memory.browser_challenges.has_spread(view, proposal, tally) {
            Some(News::TotalChallenge)
        } else {
            // This comes last, because it uses up an allowance.
            self.is_restated(view, proposal, tally)
                .then_some(News::Details)
        }
    }

    /// Returns whether the verdict and its scope should be kept because the fault is only losing affected agents.
    /// Agents recover one by one, which would otherwise cause a transition for each of them.
    fn is_shrinking(&mut self, view: &View, proposal: &Proposal) -> bool {
        let affected = &view.current.evidence.failing;
        let was_affected =
            |witness: &Witness| affected.iter().any(|entry| entry.agent == witness.agent);
        let mut failing = view.panel.members_of(proposal.failing);
        // Too few failures may be left to tell a CDN location from its region.
        let is_receding = view.current.verdict == Verdict::Partial
            && (proposal.reason.is_none() || (proposal.failing.len() as usize) < affected.len());
        let is_fewer = is_partial(proposal.verdict)
            && (proposal.verdict == view.current.verdict || is_receding)
            && proposal.scope.as_ref().map(Scope::label) != view.current.scope
            && failing.all(|(_, witness)| was_affected(witness));
        self.shrinking_since = is_fewer.then(|| self.shrinking_since.unwrap_or(view.now));
        let since = self.shrinking_since;
        since.is_some_and(|since| {
            view.now.saturating_sub(since) < SHRINK_DELAY || view.awaits_results()
        })
    }

    /// Returns whether an unchanged verdict needs a transition for its error or its regions, and may have one.
    fn is_restated(&mut self, view: &View, proposal: &Proposal, tally: &Tally) -> bool {
        let has_changed =
            self.has_other_regions(view, proposal) || has_new_error(view, proposal, tally);
        let is_restated = has_changed && self.restated_until <= view.now + (BURST - 1) * PERIOD;
        if is_restated {
            self.restated_until = self.restated_until.max(view.now) + PERIOD;
        }
        is_restated
    }

    /// Returns whether a regional or partial fault has reached another region, or has lastingly left one.
    fn has_other_regions(&mut self, view: &View, proposal: &Proposal) -> bool {
        let listed = view.current.evidence.failing.iter();
        let listed = BTreeSet::from_iter(listed.map(|said| &said.region));
        let failing = view.panel.members_of(proposal.failing);
        let failing = BTreeSet::from_iter(failing.map(|(_, witness)| &witness.region));
        // Scattered failures reach other agents with every probe.
        let is_local = is_partial(proposal.verdict)
            && proposal.rule != RuleId::Intermittent
            && !failing.is_empty();

        let is_receding = is_local && !listed.is_subset(&failing);
        self.receding_since = is_receding.then(|| self.receding_since.unwrap_or(view.now));
        let has_receded = self
            .receding_since
            .is_some_and(|since| view.now >= since + SHRINK_DELAY && !view.awaits_results());
        has_receded || is_local && !failing.is_subset(&listed)
    }
}

/// Returns whether the error that the current verdict has announced has stopped.
fn has_new_error(view: &View, proposal: &Proposal, tally: &Tally) -> bool {
    if !matches!(
        proposal.verdict,
        Verdict::Outage | Verdict::Regional | Verdict::Partial
    ) || proposal.reason.is_some_and(VerdictCause::is_refusal)
    {
        return false;
    }
    let failing = &view.current.evidence.failing;
    // An outage also lists the singled-out agents, whose errors are their own.
    let is_cause = |said: &&Said| {
        proposal.verdict != Verdict::Outage
            || !view
                .named(std::iter::once(&said.agent))
                .overlaps(view.witnesses.blocked)
    };
    let announced = || {
        failing
            .iter()
            .filter(is_cause)
            .filter_map(|said| said.reason)
    };
    let count = |reason| announced().filter(|error| *error == reason).count();
    let old = announced().min_by_key(|error| (std::cmp::Reverse(count(*error)), *error));
    let errors = |set| {
        view.panel.members_of(set).filter_map(|(index, _)| {
            let error = |level: usize| view.ballots.votes(index)[level].observation.error();
            // As in the evidence, a failure to reach the server stands for that of a tool.
            Some(error(PROTOCOL).or(error(proposal.level))?.1)
        })
    };
    // The last agents to recover may have had another error all along.
    let is_news =
        |new| tally.levels[proposal.level].ok.is_empty() || !announced().any(|error| error == new);
    old.is_some_and(|old| errors(tally.eligible).all(|error| error != old))
        && errors(proposal.failing).any(is_news)
}

/// Returns the first of the scattered failures that have led to a new fault. The votes have only the latest.
fn first_scattered_failure(view: &View, proposal: &Proposal) -> Option<Ms> {
    let log = view.samples.level(proposal.level);
    if !view.current.is_faultless() {
        None
    } else if proposal.verdict == Verdict::Outage {
        log.affected.mostly_fails_since()
    } else {
        log.overall.scattered_since()
    }
}

/// Returns whether further failures or successes change the place of a fault. Its scope may stay the same.
fn has_new_place(view: &View, proposal: &Proposal, tally: &Tally, memory: &Memory) -> bool {
    let before = &view.current.evidence;
    let place = |evidence: &Evidence| Sides::of(evidence, view.panel).place();
    let ok = reaching(view, proposal, tally);
    // The counts only grow, so agents that alternate cannot fill the history.
    let has_grown = [proposal.failing, ok].map(|agents| agents.len() as usize)
        > [before.failing.len(), before.ok.len()];
    (is_partial(proposal.verdict) || proposal.is_about_paths())
        && matches!(proposal.scope, None | Some(Scope::Listed(_)))
        && has_grown
        && place(&evidence(view, proposal, tally, memory)) != place(before)
}

/// Returns whether an outage has reached an agent that its transition reported as successful.
fn has_reached_further(view: &View, proposal: &Proposal, tally: &Tally) -> bool {
    let (level, cited) = (&tally.levels[proposal.level], &view.current.evidence.ok);

    // The count only falls, so agents that alternate cannot fill the history.
    proposal.verdict == Verdict::Outage
        && !(view.named(cited.iter()) & level.fail & level.persistent).is_empty()
        && (reaching(view, proposal, tally).len() as usize) < cited.len()
}

/// Updates the details of a verdict that continues without a transition.
pub(crate) fn refresh(current: &mut CurrentVerdict, proposal: &Proposal) {
    let is_same = current.has_cause(proposal.reason) || proposal.reason == current.cause();
    if proposal.verdict != Verdict::AuthWalled && !is_same {
        current.set_cause(proposal.reason);
    }
    if current.is_weak_outage() {
        // A quorum may have confirmed the outage since.
        proposal.rule.label().clone_into(&mut current.evidence.rule);
    }
}

/// Returns `false` if the verdict's meaning changes: why it is `unknown`, degraded or a refusal, whether the
/// target is healthy during maintenance or between flaps, whether some agents fail or are only
/// refused, and in that case whether any other still succeeds.
fn has_same_meaning(view: &View, proposal: &Proposal, tally: &Tally, memory: &Memory) -> bool {
    let (new, old) = (proposal.reason, view.current.cause());
    let refuses = new.is_some_and(VerdictCause::is_refusal);
    if proposal.is_about_paths() || view.current.is_about_paths() {
        return new == old && view.current.evidence.is_by(proposal.rule);
    } else if new == Some(VerdictCause::MixedRollout) {
        let known = view.current.evidence.explanations.measurement.as_ref();
        return new == old
            && measurement(view, proposal, tally, memory)
                .is_none_or(|behind| Some(&behind) == known);
    } else if proposal.verdict == Verdict::RateLimited {
        return view.current.evidence.is_by(proposal.rule);
    } else if proposal.verdict == Verdict::AuthWalled {
        // While agents disagree, the most common reason would keep changing.
        let reason = |(index, _)| {
            view.ballots.votes(index)[proposal.level]
                .observation
                .error()
        };
        let mut reasons = view.panel.members_of(proposal.failing).filter_map(reason);
        let is_same = new == old
            || !refuses
            || reasons.any(|(_, reason)| Some(VerdictCause::Reason(reason)) == old);
        return is_same && proposal.rule.is_unsteady() == view.current.evidence.is_unsteady();
    } else if !is_partial(proposal.verdict) {
        return !matches!(proposal.verdict, Verdict::Unknown | Verdict::Maintenance)
            && ![new, old].iter().any(|cause| {
                matches!(
                    cause,
                    Some(VerdictCause::Flapping | VerdictCause::Latency | VerdictCause::Checks)
                )
            })
            || new == old;
    }
    let is_reached = !reaching(view, proposal, tally).is_empty();
    refuses == old.is_some_and(VerdictCause::is_refusal)
        && (!refuses || is_reached == (view.current.evidence.independent_ok > 0))
}
