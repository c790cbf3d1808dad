//! Passes the control plane's decisions about each monitor to the components that process its
//! results: [`MonitorStates`] and [`Admission`]. No other code of the control plane changes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::monitor::WarningKind;
use model::{Monitor, MonitorDefinition, MonitorId, Step};
use parking_lot::Mutex;
use rpc::v1;
use serde::{Deserialize, Serialize};
use store::{DynStore, StoreError};
use verdict::{MAX_DEPLOY_DURATION, Ms, Witness};

use crate::fleet::connections::Identity;
use crate::ingest::admission::{Admission, PreviousInterval};
use crate::status::detail::encoding;
use crate::status::monitor_states::MonitorStates;
use crate::status::monitor_states::work::Work;

/// One decision. The updates of a monitor must be applied in the order in which they were sent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Update {
    /// A monitor was created or changed. Its secrets are redacted when it is serialised.
    Spec(Box<PlacedMonitor>),
    /// The agents that were ever sent the monitor, and its earlier interval. It precedes
    /// [`Self::Agents`] when a monitor is loaded, so that the results that these agents still have
    /// buffered are accepted.
    History {
        id: MonitorId,
        interval: Duration,
        agents: Vec<String>,
        previous: Option<PreviousInterval>,
    },
    /// The assigned agents, and the shortest interval at which they may probe.
    Agents {
        id: MonitorId,
        #[serde(with = "encoding::witnesses")]
        witnesses: Vec<Witness>,
        /// The steps whose faults the agents cannot end. It is empty unless they are stand-ins.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unjudged_steps: Vec<Step>,
        interval: Duration,
    },
    /// The effective interval after throttling.
    Interval { id: MonitorId, interval: Duration },
    /// Maintenance began or ended.
    Maintenance { id: MonitorId, is_declared: bool },
    /// A deploy has been running since this Unix time, or has ended.
    Deploy {
        id: MonitorId,
        running_since: Option<Ms>,
    },
    /// The preceding [`Self::Spec`] also changed options that decide whether a probe succeeds.
    OptionsEdited(MonitorId),
    /// A person has accepted the monitor's present slowdown.
    AcceptSlowdown(MonitorId),
    /// The monitor's open problem may be over.
    Recheck(MonitorId),
    /// A monitor was deleted.
    Remove(MonitorId),
    /// An agent's quarantine began or ended.
    Quarantine { agent: String, is_quarantined: bool },
    /// An agent was revoked.
    RemoveAgent(String),
    /// An agent reported on its watch stream that a probe is taking unusually long.
    SlowProbe {
        id: MonitorId,
        identity: Identity,
        boot_id: String,
        generation: u64,
        started_at_us: u64,
        sent_at_us: u64,
    },
    /// All stored monitors have been loaded.
    Started,
}

impl Update {
    /// Creates the update for a monitor that was created or changed.
    pub(crate) fn spec(monitor: Monitor) -> Self {
        let spec = &monitor.spec;
        Self::Spec(Box::new(PlacedMonitor {
            work: Work::of(spec),
            requires_public_ipv4: spec.requires_public_ipv4(),
            skips_address_checks: !spec.address_checks,
            ignores_slowness: spec.ignore_warnings.contains(&WarningKind::SlowServer),
            monitor,
        }))
    }

    /// Returns the monitor that the update is about, or `None` if it applies to all monitors.
    pub(crate) fn monitor(&self) -> Option<&MonitorId> {
        match self {
            Self::Spec(placed) => Some(&placed.monitor.id),
            Self::History { id, .. }
            | Self::Agents { id, .. }
            | Self::Interval { id, .. }
            | Self::Maintenance { id, .. }
            | Self::Deploy { id, .. }
            | Self::SlowProbe { id, .. }
            | Self::OptionsEdited(id)
            | Self::AcceptSlowdown(id)
            | Self::Recheck(id)
            | Self::Remove(id) => Some(id),
            Self::Quarantine { .. } | Self::RemoveAgent(_) | Self::Started => None,
        }
    }
}

/// A monitor, with the options that its evaluator needs.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "PlacedFields")]
pub(crate) struct PlacedMonitor {
    #[serde(flatten, serialize_with = "without_options")]
    pub(crate) monitor: Monitor,
    requires_public_ipv4: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    skips_address_checks: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ignores_slowness: bool,
    work: Work,
}

impl PlacedMonitor {
    fn apply(&self, states: &MonitorStates, now: std::time::Instant) {
        let id = self.monitor.id.as_str();
        states.set(&self.monitor, now);
        states.set_work(id, self.work);

        states.skip_address_checks(id, self.skips_address_checks);
        states.ignore_slowness(id, self.ignores_slowness);
        states.require_public_ipv4(id, self.requires_public_ipv4);
    }
}

/// Omits the options from the spec, where a replica of 0.10.0 would reject them.
fn without_options<S: serde::Serializer>(monitor: &Monitor, out: S) -> Result<S::Ok, S::Error> {
    let mut fields = serde_json::json!(monitor);
    if let Some(spec) = fields["spec"].as_object_mut() {
        spec.retain(|name, _| !model::monitor::OPTIONS.contains(&name.as_str()));
    }
    fields.serialize(out)
}

#[derive(Deserialize)]
struct PlacedFields {
    id: MonitorId,
    generation: u64,
    spec: MonitorDefinition,
    requires_public_ipv4: bool,
    #[serde(default)]
    skips_address_checks: bool,
    #[serde(default)]
    ignores_slowness: bool,
    work: Work,
}

impl From<PlacedFields> for PlacedMonitor {
    fn from(fields: PlacedFields) -> Self {
        Self {
            monitor: Monitor {
                id: fields.id,
                generation: fields.generation,
                spec: fields.spec,
            },
            requires_public_ipv4: fields.requires_public_ipv4,
            skips_address_checks: fields.skips_address_checks,
            ignores_slowness: fields.ignores_slowness,
            work: fields.work,
        }
    }
}

/// The replicas of a cluster, which apply the updates of the shards that they own.
pub(crate) trait RemoteOwners: std::fmt::Debug + Send + Sync {
    /// Queues an update for the replicas that it concerns.
    fn send(&self, update: Update);
}

/// Delivers and applies [`Update`]s.
#[derive(Debug)]
pub(crate) struct Placement {
    states: Arc<MonitorStates>,
    admission: Arc<Admission>,
    /// `None` if updates are applied in this process.
    owners: Option<Arc<dyn RemoteOwners>>,
    /// The monitors that are in maintenance. The assigner cannot derive this when it resends one.
    in_maintenance: Mutex<BTreeSet<MonitorId>>,
    /// The start of each running deploy. It is sent after every spec, so that a new owner gets it.
    deploys: Mutex<BTreeMap<MonitorId, Ms>>,
    /// The earlier intervals that [`Self::flush`] must store.
    unstored: Mutex<BTreeMap<MonitorId, PreviousInterval>>,
}

impl Placement {
    /// Creates a placement that applies updates to `states` and `admission`.
    pub(crate) fn new(states: Arc<MonitorStates>, admission: Arc<Admission>) -> Self {
        Self {
            states,
            admission,
            owners: None,
            in_maintenance: Mutex::default(),
            deploys: Mutex::default(),
            unstored: Mutex::default(),
        }
    }

    /// Makes the placement send its updates to the replicas of a cluster, if `owners` is given.
    pub(crate) fn with_owners(self, owners: Option<Arc<dyn RemoteOwners>>) -> Self {
        Self { owners, ..self }
    }

    /// Returns whether updates go to the replicas of a cluster.
    pub(crate) fn is_remote(&self) -> bool {
        self.owners.is_some()
    }

    /// Sends an update from the control plane.
    pub(crate) fn send(&self, update: Update) {
        // The lock is held during delivery, so that a repeated decision cannot overtake a newer one.
        let mut in_maintenance = self.in_maintenance.lock();
        if let Update::Maintenance {
            id,
            is_declared: true,
        } = &update
        {
            in_maintenance.insert(id.clone());
        } else if let Update::Maintenance { id, .. } | Update::Remove(id) = &update {
            in_maintenance.remove(id);
        }
        let mut deploys = self.deploys.lock();
        let mut deploy = None;
        if let Update::Spec(placed) = &update {
            let monitor = &placed.monitor;
            deploy = deploys.get(&monitor.id).map(|since| Update::Deploy {
                id: monitor.id.clone(),
                running_since: Some(*since),
            });
        } else if let Update::Remove(id) = &update {
            deploys.remove(id);
        }
        self.deliver(update);
        if let Some(deploy) = deploy {
            self.deliver(deploy);
        }
    }

    /// Sets the Unix time at which a monitor's running deploy started, or `None` if none is running.
    pub(crate) fn set_deploy(&self, id: MonitorId, running_since: Option<Ms>, now: Ms) {
        let running_since = running_since.filter(|since| now < since + MAX_DEPLOY_DURATION);
        let mut deploys = self.deploys.lock();
        let before = match running_since {
            Some(since) => deploys.insert(id.clone(), since),
            None => deploys.remove(&id),
        };
        if before != running_since {
            self.deliver(Update::Deploy { id, running_since });
        }
    }

    /// Starts or ends an agent's quarantine.
    pub(crate) fn quarantine(&self, agent: &str, is_quarantined: bool) {
        self.send(Update::Quarantine {
            agent: agent.to_owned(),
            is_quarantined,
        });
    }

    /// Sends again whether a monitor is in maintenance.
    pub(super) fn resend_maintenance(&self, id: MonitorId) {
        let in_maintenance = self.in_maintenance.lock();
        let is_declared = in_maintenance.contains(&id);
        self.deliver(Update::Maintenance { id, is_declared });
    }

    fn deliver(&self, update: Update) {
        match &self.owners {
            Some(owners) => owners.send(update),
            None => self.apply(update),
        }
    }

    /// Applies an update in this process. Call [`Self::flush`] after a batch of updates.
    pub(crate) fn apply(&self, update: Update) {
        let (states, admission) = (&self.states, &self.admission);
        let now = tokio::time::Instant::now().into_std();
        let now_ms = states.clock.ms(now);
        match update {
            Update::Spec(placed) => placed.apply(states, now),
            Update::History {
                id,
                interval,
                agents,
                previous,
            } => {
                admission.assign(&id, interval, &[], now_ms);
                admission.restore_watchers(&id, agents, previous, now_ms);
            }
            Update::Agents {
                id,
                witnesses,
                unjudged_steps,
                interval,
            } => {
                let agents = witnesses.iter().map(|witness| witness.agent.clone());
                let agents: Vec<String> = agents.collect();
                states.assign_with_limits(id.as_str(), witnesses, &unjudged_steps, now);
                if let Some(previous) = admission.assign(&id, interval, &agents, now_ms) {
                    self.unstored.lock().insert(id, previous);
                }
            }
            Update::Interval { id, interval } => states.set_interval(id.as_str(), interval, now),
            Update::Maintenance { id, is_declared } => {
                states.set_maintenance(id.as_str(), is_declared, now);
            }
            Update::Deploy { id, running_since } => {
                states.set_deploy(id.as_str(), running_since, now)
            }
            Update::OptionsEdited(id) => states.record_probe_edit(id.as_str()),
            Update::AcceptSlowdown(id) => states.accept_slowdown(id.as_str(), now),
            Update::Recheck(id) => states.recheck(id.as_str(), now),
            Update::Remove(id) => {
                states.remove(id.as_str());
                admission.remove(&id);
                self.unstored.lock().remove(&id);
            }
            Update::Quarantine {
                agent,
                is_quarantined,
            } => states.quarantine(&agent, is_quarantined, now),
            Update::RemoveAgent(agent) => states.remove_agent(&agent, now),
            Update::SlowProbe {
                id,
                identity,
                boot_id,
                generation,
                started_at_us,
                sent_at_us,
            } => {
                let monitor_id = id.to_string();
                let report = v1::SlowProbe {
                    monitor_id,
                    generation,
                    started_at_us,
                    sent_at_us,
                };
                states.apply_slow_probe(&identity, &boot_id, &report, now);
            }
            Update::Started => admission.finish_startup(),
        }
    }

    /// Stores the earlier interval of each monitor whose interval grew. After an error, the next
    /// call retries. It must not run concurrently with itself.
    pub(crate) async fn flush(&self, store: &DynStore) -> Result<(), StoreError> {
        loop {
            let unstored = self
                .unstored
                .lock()
                .first_key_value()
                .map(|(id, previous)| (id.clone(), *previous));
            let Some((id, previous)) = unstored else {
                return Ok(());
            };
            PreviousInterval::write(Some(previous), store, &id).await?;
            let mut unstored = self.unstored.lock();
            // The interval may have changed again during the write.
            if unstored.get(&id) == Some(&previous) {
                unstored.remove(&id);
                self.admission.mark_persisted(&id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_spec_is_sent_with_the_options_that_the_evaluator_needs() {
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        let mut monitor = Monitor {
            id: "docs".parse().unwrap(),
            generation: 3,
            spec,
        };
        let is_required = |sent: &serde_json::Value| {
            let received = serde_json::from_str(&sent.to_string()).unwrap();
            matches!(received, Update::Spec(placed) if placed.requires_public_ipv4)
        };
        let mut sent = json!({ "Spec": monitor });
        for (client, expected) in [("claude", true), ("vscode", false)] {
            monitor.spec.required_clients = [client.parse().unwrap()].into();
            sent["Spec"]["requires_public_ipv4"] = json!(expected);
            sent["Spec"]["work"] = json!(Work::of(&monitor.spec));
            assert_eq!(json!(Update::spec(monitor.clone())), sent);
            assert_eq!(is_required(&sent), expected);
        }
    }
}
