//! What agents report about their own settings and about the monitors that they reject. Verdicts use
//! only the copies and the clocks.

use std::collections::BTreeMap;
use std::time::Instant;

use api_types::HostFault;
use dial::Allow;
use model::Monitor;
use parking_lot::Mutex;
use rpc::v1;
use verdict::clocks_agree;

use super::copies::Processes;

/// The longest DNS name, with a port.
const MAX_ADDRESS_BYTES: usize = 260;

/// The settings of one agent. A field is `None` until the agent has reported it.
#[derive(Debug, Clone, Default)]
pub(crate) struct AgentSettings {
    /// The private networks that the agent may probe.
    pub(crate) allow: Option<Vec<Allow>>,
    /// When `allow` last changed. Earlier probes say nothing about the current list.
    pub(crate) allow_since: Option<Instant>,
    /// The number of canaries that are configured.
    pub(crate) canaries: Option<usize>,
    /// The number of canaries that responded in the latest self-test.
    pub(crate) reachable_canaries: Option<usize>,
    /// Whether the names of the canaries have stopped resolving.
    pub(crate) is_dns_failing: Option<bool>,
    /// Whether the agent probes through a proxy.
    pub(crate) is_proxied: Option<bool>,
    /// Why that proxy is unusable.
    pub(crate) proxy_fault: Option<String>,
    /// The `host:port` that the agent has dialled for its latest watch stream.
    pub(crate) dialled: Option<String>,
    /// Whether the host has each fault about which there is evidence.
    pub(crate) host_faults: BTreeMap<HostFault, bool>,
}

impl AgentSettings {
    pub(crate) fn has(&self, fault: HostFault) -> bool {
        self.host_faults.get(&fault) == Some(&true)
    }
}

#[derive(Debug, Default)]
struct Report {
    settings: AgentSettings,
    processes: Processes,
    /// Whether the agent buffers in memory although it has a state directory.
    has_disk_failed: Option<bool>,
    /// How long the agent takes to resolve a canary's name.
    dns_us: Option<u64>,
    /// How far the agent's clock is ahead of the coordinator's.
    clock_offset_seconds: Option<i64>,
    /// The generation and the problem of each monitor that the agent rejected on its current stream.
    rejected: BTreeMap<String, (u64, String)>,
}

/// The reports of all agents.
#[derive(Debug, Default)]
pub(crate) struct AgentReports(Mutex<BTreeMap<String, Report>>);

impl AgentReports {
    /// Records a new watch stream. `allow` is the value of [`rpc::ALLOW_METADATA`].
    pub(crate) fn record_watch(&self, agent: &str, allow: Option<&str>, now: Instant) {
        let allow = allow.filter(|list| list.len() <= rpc::MAX_ALLOW_METADATA_BYTES);
        let allow: Option<Vec<Allow>> = allow.and_then(|list| {
            let entries = list.split(',').filter(|entry| !entry.is_empty());
            entries.map(|entry| entry.parse().ok()).collect()
        });
        self.update(agent, |report| {
            // The agent rejects the monitors again if the problem remains.
            report.rejected.clear();
            if report.settings.allow != allow {
                (report.settings.allow, report.settings.allow_since) = (allow, Some(now));
            }
        });
    }

    /// Records the address of a new watch stream.
    pub(crate) fn record_dialled(&self, agent: &str, address: Option<&str>) {
        let address = address.filter(|address| address.len() <= MAX_ADDRESS_BYTES);
        let address = address.filter(|address| model::target::is_endpoint(address));
        self.update(agent, |report| {
            report.settings.dialled =
                address.map(|address| model::text::line(address, MAX_ADDRESS_BYTES));
        });
    }

    /// Records which process has opened a watch stream.
    pub(crate) fn record_process(&self, agent: &str, boot_id: &str, now: Instant) {
        let boot_id = model::text::line(boot_id, 64);
        self.update(agent, |report| {
            report.processes.handle_connection(boot_id, now)
        });
    }

    /// Returns whether several processes have just used an agent's identity.
    pub(crate) fn has_overlap(&self, agent: &str, now: Instant) -> bool {
        let reports = self.0.lock();
        reports
            .get(agent)
            .is_some_and(|report| report.processes.overlap(now))
    }

    /// Records the faults of the host that a heartbeat shows.
    pub(crate) fn record_host(&self, agent: &str, heartbeat: &v1::Heartbeat, now: Instant) {
        let own_seconds = telemetry::clock::wall().as_second();
        let offset =
            (heartbeat.wall_unix_ms != 0).then(|| heartbeat.wall_unix_ms / 1000 - own_seconds);
        self.update(agent, |report| {
            report.clock_offset_seconds = offset;
            // A name that has moved to an address without a route is no fault of the host.
            let lacks = |lacks: Option<bool>| Some(lacks? && !heartbeat.are_routes_intact);
            let faults = [
                (HostFault::NoIpv4, lacks(heartbeat.lacks_ipv4)),
                (HostFault::NoIpv6, lacks(heartbeat.lacks_ipv6)),
                (HostFault::Stalls, Some(heartbeat.is_stalling)),
                (HostFault::Copied, report.processes.are_copies(now)),
                (
                    HostFault::Clock,
                    offset.map(|seconds| !clocks_agree(seconds)),
                ),
            ];
            let known = faults
                .into_iter()
                .filter_map(|(fault, has)| Some((fault, has?)));
            report.settings.host_faults = known.collect();
        });
    }

    /// Records the number of canaries in the first message of a report stream.
    pub(crate) fn record_canaries(&self, agent: &str, count: usize) {
        self.update(agent, |Report { settings, .. }| {
            (settings.canaries, settings.reachable_canaries) = (Some(count), None);
        });
    }

    /// Records the state of the disk in a heartbeat, and the self-test if the agent has run one.
    pub(crate) fn record_heartbeat(&self, agent: &str, heartbeat: &v1::Heartbeat) {
        let reachable = usize::try_from(heartbeat.canaries_ok.count_ones()).ok();
        self.update(agent, |report| {
            report.has_disk_failed = Some(heartbeat.spool_in_memory && !heartbeat.diskless);
            report.dns_us = heartbeat.dns_us;
            let fault = heartbeat.proxy_fault.as_deref();
            report.settings.is_proxied = Some(fault.is_some());
            report.settings.proxy_fault = fault
                .filter(|fault| !fault.is_empty())
                .map(|fault| model::text::line(fault, 200));
            report.settings.reachable_canaries = reachable.filter(|_| heartbeat.tested_at_us > 0);
            report.settings.is_dns_failing =
                (heartbeat.tested_at_us > 0).then_some(heartbeat.dns_failing);
        });
    }

    /// Records that an agent cannot probe the current generation of a monitor.
    pub(crate) fn record_rejection(&self, agent: &str, monitor: &Monitor, problem: String) {
        self.update(agent, |report| {
            if report.rejected.len() < rpc::limits::MAX_ITEMS {
                let rejection = (monitor.generation, problem);
                report.rejected.insert(monitor.id.to_string(), rejection);
            }
        });
    }

    pub(crate) fn settings(&self, agent: &str) -> AgentSettings {
        let reports = self.0.lock();
        let settings = reports.get(agent).map(|report| report.settings.clone());
        settings.unwrap_or_default()
    }

    /// Returns whether the disk has failed, for each agent that has sent a heartbeat.
    pub(crate) fn disk_failures(&self) -> BTreeMap<String, bool> {
        let reports = self.0.lock();
        reports
            .iter()
            .filter_map(|(agent, report)| Some((agent.clone(), report.has_disk_failed?)))
            .collect()
    }

    /// Returns the fault of the proxy, if any, for each agent that has sent a heartbeat.
    pub(crate) fn proxy_faults(&self) -> BTreeMap<String, Option<String>> {
        let reports = self.0.lock();
        let known = reports
            .iter()
            .filter(|(_, report)| report.settings.is_proxied.is_some());
        known
            .map(|(agent, report)| (agent.clone(), report.settings.proxy_fault.clone()))
            .collect()
    }

    /// Returns [`AgentSettings::host_faults`] of each agent.
    pub(crate) fn host_faults(&self) -> BTreeMap<String, BTreeMap<HostFault, bool>> {
        let reports = self.0.lock();
        reports
            .iter()
            .map(|(agent, report)| (agent.clone(), report.settings.host_faults.clone()))
            .collect()
    }

    /// Returns how many seconds each agent's clock is ahead of the coordinator's.
    pub(super) fn clock_offsets(&self) -> BTreeMap<String, i64> {
        let reports = self.0.lock();
        reports
            .iter()
            .filter_map(|(agent, report)| Some((agent.clone(), report.clock_offset_seconds?)))
            .collect()
    }

    /// Returns the time of a DNS lookup in milliseconds, for each agent that has measured it.
    pub(crate) fn dns_times(&self) -> BTreeMap<String, u64> {
        let reports = self.0.lock();
        reports
            .iter()
            .filter_map(|(agent, report)| Some((agent.clone(), report.dns_us? / 1000)))
            .collect()
    }

    /// Returns why an agent rejected the current generation of a monitor, if it did.
    pub(crate) fn rejection(&self, agent: &str, monitor: &Monitor) -> Option<String> {
        let reports = self.0.lock();
        let (generation, problem) = reports.get(agent)?.rejected.get(monitor.id.as_str())?;
        (*generation == monitor.generation).then(|| problem.clone())
    }

    pub(super) fn remove(&self, agent: &str) {
        self.0.lock().remove(agent);
    }

    fn update(&self, agent: &str, change: impl FnOnce(&mut Report)) {
        change(self.0.lock().entry(agent.to_owned()).or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_an_empty_allow_list_from_an_unknown_one() {
        let (reports, now) = (
            AgentReports::default(),
            tokio::time::Instant::now().into_std(),
        );
        let sent: Vec<Allow> = ["10.1.0.0/16#8443", "::1"]
            .map(|text| text.parse().unwrap())
            .into();
        let list = format!("{},{}", sent[0], sent[1]);
        let table = [
            (Some(list.as_str()), Some(sent)),
            (Some(""), Some(Vec::new())),
            (Some("10.1.0.0/16,nonsense"), None),
            (None, None),
        ];
        for (metadata, expected) in table {
            reports.record_watch("eu-1", metadata, now);
            assert_eq!(reports.settings("eu-1").allow, expected, "{metadata:?}");
        }
    }

    #[test]
    fn rejection_ends_with_a_new_generation_or_stream() {
        let (reports, now) = (
            AgentReports::default(),
            tokio::time::Instant::now().into_std(),
        );
        let monitor = |generation| Monitor {
            id: "docs".parse().unwrap(),
            generation,
            spec: model::MonitorDefinition::new("https://a/mcp".parse().unwrap()),
        };
        reports.record_rejection("eu-1", &monitor(1), "no HTTP/3".to_owned());
        assert_eq!(reports.rejection("eu-1", &monitor(1)).unwrap(), "no HTTP/3");
        assert_eq!(reports.rejection("eu-1", &monitor(2)), None);
        reports.record_watch("eu-1", None, now);
        assert_eq!(reports.rejection("eu-1", &monitor(1)), None);
    }
}
