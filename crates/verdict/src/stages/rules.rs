//! Proposes a verdict. The first rule in [`RULES`] that finds something decides.
//!
//! A rule is a function that reads the [`View`], the [`Tally`] and the [`Memory`], and can change none of
//! them. To add one, write it in a module of this folder and list it. Give it a [`RuleId`], and a sentence
//! in `transition/explanation.rs`. What it must remember between evaluations goes into [`Memory`].
//!
//! Mind what surrounds the list. `Evaluator::can_skip_evaluation` skips it for a plain success,
//! `address::refine` and `require_recovery` can override it, and `has_same_meaning` decides whether a new reason is a transition.

pub(crate) mod address;
pub(crate) mod alternative;
pub(crate) mod backstop;
mod block;
mod browser_challenge;
pub(crate) mod degraded;
pub(crate) mod disproof;
pub(crate) mod episode;
pub(crate) mod era;
pub(crate) mod flap;
pub(crate) mod lasting_limit;
mod maintenance;
mod majority;
pub(crate) mod outage;
pub(crate) mod partial;
pub(crate) mod path;
mod rate_limit;
pub(crate) mod recovery;
pub(crate) mod share;
pub(crate) mod singled_out;
pub(crate) mod slow;
pub(crate) mod streaks;
mod unknown;
pub(crate) mod weak;

use model::login;
use model::verdict::Verdict;

use super::evidence::Ending;
use super::view::{Tally, View, common_error};
use crate::agent_set::AgentSet;
use crate::current::CurrentVerdict;
use crate::labels::{RuleId, Scope, VerdictCause};
use crate::types::PROTOCOL;
use crate::{Ms, Transition};
use maintenance::Repair;

use Entry::{Final, Try};

type RuleFn = fn(&View, &Tally, &Memory) -> Option<Proposal>;

enum Entry {
    Try(RuleFn),
    /// While the condition holds, no later rule is tried. Without a proposal, the verdict then stays.
    Final(fn(&View, &Tally, &Memory) -> bool, RuleFn),
}

const RULES: &[Entry] = &[
    Final(|view, _, _| view.in_maintenance, maintenance::find),
    Final(|view, _, _| view.policy.rule.is_some(), alternative::find),
    Try(unknown::mesh_anomaly),
    Try(block::find),
    Try(outage::find),
    Try(unknown::too_few_to_tell),
    Try(singled_out::only_blocked),
    Try(unknown::no_votes),
    Final(unknown::lacks_witnesses, unknown::too_few_witnesses),
    Try(rate_limit::fully_limited),
    Try(era::find),
    Try(partial::random_failures),
    Try(partial::lasting_failures),
    Try(rate_limit::limited),
    Try(rate_limit::still_limited),
    Try(flap::as_fault),
    Final(partial::awaits_span, |_, _, _| None),
    Try(degraded::harmful_checks),
    Try(slow::find),
    Try(degraded::noticeable_checks),
    Try(degraded::mixed_rollout),
    Try(degraded::unnoticed_checks),
    Try(path::find),
    Try(degraded::contract),
    Final(
        |view, _, memory| flap::is_flapping(view, memory),
        flap::between_flaps,
    ),
    Try(recovery::up),
];

/// Returns the verdict that the rules propose, or `None` to keep the current one.
pub(crate) fn propose(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let decision = RULES.iter().find_map(|entry| match entry {
        Try(rule) => rule(view, tally, memory).map(Some),
        Final(applies, rule) => applies(view, tally, memory).then(|| rule(view, tally, memory)),
    });
    let proposal = address::refine(view, decision.flatten()?, memory)?;
    recovery::require_recovery(view, proposal, tally, memory)
}

/// What the rules remember between evaluations.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    pub(crate) outage: outage::Progress,
    pub(crate) unserved: backstop::Unserved,
    pub(crate) block: block::TotalBlock,
    pub(crate) browser_challenges: browser_challenge::BrowserChallenges,
    pub(crate) lasting_limit: lasting_limit::LastingLimit,
    pub(crate) flaps: flap::Flaps,
    pub(crate) repair: Repair,
    pub(crate) episode: episode::Episode,
    pub(crate) eras: era::Eras,
    pub(crate) streaks: streaks::Streaks,
    pub(crate) disproof: disproof::Disproof,
    pub(crate) alternative_rule: Option<Box<alternative::AlternativeRule>>,
    /// How an agent's slowdown last ended, since the verdict last changed.
    pub(crate) slowdown_ending: Option<Ending>,
    /// When a quorum was last rate-limited.
    limited_at: Ms,
    /// Since when the mesh has counted the target as failing.
    pub(crate) fails_since: Option<Ms>,
    /// The start of a replay that omitted earlier results.
    pub(crate) history_since: Option<Ms>,
}

impl Memory {
    pub(crate) fn before_rules(&mut self, view: &View, tally: &Tally) {
        let began = view.onset.map_or(view.now, |onset| onset.wave);
        self.fails_since =
            unknown::is_failing(view, tally).then(|| self.fails_since.unwrap_or(began));
        if rate_limit::limited(view, tally, self).is_some() {
            self.limited_at = view.now;
        }
        self.eras.update(view, tally);
    }

    pub(crate) fn after_verdict(&mut self, view: &View, tally: &Tally) {
        self.outage.update_masked(view, tally);
        self.flaps.track(view, tally);
    }

    pub(crate) fn handle_transition(&mut self, before: &CurrentVerdict, change: &Transition) {
        if !before.is_global() {
            self.outage.global_since = change.at;
        }
        self.repair = self.repair.after(change);
        self.slowdown_ending = None;
        self.episode.handle_transition(change);
        self.streaks.handle_transition(change);
        self.disproof.handle_transition(change);
        self.lasting_limit.handle_transition(change);
    }

    /// Applies the stored transitions, newest first. The current verdict began at `since`.
    pub(crate) fn restore(&mut self, past: &[Transition], since: Ms, now: Ms) {
        self.repair = past.iter().rfold(Repair::NoFault, Repair::after);
        (self.outage.confirmed_at, self.outage.global_since) = (now, since);
        self.flaps.apply_transitions(past);
        self.block.restore(past);
        self.episode.restore(past);
        self.eras.restore(past);
        self.streaks.restore(past);
        self.disproof.restore(past);
        self.lasting_limit.restore(past);
    }
}

/// The verdict that a rule proposes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Proposal {
    pub(crate) verdict: Verdict,
    pub(crate) scope: Option<Scope>,
    pub(crate) reason: Option<VerdictCause>,
    pub(crate) rule: RuleId,
    /// The level that the proposal is about.
    pub(crate) level: usize,
    /// The agents that fail on that level.
    pub(crate) failing: AgentSet,
    /// Typical time between failures, if the target is flapping.
    pub(crate) period: Option<Ms>,
}

impl Proposal {
    pub(crate) const fn new(verdict: Verdict, rule: RuleId) -> Self {
        Self {
            verdict,
            scope: None,
            reason: None,
            rule,
            level: PROTOCOL,
            failing: AgentSet::NONE,
            period: None,
        }
    }

    pub(crate) const fn is_about_paths(&self) -> bool {
        matches!(self.rule, RuleId::SlowPath | RuleId::HarmfulPath)
    }

    pub(crate) fn is_about_slow_target(&self) -> bool {
        self.reason == Some(VerdictCause::Latency) && !self.is_about_paths()
    }

    fn with_reason(mut self, reason: VerdictCause) -> Self {
        self.reason = Some(reason);
        self
    }

    /// Adds the agents that fail on one level, with their scope and most common reason.
    fn on(mut self, view: &View, level: usize, failing: AgentSet) -> Self {
        let cause = common_error(view, level, failing);
        // While the agents disagree, the scope stays.
        let error = |(index, _)| view.ballots.votes(index).get(level)?.observation.error();
        let errors = view.panel.members_of(failing).filter_map(error);
        let mut logins = errors.map(|(step, reason)| login::is_failure(step, reason));
        let is_login = match view.current.scope() {
            Some(Scope::Login) => logins.any(|is_login| is_login),
            _ => cause.is_some() && logins.all(|is_login| is_login),
        };
        let scope = view.policy.scope(level);
        self.scope = Some(if is_login { Scope::Login } else { scope });
        self.reason = cause.map(|(_, reason)| VerdictCause::Reason(reason));
        (self.level, self.failing) = (level, failing);
        self
    }
}
