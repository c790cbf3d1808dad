//! The addresses that one agent uses.

use std::net::IpAddr;

use super::MonitorDetail;

impl MonitorDetail {
    /// Returns the address at which an agent last reached the target.
    pub(crate) fn probed_address(&self, agent: &str) -> Option<IpAddr> {
        Some(
            self.probed_paths
                .iter()
                .find(|it| it.agent == agent)?
                .address,
        )
    }

    /// Returns the address at which an agent's latest probe failed, or else one that a finding blames.
    pub(crate) fn failed_address(&self, agent: &str) -> Option<IpAddr> {
        let latest = self
            .last_probes
            .get(agent)
            .and_then(|it| it.facts.failed_address);
        let other = self
            .addresses
            .iter()
            .filter(|it| {
                self.network_findings
                    .iter()
                    .any(|finding| finding.addresses.contains(&it.address))
            })
            .find(|it| it.failing.iter().any(|name| name == agent));
        latest.or(other.map(|it| it.address))
    }
}
