//! Suspends a gate's extra probes while the regular schedule needs the rest of a server's quota.
//!
//! A server does not state which clients share a quota. The decrease between two probes of one agent
//! is therefore used as the cost of a *round*, in which each agent probes once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::MonitorId;
use rpc::v1::StatedQuota;

use super::{MonitorLoad, RequestBudgets};

/// Rounds that are reserved for running probes, the change of schedule and a confirmation.
const MARGIN_ROUNDS: f64 = 4.0;

/// The quotas that the agents of a gated monitor have reported.
#[derive(Debug, Default)]
pub(super) struct Quotas {
    agents: BTreeMap<String, Reading>,
    /// Whether any of them has no room for extra probes.
    pub(super) is_scarce: bool,
}

#[derive(Debug, Default)]
struct Reading {
    at_ms: u64,
    reset_ms: u64,
    remaining: u32,
    /// The latest decrease of `remaining` within one period of the quota.
    round_cost: u32,
}

impl Reading {
    /// Returns the requests to reserve until the reset, given the origin's requests per minute.
    fn reserve(&self, monitor: &MonitorLoad, origin_load: f64) -> f64 {
        let left = Duration::from_millis(self.reset_ms - self.at_ms);
        let rounds = left.div_duration_f64(monitor.interval());
        let cost = f64::from(self.round_cost);
        // The quota is assumed to count the same share of the other monitors' requests.
        let estimate = monitor.demand.per_minute(Duration::from_secs(60));
        let share = (cost / estimate.max(1.0)).min(1.0);
        let others = (origin_load - monitor.demand.per_minute(monitor.interval())).max(0.0);
        cost * (rounds + MARGIN_ROUNDS) + share * others * left.as_secs_f64() / 60.0
    }
}

impl RequestBudgets {
    /// Records the quota that a scheduled probe of a gated monitor saw at `at_ms`.
    pub(crate) fn record_quota(&self, id: &MonitorId, agent: &str, at_ms: u64, quota: StatedQuota) {
        let mut state = self.lock();
        if !state.gates.contains_key(id) {
            return;
        }
        let quotas = state.quotas.entry(id.clone()).or_default();
        let last = quotas.agents.entry(agent.to_owned()).or_default();
        // Each gate of the monitor reports the same probes.
        if at_ms <= last.at_ms {
            return;
        }
        if at_ms < last.reset_ms && quota.remaining < last.remaining {
            last.round_cost = last.remaining - quota.remaining;
        }
        (last.at_ms, last.remaining) = (at_ms, quota.remaining);
        last.reset_ms = at_ms.saturating_add(u64::from(quota.reset_seconds) * 1000);
    }

    /// Suspends or resumes a monitor's extra probes. Takes effect in the sweep that it requests.
    pub(crate) fn apply_quotas(&self, id: &MonitorId, now_ms: u64) {
        let state = &mut *self.lock();
        if let Some(quotas) = state.quotas.get_mut(id)
            && let Some(monitor) = state.monitors.get(id)
            && let Some(origin) = state.origins.get(&monitor.origin)
        {
            let load = origin.load.per_minute();
            let mut current = quotas.agents.values().filter(|it| now_ms < it.reset_ms);
            let is_scarce = current.any(|it| f64::from(it.remaining) < it.reserve(monitor, load));
            if std::mem::replace(&mut quotas.is_scarce, is_scarce) != is_scarce {
                state.backlog.insert(Arc::clone(&monitor.origin), None);
                self.sweep_signal.notify_one();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a gate with two agents for two periods of 15 minutes, and returns the rounds in each.
    fn rounds(limit: u32, round_cost: u32, has_neighbour: bool) -> [u32; 2] {
        let (budgets, id) = (RequestBudgets::new(600), "a".parse().unwrap());
        let spec = model::MonitorDefinition::new("https://x/mcp".parse().unwrap());
        budgets.set(&id, &spec, 2);
        if has_neighbour {
            budgets.set(&"b".parse().unwrap(), &spec, 2);
        }
        budgets.request_gate_interval(&id, Some(Duration::from_secs(5)));
        budgets.recompute();
        [900, 1800].map(|start| {
            let (mut remaining, mut rounds) = (limit, 0);
            for second in (0..900_u32).step_by(5) {
                let (now_ms, is_regular) = (u64::from(start + second) * 1000, second % 60 == 0);
                budgets.apply_quotas(&id, now_ms);
                budgets.sweep(10);
                if is_regular || budgets.gate_interval(&id).is_some() {
                    let cost = round_cost * (1 + u32::from(has_neighbour && is_regular));
                    remaining = remaining.checked_sub(cost).expect("the quota must last");
                    let quota = StatedQuota {
                        requests: None,
                        remaining,
                        reset_seconds: 900 - second,
                    };
                    budgets.record_quota(&id, "eu", now_ms, quota);
                    rounds += 1;
                }
            }
            assert_eq!(budgets.interval(&id), Some(Duration::from_secs(60)));
            rounds
        })
    }

    #[test]
    fn a_gate_uses_only_what_the_regular_schedule_leaves() {
        for (limit, cost, has_neighbour, least) in [
            (100, 2, false, 45),
            (100, 4, false, 20),
            (100, 2, true, 25),
            (400, 2, false, 180),
        ] {
            let rounds = rounds(limit, cost, has_neighbour);
            assert!(rounds.iter().all(|it| *it >= least), "{rounds:?} < {least}");
        }
    }
}
