//! Tracks the known agents, their open streams and their latest heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use super::capabilities::Capabilities;
use crate::fleet::failure_domains::FailureDomains;
use crate::fleet::reports::AgentReports;

/// Maximum number of agents that are tracked.
const MAX_AGENTS: usize = 10_000;

/// An agent is considered silent after two heartbeat intervals plus two seconds for network delay.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2 * rpc::limits::HEARTBEAT.as_secs() + 2);

/// When the fleet is full, agents that have been disconnected for this long are evicted.
const EVICTABLE_AFTER: Duration = Duration::from_secs(24 * 3600);

/// An agent's name and location, taken from the roster.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Identity {
    pub(crate) agent: String,
    pub(crate) region: String,
    pub(crate) provider: String,
    /// A private agent probes only the monitors that explicitly select it.
    pub(crate) is_private: bool,
}

/// The connection status of an agent.
#[derive(Debug, Clone)]
pub(crate) struct AgentView {
    pub(crate) id: String,
    pub(crate) region: String,
    pub(crate) provider: String,
    /// The Parallax version that the agent runs. Empty until the agent has connected.
    pub(crate) version: String,
    /// The /24 or /48 network that the agent connects from, if its address is public.
    pub(crate) network: Option<String>,
    /// The operator or network of the agent's DNS servers, if they are all public and have the same
    /// one.
    pub(crate) resolver: Option<String>,
    pub(crate) connected: bool,
    /// Whether the agent has connected since the coordinator started. If not, only its identity is
    /// known.
    pub(crate) has_reported: bool,
    /// When the coordinator last received a message from the agent, in seconds since the Unix
    /// epoch.
    pub(crate) heard_at: f64,
    /// How far the agent's clock is ahead of the coordinator's, in seconds.
    pub(crate) clock_offset_seconds: Option<f64>,
    /// The number of records in the agent's spool, its buffer of results awaiting upload.
    pub(crate) spool_records: u64,
    pub(crate) spool_bytes: u64,
    /// The number of records that the agent reports as permanently lost.
    pub(crate) dropped_records: u64,
    /// The counters that the agent reports. `None` until its first heartbeat.
    pub(crate) counters: Option<AgentCounters>,
    /// Records that the ledger counts as permanently lost. `None` until a report stream opens.
    pub(crate) gap_records: Option<u64>,
    /// Whether the spool is held only in memory, so that it is lost when the agent exits.
    pub(crate) spool_in_memory: bool,
    /// How late the agent's scheduler is running, in seconds.
    pub(crate) scheduler_lag_seconds: f64,
}

/// Counters maintained by an agent, which continue across coordinator restarts. They are not
/// exported until they are known, because a temporary 0 would look like a reset and a sudden
/// increase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AgentCounters {
    pub(crate) dropped_records: u64,
    pub(crate) late_probes: u64,
}

/// The contents of an agent's heartbeat.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct HeartbeatReport {
    pub(crate) clock_offset_seconds: f64,
    pub(crate) spool_records: u64,
    pub(crate) spool_bytes: u64,
    pub(crate) dropped_records: u64,
    pub(crate) late_probes: u64,
    pub(crate) spool_in_memory: bool,
    pub(crate) scheduler_lag_us: u64,
    /// Whether the agent is shutting down.
    pub(crate) is_draining: bool,
}

#[derive(Debug)]
struct Agent {
    identity: Identity,
    version: String,
    network: Option<String>,
    resolver: Option<String>,
    session: u64,
    streams: u32,
    has_reported: bool,
    last_seen: Instant,
    heartbeat: Option<HeartbeatReport>,
    /// The number of records lost from the agent's spool. `None` until a report stream opens.
    lost_records: Option<u64>,
}

impl Agent {
    const fn new(identity: Identity, now: Instant) -> Self {
        Self {
            identity,
            version: String::new(),
            network: None,
            resolver: None,
            session: 0,
            streams: 0,
            has_reported: false,
            last_seen: now,
            heartbeat: None,
            lost_records: None,
        }
    }
}

/// The connection state of all agents.
#[derive(Debug, Default)]
pub(crate) struct Fleet {
    pub(crate) reports: AgentReports,
    agents: Mutex<BTreeMap<String, Agent>>,
    capabilities: Mutex<BTreeMap<String, Capabilities>>,
    /// Revoked agents that the store still lists as members because it was not accepting writes.
    blocked: Mutex<BTreeSet<String>>,
    /// Monitors withheld from agents because a required write failed, summed over all agents.
    withheld: AtomicUsize,
}

impl Fleet {
    /// Changes one agent's number of withheld monitors from `before` to `after`. Returns the old
    /// and new totals.
    pub(crate) fn update_withheld(&self, before: usize, after: usize) -> (usize, usize) {
        let change = |sum: usize| sum.saturating_sub(before).saturating_add(after);
        let relaxed = Ordering::Relaxed;
        let sum = self.withheld.update(relaxed, relaxed, change);
        (sum, change(sum))
    }

    /// Returns the number of withheld monitors, summed over all agents.
    pub(crate) fn withheld(&self) -> usize {
        self.withheld.load(Ordering::Relaxed)
    }

    /// Blocks or unblocks an agent in memory. A blocked agent is rejected even if the store lists
    /// it as a member.
    pub(crate) fn set_blocked(&self, agent: &str, is_blocked: bool) {
        let mut blocked = self.blocked.lock();
        if is_blocked {
            blocked.insert(agent.to_owned());
        } else {
            blocked.remove(agent);
        }
    }

    /// Returns whether an agent is blocked.
    pub(crate) fn is_blocked(&self, agent: &str) -> bool {
        let blocked = self.blocked.lock();
        blocked.contains(agent)
    }

    /// Returns the names of all blocked agents.
    pub(crate) fn blocked_agents(&self) -> Vec<String> {
        let blocked = self.blocked.lock();
        blocked.iter().cloned().collect()
    }

    /// Adds an enrolled agent that has not connected yet, so that it is reported as missing if it
    /// does not reconnect after a coordinator restart.
    pub(crate) fn register(&self, identity: Identity, now: Instant) {
        let mut agents = self.lock();
        if agents.len() < MAX_AGENTS {
            let agent = Agent::new(identity, now);
            agents.entry(agent.identity.agent.clone()).or_insert(agent);
        }
    }

    /// Removes an agent that is no longer a member.
    pub(crate) fn remove(&self, agent: &str) {
        self.lock().remove(agent);
        self.capabilities.lock().remove(agent);
        self.reports.remove(agent);
    }

    /// Records that an agent opened a stream. Returns `false` if the fleet is full.
    pub(crate) fn stream_opened(&self, identity: &Identity, version: &str, now: Instant) -> bool {
        let mut agents = self.lock();
        let has_capacity = |agents: &BTreeMap<String, Agent>| {
            agents.len() < MAX_AGENTS || agents.contains_key(&identity.agent)
        };
        // Evict only when full, because a disconnected agent should be reported until it is
        // revoked.
        if !has_capacity(&agents) {
            agents.retain(|_, agent| {
                agent.streams > 0
                    || now.saturating_duration_since(agent.last_seen) < EVICTABLE_AFTER
            });
        }
        if !has_capacity(&agents) {
            return false;
        }
        let agent = agents
            .entry(identity.agent.clone())
            .or_insert_with(|| Agent::new(identity.clone(), now));
        agent.identity = identity.clone();
        agent.version = model::text::line(version, 64);
        agent.streams += 1;
        (agent.has_reported, agent.last_seen) = (true, now);
        true
    }

    /// Records the network that an agent connects from, and its DNS resolver.
    pub(crate) fn set_network(
        &self,
        agent: &str,
        network: Option<String>,
        resolver: Option<String>,
    ) {
        if let Some(agent) = self.lock().get_mut(agent) {
            (agent.network, agent.resolver) = (network, resolver);
        }
    }

    /// Records the monitor fields that a connecting agent is too old to apply.
    pub(crate) fn set_unsupported_fields(&self, agent: &str, fields: Vec<&'static str>) {
        let capabilities = Capabilities {
            unsupported_fields: fields,
            is_absent: false,
        };
        self.capabilities.lock().insert(agent.into(), capabilities);
    }

    /// Applies the stored capabilities, which are newer than those from an earlier term as leader.
    pub(crate) fn restore_capabilities(&self, mut stored: BTreeMap<String, Capabilities>) {
        let reported = self.capabilities();
        stored.retain(|agent, _| !(reported.contains_key(agent) && self.is_connected(agent)));
        self.capabilities.lock().extend(stored);
    }

    /// Returns the known capabilities, by agent name.
    pub(crate) fn capabilities(&self) -> BTreeMap<String, Capabilities> {
        self.capabilities.lock().clone()
    }

    /// Returns the failure domains of each agent.
    pub(crate) fn failure_domains(&self) -> BTreeMap<String, FailureDomains> {
        let agents = self.lock();
        let domains = |agent: &Agent| FailureDomains {
            version: (!agent.version.is_empty()).then(|| agent.version.clone()),
            network: agent.network.clone(),
            resolver: agent.resolver.clone(),
        };
        let domains = agents
            .iter()
            .map(|(id, agent)| (id.clone(), domains(agent)));
        domains.collect()
    }

    /// Records that one of an agent's streams closed.
    pub(crate) fn stream_closed(&self, agent: &str) {
        if let Some(agent) = self.lock().get_mut(agent) {
            agent.streams = agent.streams.saturating_sub(1);
        }
    }

    /// Returns the session number for a new report stream. This fences the agent's older streams.
    pub(crate) fn new_session(&self, agent: &str) -> u64 {
        self.lock().get_mut(agent).map_or(0, |agent| {
            agent.session += 1;
            agent.session
        })
    }

    /// Returns whether `session` is the agent's newest report stream.
    pub(crate) fn is_current(&self, agent: &str, session: u64) -> bool {
        self.lock()
            .get(agent)
            .is_some_and(|agent| agent.session == session)
    }

    /// Sets the number of records that the agent's spool had lost before the current stream.
    pub(crate) fn set_lost_records(&self, agent: &str, records: u64) {
        if let Some(agent) = self.lock().get_mut(agent) {
            agent.lost_records = Some(records);
        }
    }

    /// Adds to the number of records that the agent's spool has lost.
    pub(crate) fn add_lost_records(&self, agent: &str, records: u64) {
        if let Some(agent) = self.lock().get_mut(agent) {
            agent.lost_records = Some(
                agent
                    .lost_records
                    .unwrap_or_default()
                    .saturating_add(records),
            );
        }
    }

    /// Records that a message arrived from an agent, with its contents if it was a heartbeat.
    pub(crate) fn record_activity(
        &self,
        agent: &str,
        heartbeat: Option<HeartbeatReport>,
        now: Instant,
    ) {
        if let Some(agent) = self.lock().get_mut(agent) {
            agent.last_seen = now;
            agent.heartbeat = heartbeat.or(agent.heartbeat);
        }
    }

    /// Returns whether an agent can be assigned work: it reported recently and is not shutting
    /// down.
    pub(crate) fn is_alive(&self, agent: &str, now: Instant) -> bool {
        self.lock().get(agent).is_some_and(|agent| {
            let is_draining = agent
                .heartbeat
                .is_some_and(|heartbeat| heartbeat.is_draining);
            agent.has_reported
                && !is_draining
                && now.saturating_duration_since(agent.last_seen) <= SILENCE_TIMEOUT
        })
    }

    /// Returns whether an agent has an open stream.
    pub(crate) fn is_connected(&self, agent: &str) -> bool {
        self.lock()
            .get(agent)
            .is_some_and(|agent| agent.streams > 0)
    }

    /// Returns the identity of a known agent.
    pub(crate) fn identity(&self, agent: &str) -> Option<Identity> {
        self.lock().get(agent).map(|agent| agent.identity.clone())
    }

    /// Returns the number of agents with an open stream.
    pub(crate) fn connected(&self) -> usize {
        self.lock()
            .values()
            .filter(|agent| agent.streams > 0)
            .count()
    }

    /// Returns the status of all agents, sorted by name.
    #[expect(clippy::cast_precision_loss, reason = "a metric")]
    pub(crate) fn views(&self, now: Instant) -> Vec<AgentView> {
        let wall = telemetry::clock::wall().as_millisecond() as f64 / 1000.0;
        let agents = self.lock();
        let view = |agent: &Agent| AgentView {
            id: agent.identity.agent.clone(),
            region: agent.identity.region.clone(),
            provider: agent.identity.provider.clone(),
            version: agent.version.clone(),
            network: agent.network.clone(),
            resolver: agent.resolver.clone(),
            connected: agent.streams > 0,
            has_reported: agent.has_reported,
            heard_at: wall - now.saturating_duration_since(agent.last_seen).as_secs_f64(),
            clock_offset_seconds: agent
                .heartbeat
                .map(|heartbeat| heartbeat.clock_offset_seconds),
            spool_records: agent
                .heartbeat
                .map_or(0, |heartbeat| heartbeat.spool_records),
            spool_bytes: agent.heartbeat.map_or(0, |heartbeat| heartbeat.spool_bytes),
            dropped_records: agent
                .heartbeat
                .map_or(0, |heartbeat| heartbeat.dropped_records),
            counters: agent.heartbeat.map(|heartbeat| AgentCounters {
                dropped_records: heartbeat.dropped_records,
                late_probes: heartbeat.late_probes,
            }),
            gap_records: agent.lost_records,
            spool_in_memory: agent
                .heartbeat
                .is_some_and(|heartbeat| heartbeat.spool_in_memory),
            scheduler_lag_seconds: agent.heartbeat.map_or(0, |b| b.scheduler_lag_us) as f64 / 1e6,
        };
        agents.values().map(view).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Agent>> {
        self.agents.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After a restart, an agent that has not reconnected is listed but gets no work. A revoked
    /// agent is not listed.
    #[test]
    fn lists_enrolled_agents_before_they_connect() {
        let fleet = Fleet::default();
        let now = tokio::time::Instant::now().into_std();
        let identity = |agent: &str| Identity {
            agent: agent.to_owned(),
            region: "eu".to_owned(),
            provider: "a".to_owned(),
            is_private: false,
        };
        fleet.register(identity("eu-1"), now);
        fleet.register(identity("eu-2"), now);
        assert!(fleet.stream_opened(&identity("eu-2"), "1", now));
        fleet.register(identity("eu-2"), now);
        let reported = |fleet: &Fleet| {
            let views = fleet.views(now).into_iter();
            views
                .map(|view| (view.id, view.has_reported))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            reported(&fleet),
            [("eu-1".to_owned(), false), ("eu-2".to_owned(), true)]
        );
        assert_eq!(
            ["eu-1", "eu-2"].map(|agent| fleet.is_alive(agent, now)),
            [false, true]
        );
        // Evicting the missing agent would resolve its alert.
        let day = EVICTABLE_AFTER + Duration::from_secs(3600);
        assert!(fleet.stream_opened(&identity("eu-3"), "1", now + day));
        assert_eq!(reported(&fleet).len(), 3, "missing agents stay listed");
        fleet.remove("eu-1");
        assert_eq!(reported(&fleet).len(), 2);
    }

    /// The counters belong to the agent and continue across coordinator restarts. Reporting 0
    /// before the first heartbeat would make all earlier losses look new.
    #[test]
    fn omits_agent_counters_until_they_are_known() {
        let fleet = Fleet::default();
        let now = tokio::time::Instant::now().into_std();
        let identity = Identity {
            agent: "eu-1".to_owned(),
            region: "eu".to_owned(),
            provider: "a".to_owned(),
            is_private: false,
        };
        assert!(fleet.stream_opened(&identity, "1", now));
        let counters = || {
            let view = fleet.views(now).remove(0);
            (
                view.gap_records,
                view.counters.map(|counters| counters.late_probes),
            )
        };
        assert_eq!(counters(), (None, None));
        fleet.set_lost_records("eu-1", 7);
        fleet.add_lost_records("eu-1", 2);
        let heartbeat = HeartbeatReport {
            late_probes: 3,
            ..HeartbeatReport::default()
        };
        fleet.record_activity("eu-1", Some(heartbeat), now);
        assert_eq!(counters(), (Some(9), Some(3)));
    }
}
