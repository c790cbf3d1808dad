//! Rules `BlockedAddress` and `TotalLimit`: every probe is stopped by something that does not count as a failure.
//! Whether users are locked out too depends on what worked before, which incidents decide.

use model::verdict::Verdict;
use model::{Class, Reason};

use super::backstop::MAX_DISAGREEMENT;
use super::{Memory, Proposal};
use crate::agent_set::AgentSet;
use crate::labels::{RuleId, VerdictCause};
use crate::stages::view::{Tally, View};
use crate::types::PROTOCOL;
use crate::{Ms, ProbeResult, Transition};

/// The time and the number of probes for which a block must hold.
const MIN_DURATION: Ms = 25_000;
const MIN_PROBES: u8 = 3;
/// A limit that lets some probes through also has runs. Each adds this many probes to the minimum,
/// up to [`MAX_DOUBT`], and each other result takes one away.
const DOUBT_PER_RUN: u8 = 8;
const MAX_DOUBT: u8 = 20;

/// The latest results, if they all met the same block.
#[derive(Debug)]
struct Run {
    rule: RuleId,
    since: Ms,
    probes: u8,
    agents: AgentSet,
    /// Whether the run is long and wide enough for a verdict.
    is_proven: bool,
}

impl Run {
    fn new(rule: RuleId, since: Ms, is_proven: bool) -> Box<Self> {
        Box::new(Self {
            rule,
            since,
            probes: 0,
            agents: AgentSet::NONE,
            is_proven,
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct TotalBlock {
    run: Option<Box<Run>>,
    /// The further probes that a run needs, because earlier ones ended with a success.
    doubt: u8,
    /// Whether any agent has ever been allowed to connect.
    was_allowed: bool,
    /// Whether a limit of the probe itself has ended a probe.
    has_met_limit: bool,
}

impl TotalBlock {
    /// Applies the stored transitions, which are newest first.
    pub(crate) fn restore(&mut self, past: &[Transition]) {
        let rules = [RuleId::BlockedAddress, RuleId::TotalLimit];
        let rule = |transition: &Transition| {
            rules
                .into_iter()
                .find(|rule| transition.evidence.is_by(*rule))
        };
        let was_allowed = |transition: &Transition| {
            transition.verdict != Verdict::Unknown || rule(transition).is_some()
        };
        self.was_allowed |= past.iter().any(was_allowed);
        // The run that the replay has found continues, or each restart would put its proof off.
        let Some(latest) = past.first() else { return };
        if let Some(rule) = rule(latest) {
            self.run = Some(Run::new(rule, latest.at, true));
        } else if VerdictCause::of(latest.reason.as_deref()) == Some(VerdictCause::Paused) {
            self.run = None;
        } else if let Some(run) = &mut self.run {
            run.is_proven = false;
        }
    }

    /// Adapts to a new panel. `before` holds each agent's previous index.
    pub(crate) fn reindex(&mut self, before: &[Option<usize>]) {
        if let Some(run) = &mut self.run {
            run.agents = run.agents.reindexed(before);
        }
    }

    pub(crate) fn rule(&self) -> Option<RuleId> {
        let run = self.run.as_ref()?;
        run.is_proven.then_some(run.rule)
    }

    /// Returns whether agents are forbidden to connect, and none has ever been allowed to.
    pub(crate) fn was_never_allowed(&self) -> bool {
        !self.was_allowed
            && self
                .run
                .as_ref()
                .is_some_and(|run| run.rule == RuleId::BlockedAddress)
    }

    /// Returns whether a limit of the probe has ended probes, and none has ever given evidence.
    pub(crate) const fn was_never_supported(&self) -> bool {
        !self.was_allowed && self.has_met_limit
    }

    /// Returns whether the block may be stopping every client.
    pub(crate) fn is_suspected(&self) -> bool {
        self.rule().is_some() || self.run.is_some() && self.doubt == 0
    }

    /// Records a result, which continues the run, starts another or ends it.
    pub(crate) fn track(&mut self, view: &View, index: usize, seen: &ProbeResult, status: u16) {
        self.has_met_limit |= matches!(
            seen.outcome.reason(),
            Some(Reason::TlsUnsupported | Reason::BudgetExceeded)
        );
        if self.shows_nothing(view, index, seen) {
            return;
        }

        let reason = seen.outcome.reason();
        // Such a 429 gives no sign that it is aimed at this caller alone.
        let is_bare = status == 429 && seen.retry_after.is_none() && seen.tool.is_none();
        if reason == Some(Reason::DnsBlockedAddr) {
            self.extend_run(view, RuleId::BlockedAddress, index, seen.began);
        } else if reason == Some(Reason::RateLimited) && is_bare {
            self.extend_run(view, RuleId::TotalLimit, index, seen.began);
        } else {
            self.end_run(reason.is_none());
        }
    }

    /// Returns whether a result neither meets the block nor shows that clients get through.
    fn shows_nothing(&self, view: &View, index: usize, seen: &ProbeResult) -> bool {
        let (reason, voters) = (seen.outcome.reason(), voters(view));
        let class = reason
            .filter(|reason| *reason != Reason::DnsBlockedAddr)
            .map(Reason::class);
        let limit = self
            .run
            .as_ref()
            .filter(|run| run.rule == RuleId::TotalLimit);

        // The network fault of an agent that never met the limit is its own.
        let is_outsider =
            limit.is_some_and(|run| !run.agents.is_empty() && !run.agents.contains(index));
        // A firewall may refuse one agent while the others are limited.
        let is_other_limited =
            |other| other != index && view.ballots.protocol_vote(other).observation.is_limited();
        let is_walled = reason == Some(Reason::Forbidden)
            && limit.is_some()
            && view.set_of(is_other_limited).overlaps(voters);
        // A slow success may have begun before the run.
        let is_late = self.run.as_ref().is_some_and(|run| seen.began < run.since);

        !voters.contains(index)
            || is_walled
            || is_late && reason.is_none()
            || class == Some(Class::Ours)
            || class == Some(Class::Network) && is_outsider
    }

    fn end_run(&mut self, is_success: bool) {
        self.was_allowed = true;
        let run = self.run.take();

        // Only a success shows that the limit lets some probes through.
        let was_unproven_limit =
            run.is_some_and(|run| run.rule == RuleId::TotalLimit && !run.is_proven);
        let is_leaky = was_unproven_limit && is_success;
        let doubt = self.doubt.saturating_sub(1) + DOUBT_PER_RUN * u8::from(is_leaky);
        self.doubt = doubt.min(MAX_DOUBT);
    }

    /// Adds a probe that met the block of `rule`, and decides whether the run proves that block.
    fn extend_run(&mut self, view: &View, rule: RuleId, index: usize, began: Ms) {
        let since = self.run.as_ref().map_or(began, |run| run.since);
        // These agents stop earlier, so they cannot meet the block.
        let unable = view.set_of(|other| {
            let (ballot, vote) = (&view.ballots[other], view.ballots.protocol_vote(other));
            ballot.is_failing
                || ballot.is_abstaining
                || vote.observation.is_denied() && vote.began() > since
        });

        self.run.take_if(|run| run.rule != rule);
        let run = self.run.get_or_insert_with(|| Run::new(rule, began, false));
        run.probes = run.probes.saturating_add(1);
        run.agents.insert(index);

        let (panel, voters) = (view.panel, voters(view));
        let stops_everyone = if rule == RuleId::BlockedAddress {
            // Agents have different policies, so one that may connect is enough to disprove it.
            self.was_allowed && voters.is_subset(run.agents) && run.probes > 1
        } else {
            let doubt = if began < run.since + MAX_DISAGREEMENT {
                self.doubt
            } else {
                0
            };
            let needed = panel.independent_in(voters.without(unable)).min(3);
            run.probes >= MIN_PROBES + doubt && panel.independent_in(run.agents) >= needed
        };
        run.is_proven |= stops_everyone && began >= run.since + MIN_DURATION.max(view.policy.span);
    }
}

fn voters(view: &View) -> AgentSet {
    view.panel
        .agents()
        .without(view.faulty() | view.witnesses.blocked)
}

pub(crate) fn find(view: &View, tally: &Tally, memory: &Memory) -> Option<Proposal> {
    let (rule, limited) = (memory.block.rule()?, tally.protocol().limited);
    if rule == RuleId::TotalLimit {
        return (!limited.is_empty())
            .then(|| Proposal::new(Verdict::RateLimited, rule).on(view, PROTOCOL, limited));
    }
    let has_voters = !view.panel.agents().is_subset(view.faulty());
    let cause = VerdictCause::Reason(Reason::DnsBlockedAddr);
    has_voters.then(|| Proposal::new(Verdict::Unknown, rule).with_reason(cause))
}
