//! Names the causes that only the latest probes and the agents' settings show.

use api_types::ToolLatency;
use api_types::member_facts::AddressChange;
use assessment::{Access, Assessment, Credential, Lockout};
use model::verdict::Verdict;
use model::{Monitor, Reason, login};
use verdict::{Transition, VerdictCause};

use super::{Incidents, Sources};
use crate::monitors::warnings::agents::{Watcher, obstacles};
use crate::status::monitor_states::FailingPart;

impl Incidents {
    /// Returns the slow tools, what fails if checks degrade the monitor, or why its agents cannot judge the
    /// target if their probes are inconclusive.
    pub(super) async fn probe_cause(
        &self,
        monitor: &Monitor,
        transition: &Transition,
        access: &Access,
    ) -> Option<String> {
        let detail = async || self.sources.status.detail(&monitor.id, None).await.ok()?;
        if VerdictCause::of(transition.reason.as_deref()) == Some(VerdictCause::Latency) {
            return ToolLatency::describe_slow(&detail().await?.tool_latency);
        }
        if VerdictCause::of(transition.reason.as_deref()) == Some(VerdictCause::Checks) {
            return Some(detail().await?.failing_check()?.sentence());
        }
        if Assessment::of(transition).with_access(access).lockout() == Some(Lockout::BlockedAddress)
        {
            let mut probes = detail().await?.last_probes.into_iter();
            let (agent, probe) =
                probes.find(|(_, it)| it.outcome.reason() == Some(Reason::DnsBlockedAddr))?;
            let host = monitor.spec.url.as_url().host_str()?;
            return Some(format!(
                "Check the DNS records on which {host} depends. The probe of agent {agent} was {}",
                probe.detail?
            ));
        }
        let reason = VerdictCause::of(transition.reason.as_deref());
        if matches!(
            reason,
            Some(VerdictCause::Reason(
                Reason::DnsNoData | Reason::TcpUnreachable
            ))
        ) {
            return detail().await?.local_finding();
        }
        if let Some(VerdictCause::Reason(Reason::TlsCertExpired | Reason::TlsCertNotYetValid)) =
            reason
        {
            let failing = transition.evidence.failing.iter();
            return self
                .sources
                .fleet
                .clock_disagreement(failing.map(|entry| entry.agent.as_str()));
        }
        let mut abstaining = transition.evidence.abstaining.iter();
        if transition.verdict != Verdict::Unknown || !abstaining.any(|it| it.why == "agent_fault") {
            return None;
        }
        match self.unchecked_result(monitor, transition).await {
            Some(limit) => Some(limit),
            None => self.obstacles(monitor).await,
        }
    }

    /// Returns the change in DNS with which a transition's failures began.
    pub(super) async fn address_change(
        &self,
        monitor: &Monitor,
        transition: &Transition,
    ) -> Option<AddressChange> {
        // Most outages have no such change, so a storm of them must not read every monitor.
        let row = self.sources.status.summaries().get(monitor.id.as_str())?;
        if transition.evidence.failing.is_empty() || !row.summary.has_address_change {
            return None;
        }

        let detail = self.sources.status.detail(&monitor.id, None).await.ok()??;
        detail.address_change()
    }

    /// Returns the limit of the probe, if that is why agents abstain in a transition.
    pub(super) async fn unchecked_result(
        &self,
        monitor: &Monitor,
        transition: &Transition,
    ) -> Option<String> {
        let detail = self.sources.status.detail(&monitor.id, None).await.ok()??;
        let abstaining = transition.evidence.abstaining.iter();
        let mut inconclusive = abstaining.filter(|entry| entry.why == "agent_fault");
        inconclusive.find_map(|entry| detail.unchecked_result(&entry.agent))
    }

    /// Returns the authorization server that fails, and the era that works if only one does.
    pub(super) async fn failing_part(
        &self,
        monitor: &Monitor,
        transition: &Transition,
        access: &Access,
    ) -> FailingPart {
        let is_login = transition.scope.as_deref() == Some(login::SCOPE);
        let is_check = VerdictCause::of(transition.reason.as_deref()) == Some(VerdictCause::Checks);
        let mut part = FailingPart::default();
        if (is_login || is_check)
            && let Ok(Some(detail)) = self.sources.status.detail(&monitor.id, None).await
        {
            part = detail.failing_part();
        }
        if part.issuer.is_none() && matches!(access.credential, Credential::IssuerDown { .. }) {
            part.issuer = self.sources.credentials.issuer(&monitor.id);
        }
        part
    }

    /// Returns what keeps each of a monitor's agents from probing it, with the fix.
    pub(super) async fn obstacles(&self, monitor: &Monitor) -> Option<String> {
        let Sources {
            fleet,
            status,
            assignments,
            ..
        } = &self.sources;
        let detail = status.detail(&monitor.id, None).await.ok()??;
        let mut watchers = Watcher::all(fleet, status, assignments, &detail.witnesses);
        for watcher in &mut watchers {
            watcher.add_results(fleet, monitor, &detail);
        }
        obstacles(&monitor.spec, &watchers).map(|it| format!("Check {it}"))
    }
}
