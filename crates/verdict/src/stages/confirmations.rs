//! Plans confirmation probes, and requests them within the budget, the pace and the target's limits.

mod backoff;
mod budget;
mod congestion;
pub(crate) mod investigation;
pub(crate) mod pace;
pub(crate) mod quota;
mod recheck;
mod sampling;

use std::collections::BTreeMap;

use model::Step;
use model::verdict::Verdict;

use super::evidence::Ballots;
use super::view::View;
use crate::agent_set::AgentSet;
use crate::types::Queue;
use crate::{Ask, Ms, ProbeResult};
use backoff::Backoff;
use budget::{BUDGET_WINDOW, Budget, allowance, is_urgent};
use congestion::{Congestion, Depth};
use investigation::Investigation;
use pace::Pace;
use quota::{Quota, StatedQuota};
use recheck::Recheck;

/// Delay before a failing agent probes again, and the minimum time between an agent's last probe
/// and a confirmation.
const RETRY_DELAY: Ms = 3000;
/// Added to the policy's span so that a retry starts just after the span has elapsed.
const SPAN_MARGIN: Ms = 20;
/// Time allowed for a confirmation's result to arrive after its expected time.
const RESULT_GRACE: Ms = 5000;

/// What one agent has been asked.
#[derive(Debug, Clone, Default, PartialEq)]
struct Asked {
    /// When this agent's failures recently started confirmation rounds.
    rounds: Vec<Ms>,
    /// Deadline for the result of the oldest request that is still open.
    until: Option<Ms>,
    /// Time of the last request.
    at: Option<Ms>,
    /// Requests since the agent's last result.
    unanswered: u8,
    /// Whether the agent was asked again because it had not answered by an earlier deadline.
    has_missed_deadline: bool,
    /// Whether a confirmation is due, but waits for a slow target.
    is_deferred: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    pub(crate) investigation: Option<Investigation>,
    /// Planned confirmations as (due time, agent index).
    due: Vec<(Ms, usize)>,
    /// By agent index. Old entries are removed while the target is healthy.
    asked: BTreeMap<usize, Asked>,
    pub(crate) budget: Budget,
    pub(crate) pace: Pace,
    pub(crate) backoff: Backoff,
    pub(crate) congestion: Congestion,
    /// `None` until the target states a quota.
    quota: Option<Box<Quota>>,
    recheck: Option<Box<Recheck>>,
    pub(crate) queue: Queue<Ask>,
    /// The requests of a recheck that need a complete probe.
    pub(crate) complete_queue: Queue<Ask>,
}

impl Confirmations {
    /// Returns the agents that have reported nothing since a confirmation's result was due.
    pub(crate) fn overdue(&self, now: Ms) -> AgentSet {
        let is_overdue =
            |asked: &Asked| asked.has_missed_deadline || asked.until.is_some_and(|at| at <= now);
        let overdue = self.asked.iter().filter(|(_, asked)| is_overdue(asked));
        overdue.map(|(index, _)| *index).collect()
    }

    pub(crate) fn next_due(&self) -> Option<Ms> {
        self.due.iter().map(|(at, _)| *at).min()
    }

    pub(crate) fn handle_result(&mut self, index: usize) {
        if let Some(asked) = self.asked.get_mut(&index) {
            (asked.until, asked.has_missed_deadline, asked.unanswered) = (None, false, 0);
        }
    }

    /// Records what a probe took from the target's quota.
    pub(crate) fn record_quota(
        &mut self,
        index: usize,
        seen: &ProbeResult,
        stated: Option<StatedQuota>,
    ) {
        if stated.is_some() || self.quota.is_some() {
            self.quota
                .get_or_insert_default()
                .record(index, seen, stated);
        }
    }

    /// Replaces the plan with one probe by each of `agents` agents.
    pub(crate) fn ask_all(&mut self, agents: usize, when: Ms) {
        self.due = (0..agents).map(|index| (when, index)).collect();
        self.congestion = Congestion::default(); // the target may have changed
    }

    /// Adapts to a new panel. `before` holds each agent's previous index.
    pub(crate) fn reindex(&mut self, before: &[Option<usize>], ask_new_at: Option<Ms>) {
        let new = |old| before.iter().position(|previous| *previous == Some(old));
        let asked = std::mem::take(&mut self.asked).into_iter();
        self.asked = asked
            .filter_map(|(index, asked)| Some((new(index)?, asked)))
            .collect();
        let due = self
            .due
            .iter()
            .filter_map(|(at, index)| Some((*at, new(*index)?)));
        let added = (0..before.len()).filter(|index| before[*index].is_none());
        let added = added.filter_map(|index| Some((ask_new_at?, index)));
        self.due = due.chain(added).collect();
        self.recheck = None;
        if let Some(quota) = &mut self.quota {
            quota.clear_readings();
        }
    }

    /// Starts afresh after an edit, which does not refill the budget.
    pub(crate) fn reset(&mut self) {
        let old = std::mem::take(self);
        (self.budget, self.queue) = (old.budget, old.queue);
    }

    /// Frees the history of each agent that has had nothing to confirm for a while.
    pub(crate) fn release_history(&mut self, ballots: &mut Ballots, now: Ms) {
        let is_old = |at: &Ms| now > at + BUDGET_WINDOW;
        let is_over = |asked: &Asked| asked.until.is_none() && asked.rounds.iter().all(is_old);
        for (index, ballot) in ballots.iter_mut().enumerate() {
            if self.asked.get(&index).is_none_or(is_over) && ballot.release(BUDGET_WINDOW, now) {
                self.asked.remove(&index);
            }
        }
        if self.asked.is_empty() {
            self.asked.clear(); // frees the last node
            self.due.shrink_to_fit();
        }
    }

    /// Returns when an agent last probed or was asked to.
    fn probed_at(&self, view: &View, index: usize) -> Option<Ms> {
        let asked_at = self.asked.get(&index).and_then(|asked| asked.at);
        view.ballots.began(index).max(asked_at)
    }

    fn paced_at(&self, view: &View) -> Ms {
        let is_waiting = self
            .asked
            .values()
            .any(|asked| asked.until > Some(view.now));
        let mut view = *view; // it may predate this round's requests
        (view.onset, view.last_request) = (self.onset(), self.budget.last_request());
        self.pace.allows_at(&view, is_waiting)
    }

    fn quota_allows_at(&self, view: &View, index: usize) -> Ms {
        let mut view = *view; // it may predate the investigation
        view.onset = self.onset();
        let quota = self.quota.as_ref();
        quota.map_or(view.now, |quota| quota.allows_at(&view, index))
    }

    pub(crate) fn ask_later(&mut self, index: usize, when: Ms) {
        let is_soon = |(then, planned): &(Ms, usize)| *planned == index && *then <= when;
        if !self.due.iter().any(is_soon) {
            self.due.push((when, index));
        }
    }

    /// Requests the confirmations that are due, within the budget and unless the target asked for a
    /// pause.
    pub(crate) fn ask_due(&mut self, view: &View) {
        let due: Vec<_> = self.due.extract_if(.., |(at, _)| *at <= view.now).collect();
        for (_, index) in due {
            self.ask(view, index);
        }
    }

    /// Requests the confirmations that wait for a slow target, in turns. Returns when to try again.
    pub(crate) fn ask_deferred(&mut self, view: &View) -> Ms {
        loop {
            let deferred = self.asked.iter().filter(|(_, asked)| asked.is_deferred);
            let agents = deferred.map(|(index, _)| *index);
            let Some(index) = agents.min_by_key(|index| self.probed_at(view, *index)) else {
                return Ms::MAX;
            };

            let (admitted_at, _) = self.admit(view, needs_calls(view) == Some(true));
            if admitted_at > view.now {
                return admitted_at;
            }

            self.asked.entry(index).or_default().is_deferred = false;
            self.ask(view, index);
        }
    }

    fn ask(&mut self, view: &View, index: usize) {
        let now = view.now;
        // Alternative rules ignore confirmations. The end of maintenance asks every agent.
        if view.policy.rule.is_some() || view.in_maintenance {
            return;
        }
        let within_quota_at = self.quota_allows_at(view, index);
        if within_quota_at > now + BUDGET_WINDOW {
            return;
        }

        let is_asked = self.asked.get(&index).and_then(|asked| asked.until) > Some(now);
        // Keep an agent's probes at least `RETRY_DELAY` apart.
        let began = self.probed_at(view, index);
        let earliest = began.map_or(0, |began| began.saturating_add(RETRY_DELAY));
        let earliest = earliest.max(self.paced_at(view)).max(within_quota_at);
        if earliest > now && !is_asked {
            self.ask_later(index, earliest);
            return;
        }
        if is_asked || view.faulty().contains(index) || now < self.backoff.paused_until(view) {
            return;
        }
        let is_affordable = self.budget.available_at(allowance(view), is_urgent(view)) <= now;
        if is_affordable && let Some(with_calls) = needs_calls(view) {
            let (admitted_at, depth) = self.admit(view, with_calls);
            if admitted_at <= now {
                self.pace.spend(view);
                self.request(view, index, depth);
            } else {
                self.asked.entry(index).or_default().is_deferred = true;
            }
        }
    }

    /// Returns when the target can take a confirmation, and how far that confirmation goes.
    fn admit(&self, view: &View, with_calls: bool) -> (Ms, Depth) {
        // A probe without calls would report a recovery although a tool still fails.
        let awaits_success = view.unrecovered.is_some()
            || matches!(
                view.current.verdict,
                Verdict::Unknown | Verdict::Maintenance
            );
        let can_call = view.policy.calls.iter().any(|call| call.is_repeatable);
        let wanted = if with_calls || (can_call && awaits_success) {
            Depth::Calls
        } else {
            Depth::Listing
        };

        self.congestion
            .admit(view, wanted, self.budget.last_request())
    }

    /// Requests a confirmation, and awaits its result.
    fn request(&mut self, view: &View, index: usize, depth: Depth) {
        let now = view.now;
        let ask = self.charge(view, index, depth);
        self.queue.push(ask);

        let expected = view.expected_time(AgentSet::only(index));
        let is_overdue = self.overdue(now).contains(index);
        let asked = self.asked.entry(index).or_default();
        let open = asked.until.filter(|until| *until > now);
        asked.until = open.or(Some(now + expected + RESULT_GRACE));
        (asked.at, asked.has_missed_deadline) = (Some(now), is_overdue);
        asked.unanswered = asked.unanswered.saturating_add(1);
        asked.is_deferred = false;
    }

    /// Charges a confirmation to the budget and to the target's limits, and returns its request.
    fn charge(&mut self, view: &View, index: usize, depth: Depth) -> Ask {
        self.budget.spend(allowance(view), view.now);
        self.congestion.spend(depth, view.now);
        if let Some(quota) = &mut self.quota {
            quota.spend(view, index);
        }

        let with_calls = depth == Depth::Calls;
        Ask {
            agent: view.panel.witnesses()[index].agent.clone(),
            to_step: if with_calls {
                Step::ToolsCall
            } else {
                Step::ToolsList
            },
            timeout: view.policy.timeout,
            with_calls,
        }
    }
}

/// Returns whether a confirmation must call tools to reproduce the failure. Returns `None` if
/// only non-repeatable calls failed, which only scheduled probes can confirm.
fn needs_calls(view: &View) -> Option<bool> {
    let mut is_protocol = false;
    let (mut is_tool, mut is_repeatable) = (false, false);
    for (index, ballot) in view.ballots.iter().enumerate() {
        let pending = ballot
            .pending()
            .map_or(&[][..], |pending| &pending.observations);
        for (level, vote) in view.ballots.votes(index).iter().enumerate() {
            let pending_error = pending
                .get(level)
                .and_then(|observation| (*observation)?.error());
            if pending_error.or(vote.observation.error()).is_none() && !vote.is_persistent() {
                continue;
            }
            match view.policy.call(level) {
                None => is_protocol = true,
                Some(call) => {
                    is_tool = true;
                    is_repeatable |= call.is_repeatable;
                }
            }
        }
    }
    if !is_protocol && !is_tool && view.current.is_explained() {
        // No failure has been reported since the monitor changed, so check the level that the
        // current verdict is about.
        if let Some(call) = view.policy.call(view.current.evidence.level) {
            return call.is_repeatable.then_some(true);
        }
    }
    (is_protocol || !is_tool || is_repeatable).then_some(is_repeatable)
}
