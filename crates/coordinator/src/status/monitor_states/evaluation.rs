//! Configures each monitor's evaluator, and queues its output.

mod agents;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use model::monitor::OPTIONS;
use model::monitor::Timeout;
use model::{MonitorDefinition, RegionState, Step, affects_result};
use verdict::evaluator::CurrentVerdict;
use verdict::transition::Share;
use verdict::{
    AddressView, AgentChange, Ask, Baselines, Call, Finding, Ms, Policy, Rollout as VersionRollout,
    Suspicion, Witness, addresses_with_unreached, current_place, finding_list, handle_probe_edit,
    network_findings, poll_complete_probe, require_public_ipv4, rollout as version_rollout,
    set_unjudged_steps,
};

use super::policy::with_user_settings;
use super::region::RegionView;
use super::{MonitorStates, State, TwinState};
use crate::base::clock::duration_ms;

/// A snapshot of one monitor, for the API.
#[derive(Debug)]
pub(crate) struct MonitorView {
    pub(crate) verdict: CurrentVerdict,
    pub(crate) share: Option<Share>,
    pub(crate) place: Option<String>,
    pub(crate) rollout: Option<VersionRollout>,
    pub(crate) findings: Vec<Finding>,
    pub(crate) addresses: Vec<AddressView>,
    pub(crate) suspicion: Option<Suspicion>,
    pub(crate) regions: Vec<RegionView>,
    pub(crate) independent: u32,
    /// Includes the agents that have departed, as the evidence of a verdict does.
    pub(crate) independent_assigned: u32,
    pub(crate) quorum: u32,
    pub(crate) as_twin: TwinState,
}

/// An evaluator's request for a probe.
#[derive(Debug)]
pub(crate) struct Confirmation {
    pub(crate) monitor: String,
    pub(crate) generation: u64,
    pub(crate) ask: Ask,
    /// Whether the probe must run every check of a scheduled one.
    pub(crate) is_complete: bool,
}

/// Builds an evaluator's policy from a monitor's spec.
pub(super) fn policy(spec: &MonitorDefinition, interval: Duration) -> Policy {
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
    let timeout = duration_ms(spec.timeout(Timeout::Total).duration());
    let hosting = spec.hosting.as_deref().unwrap_or_default();
    let policy = Policy {
        calls,
        hosting: model::hosting::of(&hosting.to_ascii_lowercase(), &spec.url),
        holds_credential: spec.has_credential(),
        ..Policy::new(duration_ms(interval), timeout)
    };
    with_user_settings(spec, policy)
}

impl State {
    /// Queues the output of a monitor's evaluator and updates its deadline. Call this after every
    /// change to the evaluator.
    pub(super) fn collect_output(&mut self, monitor: &str) {
        self.queue_transitions(monitor);
        self.publish(monitor);
        let Some(entry) = self.monitors.get_mut(monitor) else {
            return;
        };
        let mut queue = |ask, is_complete| {
            self.confirmation_requests.push_back(Confirmation {
                monitor: monitor.to_owned(),
                generation: entry.generation,
                ask,
                is_complete,
            });
        };
        while let Some(ask) = entry.evaluator.poll_ask() {
            queue(ask, false);
        }
        while let Some(ask) = poll_complete_probe(&mut entry.evaluator) {
            queue(ask, true);
        }
        while let Some(pause) = entry.evaluator.poll_hold() {
            self.pauses.push_back((monitor.to_owned(), pause));
        }
        entry.evaluator.tell(monitor, &mut self.mesh);
        let slow_generation = Baselines::decide(&entry.evaluator).then_some(entry.generation);
        if std::mem::replace(&mut entry.slow_generation, slow_generation) != slow_generation {
            self.outdated_checkpoints.insert(entry.shard);
        }
        // A frozen or replaying evaluator does not advance its deadline, so it would always be due.
        // The evaluator of a paused monitor must not run either.
        let is_frozen = entry.backlog.is_frozen || entry.is_replaying || entry.is_paused;
        let due = if is_frozen {
            Ms::MAX
        } else {
            entry.evaluator.poll_timeout()
        };
        self.deadlines.set(entry, due);
        // Make the twin probe as soon as a failure is suspected, so that the transition can report
        // whether the server also fails from inside.
        let suspected = entry.evaluator.suspected_since();
        let was_asked = std::mem::replace(&mut entry.twin_asked_for, suspected) == suspected;
        let is_newly_suspected = !was_asked && suspected.is_some();
        let twin = entry.twin.as_ref().filter(|_| is_newly_suspected).cloned();
        if let Some(twin) = twin {
            self.probe_twin(twin.as_str());
        }
        self.want_twin(monitor);
    }
}

impl MonitorStates {
    /// Records an edit that [`probe_hash`] cannot detect, because it changes only options.
    pub(crate) fn record_probe_edit(&self, monitor: &str) {
        if let Some(entry) = self.lock().monitors.get_mut(monitor) {
            handle_probe_edit(&mut entry.evaluator);
            entry.results.handle_edit();
        }
    }

    /// Sets whether a monitor's required clients connect only to public IPv4 addresses.
    pub(crate) fn require_public_ipv4(&self, monitor: &str, is_required: bool) {
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            require_public_ipv4(&mut entry.evaluator, is_required);
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }

    /// Like [`Self::assign_with_limits`], for agents that support all settings.
    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn assign(&self, monitor: &str, witnesses: Vec<Witness>, now: Instant) {
        self.assign_with_limits(monitor, witnesses, &[], now);
    }

    /// Sets the agents that are assigned to a monitor, and the steps whose faults they cannot end.
    pub(crate) fn assign_with_limits(
        &self,
        monitor: &str,
        witnesses: Vec<Witness>,
        unjudged_steps: &[Step],
        now: Instant,
    ) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        let State { monitors, mesh, .. } = &mut *state;
        if let Some(entry) = monitors.get_mut(monitor) {
            let before = entry.evaluator.panel().witnesses().to_vec();
            let shared = witnesses.into_iter().map(|witness| mesh.share(witness));
            // `collect` reuses the allocation of `witnesses`, which is many times too large.
            let mut shared: Vec<_> = shared.collect();
            shared.shrink_to_fit();
            entry.evaluator.assign(shared, at);
            set_unjudged_steps(&mut entry.evaluator, unjudged_steps, at);
            let after = entry.evaluator.panel().witnesses().to_vec();
            let agents = after.iter().map(|witness| &witness.agent[..]);
            entry.contract.assign(agents, at);
            state.index_assignment(monitor, &before, &after);
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }

    /// Returns the next confirmation request.
    pub(crate) fn poll_confirmation(&self) -> Option<Confirmation> {
        let state = &mut *self.lock();
        let mut requests = std::iter::from_fn(|| state.confirmation_requests.pop_front());
        requests.find(|request| state.monitors.contains_key(&request.monitor))
    }

    /// Returns the next change of an agent's health.
    pub(crate) fn poll_agent_change(&self) -> Option<AgentChange> {
        self.lock().agent_changes.pop_front()
    }

    #[cfg(test)]
    pub(crate) fn view(&self, monitor: &str, now: Instant) -> Option<MonitorView> {
        self.snapshot(monitor, false, now)
    }

    /// Returns a snapshot of a monitor, or `None` if it does not exist. A brief one has no latencies,
    /// addresses or probes, and its evidence and findings are as they were when they last changed.
    pub(crate) fn snapshot(
        &self,
        monitor: &str,
        is_brief: bool,
        now: Instant,
    ) -> Option<MonitorView> {
        let at = self.clock.ms(now);
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        let evaluator = &entry.evaluator;
        let mut views = evaluator.regions(&state.mesh, at);
        let as_twin = TwinState::of(evaluator, &views);
        for region in entry.regions.keys() {
            if !views.iter().any(|view| *view.region == **region) && !entry.is_vacated(region) {
                views.push(verdict::RegionView {
                    region: region.to_string(),
                    state: RegionState::Unknown,
                    reason: Some("no_agent"),
                    since: None,
                });
            }
        }
        views.sort_by(|a, b| a.region.cmp(&b.region));
        let empty = super::Region::default();
        let view = |evaluated: verdict::RegionView| {
            let counted = entry.regions.get(evaluated.region.as_str());
            counted
                .filter(|_| !is_brief)
                .unwrap_or(&empty)
                .view(evaluated, now)
        };
        let panel = evaluator.panel();
        let view = MonitorView {
            place: current_place(evaluator),
            rollout: version_rollout(evaluator, &state.mesh, at),
            verdict: if is_brief {
                evaluator.standing().clone()
            } else {
                evaluator.view(&state.mesh, at)
            },
            findings: match finding_list(evaluator) {
                None => Vec::new(),
                Some(list) if is_brief => list.open.clone(),
                Some(_) => network_findings(evaluator, &state.mesh, at),
            },
            addresses: if is_brief {
                Vec::new()
            } else {
                addresses_with_unreached(evaluator, |agent| {
                    let mut regions = entry.regions.values();
                    regions.find_map(|region| region.failed_address(agent))
                })
            },
            share: evaluator.failing_share(),
            suspicion: evaluator.suspicion(),
            regions: views.into_iter().map(view).collect(),
            independent: panel.usual(),
            independent_assigned: panel.independent(panel.all()),
            quorum: evaluator.quorum(),
            as_twin,
        };
        // A caller that reads many monitors in a row must not starve ingestion.
        parking_lot::MutexGuard::unlock_fair(state);
        Some(view)
    }
}

/// Returns a hash of the options that decide what a probe does and accepts.
pub(crate) fn options_hash(spec: &MonitorDefinition) -> u64 {
    let mut hasher = DefaultHasher::new();
    (
        spec.probe_options(),
        spec.login_check,
        spec.watches_results(),
    )
        .hash(&mut hasher);
    hasher.finish()
}

/// Returns a hash of the other fields that decide whether a probe succeeds. A leader does not send the
/// options to the replica that owns the monitor.
pub(crate) fn probe_hash(spec: &MonitorDefinition) -> u64 {
    // Migrating these timeouts must not count as an edit, which would reset the monitor's state.
    let mut spec = spec.clone();
    spec.unset_former_default_timeouts();
    let (all, mut hasher) = (
        serde_json::to_value(spec).unwrap_or_default(),
        DefaultHasher::new(),
    );
    let fields = all.as_object().into_iter().flatten();
    fields
        .filter(|(name, _)| affects_result(name) && !OPTIONS.contains(&name.as_str()))
        .for_each(|it| it.hash(&mut hasher));
    hasher.finish()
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
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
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
        let spec: MonitorDefinition = serde_json::from_value(spec).unwrap();
        assert!(!policy(&spec, Duration::from_secs(60)).calls[1].is_repeatable);
    }
}
