//! Finds a protocol era that has worked, and now serves nobody while the other era works.
//!
//! The probes succeed in their own era, so the verdict is `degraded`. Its scope makes it page.

use model::verdict::Verdict;
use model::{Era, Step};

use super::{Memory, Proposal};
use crate::agent_set::AgentSet;
use crate::current::implies_success;
use crate::labels::{Harm, RuleId, Scope, VerdictCause};
use crate::stages::view::{ISSUER_TOLERANCE, Tally, View};
use crate::{Ms, Transition};

/// Checks in a row that each agent of a quorum must fail.
const MIN_FAILED_CHECKS: u32 = 3;

/// What a successful probe reports about the protocol eras.
#[derive(Debug, Clone)]
pub struct EraReport {
    /// The era of the probe.
    pub own: Era,
    /// The era in which the agent has found a fault, or remembers one.
    pub faulty: Option<Era>,
    /// The checks since the agent's previous result, oldest first.
    pub checks: Vec<EraCheck>,
}

/// One check of the era that the probes do not use.
#[derive(Debug, Clone, Copy)]
pub struct EraCheck {
    /// The era that was checked.
    pub era: Era,
    /// The start of the check.
    pub began: Ms,
    /// The result of the check.
    pub finding: EraFinding,
}

/// The result of an [`EraCheck`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EraFinding {
    /// The server answered every request.
    Works,
    /// The server declines the era on purpose.
    Declined,
    /// This step got a server error, or no answer.
    Fails(Step),
    /// Anything else, such as a 4xx status.
    Other,
}

/// What is known about a monitor's eras.
#[derive(Debug, Default)]
pub(crate) struct Eras {
    /// Whether the legacy and the modern era have worked.
    pub(crate) has_worked: [bool; 2],
    /// The era whose outage has not ended.
    down: Option<Era>,
    /// The agents whose latest successful probe reported a fault of an era.
    faults: Vec<Fault>,
}

#[derive(Debug)]
struct Fault {
    agent: String,
    era: Era,
    /// The start of the latest probe that reported the fault.
    reported_at: Ms,
    /// Whether the latest check was answered or declined, so that the fault is a lesser one.
    is_answered: bool,
    streak: Option<Streak>,
}

/// Checks in a row that have failed at one step.
#[derive(Debug, Clone, Copy)]
struct Streak {
    step: Step,
    checks: u32,
    first: Ms,
    last: Ms,
}

const fn position(era: Era) -> usize {
    match era {
        Era::Legacy => 0,
        Era::Modern => 1,
    }
}

impl Fault {
    fn handle_check(&mut self, check: &EraCheck) {
        self.is_answered = matches!(check.finding, EraFinding::Works | EraFinding::Declined);
        let before = self.streak.take();
        if let EraFinding::Fails(step) = check.finding {
            let before = before.filter(|streak| streak.step == step);
            self.streak = Some(Streak {
                step,
                checks: before.map_or(0, |streak| streak.checks).saturating_add(1),
                first: before.map_or(check.began, |streak| streak.first),
                last: check.began,
            });
        }
    }
}

impl Eras {
    /// Records a probe that started at `began`. `report` is `None` unless the probe succeeded.
    pub(crate) fn record(&mut self, agent: &str, report: Option<&EraReport>, began: Ms, ttl: Ms) {
        let known = self.faults.iter().position(|fault| fault.agent == agent);
        let Some(report) = report else {
            // The other era has not succeeded throughout.
            if let Some(index) = known {
                self.faults[index].streak = None;
            }
            return;
        };

        for check in &report.checks {
            match check.finding {
                EraFinding::Works => self.handle_success(check.era),
                EraFinding::Declined => self.has_worked[position(check.era)] = false,
                EraFinding::Fails(_) | EraFinding::Other => {}
            }
        }
        self.handle_success(report.own);

        let known = known.map(|index| self.faults.swap_remove(index));
        let Some(era) = report.faulty else {
            return;
        };
        let known = known.filter(|fault| fault.era == era && began <= fault.reported_at + ttl);
        let mut fault = known.unwrap_or_else(|| Fault {
            agent: agent.to_owned(),
            era,
            reported_at: began,
            is_answered: false,
            streak: None,
        });
        fault.reported_at = fault.reported_at.max(began);
        for check in report.checks.iter().filter(|check| check.era == era) {
            fault.handle_check(check);
        }
        self.faults.push(fault);
    }

    /// Records that an era works. The failures from before its first success are no evidence, or
    /// the repair of an era that had never worked would page.
    fn handle_success(&mut self, era: Era) {
        if std::mem::replace(&mut self.has_worked[position(era)], true) {
            return;
        }
        for fault in self.faults.iter_mut().filter(|fault| fault.era == era) {
            fault.streak = None;
        }
    }

    /// Starts or ends an outage. It ends only when a quorum no longer fails, so that neither a failed
    /// probe nor another kind of error counts as a recovery.
    pub(crate) fn update(&mut self, view: &View, tally: &Tally) {
        if self.faults.is_empty() && self.down.is_none() {
            return;
        }
        self.faults
            .retain(|fault| view.panel.find(&fault.agent).is_some());
        let succeeding = tally.protocol().ok;
        let is_quorum = |agents: AgentSet| !agents.is_empty() && view.is_quorum(agents, tally);

        if let Some(era) = self.down {
            let failing = self.agents(view, |fault| fault.era == era && !fault.is_answered);
            if is_quorum(succeeding.without(failing)) && !is_quorum(succeeding & failing) {
                self.down = None;
            }
            return;
        }

        let span = view.policy.span.max(ISSUER_TOLERANCE);
        let has_lasted = |streak: Streak| {
            streak.checks >= MIN_FAILED_CHECKS && streak.last >= streak.first + span
        };
        let is_down = |era: &Era| {
            let is_proof =
                |fault: &Fault| fault.era == *era && fault.streak.is_some_and(has_lasted);
            let proof = succeeding & self.agents(view, is_proof);
            let without_fault = succeeding.without(self.agents(view, |fault| fault.era == *era));
            // In a fleet that is too small for a quorum, no agent may disagree.
            let is_enough =
                view.panel.independent_in(proof) >= view.quorum() || without_fault.is_empty();
            self.has_worked[position(*era)] && is_quorum(proof) && is_enough
        };
        self.down = [Era::Legacy, Era::Modern].into_iter().find(is_down);
    }

    fn agents(&self, view: &View, has: impl Fn(&Fault) -> bool) -> AgentSet {
        let faults = self.faults.iter().filter(|fault| has(fault));
        view.named(faults.map(|fault| &fault.agent))
    }

    /// Applies the stored transitions, which are newest first.
    pub(crate) fn restore(&mut self, past: &[Transition]) {
        let latest = past.iter().find(|change| implies_success(change.verdict));
        self.down = latest.and_then(|change| Harm::of(change.scope.as_deref())?.era_down());
    }

    /// Returns the start of the first failed check, if `proposal` is about the outage of an era.
    pub(crate) fn first_failure(&self, proposal: &Proposal) -> Option<Ms> {
        let era = self.down?;
        if proposal.scope != Some(scope(era)) {
            return None;
        }
        let faults = self.faults.iter().filter(|fault| fault.era == era);
        faults.filter_map(|fault| Some(fault.streak?.first)).min()
    }
}

fn scope(era: Era) -> Scope {
    let harm = match era {
        Era::Legacy => Harm::LegacyDown,
        Era::Modern => Harm::ModernDown,
    };
    Scope::parse(harm.label())
}

/// An era is down. This leads every rule that only warns.
pub(super) fn find(_: &View, _: &Tally, memory: &Memory) -> Option<Proposal> {
    let era = memory.eras.down?;
    let mut proposal =
        Proposal::new(Verdict::Degraded, RuleId::Degraded).with_reason(VerdictCause::Checks);
    proposal.scope = Some(scope(era));
    Some(proposal)
}
