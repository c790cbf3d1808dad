//! Applies a monitor's policy and maintenance to its evaluator.

use std::collections::BTreeMap;
use std::time::Instant;

use api_types::SlowRegion;
use model::MonitorDefinition;
use model::monitor::OutageRule;
use verdict::{
    Ms, Policy, ProbedPath, Rule, UsualLatency, Witness, handle_deploy, ignore_slowness,
    probed_paths, slow_probes, stop_address_checks, usual_latencies, usual_round_trips,
};

use super::MonitorStates;
use crate::base::clock::duration_ms;

/// Default number of agents that must fail under the `k_of_n` rule.
const DEFAULT_K: u32 = 2;

/// Adds the user's settings from `spec` to `policy`.
pub(super) fn with_user_settings(spec: &MonitorDefinition, policy: Policy) -> Policy {
    let settings = &spec.policy;
    let size = |count: u32| usize::try_from(count).unwrap_or(usize::MAX);
    let rule = match settings.rule {
        OutageRule::Quorum => None,
        OutageRule::AnyRegion => Some(Rule::AnyRegion),
        OutageRule::KOfN => Some(Rule::KOfN {
            k: size(settings.quorum.unwrap_or(DEFAULT_K)),
            n: size(spec.max_agents),
        }),
        OutageRule::HealthyShare => Some(Rule::HealthyShare),
        OutageRule::Majority => Some(Rule::Majority),
        OutageRule::Consecutive => Some(Rule::Consecutive),
        OutageRule::PhiAccrual => Some(Rule::PhiAccrual),
    };
    Policy {
        accept_weak: spec.accepts_weak(),
        span: duration_ms(settings.least_span()),
        quorum: settings.quorum,
        rule,
        ..policy
    }
}

impl MonitorStates {
    /// Starts or ends a monitor's maintenance.
    pub(crate) fn set_maintenance(&self, monitor: &str, is_declared: bool, now: Instant) {
        let at = self.clock.ms(now);
        let mut state = self.lock();
        if let Some(entry) = state.monitors.get_mut(monitor) {
            entry.evaluator.handle_maintenance(is_declared, at);
            state.collect_output(monitor);
            self.unlock_and_wake(state);
        }
    }

    /// Sets whether a monitor has `address_checks: false`.
    pub(crate) fn skip_address_checks(&self, monitor: &str, is_skipped: bool) {
        let mut state = self.lock();
        let Some(entry) = state.monitors.get_mut(monitor) else {
            return;
        };

        let was_skipped = std::mem::replace(&mut entry.skips_address_checks, is_skipped);
        if is_skipped && !was_skipped {
            stop_address_checks(&mut entry.evaluator);
            state.publish(monitor);
        }
    }

    /// Sets whether a monitor ignores the warning about a slow server.
    pub(crate) fn ignore_slowness(&self, monitor: &str, is_ignored: bool) {
        if let Some(entry) = self.lock().monitors.get_mut(monitor) {
            ignore_slowness(&mut entry.evaluator, is_ignored);
        }
    }

    /// Sets the Unix time at which a monitor's running deploy started, or `None` if none is running.
    pub(crate) fn set_deploy(&self, monitor: &str, running_since: Option<Ms>, now: Instant) {
        let since = running_since.map(|wall| self.clock.monotonic(wall));
        if let Some(entry) = self.lock().monitors.get_mut(monitor) {
            handle_deploy(&mut entry.evaluator, since, self.clock.ms(now));
            if since.is_none() {
                entry.contract.handle_finished_deploy();
            }
        }
    }

    /// Returns where each agent last reached a monitor's target, or `None` if it does not exist.
    pub(crate) fn probed_paths(&self, monitor: &str) -> Option<Vec<ProbedPath>> {
        Some(probed_paths(&self.lock().monitors.get(monitor)?.evaluator))
    }

    /// Returns each agent's usual round trip in milliseconds, or `None` if the monitor does not exist.
    pub(crate) fn usual_round_trips(&self, monitor: &str) -> Option<BTreeMap<String, u16>> {
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        Some(usual_round_trips(&entry.evaluator).collect())
    }

    /// Returns each agent's usual latency, or `None` if the monitor does not exist.
    pub(crate) fn usual_latencies(&self, monitor: &str) -> Option<BTreeMap<String, UsualLatency>> {
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        Some(usual_latencies(&entry.evaluator).collect())
    }

    /// Returns the regions whose latest probes are slow, or `None` if the monitor does not exist.
    pub(crate) fn slow_regions(
        &self,
        monitor: &str,
        now: Instant,
    ) -> Option<BTreeMap<String, SlowRegion>> {
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        let mut probes = slow_probes(&entry.evaluator, &state.mesh, self.clock.ms(now));
        probes.sort_by_key(|(_, took, _)| *took);

        let regions = probes.into_iter().map(|(region, took, usual)| {
            let (current_ms, usual_ms) = (took as f64, f64::from(usual).round());
            (
                region,
                SlowRegion {
                    current_ms,
                    usual_ms,
                },
            )
        });
        Some(regions.collect())
    }

    /// Returns the agents that are assigned to a monitor, or `None` if it does not exist.
    pub(crate) fn witnesses(&self, monitor: &str) -> Option<Vec<Witness>> {
        let state = self.lock();
        let entry = state.monitors.get(monitor)?;
        let witnesses = entry.evaluator.panel().witnesses().iter();
        Some(witnesses.map(|witness| Witness::clone(witness)).collect())
    }
}
