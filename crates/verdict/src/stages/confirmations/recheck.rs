//! Probes an open problem again after an event that suggests that it is over, such as a finished deploy.
//!
//! Each agent probes until the problem ends, or until its own result confirms it. The budget, the
//! quota and the limits for a slow target apply. The pace does not: it is a multiple of the scheduled
//! probes, and a recheck exists for the monitors that have few of those.

use model::verdict::Verdict;

use super::budget::{allowance, is_urgent};
use super::congestion::Depth;
use super::investigation::CONFIRMATION_PERIOD;
use super::sampling::SLOW_GAP;
use super::{Confirmations, RESULT_GRACE, needs_calls};
use crate::Ms;
use crate::labels::{CERTIFICATE_SCOPE, CONTRACT_SCOPE};
use crate::stages::view::View;

/// The most probes that one agent is asked for. Packet loss takes about 20 to disprove.
const MAX_PROBES: u8 = 24;

/// A recheck in progress.
#[derive(Debug, Default)]
pub(crate) struct Recheck {
    since: Ms,
    /// The complete probes that each agent makes for the warnings that the evaluator cannot see.
    min_complete_probes: u8,
    /// By agent index.
    agents: Vec<Progress>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    has_confirmed: bool,
    probes: u8,
    complete_probes: u8,
    asked_at: Option<Ms>,
    /// Until when the agent's latest request may still be running.
    awaited_until: Ms,
}

/// The kind of probe that can end the current problem.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// An ordinary confirmation.
    Brief,
    /// Everything that a scheduled probe does, except for the calls that must not be repeated.
    Complete,
}

impl Confirmations {
    /// Starts a recheck, or starts the running one over.
    pub(crate) fn begin_recheck(&mut self, agents: usize, min_complete_probes: u8, now: Ms) {
        let recheck = self.recheck.get_or_insert_default();
        (recheck.since, recheck.min_complete_probes) = (now, min_complete_probes);

        recheck.agents.resize(agents, Progress::default());
        for progress in &mut recheck.agents {
            *progress = Progress {
                asked_at: progress.asked_at,
                awaited_until: progress.awaited_until,
                ..Progress::default()
            };
        }
    }

    /// Records an agent's probe that started at `began`. Returns `false` if no recheck is running.
    pub(crate) fn record_recheck(&mut self, index: usize, began: Ms, shows_problem: bool) -> bool {
        let Some(recheck) = &mut self.recheck else {
            return false;
        };

        if let Some(progress) = recheck.agents.get_mut(index) {
            progress.awaited_until = 0;
            progress.has_confirmed |= shows_problem && began >= recheck.since;
        }
        true
    }

    /// Requests the probes of a recheck that are due. Returns when the next one is.
    pub(crate) fn ask_rechecks(&mut self, view: &View, has_findings: bool) -> Ms {
        let is_useful =
            view.policy.interval > SLOW_GAP && view.policy.rule.is_none() && !view.in_maintenance;
        let recheck = self.recheck.take().filter(|_| is_useful);
        let Some(mut recheck) =
            recheck.filter(|recheck| view.now < recheck.since + CONFIRMATION_PERIOD)
        else {
            return Ms::MAX;
        };

        let is_open = view.current.verdict != Verdict::Up || has_findings;
        let mut next = None;
        for (index, progress) in recheck.agents.iter_mut().enumerate() {
            let is_needed = is_open || progress.complete_probes < recheck.min_complete_probes;
            let can_tell = !progress.has_confirmed
                && progress.probes < MAX_PROBES
                && !view.faulty().contains(index);
            if is_needed && can_tell {
                let due = self.ask_recheck(view, index, progress);
                next = next.into_iter().chain(due).min();
            }
        }

        self.recheck = next.map(|_| recheck);
        next.unwrap_or(Ms::MAX)
    }

    /// Asks one agent if its probe is due. Returns when the next is, or `None` if none could tell.
    fn ask_recheck(&mut self, view: &View, index: usize, progress: &mut Progress) -> Option<Ms> {
        let extent = extent(view)?;
        let with_calls = match extent {
            Extent::Brief => needs_calls(view)?,
            Extent::Complete => view.policy.calls.iter().any(|call| call.is_repeatable),
        };
        let (admitted_at, depth) = self.admit(view, with_calls);

        let probed_at = self.probed_at(view, index).max(progress.asked_at);
        let other_request = self.asked.get(&index).and_then(|asked| asked.until);
        let due = [
            probed_at.map_or(0, |at| at + SLOW_GAP),
            progress.awaited_until,
            other_request.unwrap_or(0),
            admitted_at,
            self.quota_allows_at(view, index),
            self.backoff.paused_until(view),
            self.budget.available_at(allowance(view), is_urgent(view)),
        ];
        let due = due.into_iter().fold(view.now, Ms::max);
        if due > view.now {
            return Some(due);
        }

        match extent {
            Extent::Brief => self.request(view, index, depth),
            // A server that hangs gets no calls, and the usual confirmations are looking at it.
            Extent::Complete if with_calls && depth == Depth::Listing => return None,
            // A recheck does not confirm a fault, so an agent is not overdue if its result is missing.
            Extent::Complete => {
                let ask = self.charge(view, index, depth);
                self.complete_queue.push(ask);
                progress.complete_probes += 1;
            }
        }
        progress.probes += 1;
        progress.asked_at = Some(view.now);
        progress.awaited_until = view.now + view.policy.timeout + RESULT_GRACE;
        Some(view.now + SLOW_GAP)
    }
}

/// Returns `None` if the problem may lie in a call that only scheduled probes make.
fn extent(view: &View) -> Option<Extent> {
    let current = view.current;
    let has_failures = !current.evidence.failing.is_empty() && !current.is_about_paths();
    if has_failures || !matches!(current.verdict, Verdict::Up | Verdict::Degraded) {
        return Some(Extent::Brief);
    }

    let needs_no_calls = current.verdict == Verdict::Up
        || matches!(
            current.scope.as_deref(),
            Some(CONTRACT_SCOPE | CERTIFICATE_SCOPE)
        );
    let makes_all_calls = view.policy.calls.iter().all(|call| call.is_repeatable);
    (needs_no_calls || makes_all_calls).then_some(Extent::Complete)
}
