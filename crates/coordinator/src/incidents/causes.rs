//! Names the causes that only the latest probes show, and that a transition does not record.

use model::verdict::Verdict;
use model::{MonitorId, Outcome, Reason};
use verdict::Transition;

use super::Incidents;
use crate::status::detail::LatestProbe;

impl Incidents {
    /// Returns which clients fail if checks degrade the monitor, or why its agents cannot judge the
    /// target if their probes are inconclusive.
    pub(super) async fn probe_cause(
        &self,
        monitor: &MonitorId,
        transition: &Transition,
    ) -> Option<String> {
        if transition.reason.as_deref() == Some("checks") {
            let detail = self.sources.status.detail(monitor, None).await.ok()??;
            return detail.failing_clients().map(str::to_owned);
        }
        let mut abstaining = transition.evidence.abstaining.iter();
        if transition.verdict != Verdict::Unknown || !abstaining.any(|it| it.why == "agent_fault") {
            return None;
        }
        let detail = self.sources.status.detail(monitor, None).await.ok()??;
        let mut probes = detail.last_probes.iter();
        if verdict::internal::RuleId::BlockedAddress.decided(&transition.evidence) {
            let spec = self.monitor(monitor.as_str()).await.ok()??.spec;
            if let Some(host) = spec.url.as_url().domain() {
                let (_, found) = probes
                    .find_map(|(_, it)| it.detail.as_deref()?.split_once("dns_blocked_addr: "))?;
                let found = found.split(';').next()?;
                // A login check names the URL that it could not reach.
                let host = if found.contains("://") {
                    "the login"
                } else {
                    host
                };
                return Some(format!("Check the DNS record of {host}: {found}"));
            }
        }
        probes.find_map(|(agent, probe)| cause(agent, probe))
    }
}

fn cause(agent: &str, probe: &LatestProbe) -> Option<String> {
    let Outcome::Inconclusive { reason } = probe.outcome else {
        return None;
    };
    let detail = probe.detail.as_deref().unwrap_or(reason.as_str());
    let detail = detail.strip_prefix("inconclusive: ").unwrap_or(detail);
    // A probe is cancelled whenever its agent stops.
    (reason != Reason::Cancelled).then(|| {
        format!("An outage would not be detected. The probes of agent {agent} are inconclusive: {detail}")
    })
}
