//! Builds the items of an agent's schedule: a monitor and the times of the agent's slots (scheduled
//! probe times).

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::only_checks;
use api_types::statuses::OnlyChecks;
use model::{MonitorDefinition, MonitorId};
use prost::Message as _;
use rpc::{encode_probe, v1};
use store::{DynStore, Store as _, StoreError};

use crate::base::gate_slots;
use crate::scheduling::assignment::{Assignments, Scheduled, Selector};
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::options_hash;

/// Monitors that cannot be sent to an agent yet, because a required store write failed.
#[derive(Debug, Default)]
pub(crate) struct WithheldMonitors {
    pub(crate) monitors: BTreeSet<String>,
    /// The first store error.
    pub(crate) error: Option<StoreError>,
}

/// The parts of a monitor's spec that scheduling needs. All agents of the monitor share one copy.
pub(crate) struct Definition {
    pub(crate) generation: u64,
    pub(crate) selector: Selector,
    /// Maximum number of agents, which is 0 while the monitor is paused.
    pub(super) max_agents: usize,
    /// The configured interval.
    pub(super) interval: Duration,
    pub(super) has_credential: bool,
    pub(super) only_checks: Option<OnlyChecks>,
    /// See [`options_hash`].
    pub(super) options_hash: u64,
    hosting: Box<str>,
    /// The encoded [`v1::ProbeSpec`], which is much smaller than the decoded one.
    probe: Box<[u8]>,
}

impl Definition {
    /// Extracts the definition from a monitor.
    pub(crate) fn of(generation: u64, spec: &MonitorDefinition) -> Self {
        let max_agents = usize::try_from(spec.max_agents).unwrap_or(usize::MAX);
        let hosting = spec.hosting.as_deref().unwrap_or_default();
        Self {
            generation,
            selector: Selector::of(spec),
            max_agents: if spec.is_paused() { 0 } else { max_agents },
            interval: spec.interval.duration(),
            has_credential: spec.has_credential(),
            only_checks: only_checks(spec),
            options_hash: options_hash(spec),
            hosting: hosting.to_ascii_lowercase().into(),
            probe: encode_probe(spec).encode_to_vec().into(),
        }
    }
}

impl std::fmt::Debug for Definition {
    /// Omits the fields, because the probe contains secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Definition")
    }
}

/// Fills in the agent's missing ordinals with one store call, and caches them in `assignments`.
/// After an error, the ordinals that could not be stored are still missing.
pub(crate) async fn fill_ordinals(
    store: &DynStore,
    assignments: &Assignments,
    agent: &str,
    monitors: &mut [Scheduled],
) -> Result<(), StoreError> {
    let missing = monitors.iter_mut().filter(|one| one.ordinal.is_none());
    let missing: Vec<&mut Scheduled> = missing.collect();
    if missing.is_empty() {
        return Ok(());
    }
    let ids = missing.iter().map(|one| MonitorId::clone(&one.id));
    let pairs: Vec<(MonitorId, String)> = ids.map(|id| (id, agent.to_owned())).collect();
    let (ordinals, result): (Vec<Option<u32>>, _) = match store.assign_ordinals(&pairs).await {
        Ok(ordinals) => (ordinals.into_iter().map(Some).collect(), Ok(())),
        // Ordinals that are already stored can be read even if the disk is full.
        Err(error) => {
            let ids: Vec<MonitorId> = pairs.into_iter().map(|(id, _)| id).collect();
            let stored = store.ordinals(&ids).await?.into_iter();
            let own = |agents: Vec<(String, u32)>| {
                let own = agents.into_iter().find(|(name, _)| name == agent);
                own.map(|(_, ordinal)| ordinal)
            };
            (stored.map(own).collect(), Err(error))
        }
    };
    for (monitor, ordinal) in missing.into_iter().zip(ordinals) {
        monitor.ordinal = ordinal;
        assignments.cache_ordinal(monitor, agent);
    }
    result
}

/// Returns an item that makes an agent keep its current version of a monitor, if it has one.
pub(crate) fn placeholder(id: &MonitorId) -> v1::ScheduleItem {
    v1::ScheduleItem {
        monitor_id: id.to_string(),
        ..Default::default()
    }
}

/// Builds the schedule item of one monitor for one agent, or returns `None` if the agent has no
/// ordinal. `since_epoch` is the current time on the coordinator's clock, from which slot numbers
/// are derived.
pub(crate) fn item(
    monitor: &Scheduled,
    budgets: &RequestBudgets,
    since_epoch: Duration,
) -> Option<v1::ScheduleItem> {
    let (id, definition) = (&*monitor.id, &monitor.definition);
    let regular = budgets.interval(id).unwrap_or(definition.interval);
    let fast = budgets.gate_interval(id);
    let interval = fast.unwrap_or(regular);
    let phase = schedule::slot::phase(id.as_str(), monitor.ordinal?, interval);
    let (mut next_slot, begins) = schedule::slot::next(since_epoch, phase, interval);
    if let Some(fast) = fast {
        let stride = millis(regular + fast / 2) / millis(fast).max(1);
        next_slot = gate_slots::mark(next_slot, stride.into());
    }
    Some(v1::ScheduleItem {
        monitor_id: id.to_string(),
        generation: definition.generation,
        lane: id.shard().into(),
        interval_ms: millis(interval),
        next_slot,
        next_slot_in_ms: millis(begins.saturating_sub(since_epoch)),
        // This process encoded the bytes, so decoding cannot fail.
        probe: v1::ProbeSpec::decode(&*definition.probe).ok(),
        is_gated: budgets.requested_gate_interval(id).is_some(),
        deploy_mark: budgets.deploy_mark(id),
        looks_at_wall: monitor.checks_authentication,
        hosting: definition.hosting.to_string(),
    })
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
