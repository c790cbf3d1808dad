//! Passes probe results and agent health to each monitor's evaluator, and queues its output.

mod agents;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::{MonitorSpec, Outcome, RegionState};
use rpc::v1;
use verdict::evaluator::Standing;
use verdict::{AgentChange, Ask, Call, Ms, Policy, Seen, Suspicion, Transition, Witness};

use super::policy::with_user_settings;
use super::region::RegionView;
use super::responder::Responder;
use super::{MonitorStates, RecordContext, State};
use crate::base::clock::{MonotonicClock, duration_ms};

/// A snapshot of one monitor, for the API.
#[derive(Debug)]
pub(crate) struct MonitorView {
    pub(crate) verdict: Standing,
    pub(crate) suspicion: Option<Suspicion>,
    pub(crate) regions: Vec<RegionView>,
    /// Number of agents that are assigned to the monitor.
    pub(crate) assigned: usize,
    pub(crate) independent: u32,
    pub(crate) quorum: u32,
}

/// Builds an evaluator's policy from a monitor's spec.
pub(super) fn policy(spec: &MonitorSpec, interval: Duration) -> Policy {
    // Evidence identifies tools, not calls, so a tool that is called twice is evaluated once.
    let mut calls: Vec<Call> = Vec::new();
    for (call, is_repeatable) in spec.calls.iter().zip(model::flow::repeatable(&spec.calls)) {
        let is_repeatable = spec.confirms_calls() && is_repeatable;
        let known = calls.iter_mut().find(|known| known.tool == call.name);
        if let Some(known) = known {
            known.is_repeatable &= is_repeatable;
        } else {
            let tool = call.name.clone();
            calls.push(Call {
                tool,
                is_repeatable,
            });
        }
    }
    let timeout = duration_ms(spec.total_timeout.duration());
    let hosting = spec.hosting.as_deref().unwrap_or_default();
    let policy = Policy {
        calls,
        hosting: model::hosting::of(&hosting.to_ascii_lowercase(), &spec.url),
        holds_credential: spec.has_credential(),
        ..Policy::new(duration_ms(interval), timeout)
    };
    with_user_settings(spec, policy)
}

/// Converts an outcome record to the evaluator's input.
pub(super) fn seen(
    record: &v1::ProbeOutcome,
    outcome: Outcome,
    context: &RecordContext<'_>,
    clock: &MonotonicClock,
) -> Seen {
    let retry_after = record
        .detail
        .as_ref()
        .map(|detail| detail.retry_after_seconds);
    let retry_after = retry_after.filter(|seconds| *seconds > 0);
    Seen {
        began: clock.ms(context.observed),
        seq: context.seq,
        took: record.total_us / 1000,
        outcome,
        tool: (!record.failed_tool.is_empty()).then(|| record.failed_tool.clone()),
        confirms: (!record.confirmation_id.is_empty()).then_some(record.confirmed_calls),
        retry_after: retry_after.map(|seconds| u64::from(seconds) * 1000),
        server: record
            .answerer
            .as_ref()
            .and_then(|sent| Responder::of(sent).server),
        ..Seen::default()
    }
}

impl State {
    /// Passes an agent's latest outcome to the monitor's evaluator.
    pub(super) fn evaluate_outcome(
        &mut self,
        monitor: &str,
        context: &RecordContext<'_>,
        seen: &Seen,
        clock: &MonotonicClock,
    ) {
        let now = clock.ms(context.received);
        let agent = &context.identity.agent;
        if let Some(entry) = self.monitors.get_mut(monitor) {
            let evaluator = &mut entry.evaluator;
            // A replayed failure is old, and must not affect the agent's current health.
            if !context.is_replayed && matches!(seen.outcome, Outcome::Failed(_)) {
                let hosting = &evaluator.policy().hosting;
                self.mesh.handle_failure(agent, hosting, now);
            }
            evaluator.handle_outcome(agent, seen, &self.mesh, now);
        }
        self.collect_output(monitor);
    }

    /// Queues the output of a monitor's evaluator and updates its deadline. Call this after every
    /// change to the evaluator.
    pub(super) fn collect_output(&mut self, monitor: &str) {
        self.queue_transitions(monitor);
        let Some(entry) = self.monitors.get_mut(monitor) else {
            return;
        };
        while let Some(ask) = entry.evaluator.poll_ask() {
            let ask = (monitor.to_owned(), entry.generation, ask);
            self.confirmation_requests.push_back(ask);
        }
        while let Some(pause) = entry.evaluator.poll_hold() {
            self.pauses.push_back((monitor.to_owned(), pause));
        }
        entry.evaluator.tell(monitor, &mut self.mesh);
        // A frozen evaluator does not advance its deadline, so it would always be due. The
        // evaluator of a paused monitor must not run either.
        let is_frozen = entry.backlog.is_frozen || entry.is_paused;
        let due = if is_frozen {
            Ms::MAX
        } else {
            entry.evaluator.poll_timeout()
        };
        let before = std::mem::replace(&mut entry.due, due);
        // Make the twin probe as soon as a failure is suspected, so that the transition can report
        // whether the server also fails from inside.
        let suspected = entry.evaluator.suspected_since();
        let was_asked = std::mem::replace(&mut entry.twin_asked_for, suspected) == suspected;
        let twin = entry
            .twin
            .clone()
            .filter(|_| !was_asked && suspected.is_some());
        self.due.remove(&(before, monitor.to_owned()));
        if !is_frozen {
            self.due.insert((due, monitor.to_owned()));
        }
        if let Some(twin) = twin
            && let Some(inside) = self.monitors.get_mut(twin.as_str())
        {
            inside.evaluator.look_now();
            self.collect_output(twin.as_str());
        }
    }

    /// Queues changes of agent health, and makes those agents' monitors due for evaluation.
    fn collect_agent_changes(&mut self, now: Ms) {
        let mut agents = BTreeSet::new();
        while let Some(change) = self.mesh.poll_change() {
            agents.insert(change.agent.clone());
            self.log_health(&change);
            self.agent_changes.push_back(change);
        }
        let assigned = agents
            .iter()
            .filter_map(|agent| self.monitors_by_agent.get(agent));
        let affected: BTreeSet<String> = assigned.flatten().cloned().collect();
        for monitor in affected {
            if let Some(entry) = self.monitors.get_mut(&monitor)
                && entry.due > now
            {
                self.due.remove(&(entry.due, monitor.clone()));
                entry.due = now;
                self.due.insert((now, monitor));
            }
        }
    }

    /// Updates the index of monitors by agent after a monitor's assignment has changed.
    pub(super) fn index_assignment(
        &mut self,
        monitor: &str,
        before: &[Arc<Witness>],
        after: &[Arc<Witness>],
    ) {
        for witness in before {
            if let Some(monitors_by_agent) = self.monitors_by_agent.get_mut(&witness.agent) {
                monitors_by_agent.remove(monitor);
                if monitors_by_agent.is_empty() {
                    self.monitors_by_agent.remove(&witness.agent);
                }
            }
        }
        for witness in after {
            let monitors_by_agent = self
                .monitors_by_agent
                .entry(witness.agent.clone())
                .or_default();
            monitors_by_agent.insert(monitor.to_owned());
        }
    }
}

impl MonitorStates {
    /// Sets the agents that are assigned to a monitor.
    pub(crate) fn assign(&self, monitor: &str, witnesses: Vec<Witness>, now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        let State { monitors, mesh, .. } = &mut *state;
        if let Some(entry) = monitors.get_mut(monitor) {
            let before = entry.evaluator.panel().witnesses().to_vec();
            let shared = witnesses.into_iter().map(|witness| mesh.share(witness));
            entry.evaluator.assign(shared.collect(), at);
            let after = entry.evaluator.panel().witnesses().to_vec();
            let agents = after.iter().map(|witness| &witness.agent[..]);
            entry.contract.assign(agents, at);
            state.index_assignment(monitor, &before, &after);
            state.collect_output(monitor);
            drop(state);
            self.evaluation_signal.notify_one();
        }
    }

    /// Runs the agent health checks and evaluators that are due at `now`.
    pub(crate) fn handle_timeout(&self, now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        state.mesh.handle_timeout(at);
        state.collect_agent_changes(at);
        let due = state.due.iter().take_while(|(due, _)| *due <= at);
        let due: Vec<String> = due.map(|(_, monitor)| monitor.clone()).collect();
        for monitor in due {
            let State { monitors, mesh, .. } = &mut *state;
            let Some(entry) = monitors.get_mut(&monitor) else {
                continue;
            };
            entry.evaluator.handle_timeout(mesh, at);
            state.collect_output(&monitor);
        }
        state.collect_agent_changes(at);
    }

    /// Returns the time at which [`Self::handle_timeout`] should be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let state = self.lock();
        let due = state.due.first().map(|(due, _)| *due);
        let silent = state.mesh.poll_timeout();
        let next = due.into_iter().chain(silent).min()?;
        Some(self.clock.instant(next))
    }

    /// Waits until there may be new output or an earlier deadline.
    pub(crate) async fn changed(&self) {
        self.evaluation_signal.notified().await;
    }

    /// Returns the next confirmation request, with its monitor and the monitor's generation.
    pub(crate) fn poll_confirmation(&self) -> Option<(String, u64, Ask)> {
        self.lock().confirmation_requests.pop_front()
    }

    /// Returns the next change of an agent's health.
    pub(crate) fn poll_agent_change(&self) -> Option<AgentChange> {
        self.lock().agent_changes.pop_front()
    }

    /// Starts replaying stored evidence. The verdict does not change until [`Self::end_replay`].
    pub(crate) fn begin_replay(&self, monitor: &str) {
        if let Some(entry) = self.lock().monitors.get_mut(monitor) {
            entry.evaluator.begin_reading();
        }
    }

    /// Ends the replay and restores the verdict from `past`, the stored transitions, newest first.
    pub(crate) fn end_replay(&self, monitor: &str, past: &[Transition], now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.evaluator.end_reading(past, at);
            // The coordinator may have stopped before it stored the pause or the resumption.
            state.apply_pause(monitor, true, at);
            state.collect_output(monitor);
        }
    }

    /// Returns a snapshot of a monitor, or `None` if it does not exist.
    pub(crate) fn view(&self, monitor: &str, now: Instant) -> Option<MonitorView> {
        let at = self.clock.ms(now);
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        let evaluator = &entry.evaluator;
        let mut views = evaluator.regions(&state.mesh, at);
        for region in entry.regions.keys() {
            if !views.iter().any(|view| view.region == *region) {
                views.push(verdict::RegionView {
                    region: region.clone(),
                    state: RegionState::Unknown,
                    reason: Some("no_agent"),
                    since: None,
                });
            }
        }
        views.sort_by(|a, b| a.region.cmp(&b.region));
        let empty = super::Region::default();
        let view = |evaluated: verdict::RegionView| {
            let counted = entry.regions.get(&evaluated.region);
            counted.unwrap_or(&empty).view(evaluated, now)
        };
        let panel = evaluator.panel();
        let view = MonitorView {
            verdict: evaluator.view(&state.mesh, at),
            suspicion: evaluator.suspicion(),
            regions: views.into_iter().map(view).collect(),
            assigned: panel.witnesses().len(),
            independent: panel.usual(),
            quorum: evaluator.quorum(),
        };
        // A caller that reads many monitors in a row must not starve ingestion.
        parking_lot::MutexGuard::unlock_fair(state);
        Some(view)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tool_that_is_called_twice_is_evaluated_once() {
        let calls = json!([
            { "name": "execute" }, { "name": "read" }, { "name": "execute", "idempotent": false },
        ]);
        let spec = json!({ "url": "https://h.example/mcp", "calls": calls });
        let spec: MonitorSpec = serde_json::from_value(spec).unwrap();
        let policy = policy(&spec, Duration::from_secs(60));
        let calls = policy.calls.iter();
        let calls: Vec<_> = calls
            .map(|call| (&call.tool[..], call.is_repeatable))
            .collect();
        assert_eq!(calls, [("execute", false), ("read", true)]);
    }

    /// Confirmations cannot make such a call, so they must not count as a success for its tool.
    #[test]
    fn call_that_depends_on_a_non_idempotent_call_is_not_repeatable() {
        let calls = json!([
            { "name": "create", "idempotent": false, "capture": { "id": "$.id" } },
            { "name": "read", "arguments": { "id": "{{id}}" } },
        ]);
        let spec = json!({ "url": "https://h.example/mcp", "calls": calls });
        let spec: MonitorSpec = serde_json::from_value(spec).unwrap();
        assert!(!policy(&spec, Duration::from_secs(60)).calls[1].is_repeatable);
    }
}
