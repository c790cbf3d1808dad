//! What the agents' latest probes say about a monitor.

use std::collections::{BTreeMap, BTreeSet};

use api_types::FailedProbe;
use api_types::member_facts::AddressChange;
use model::verdict::Verdict;
use model::{CheckId, Outcome};

use super::MonitorDetail;
use crate::status::monitor_states::FailingPart;
use crate::status::probe_facts::{FailingCheck, MAX_CHANGED_ADDRESSES};

impl MonitorDetail {
    /// Returns what the check that degrades each agent's latest probe has found, by agent.
    pub(crate) fn failed_checks(&self) -> BTreeMap<String, String> {
        let probes = self.last_probes.iter();
        probes
            .filter_map(|(agent, probe)| {
                Some((agent.clone(), probe.facts.failing_check.clone()?.finding))
            })
            .collect()
    }

    /// Returns the check that degrades a probe, or else the finding about the tool list.
    pub(crate) fn failing_check(&self) -> Option<FailingCheck> {
        let mut probes = self.last_probes.values();
        let check = probes.find_map(|probe| probe.facts.failing_check.clone());
        check.or_else(|| {
            let finding = self.tool_violation.clone()?;
            Some(FailingCheck { id: None, finding })
        })
    }

    /// Describes the limit that left a tool's result unchecked, given an agent that abstains because
    /// its latest probe was inconclusive. Only such a limit makes a degraded probe count as that.
    pub(crate) fn unchecked_result(&self, abstaining_agent: &str) -> Option<String> {
        let id = CheckId::CallExpected;
        let probe = self.last_probes.get(abstaining_agent)?;
        if !matches!(&probe.outcome, Outcome::Degraded { checks } if checks.contains(&id)) {
            return None;
        }

        let limit = match probe.facts.failing_check.clone() {
            Some(check) if check.id.as_deref() == Some(id.as_str()) => check.finding,
            Some(_) | None => {
                "it exceeds a limit of the probe, which `parallax probe` names".to_owned()
            }
        };
        Some(format!(
            "The server responds, but the result that was wrong can no longer be checked: {limit}"
        ))
    }

    /// Returns a sentence about a failed connection that could not leave an agent's host.
    pub(crate) fn local_finding(&self) -> Option<String> {
        let mut probes = self.last_probes.iter();
        let (agent, finding) =
            probes.find_map(|(agent, probe)| Some((agent, probe.facts.local_finding.clone()?)))?;
        Some(format!("Agent {agent} reports that {finding}"))
    }

    /// Returns the change in DNS with which the failures of most failing agents began.
    pub(crate) fn address_change(&self) -> Option<AddressChange> {
        let failing = &self.verdict.evidence.failing;
        let probes = failing
            .iter()
            .filter_map(|said| self.last_probes.get(&said.agent));
        let changes = Vec::from_iter(probes.filter_map(|probe| probe.facts.address_change.clone()));
        if changes.len() * 2 <= failing.len() {
            return None;
        }

        let former = BTreeSet::from_iter(changes.iter().flat_map(|change| &change.former));
        let present = BTreeSet::from_iter(changes.iter().flat_map(|change| &change.present));
        // Regions can get different answers. The record is right while it leads others to the server.
        let is_still_offered = self.verdict.verdict != Verdict::Outage
            && self.probed_paths.iter().any(|path| {
                self.verdict.evidence.ok.contains(&path.agent) && former.contains(&path.address)
            });
        if is_still_offered || !former.is_disjoint(&present) {
            return None;
        }

        let [former, present] = [former, present]
            .map(|all| Vec::from_iter(all.into_iter().copied().take(MAX_CHANGED_ADDRESSES)));
        Some(AddressChange::new(former, present))
    }

    /// Returns the HTTP status of the newest probe that failed for the verdict's reason.
    pub(crate) fn http_status(&self) -> Option<u16> {
        let reason = self.verdict.reason.as_deref()?.parse().ok()?;
        let probes = self.last_probes.values();
        let failed = probes.filter(|probe| probe.outcome.reason() == Some(reason));
        failed.max_by_key(|probe| probe.observed)?.facts.http_status
    }

    /// Returns the agents' latest probes that failed, by agent.
    pub(crate) fn failed_probes(&self) -> BTreeMap<String, api_types::Lenient<FailedProbe>> {
        let failed = self.last_probes.iter().filter_map(|(agent, probe)| {
            let Outcome::Failed(failure) = probe.outcome else {
                return None;
            };
            let failed = FailedProbe {
                step: failure.step,
                reason: failure.reason,
                http_status: probe.facts.http_status,
                parts: probe.facts.failure.clone()?,
            };
            Some((agent.clone(), failed.into()))
        });
        failed.collect()
    }

    /// Returns the issuer and the era from the newest probes that name one.
    pub(crate) fn failing_part(&self) -> FailingPart {
        let assigned = self.witnesses.iter();
        let mut probes: Vec<_> = assigned
            .filter_map(|it| self.last_probes.get(&it.agent))
            .collect();
        probes.sort_by_key(|it| it.observed);
        let parts = || probes.iter().rev().map(|it| &it.failing_part);
        FailingPart {
            issuer: parts().find_map(|it| it.issuer.clone()),
            working_era: parts().find_map(|it| it.working_era),
        }
    }

    /// Returns the notes of the assigned agents' latest probes that succeeded, each with the first
    /// agent that sent it.
    pub(crate) fn probe_notes(&self) -> BTreeMap<&str, &str> {
        let notes = self.witnesses.iter().rev().filter_map(|witness| {
            let probe = self.last_probes.get(&witness.agent)?;
            let note = probe.detail.as_deref()?;
            (probe.outcome == Outcome::Ok).then_some((note, witness.agent.as_str()))
        });
        notes.collect()
    }
}
