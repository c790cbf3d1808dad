//! Adds the place and the traceroutes to an incident. No message waits for a trace.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::failures::IncidentDetail;
use api_types::incidents::Incident;
use assessment::internal::regional_sides;
use incident::internal::affected;
use store::{Store as _, StoreError, Transaction};
use verdict::Ms;

use super::Incidents;
use crate::diagnostics::traceroute::{self, TransitionTraces};

/// How long after a transition its traces can arrive.
const ARRIVAL_WINDOW: Ms = 60_000;
/// Maximum number of incidents that one pass examines. The quota allows far fewer traces at once.
const MAX_INCIDENTS: usize = 256;

/// The time of the latest traces that the notifier has been told about, by incident.
pub(super) type Announced = BTreeMap<u64, Ms>;

impl Incidents {
    pub(super) async fn with_paths(
        &self,
        incident: Incident,
    ) -> Result<IncidentDetail, StoreError> {
        let mut detail = IncidentDetail::from(incident);
        let incident = &detail.incident;
        detail.place = regional_sides(incident).and_then(|it| it.label());
        if let Some(evidence) = &incident.evidence
            && let Some(member) = incident
                .members
                .iter()
                .find(|it| it.monitor == evidence.monitor)
// The evidence can be that of a member which has recovered before the others.
&& (member.until.is_none() || incident.members.iter().all(|it| it.until.is_some()))
        {
            // The traces of an earlier fault must not pass for those of this one.
            let is_relevant = |it: &TransitionTraces| {
                let at = Time::from_unix_ms(it.at);
                let is_affected = |agent: &str| {
                    assessment::internal::sides(evidence)
                        .affected
                        .iter()
                        .any(|it| it.agent == agent)
                };
                evidence.verdict == it.verdict
                    && at >= incident.since.min(member.since)
                    && at <= evidence.at
                    && it.seen.first().is_some_and(|it| is_affected(&it.agent))
            };
            detail.trace = self
                .traces(&member.monitor)
                .await?
                .into_iter()
                .rfind(is_relevant)
                .map(Into::into);
        }
        Ok(detail)
    }

    /// Makes the notifier read the incidents again whose traces have arrived since `before`.
    pub(super) async fn announce_traces(
        &self,
        before: &Announced,
    ) -> Result<Announced, StoreError> {
        let now = Time::from(telemetry::clock::wall());
        let leads = self
            .read(|engine| affected::leads(engine, |_| true))
            .await?;
        let recent = leads.iter().filter(|it| {
            it.until.is_none() && now < Time::from_unix_ms(it.observed_at + ARRIVAL_WINDOW)
        });
        let (mut announced, mut transaction) = (Announced::new(), Transaction::new());
        for lead in recent.take(MAX_INCIDENTS) {
            if let Some(latest) = self.traces(&lead.monitor).await?.pop() {
                announced.insert(lead.incident, latest.at);
                if before.get(&lead.incident) != Some(&latest.at) {
                    transaction = self
                        .sources
                        .notifier
                        .incident_changed(transaction, lead.incident);
                }
            }
        }
        let is_stored =
            transaction.is_empty() || self.sources.store.commit(transaction).await?.is_committed();
        Ok(if is_stored { announced } else { before.clone() })
    }

    async fn traces(&self, monitor: &str) -> Result<Vec<TransitionTraces>, StoreError> {
        match monitor.parse() {
            Ok(id) => traceroute::load(&self.sources.store, &id).await,
            Err(_) => Ok(Vec::new()),
        }
    }
}
