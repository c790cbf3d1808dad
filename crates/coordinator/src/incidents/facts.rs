//! Answers the tracker's questions from memory and from the store.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use alerting::{Diagnosis, Facts, MonitorState};
use api_types::Time;
use api_types::incidents::IncidentDeploy;
use api_types::member_facts::MonitorEdit;
use api_types::rollout::Rollout;
use assessment::Upgrade;
use incident::{Known, MonitorInfo, Ms, Record};
use model::verdict::Verdict;
use model::{Monitor, MonitorId, Outcome};
use store::{Store as _, StoreError};
use verdict::{RuleId, Transition};

use super::{Incidents, Sources, rows};
use crate::access::audit::edits::EditKind;
use crate::base::clock::duration_ms;
use crate::control::transitions;
use crate::history::probes::{self, StoredProbe};

/// How many of a monitor's incidents are searched for its latest outage.
const MAX_RECENT_INCIDENTS: usize = 16;

/// The facts for one change of the engine.
pub(super) struct Lookup<'a> {
    service: &'a Incidents,
    prefetched: BTreeMap<String, Option<Monitor>>,
}

impl<'a> Lookup<'a> {
    pub(super) const fn new(service: &'a Incidents) -> Self {
        Self {
            service,
            prefetched: BTreeMap::new(),
        }
    }

    /// Reads the monitors of many transitions with one query, because a page waits behind them.
    pub(super) async fn prefetch(
        service: &'a Incidents,
        ids: &[MonitorId],
    ) -> Result<Self, StoreError> {
        let monitors = service.sources.store.read_monitors(ids).await?;
        let prefetched = ids.iter().map(MonitorId::to_string).zip(monitors).collect();
        Ok(Self {
            service,
            prefetched,
        })
    }

    async fn monitor(&self, name: &str) -> Result<Option<Monitor>, StoreError> {
        match self.prefetched.get(name) {
            Some(monitor) => Ok(monitor.clone()),
            None => self.service.monitor(name).await,
        }
    }
}

impl Facts<StoreError> for Lookup<'_> {
    fn now(&self) -> Ms {
        self.service.now()
    }

    fn state(&self, name: &str) -> Option<MonitorState> {
        let Some(row) = self.service.sources.status.summaries().get(name) else {
            let exists = self.service.unreadable_monitors.lock().contains(name);
            return exists.then_some(MonitorState {
                generation: 0,
                is_paused: false,
                verdict: Verdict::Unknown,
            });
        };
        Some(MonitorState {
            generation: row.monitor.generation,
            is_paused: row.monitor.is_paused,
            verdict: row.summary.verdict,
        })
    }

    fn has_slo(&self, name: &str) -> bool {
        self.service.sources.slos.selects(name)
    }

    fn location(&self, agent: &str) -> Option<(String, String)> {
        let identity = self.service.sources.fleet.identity(agent)?;
        Some((identity.region, identity.provider))
    }

    fn upgrade_advice(&self, name: &str) -> Option<Upgrade> {
        let outdated = self.service.sources.assignments.outdated(name)?;
        outdated.has_live_agent.then(|| outdated.advice())
    }

    fn monitor_count(&self, agent: &str) -> Option<usize> {
        self.service.sources.assignments.monitor_count(agent)
    }

    fn preferences(&self, name: &str) -> alerting::Preferences {
        self.service.sources.assignments.preferences.get(name)
    }

    fn rejects_tools(&self, name: &str) -> bool {
        let row = self.service.sources.status.summaries().get(name);
        row.is_some_and(|row| row.summary.rejects_tools)
    }

    fn latest_edit(&self, name: &str, period: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        latest_edit(&self.service.sources, name, EditKind::Any, &period)
    }

    fn latest_probe_edit(&self, name: &str, period: RangeInclusive<Ms>) -> Option<MonitorEdit> {
        latest_edit(&self.service.sources, name, EditKind::OfProbe, &period)
    }

    fn is_recovering(&self, name: &str) -> bool {
        let row = self.service.sources.status.summaries().get(name);
        row.is_some_and(|row| row.summary.signals.is_recovering)
    }

    async fn has_succeeded(&self, name: &str, period: Range<Ms>) -> bool {
        let Ok(id) = name.parse() else {
            return false;
        };

        let mut has_succeeded = false;
        let visit = |probe: StoredProbe<'_>| has_succeeded |= probe.outcome == Outcome::Ok;
        // A page must not depend on this read.
        if let Err(error) =
            probes::read_prompt(&self.service.sources.store, &id, period, visit).await
        {
            tracing::warn!(%error, monitor = %id, "failed to read the probes after an edit");
        }
        has_succeeded
    }

    async fn obstacles(&self, name: &str) -> Result<Option<String>, StoreError> {
        let Some(monitor) = self.monitor(name).await? else {
            return Ok(None);
        };
        let latest = self.latest_transition(name).await?;
        if let Some(latest) = &latest
            && let Some(limit) = self.service.unchecked_result(&monitor, latest).await
        {
            return Ok(Some(limit));
        }

        let fix = self.service.obstacles(&monitor).await;
        // The fix for a blocked address already names the cause.
        let why = latest
            .filter(|it| it.verdict == Verdict::Unknown)
            .filter(|it| fix.is_none() || !RuleId::BlockedAddress.decided(&it.evidence))
            .map(|it| it.why);
        let parts = why.into_iter().chain(fix);
        Ok(parts.reduce(|why, fix| format!("{why}. {fix}")))
    }

    async fn latest_transition(&self, name: &str) -> Result<Option<Transition>, StoreError> {
        let Ok(id) = name.parse() else {
            return Ok(None);
        };
        let mut latest = transitions::recent(&self.service.sources.store, &id, 1).await?;
        Ok(latest.pop().map(|(_, transition)| transition))
    }

    async fn rollout(&self, name: &str) -> Option<Rollout> {
        let status = &self.service.sources.status;
        status
            .detail(&name.parse().ok()?, None)
            .await
            .ok()??
            .version_rollout
    }

    fn is_in_maintenance(&self, name: &str, period: &Range<Ms>) -> bool {
        let schedule = &self.service.sources.maintenance;
        name.parse()
            .is_ok_and(|monitor| schedule.covers(&monitor, period))
    }

    async fn latest_outage(&self, name: &str) -> Result<Option<Record>, StoreError> {
        let store = &self.service.sources.store;
        for id in rows::ids_of_monitor(store, name)
            .await?
            .into_iter()
            .take(MAX_RECENT_INCIDENTS)
        {
            if let Some(record) = rows::read_record(store, id).await?
                && record.reports_outage(name)
            {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    async fn diagnose(
        &self,
        name: &str,
        transition: &Transition,
        known: Known,
    ) -> Result<Option<Diagnosis>, StoreError> {
        let Some(monitor) = self.monitor(name).await? else {
            return Ok(None);
        };
        if !self.service.sources.assignments.loaded.is_open() {
            // An expired credential must not look like a lockout.
            self.service.sources.credentials.set(&monitor);
        }
        let deploys = &self.service.sources.deploys;
        let mut access = deploys.access(&monitor, transition, known).await?;
        access.pages_on_refusal = monitor.spec.page_on_refusal;
        let part = self
            .service
            .failing_part(&monitor, transition, &access)
            .await;
        let row = self.service.sources.status.summaries().get(name);
        let failed = row
            .map(|row| row.summary.failed_addresses)
            .unwrap_or_default();
        let port = monitor.spec.url.port();
        Ok(Some(Diagnosis {
            failed_addresses: Vec::from_iter(failed.into_iter().map(|ip| (ip, port).into())),
            address_change: self.service.address_change(&monitor, transition).await,
            interval: duration_ms(monitor.spec.interval.duration()),
            cause: self
                .service
                .probe_cause(&monitor, transition, &access)
                .await,
            access,
            issuer: part.issuer,
            era: part.working_era,
            monitor: describe(monitor),
        }))
    }

    async fn monitor_info(&self, name: &str) -> Result<Option<MonitorInfo>, StoreError> {
        tokio::task::coop::consume_budget().await;
        Ok(self.monitor(name).await?.map(describe))
    }

    async fn span(&self, name: &str) -> Result<Ms, StoreError> {
        let monitor = self.monitor(name).await?;
        Ok(monitor.map_or(0, |monitor| duration_ms(monitor.spec.policy.least_span())))
    }

    async fn latest_deploy(
        &self,
        monitor: &str,
        at: Ms,
    ) -> Result<Option<IncidentDeploy>, StoreError> {
        let deploy = self.service.sources.deploys.latest(monitor, at).await?;
        Ok(deploy.map(|deploy| IncidentDeploy {
            id: deploy.id,
            monitor: monitor.to_owned(),
            kind: deploy.kind.to_string(),
            version: Some(deploy.version).filter(|version| !version.is_empty()),
            actor: deploy.actor,
            url: deploy.url,
            at: deploy.at,
            sync: None,
            health: None,
        }))
    }
}

/// Returns the parts of a monitor that incidents need.
fn describe(monitor: Monitor) -> MonitorInfo {
    let spec = monitor.spec;
    let hosting = spec.hosting.unwrap_or_default().to_ascii_lowercase();
    let host = spec.url.as_url().host_str().unwrap_or_default();
    MonitorInfo {
        server: format!("{host}:{}", spec.url.port()),
        hosting: model::hosting::of(&hosting, &spec.url),
        labels: spec.labels,
        owner: spec.owner,
        runbook: spec.runbook,
        generation: monitor.generation,
    }
}

fn latest_edit(
    sources: &Sources,
    name: &str,
    kind: EditKind,
    period: &RangeInclusive<Ms>,
) -> Option<MonitorEdit> {
    let period = Time::from_unix_ms(*period.start())..=Time::from_unix_ms(*period.end());
    let by_api = sources.audit.edits.latest(name, kind, period.clone());
    by_api.or_else(|| sources.file_edits.latest(name, kind, period))
}
