//! Rules 2e and 4b: every probe is stopped by something that does not count as a failure.
//! Whether users are locked out too depends on what worked before, which incidents decide.

use model::verdict::Verdict;
use model::{Class, Reason};

use super::decide::Finding;
use super::tally::Tally;
use super::{Evaluator, Seen};
use crate::Ms;
use crate::mesh::Mesh;
use crate::transition::Transition;
use crate::witness::Set;

/// Label of the rule for a target that responded, and now has no address that agents may reach.
pub const RULE_BLOCKED_ADDRESS: &str = "2e";
/// Label of the rule for a 429 to every probe, without a quota or a delay.
pub const RULE_TOTAL_LIMIT: &str = "4b";

/// The time and the number of probes for which a barrier must hold.
const MIN_DURATION: Ms = 25_000;
const MIN_PROBES: u8 = 3;
/// A limit that lets some probes through also has runs. Each adds this many probes to the minimum,
/// up to [`MAX_DOUBT`], and each other result takes one away.
const DOUBT_PER_RUN: u8 = 8;
const MAX_DOUBT: u8 = 20;

/// The latest results, if they all met the same barrier.
#[derive(Debug)]
struct Run {
    rule: &'static str,
    since: Ms,
    probes: u8,
    agents: Set,
    is_proven: bool,
}

impl Run {
    fn new(rule: &'static str, since: Ms, is_proven: bool) -> Box<Self> {
        Box::new(Self {
            rule,
            since,
            probes: 0,
            agents: 0,
            is_proven,
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Barrier {
    run: Option<Box<Run>>,
    doubt: u8,
    /// Whether any agent has ever been allowed to connect.
    was_allowed: bool,
}

impl Barrier {
    /// Applies the stored transitions, which are newest first.
    pub(super) fn restore(&mut self, past: &[Transition]) {
        let rules = [RULE_BLOCKED_ADDRESS, RULE_TOTAL_LIMIT];
        let rule = |it: &Transition| rules.into_iter().find(|rule| it.evidence.rule == *rule);
        self.was_allowed |= past
            .iter()
            .any(|it| it.verdict != Verdict::Unknown || rule(it).is_some());
        self.run = past
            .first()
            .and_then(|it| Some(Run::new(rule(it)?, it.at, true)));
    }

    pub(super) fn rule(&self) -> Option<&'static str> {
        self.run
            .as_ref()
            .filter(|it| it.is_proven)
            .map(|it| it.rule)
    }

    /// Returns whether the barrier may be stopping every client.
    pub(super) fn is_suspected(&self) -> bool {
        self.run
            .as_ref()
            .is_some_and(|it| it.is_proven || self.doubt == 0)
    }
}

impl Evaluator {
    pub(super) fn track_barrier(&mut self, index: usize, seen: &Seen, status: u16, mesh: &Mesh) {
        let reason = seen.outcome.reason();
        let is_bare = status == 429 && seen.retry_after.is_none() && seen.tool.is_none();
        let voters = self.panel.all() & !self.faulty(mesh);
        let class = reason
            .filter(|it| *it != Reason::DnsBlockedAddr)
            .map(Reason::class);
        // The fault of an agent that never met the barrier does not show that clients get through.
        let is_outsider = self.barrier.run.as_ref().is_some_and(|it| {
            it.rule == RULE_TOTAL_LIMIT && it.agents != 0 && it.agents >> index & 1 == 0
        });
        // A slow probe from before the run says nothing about the barrier.
        let is_late = self
            .barrier
            .run
            .as_ref()
            .is_some_and(|it| seen.began < it.since);
        if voters >> index & 1 == 0
            || is_late && reason.is_none()
            || class == Some(Class::Ours)
            || class == Some(Class::Network) && is_outsider
        {
            return;
        }
        let rule = if reason == Some(Reason::DnsBlockedAddr) {
            RULE_BLOCKED_ADDRESS
        } else if reason == Some(Reason::RateLimited) && is_bare {
            RULE_TOTAL_LIMIT
        } else {
            let barrier = &mut self.barrier;
            barrier.was_allowed = true;
            let is_broken = barrier
                .run
                .take()
                .is_some_and(|it| it.rule == RULE_TOTAL_LIMIT && !it.is_proven);
            // Only a success shows that the limit lets some probes through.
            let is_leaky = is_broken && reason.is_none();
            let doubt = barrier.doubt.saturating_sub(1) + DOUBT_PER_RUN * u8::from(is_leaky);
            barrier.doubt = doubt.min(MAX_DOUBT);
            return;
        };
        let unable =
            self.set_of(|it| self.ballots[it].is_failing || self.ballots[it].is_abstaining);
        let (barrier, panel) = (&mut self.barrier, &self.panel);
        barrier.run.take_if(|it| it.rule != rule);
        let run = barrier
            .run
            .get_or_insert_with(|| Run::new(rule, seen.began, false));
        (run.probes, run.agents) = (run.probes.saturating_add(1), run.agents | 1 << index);
        let is_everyone = if rule == RULE_BLOCKED_ADDRESS {
            // Agents have different policies, so one that may connect is enough to disprove it.
            barrier.was_allowed && voters & !run.agents == 0 && run.probes > 1
        } else {
            run.probes >= MIN_PROBES + barrier.doubt
                && panel.independent(run.agents) >= panel.independent(voters & !unable).min(3)
        };
        run.is_proven |=
            is_everyone && seen.began >= run.since + MIN_DURATION.max(self.policy.span);
    }

    pub(super) fn barred(&self, tally: &Tally, mesh: &Mesh) -> Option<Finding> {
        let (rule, limited) = (self.barrier.rule()?, tally.levels[0].limited);
        if rule == RULE_TOTAL_LIMIT {
            return (limited != 0)
                .then(|| self.failure_finding(Verdict::RateLimited, rule, 0, limited));
        }
        let has_voters = self.panel.all() & !self.faulty(mesh) != 0;
        has_voters.then(|| {
            Finding::new(Verdict::Unknown, rule).with_reason(Reason::DnsBlockedAddr.as_str())
        })
    }
}
