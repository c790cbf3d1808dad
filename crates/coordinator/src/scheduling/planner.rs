//! Builds the items of an agent's schedule: a monitor and the times of the agent's slots (scheduled
//! probe times).

use std::collections::BTreeSet;
use std::time::Duration;

use model::monitor::CallSpec;
use model::{Monitor, MonitorId, MonitorSpec};
use prost::Message as _;
use rpc::v1;
use store::{DynStore, Store as _, StoreError};

use crate::base::gate_slots;
use crate::scheduling::assignment::{Assignments, Scheduled, Selector};
use crate::scheduling::request_budget::RequestBudgets;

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
    hosting: Box<str>,
    /// The encoded [`v1::ProbeSpec`], which is much smaller than the decoded one.
    probe: Box<[u8]>,
}

impl Definition {
    /// Extracts the definition from a monitor.
    pub(crate) fn of(monitor: &Monitor) -> Self {
        let spec = &monitor.spec;
        let max_agents = usize::try_from(spec.max_agents).unwrap_or(usize::MAX);
        let hosting = spec.hosting.as_deref().unwrap_or_default();
        Self {
            generation: monitor.generation,
            selector: Selector::of(spec),
            max_agents: if spec.is_paused() { 0 } else { max_agents },
            interval: spec.interval.duration(),
            has_credential: spec.has_credential(),
            hosting: hosting.to_ascii_lowercase().into(),
            probe: probe(spec).encode_to_vec().into(),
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
        lane: id.lane().into(),
        interval_ms: millis(interval),
        next_slot,
        next_slot_in_ms: millis(begins.saturating_sub(since_epoch)),
        // This process encoded the bytes, so decoding cannot fail.
        probe: v1::ProbeSpec::decode(&*definition.probe).ok(),
        looks_at_wall: monitor.checks_authentication,
        hosting: definition.hosting.to_string(),
    })
}

/// Converts a monitor spec to the probe spec sent to agents, including its static credentials.
pub(crate) fn probe(spec: &MonitorSpec) -> v1::ProbeSpec {
    let calls = spec.calls.iter().zip(model::flow::repeatable(&spec.calls));
    v1::ProbeSpec {
        url: spec.url.to_string(),
        era: spec.era.to_string(),
        calls: calls.map(tool_call).collect(),
        step_timeout_ms: millis(spec.step_timeout.duration()),
        call_timeout_ms: millis(spec.call_timeout.duration()),
        total_timeout_ms: millis(spec.total_timeout.duration()),
        headers: spec
            .headers
            .iter()
            .map(|(name, value)| v1::Header {
                name: name.clone(),
                value: value.expose().as_bytes().to_vec(),
                secret: true,
            })
            .collect(),
        severities: spec
            .severities
            .iter()
            .map(|(check, severity)| v1::SeverityOverride {
                check: check.to_string(),
                severity: severity.to_string(),
            })
            .collect(),
        lists: spec.lists.iter().map(ToString::to_string).collect(),
        subscribe: spec.subscribe,
        profile: spec.profile.to_string(),
        expect_json: json_unless_default(&spec.expect),
        health_json: spec.health.as_ref().map_or_else(String::new, |health| {
            serde_json::to_string(health).unwrap_or_default()
        }),
        idle_ms: spec.idle_stream.map_or(0, |idle| millis(idle.duration())),
        network: Some(network(spec)),
        instance_json: json_unless_default(&spec.instance),
        // Filled in later by `Credentials::add_token`.
        access_token: Vec::new(),
        // Built from all the credentials just before the item is sent to the agent.
        sealed_credential: Vec::new(),
        watch_contract: spec.contract.watch,
        trace_context: spec.trace_context,
        client_certificate: client_certificate(spec),
    }
}

fn client_certificate(spec: &MonitorSpec) -> Option<v1::ClientCertificate> {
    Some(v1::ClientCertificate {
        certificates_pem: spec.client_cert.clone()?,
        key_pem: spec.client_key.as_ref()?.expose().as_bytes().to_vec(),
    })
}

fn tool_call((call, is_repeatable): (&CallSpec, bool)) -> v1::ToolCall {
    let object = |members: &serde_json::Map<_, _>| serde_json::Value::Object(members.clone());
    let capture = call.capture.iter();
    v1::ToolCall {
        name: call.name.clone(),
        arguments_json: object(&call.arguments).to_string(),
        idempotent: is_repeatable,
        answers_json: object(&call.answers).to_string(),
        expect_json: json_unless_default(&call.expect),
        capture: capture
            .map(|(name, path)| (name.clone(), path.to_string()))
            .collect(),
        cleanup: call.cleanup,
        progress: call.progress,
    }
}

/// Serialises `value` as JSON, or returns an empty string if it is the default.
fn json_unless_default<T: Default + PartialEq + serde::Serialize>(value: &T) -> String {
    if *value == T::default() {
        return String::new();
    }
    // Serialising maps with string keys cannot fail.
    serde_json::to_string(value).unwrap_or_default()
}

fn network(spec: &MonitorSpec) -> v1::NetworkSpec {
    v1::NetworkSpec {
        connect_to: spec.connect_to.iter().map(ToString::to_string).collect(),
        sni: spec.sni.clone().unwrap_or_default(),
        host: spec.host_header.clone().unwrap_or_default(),
        ca_pem: spec.ca.clone().unwrap_or_default(),
        family: spec.family.to_string(),
        http: spec.http.to_string(),
        alt_svc: spec.alt_svc,
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
