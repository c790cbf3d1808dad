//! Reads the stored probes that the core of a gate asks for as its baseline.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use deploy_gate::{Baseline, BaselineReader, PastProbe, Watch};
use model::{Application, MonitorId, Outcome};
use serde::{Deserialize, Serialize};
use store::StoreError;

use super::Deploys;
use super::gates::LONG_HISTORY;
use crate::base::eras::with_era_fault;
use crate::history::probes::{self, Stored, StoredProbe};

/// The version that each agent last reported. A record omits an unchanged one.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ServerVersions(BTreeMap<String, String>);

impl ServerVersions {
    /// Returns the version in a probe. Pass each agent's probes and confirmations in order.
    pub(super) fn update(&mut self, probe: &StoredProbe<'_>) -> Option<&str> {
        let agent = &probe.from.agent;
        if let Some(version) = probe.changed_version {
            self.0.insert(agent.clone(), version.to_owned());
        }
        let version = self.0.get(agent).map(String::as_str);
        version.filter(|version| !version.is_empty())
    }
}

impl Deploys {
    /// Returns what a gate compares its release with.
    pub(super) async fn read_baseline(
        &self,
        gated: &MonitorId,
        watch: &Watch,
        clients: &BTreeSet<Application>,
    ) -> Result<Baseline, StoreError> {
        let history = self
            .history(gated.as_str(), LONG_HISTORY, &[watch.gate.deploy])
            .await?;
        let own = self
            .fill(BaselineReader::new(&history, watch), gated, clients)
            .await?;

        let named = watch.core.spec().baseline.as_ref();
        let Some(other) = named.filter(|other| *other != gated) else {
            return Ok(own);
        };
        let history = self.history(other.as_str(), LONG_HISTORY, &[]).await?;
        let reader = BaselineReader::of_other_monitor(&history, watch.deployed_ms);
        Ok(own.with_probes_of(other.as_str(), self.fill(reader, other, clients).await?))
    }

    async fn fill(
        &self,
        mut reader: BaselineReader,
        monitor: &MonitorId,
        clients: &BTreeSet<Application>,
    ) -> Result<Baseline, StoreError> {
        while let Some(range) = reader.next_range() {
            let mut versions = ServerVersions::default();
            let add = |record: Stored<'_>| match record {
                Stored::Probe(probe) => {
                    let widgets = probe.widgets();
                    reader.handle_probe(PastProbe {
                        agent: &probe.from.agent,
                        started: probe.at_ms,
                        outcome: &usual_outcome(&probe),
                        took: Duration::from_micros(probe.total_us),
                        version: versions.update(&probe),
                        widgets: widgets.map(|(began, report)| (began, report.requiring(clients))),
                    });
                }
                Stored::Confirmation(probe) => {
                    versions.update(&probe);
                }
                Stored::ToolList {
                    agent,
                    at_ms,
                    fingerprint,
                } => {
                    if let Some(fingerprint) = contract::fingerprint_of(fingerprint) {
                        reader.handle_tool_list(agent, at_ms, &fingerprint);
                    }
                }
                Stored::SelfTest { .. } => {}
            };
            probes::read_records(&self.store, monitor, range, add).await?;
        }
        Ok(reader.finish())
    }
}

/// Counts an undecided difference between the eras as a fault. If most probes of a baseline have
/// one, the server already had it, and the agents would confirm it only during the gate.
fn usual_outcome(probe: &StoredProbe<'_>) -> Outcome {
    if probe.is_era_difference_undecided {
        with_era_fault(&probe.outcome)
    } else {
        probe.outcome.clone()
    }
}
