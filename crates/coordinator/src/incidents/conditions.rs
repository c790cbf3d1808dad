//! Finds the problems of the mesh itself.

use alerting::{AgentState, Findings, Hosts, PeerPath, warning};
use api_types::incidents::IncidentKind;
use incident::{Ms, Signal};

use super::Sources;
use crate::control::voters::live_voters;
use crate::identity::acme::Renewal;

/// The result of a scan.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) findings: Findings,
    /// Number of rows and credentials that were examined, or `None` if the detectors were not due.
    pub(super) examined: Option<usize>,
}

impl Scan {
    /// Examines the agents, the shards, the channels and the HTTPS certificates.
    pub(super) fn scan_mesh(&mut self, sources: &Sources, now: Ms) {
        let Sources { fleet, status, .. } = sources;
        let voters = live_voters(fleet, status);
        let instant = tokio::time::Instant::now().into_std();
        let agents = fleet.views(instant).into_iter().map(|it| AgentState {
            fault: status.fault(&it.id),
            is_connected: it.connected,
            is_voting: voters.contains(&it.id),
            is_dns_failing: fleet.reports.settings(&it.id).is_dns_failing,
            name: it.id,
            region: it.region,
            provider: it.provider,
        });
        // Skip peers that have never answered, because UDP may be blocked.
        let paths = sources.peering.paths(instant).into_iter();
        let paths = paths
            .filter(|it| it.measurement.rtt_us > 0)
            .map(|it| PeerPath {
                agent: it.agent.agent,
                peer: it.peer.agent,
                is_connected: it.measurement.connected,
                pings: it.measurement.judged,
                lost: it.measurement.lost,
            });
        self.findings.proxy_faults = fleet.reports.proxy_faults();
        self.findings.hosts = Hosts {
            faults: fleet.reports.host_faults(),
            locked: sources.assignments.members().locked.clone(),
        };
        self.findings.add_agents(agents.collect(), paths.collect());
        self.findings.add_unserved(status.unserved_since(), now);
        self.findings.add_alarms(sources.notifier.alarms(), now);
        if let Some(validity) = &*sources.upkeep.certificate.lock() {
            self.findings.add_own_certificate(validity, now);
        }
        for (index, (domain, renewal)) in sources.acme.iter().flatten().enumerate() {
            let signal = match renewal.lock().clone() {
                Renewal::Current => continue,
                Renewal::Undecided => Signal::Unknown,
                Renewal::Failing { title, summary } => {
                    Signal::Failing(warning("acme_failing", title, summary, now))
                }
            };
            // The first name has the subject that 0.5.0 stored, so that an open incident continues.
            let subject = match index {
                0 => "the HTTPS certificate".to_owned(),
                _ => format!("the HTTPS certificate for {domain}"),
            };
            self.findings.add(IncidentKind::Mesh, subject, signal);
        }
    }

    /// Examines the disks of the agents and of the embedded store. This can block.
    pub(super) fn scan_disks(&mut self, sources: &Sources, now: Ms) {
        self.findings.has_disk_failed = sources.fleet.reports.disk_failures();
        self.findings.dns_times = sources.fleet.reports.dns_times();
        // The store's own alarm reports a disk that cannot be examined.
        if let Some(folder) = &sources.data_dir
            && let Ok(disk) = rustix::fs::statvfs(folder)
            && disk.f_blocks > 0
        {
            let [free, total] =
                [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize));
            self.findings
                .add_disk_space(&folder.to_string_lossy(), free, total, now);
        }
    }
}
