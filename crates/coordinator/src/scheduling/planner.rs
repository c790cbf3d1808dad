//! Builds an agent's schedule: its monitors and the times of their slots (scheduled probe times).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::monitor::CallSpec;
use model::{Monitor, MonitorId, MonitorSpec};
use rpc::v1;
use store::{DynStore, Store as _, StoreError};

use crate::base::gate_slots;
use crate::fleet::connections::Identity;
use crate::scheduling::assignment::Assignments;
use crate::scheduling::request_budget::RequestBudgets;

/// The schedule items of one agent, by monitor.
pub(crate) type Plan = BTreeMap<MonitorId, v1::ScheduleItem>;

/// Monitors that cannot be sent to an agent yet, because a required store write failed.
#[derive(Debug, Default)]
pub(crate) struct WithheldMonitors {
    pub(crate) monitors: BTreeSet<String>,
    /// The first store error.
    pub(crate) error: Option<StoreError>,
}

/// Builds the full schedule of an agent.
///
/// If the agent's slot position for a monitor cannot be stored, the monitor is withheld and appears
/// as a [`placeholder`]. `since_epoch` is the current time on the coordinator's clock, from which
/// slot numbers are derived.
pub(crate) async fn plan(
    store: &DynStore,
    assignments: &Assignments,
    budgets: &RequestBudgets,
    identity: &Identity,
    since_epoch: Duration,
) -> (Plan, WithheldMonitors) {
    let (mut plan, mut withheld) = (Plan::new(), WithheldMonitors::default());
    for id in assignments.monitors_of(&identity.agent) {
        match plan_monitor(store, budgets, identity, &id, since_epoch).await {
            Ok(Some(item)) => {
                plan.insert(id, item);
            }
            // The monitor has just been deleted.
            Ok(None) => {}
            Err(error) => {
                tracing::debug!(
                    agent = %identity.agent, monitor = %id, %error,
                    "withholding a monitor from the agent's schedule because of a store error"
                );
                withheld.error.get_or_insert(error);
                withheld.monitors.insert(id.to_string());
                plan.insert(id.clone(), placeholder(&id));
            }
        }
    }
    (plan, withheld)
}

/// Returns an item that makes an agent keep its current version of a monitor, if it has one.
pub(crate) fn placeholder(id: &MonitorId) -> v1::ScheduleItem {
    v1::ScheduleItem {
        monitor_id: id.to_string(),
        ..Default::default()
    }
}

/// Removes the monitors that need a client certificate, for an agent that cannot present one. The
/// target would reject that agent, which would look like a fault of the target.
pub(crate) fn remove_client_certificate_items(plan: &mut Plan) {
    plan.retain(|_, item| {
        let probe = item.probe.as_ref();
        probe.is_none_or(|probe| probe.client_certificate.is_none())
    });
}

/// Builds the schedule item of one monitor for one agent. Returns `None` if the monitor is deleted.
pub(crate) async fn plan_monitor(
    store: &DynStore,
    budgets: &RequestBudgets,
    identity: &Identity,
    id: &MonitorId,
    since_epoch: Duration,
) -> Result<Option<v1::ScheduleItem>, StoreError> {
    let Some(monitor) = store.monitor(id).await? else {
        return Ok(None);
    };
    let ordinal = store.ordinal(id, &identity.agent).await?;
    let configured = monitor.spec.interval.duration();
    let interval = budgets.interval(id).unwrap_or(configured);
    let Some(fast) = budgets.gate_interval(id) else {
        return Ok(Some(item(&monitor, interval, ordinal, since_epoch)));
    };
    let mut item = item(&monitor, fast, ordinal, since_epoch);
    let stride = millis(interval + fast / 2) / millis(fast).max(1);
    item.next_slot = gate_slots::mark(item.next_slot, stride.into());
    Ok(Some(item))
}

/// Returns the items to upsert and the monitors to remove in order to turn `old` into `new`. Slot
/// times depend on when a plan was built, so they do not count as a change.
pub(crate) fn delta(old: &Plan, new: &Plan) -> (Vec<v1::ScheduleItem>, Vec<String>) {
    let changed = |id: &MonitorId, item: &v1::ScheduleItem| {
        old.get(id).is_none_or(|previous| {
            let token = |item: &v1::ScheduleItem| {
                let probe = item.probe.as_ref();
                probe.map(|probe| probe.access_token.clone())
            };
            previous.generation != item.generation
                || previous.interval_ms != item.interval_ms
                || previous.looks_at_wall != item.looks_at_wall
                || token(previous) != token(item)
        })
    };
    let upserts = new.iter().filter(|(id, item)| changed(id, item));
    let removed = old.keys().filter(|id| !new.contains_key(id));
    (
        upserts.map(|(_, item)| item.clone()).collect(),
        removed.map(MonitorId::to_string).collect(),
    )
}

fn item(
    monitor: &Monitor,
    interval: Duration,
    ordinal: u32,
    since_epoch: Duration,
) -> v1::ScheduleItem {
    let spec = &monitor.spec;
    let phase = schedule::slot::phase(monitor.id.as_str(), ordinal, interval);
    let (next_slot, begins) = schedule::slot::next(since_epoch, phase, interval);
    v1::ScheduleItem {
        monitor_id: monitor.id.to_string(),
        generation: monitor.generation,
        lane: monitor.id.lane().into(),
        interval_ms: millis(interval),
        next_slot,
        next_slot_in_ms: millis(begins.saturating_sub(since_epoch)),
        probe: Some(probe(spec)),
        looks_at_wall: false,
        hosting: spec
            .hosting
            .as_deref()
            .unwrap_or_default()
            .to_ascii_lowercase(),
    }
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
        // Filled in later by `Credentials::add_to_plan`.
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

#[cfg(test)]
mod tests {
    use super::*;
    use store::MemoryStore;

    fn agent(name: &str) -> Identity {
        Identity {
            agent: name.into(),
            region: "r".into(),
            provider: "p".into(),
            is_private: false,
        }
    }

    fn budgets() -> RequestBudgets {
        RequestBudgets::new(600)
    }

    fn set(assignments: &Assignments, monitor: &str, agents: &[&str]) {
        let agents = agents.iter().map(|&agent| agent.to_owned()).collect();
        assignments.set(&monitor.parse().unwrap(), Some(agents));
    }

    async fn put(store: &DynStore, name: &str, url: &str) {
        let spec = MonitorSpec::new(url.parse().unwrap());
        let id = name.parse().unwrap();
        store.put_monitor(&id, spec).await.unwrap();
    }

    #[tokio::test]
    async fn agents_get_their_assignments_and_then_only_changes() {
        let store = DynStore::new(MemoryStore::new(0));
        let assignments = Assignments::default();
        put(&store, "both", "https://a/mcp").await;
        put(&store, "one", "https://b/mcp").await;
        set(&assignments, "both", &["eu-1", "us-1"]);
        set(&assignments, "one", &["eu-1"]);
        let now = Duration::from_secs(1_000_000);
        let (eu, us) = (agent("eu-1"), agent("us-1"));
        let (eu_plan, _) = plan(&store, &assignments, &budgets(), &eu, now).await;
        let (us_plan, _) = plan(&store, &assignments, &budgets(), &us, now).await;
        assert_eq!((eu_plan.len(), us_plan.len()), (2, 1));
        let later = now + Duration::from_secs(30);
        let (later, _) = plan(&store, &assignments, &budgets(), &eu, later).await;
        let none = (vec![], vec![]);
        assert_eq!(
            delta(&eu_plan, &later),
            none,
            "elapsed time is not a change"
        );
        put(&store, "one", "https://c/mcp").await;
        set(&assignments, "both", &["us-1"]);
        let (next, _) = plan(&store, &assignments, &budgets(), &eu, now).await;
        let (upserts, removed) = delta(&eu_plan, &next);
        assert_eq!(upserts.len(), 1);
        assert_eq!(upserts[0].probe.as_ref().unwrap().url, "https://c/mcp");
        assert_eq!(removed, ["both"]);
    }

    /// An agent of an older release would otherwise report the target as failing.
    #[tokio::test]
    async fn removes_monitor_that_gains_a_client_certificate_from_older_agents() {
        let (store, assignments, eu) = (
            DynStore::new(MemoryStore::new(0)),
            Assignments::default(),
            agent("eu-1"),
        );
        let now = Duration::from_secs(1_000_000);
        for name in ["open", "guarded"] {
            put(&store, name, "https://a/mcp").await;
            set(&assignments, name, &["eu-1"]);
        }
        let (mut before, _) = plan(&store, &assignments, &budgets(), &eu, now).await;
        remove_client_certificate_items(&mut before);
        assert_eq!(before.len(), 2);
        let mut spec = MonitorSpec::new("https://a/mcp".parse().unwrap());
        spec.client_cert = Some("PEM".to_owned());
        spec.client_key = Some(model::monitor::Secret::new("s3cret"));
        let id = "guarded".parse().unwrap();
        store.put_monitor(&id, spec).await.unwrap();
        let (mut after, _) = plan(&store, &assignments, &budgets(), &eu, now).await;
        let sent = after[&id]
            .probe
            .as_ref()
            .unwrap()
            .client_certificate
            .clone();
        assert_eq!(sent.unwrap().key_pem, b"s3cret");
        remove_client_certificate_items(&mut after);
        let (upserts, removed) = delta(&before, &after);
        assert_eq!(
            (upserts.len(), &removed[..]),
            (0, &["guarded".to_owned()][..])
        );
    }

    #[tokio::test]
    async fn throttled_interval_is_a_change_within_the_same_generation() {
        let store = DynStore::new(MemoryStore::new(0));
        let assignments = Assignments::default();
        put(&store, "docs", "https://a/mcp").await;
        set(&assignments, "docs", &["eu-1"]);
        let now = Duration::from_secs(1_000_000);
        let eu = agent("eu-1");
        // Ten agents that each send 7 requests a minute exactly reach this cap.
        let budgets = RequestBudgets::new(70);
        let id: MonitorId = "docs".parse().unwrap();
        let spec = MonitorSpec::new("https://a/mcp".parse().unwrap());
        budgets.set(&id, &spec, 10);
        budgets.recompute();
        let (before, _) = plan(&store, &assignments, &budgets, &eu, now).await;
        budgets.set(&id, &spec, 20);
        budgets.recompute();
        let (after, _) = plan(&store, &assignments, &budgets, &eu, now).await;
        let (upserts, removed) = delta(&before, &after);
        let interval = |plan: &Plan| plan[&id].interval_ms;
        assert_eq!((interval(&before), interval(&after)), (60_000, 120_000));
        assert_eq!(upserts.len() + removed.len(), 1);
        assert_eq!(upserts[0].generation, before[&id].generation);
        assert!(upserts[0].next_slot_in_ms <= 120_000);
    }

    #[tokio::test]
    async fn two_agents_of_a_monitor_have_different_slots() {
        let store = DynStore::new(MemoryStore::new(0));
        let assignments = Assignments::default();
        put(&store, "docs", "https://a/mcp").await;
        set(&assignments, "docs", &["eu-1", "us-1"]);
        let now = Duration::from_secs(1_000_000);
        let (one, _) = plan(&store, &assignments, &budgets(), &agent("eu-1"), now).await;
        let (two, _) = plan(&store, &assignments, &budgets(), &agent("us-1"), now).await;
        let begins = |plan: &Plan| plan.values().next().unwrap().next_slot_in_ms;
        assert!(begins(&one).abs_diff(begins(&two)) > 10_000);
    }
}
