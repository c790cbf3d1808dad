//! Adds the place and the traceroutes to an incident. No message waits for a trace.

use std::collections::BTreeMap;

use api_types::Time;
use api_types::failures::IncidentDetail;
use api_types::incidents::Incident;
use assessment::{sides, uplink_agent};
use incident::Topic;
use model::verdict::Verdict;
use store::{Store as _, StoreError, Transaction};
use verdict::{Ms, Symptom};

use super::Incidents;
use crate::diagnostics::traceroute::{self, TransitionTraces};

/// How long after a transition its traces can arrive.
const ARRIVAL_WINDOW: Ms = 360_000;
/// Maximum number of incidents that one pass examines. The quota allows far fewer traces at once.
const MAX_INCIDENTS: usize = 256;

/// The sum of the times of the traces that the notifier has been told about, by incident.
pub(super) type Announced = BTreeMap<u64, Ms>;

impl Incidents {
    pub(super) async fn with_paths(
        &self,
        incident: Incident,
    ) -> Result<IncidentDetail, StoreError> {
        let mut detail = IncidentDetail::from(incident);
        let incident = &detail.incident;
        if let Some(evidence) = &incident.evidence
            && let Some(member) = incident
                .members
                .iter()
                .find(|it| it.monitor == evidence.monitor)
// The evidence can be that of a member which has recovered before the others.
&& (member.until.is_none() || incident.members.iter().all(|it| it.until.is_some()))
        {
            let traces = self.traces(&member.monitor).await?;
            // This takes the lock of the engine, which most incidents of a storm must not wait for.
            let symptom = if uplink_agent(incident.scope.as_deref()).is_some() {
                Symptom::of_reason(incident.reason.as_deref())
            } else if evidence.verdict == Verdict::Degraded && !traces.is_empty() {
                self.symptom(incident.id).await?
            } else {
                None
            };
            // A finding can be traced after its evidence was taken.
            let until = if symptom.is_some() {
                member.until
            } else {
                Some(evidence.at)
            };
            // The traces of an earlier fault must not pass for those of this one.
            let is_relevant = |it: &TransitionTraces| {
                let at = Time::from_unix_ms(it.at);
                let is_affected =
                    |agent: &str| sides(evidence).affected.iter().any(|it| it.agent == agent);
                evidence.verdict == it.verdict
                    && at >= incident.since.min(member.since)
                    && it.symptom == symptom
                    && until.is_none_or(|until| at <= until)
                    && (symptom.is_some_and(Symptom::is_about_addresses)
                        || it.seen.first().is_some_and(|it| is_affected(&it.agent)))
            };
            detail.trace = traces.into_iter().rfind(is_relevant).map(Into::into);
        }
        Ok(detail)
    }

    /// Makes the notifier read the incidents again whose traces have arrived since `before`.
    pub(super) async fn announce_traces(
        &self,
        before: &Announced,
    ) -> Result<Announced, StoreError> {
        let now = Time::from(telemetry::clock::wall());
        let leads = self.read(|engine| engine.affected_leads(|_| true)).await?;
        let recent = leads.iter().filter(|it| {
            it.until.is_none() && now < Time::from_unix_ms(it.observed_at + ARRIVAL_WINDOW)
        });
        let (mut announced, mut transaction) = (Announced::new(), Transaction::new());
        for lead in recent.take(MAX_INCIDENTS) {
            let traces = self.traces(&lead.monitor).await?;
            if let Some(sum) = traces.iter().map(|it| it.at).reduce(Ms::wrapping_add) {
                announced.insert(lead.incident, sum);
                if before.get(&lead.incident) != Some(&sum) {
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

    /// Returns the symptom of an incident about network findings.
    async fn symptom(&self, id: u64) -> Result<Option<Symptom>, StoreError> {
        let of = |record: &incident::Record| Topic::of_first_member(record)?.symptom();
        if let Some(symptom) = self.read(|engine| engine.record(id).map(of)).await? {
            return Ok(symptom);
        }
        let stored = super::rows::read_record(&self.sources.store, id).await?;
        Ok(stored.as_ref().and_then(of))
    }

    async fn traces(&self, monitor: &str) -> Result<Vec<TransitionTraces>, StoreError> {
        match monitor.parse() {
            Ok(id) => traceroute::load(&self.sources.store, &id).await,
            Err(_) => Ok(Vec::new()),
        }
    }
}
