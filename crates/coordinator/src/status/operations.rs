//! Durations of MCP operations by agent and server, built from the latency windows and outcomes
//! that agents upload. They are only sent to OTLP push targets.

mod traces;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use foldhash::fast::RandomState;
use model::{Monitor, Outcome, Phase, Revision, Step};
use parking_lot::{Mutex, MutexGuard};
use push::Operation;
use rpc::{convert, v1};

use crate::base::latencies::{Measured, ParsedWindows};
use crate::fleet::connections::{AgentView, Identity};

/// Operation durations since the coordinator started.
///
/// Copying all histograms for a push takes a while, so they have their own lock, which ingestion
/// never waits for. Updates that arrive during the copy are queued and applied afterwards.
#[derive(Debug, Default)]
pub(crate) struct Operations {
    state: Mutex<State>,
    totals: Mutex<push::Operations>,
}

#[derive(Debug, Default)]
struct State {
    /// Whether any push target receives these metrics.
    is_enabled: bool,
    /// Host and port of each monitor's target.
    servers: HashMap<String, (String, u16), RandomState>,
    /// The protocol revision that was last negotiated, by agent and then by monitor.
    revisions: BTreeMap<String, HashMap<String, Revision, RandomState>>,
    /// Updates that have not been applied to the totals yet, oldest first.
    pending: Vec<Update>,
    traces: traces::Traces,
}

#[derive(Debug)]
enum Update {
    /// Adds `(seconds, count)` samples and their sum in seconds to a series.
    Add {
        operation: Box<Operation>,
        samples: Vec<(f64, u64)>,
        sum: f64,
    },
    /// Deletes all series of the named monitor.
    RemoveMonitor(String),
}

fn apply(updates: Vec<Update>, totals: &mut push::Operations) {
    for update in updates {
        match update {
            Update::Add {
                operation,
                samples,
                sum,
            } => totals.add(*operation, samples.into_iter(), sum),
            Update::RemoveMonitor(name) => totals.retain(|operation| operation.monitor != name),
        }
    }
}

impl Operations {
    /// Starts counting. Call this if a push target receives these metrics.
    pub(crate) fn enable(&self) {
        let now_ms = crate::base::clock::unix_ms(telemetry::clock::wall());
        self.totals.lock().begin(now_ms);
        self.lock().is_enabled = true;
    }

    /// Adds or updates a monitor. Deletes its series if its host or port changed.
    pub(crate) fn set(&self, monitor: &Monitor) {
        let url = &monitor.spec.url;
        let host = url.as_url().host_str().unwrap_or_default();
        let server = (host.to_owned(), url.port());
        let id = monitor.id.to_string();
        self.update(|state| {
            let before = state.servers.insert(id.clone(), server.clone());
            if before.is_some_and(|before| before != server) {
                state.pending.push(Update::RemoveMonitor(id));
            }
        });
    }

    /// Deletes a monitor and its series.
    pub(crate) fn remove(&self, monitor: &str) {
        self.update(|state| {
            state.servers.remove(monitor);
            for by_monitor in state.revisions.values_mut() {
                by_monitor.remove(monitor);
            }
            let removal = Update::RemoveMonitor(monitor.to_owned());
            state.pending.push(removal);
        });
    }

    /// Counts the operations of successful probes.
    pub(crate) fn count_windows(&self, identity: &Identity, windows: &ParsedWindows) {
        self.update(|state| state.windows(identity, windows));
    }

    /// Counts the operation at which a probe failed, if it did.
    pub(crate) fn count_outcome(&self, identity: &Identity, outcome: &v1::ProbeOutcome) {
        self.update(|state| state.outcome(identity, outcome));
    }

    /// Deletes the series of agents that are not in `agents`, and returns a copy of the rest.
    pub(crate) fn collect(&self, agents: &[AgentView], now_ms: u64) -> push::Operations {
        let known: BTreeSet<&str> = agents.iter().map(|agent| agent.id.as_str()).collect();
        let mut totals = self.totals.lock();
        let pending = {
            let mut state = self.lock();
            state.revisions.retain(|agent, _| known.contains(&**agent));
            std::mem::take(&mut state.pending)
        };
        apply(pending, &mut totals);
        totals.retain(|operation| known.contains(operation.agent.as_str()));
        totals.begin(now_ms);
        totals.clone()
    }

    /// Changes the state, and applies the pending updates unless a collection is in progress.
    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        change(&mut state);
        if let Some(mut totals) = self.totals.try_lock() {
            apply(std::mem::take(&mut state.pending), &mut totals);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// Returns an operation's series, or `None` if counting is off or the monitor does not exist.
    fn operation(&self, identity: &Identity, monitor: &str, step: Step) -> Option<Operation> {
        if !self.is_enabled {
            return None;
        }
        let server = self.servers.get(monitor)?;
        let by_monitor = self.revisions.get(&identity.agent);
        let version = by_monitor.and_then(|revisions| revisions.get(monitor));
        Some(Operation {
            agent: identity.agent.clone(),
            region: identity.region.clone(),
            provider: identity.provider.clone(),
            monitor: monitor.to_owned(),
            server: server.clone(),
            method: step.method()?,
            version: version.map(ToString::to_string).unwrap_or_default(),
            error: None,
        })
    }

    fn windows(&mut self, identity: &Identity, windows: &ParsedWindows) {
        for window in &windows.series {
            if let Measured::Operation(step) = window.measured
                && let Some(operation) = self.operation(identity, &windows.monitor, step)
            {
                let values = window.samples.values();
                self.pending.push(Update::Add {
                    operation: Box::new(operation),
                    samples: values.map(|(us, count)| (seconds(us), count)).collect(),
                    sum: seconds(window.sum_us),
                });
            }
        }
    }

    /// Counts the operation at which a probe failed. Its duration is 0 if it was never sent.
    fn outcome(&mut self, identity: &Identity, outcome: &v1::ProbeOutcome) {
        let monitor = &outcome.monitor_id;
        if !self.is_enabled || !self.servers.contains_key(monitor) {
            return;
        }
        if let Ok(revision) = outcome.protocol_version.parse() {
            let by_monitor = self.revisions.entry(identity.agent.clone()).or_default();
            by_monitor.insert(monitor.clone(), revision);
        }
        // Confirmations run after failures, so counting them would inflate the failure rate.
        let is_scheduled = outcome.confirmation_id.is_empty();
        let Ok(Outcome::Failed(failure)) = convert::outcome_from(outcome) else {
            return;
        };
        let operation = self.operation(identity, monitor, failure.step);
        let Some(mut operation) = operation.filter(|_| is_scheduled) else {
            return;
        };
        operation.error = Some(failure.reason.as_str());
        let timings = outcome.detail.iter().flat_map(|detail| &detail.steps);
        let mut us = 0_u64;
        for timing in timings {
            if convert::step_from(timing.step) != Ok(failure.step) {
                continue;
            }
            us = match convert::phase_from(timing.phase) {
                // `send` starts another call of the same step.
                Ok(Phase::Send) => timing.us,
                Ok(Phase::Wait | Phase::Receive) => us.saturating_add(timing.us),
                Ok(Phase::Dns | Phase::Connect | Phase::Tls) | Err(_) => us,
            };
        }
        let took = seconds(us.min(window::HIGHEST_US));
        self.pending.push(Update::Add {
            operation: Box::new(operation),
            samples: vec![(took, 1)],
            sum: took,
        });
    }
}

#[expect(clippy::cast_precision_loss, reason = "a metric")]
const fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

#[cfg(test)]
mod tests;
