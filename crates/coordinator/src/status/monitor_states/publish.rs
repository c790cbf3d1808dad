//! Copies each monitor's state to the table of summaries.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use alerting::{NetworkState, lead_in};
use model::RegionState;
use model::verdict::Verdict;
use verdict::finding_list;

use super::tool_latency::ToolBaselines;
use super::{MonitorEntry, MonitorStates, Region, State, widgets};
use crate::status::summaries::{Signals, Summaries, Summary};

impl State {
    /// Updates a monitor's summary if it has changed. Call this after a change to the monitor's
    /// verdict, region states, certificates, contract, results or widgets.
    pub(super) fn publish(&mut self, monitor: &str) {
        // A replay changes the state many times, and publishes once when it ends.
        let entry = self.monitors.get_mut(monitor);
        let Some(entry) = entry.filter(|entry| !entry.is_replaying) else {
            return;
        };
        let (evaluator, drift) = (&entry.evaluator, entry.contract.drift());
        let standing = evaluator.standing();
        let mut summary = Summary {
            verdict: standing.verdict,
            since: standing.since,
            lead_in: lead_in(&standing.evidence),
            signals: Signals::of(evaluator),
            failed_addresses: failed_addresses(entry),
            has_address_change: !standing.evidence.failing.is_empty()
                && entry.regions.values().any(Region::has_address_change),
            independent: evaluator.panel().usual(),
            quorum: evaluator.quorum(),
            is_drifting: drift.is_some(),
            rejects_tools: entry
                .contract
                .reviews
                .iter()
                .any(|review| review.violation().is_some()),
            drift_class: drift.flatten(),
            is_probed: false,
            certificate_expires_at: None,
            certificate_lifetime: None,
            network: network_state(entry, self.tool_baselines.get(monitor)),
            lists_findings: true,
            widgets: None,
            results: entry.results.state().clone(),
        };
        // Without a current result, the certificate may have been renewed unseen.
        let views = evaluator.regions(&self.mesh, self.latest);
        let current = views.iter().filter(|it| it.state != RegionState::Unknown);
        let regions = current.filter_map(|view| {
            Some((
                view.region.as_str(),
                entry.regions.get(view.region.as_str())?,
            ))
        });
        let reports = regions.clone().flat_map(|(name, region)| {
            region
                .probes
                .iter()
                .map(move |probe| (name, probe.observed, probe.widgets.as_deref()))
        });
        let assigned = views.iter().map(|view| view.region.as_str());
        summary.widgets =
            widgets::combine(reports, assigned, evaluator.policy().interval).map(Box::new);

        for (_, region) in regions {
            // Agents omit an unchanged responder, so a short replay may not have restored it.
            summary.is_probed |= region.probes.iter().any(|probe| probe.responder.is_some());
            let expiry = region.certificate_expires_at().map(|at| at.as_second());
            let known = summary.certificate_expires_at;
            summary.certificate_expires_at = expiry.into_iter().chain(known).min();
            if summary.certificate_expires_at != known {
                summary.certificate_lifetime = region.certificate_lifetime();
            }
        }
        self.replace_summary(monitor, summary);
    }

    fn replace_summary(&mut self, monitor: &str, mut summary: Summary) {
        let Some(entry) = self
            .monitors
            .get_mut(monitor)
            .filter(|entry| entry.published.as_ref() != Some(&summary))
        else {
            return;
        };

        let before = entry.published.replace(summary.clone());
        let is_continued = before
            .as_ref()
            .is_some_and(|before| before.since == summary.since);
        if before.is_some_and(|before| before.network != summary.network) {
            self.outdated_checkpoints.insert(entry.shard);
        }

        if let Some(clock) = self.clock {
            summary.convert_times(|at| clock.wall(at));
        }
        if !is_continued {
            entry.since_wall = summary.since;
        }
        summary.since = summary.since.min(entry.latest_since());
        self.summaries.update(monitor, summary);
    }
}

fn failed_addresses(entry: &MonitorEntry) -> Vec<IpAddr> {
    let evaluator = &entry.evaluator;
    if !matches!(
        evaluator.standing().verdict,
        Verdict::Outage | Verdict::Partial
    ) {
        return Vec::new();
    }

    let witnesses = evaluator.panel().witnesses().iter();
    let addresses = witnesses.filter_map(|witness| {
        let region = entry.regions.get(witness.region.as_str())?;
        region.failed_address(&witness.agent)
    });
    Vec::from_iter(BTreeSet::from_iter(addresses))
}

fn network_state(entry: &MonitorEntry, tools: Option<&ToolBaselines>) -> Option<Box<NetworkState>> {
    let mut findings = finding_list(&entry.evaluator)?.clone();
    if let Some(tools) = tools {
        tools.annotate(&mut findings, entry);
    }

    Some(Box::new(NetworkState {
        findings,
        hosting: entry.evaluator.policy().hosting.clone(),
    }))
}

impl MonitorStates {
    /// Returns the wall clock's time for the start of a monitor's verdict.
    pub(in crate::status) fn wall_since(&self, monitor: &str, since: verdict::Ms) -> verdict::Ms {
        let state = self.lock();
        let entry = state.monitors.get(monitor).filter(|entry| {
            entry
                .published
                .as_ref()
                .is_some_and(|summary| summary.since == since)
        });
        self.clock
            .wall(since)
            .min(entry.map_or(u64::MAX, MonitorEntry::latest_since))
    }

    /// Returns the summaries of the monitors that this process evaluates.
    pub(crate) const fn summaries(&self) -> &Arc<Summaries> {
        &self.summaries
    }
}
