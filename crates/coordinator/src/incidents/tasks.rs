//! The background work: timers, periodic scans and retention.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api_types::incidents::IncidentKind;
use incident::{Engine, MINUTE, Ms, Observation, Signal, Subject};
use model::verdict::Verdict;
use store::{Store as _, StoreError, Transaction};

use super::Incidents;
use super::conditions::Findings;
use super::contracts::Descriptions;
use super::rows::{self, Summary};

/// How often timers are checked.
const TICK: Duration = Duration::from_secs(1);
/// Number of ticks between scans.
const SCAN_TICKS: u64 = 2;
/// Each full group of this many contracts, certificates and credentials that a scan examines adds
/// one scan to the interval until they are examined again.
const EXAMINED_PER_SCAN: usize = 300;
/// How long after a start no delayed problem opens an incident. Its delay may have ended while the
/// coordinator was stopped, and agents need this time to reconnect and probe.
const STARTUP_GRACE: Ms = 2 * MINUTE;
/// Number of ticks between deletions of old incidents.
const RETENTION_TICKS: u64 = 3600;
/// How long a resolved incident is stored.
const RETENTION: Ms = 400 * 24 * 60 * MINUTE;
/// Maximum number of incidents that are deleted at once, which limits the damage of a wrong clock.
const MAX_DELETIONS: usize = 500;
/// Maximum number of incidents, and of members of each, for which a scan looks for a late deploy.
const MAX_DEPLOY_LOOKUPS: usize = 20;

impl Incidents {
    /// Runs the timers, scans and retention. Returns only after a permanent store error.
    pub(crate) async fn run(self: Arc<Self>) -> anyhow::Result<()> {
        let opens_from = self.now() + STARTUP_GRACE;
        let (mut examine_at, mut contracts) = (0, Descriptions::new());
        for tick in 0.. {
            match self
                .tick(tick, opens_from, &mut examine_at, &mut contracts)
                .await
            {
                Ok(()) => {}
                Err(error) if error.is_retryable() => {
                    tracing::warn!(%error, "cannot update incidents; retrying");
                }
                Err(error) => return Err(error.into()),
            }
            tokio::time::sleep(TICK).await;
        }
        Ok(())
    }

    /// `examine_at` is the tick from which contracts and expiries are due to be examined.
    async fn tick(
        self: &Arc<Self>,
        tick: u64,
        opens_from: Ms,
        examine_at: &mut u64,
        contracts: &mut Descriptions,
    ) -> Result<(), StoreError> {
        let is_scan = tick % SCAN_TICKS == SCAN_TICKS - 1;
        let findings = if is_scan {
            let is_due = tick >= *examine_at;
            let known = self
                .read(|engine| is_due.then(|| engine.subjects()))
                .await?;
            let service = Arc::clone(self);
            let scan = tokio::task::spawn_blocking(move || service.scan(known.as_ref()));
            let mut findings = scan.await.map_err(StoreError::permanent)?;
            self.describe_contracts(&mut findings, contracts).await;
            if is_due {
                *examine_at =
                    tick + (findings.examined / EXAMINED_PER_SCAN + 1) as u64 * SCAN_TICKS;
            }
            Some(findings)
        } else {
            None
        };
        let mut edit = self.edit().await?;
        if !edit.is_synchronised {
            self.synchronise(&mut edit).await?;
        }
        let loaded = &mut edit.loaded;
        if let Some(findings) = findings {
            let engine = &mut loaded.engine;
            self.refresh_monitors(engine).await?;
            self.apply_findings(engine, findings).await?;
            self.find_late_deploys(engine).await?;
            self.review_access(loaded, tick / SCAN_TICKS).await?;
        }
        let engine = &mut loaded.engine;
        if self.now() < opens_from {
            engine.defer_openings(opens_from);
        }
        // After a start, the feed and the first scan may cancel timers that are already overdue.
        if tick > 0 {
            engine.handle_timeout(self.now());
        }
        // After a conflict, the next tick repeats the work.
        let _ = edit.commit(Transaction::new()).await?;
        if tick % RETENTION_TICKS == 60 {
            self.delete_expired(self.now()).await?;
        }
        Ok(())
    }

    /// Examines contracts and expiries only if `known` has the subjects that have a problem.
    fn scan(&self, known: Option<&BTreeSet<Subject>>) -> Findings {
        let (sources, now) = (&self.sources, self.now());
        let mut findings = Findings::default();
        findings.scan_mesh(sources, now);
        findings.scan_slos(sources, now);
        if let Some(known) = known {
            let summaries = sources.status.summaries();
            let credentials = sources.credentials.all(telemetry::clock::wall());
            findings.examined += credentials.len();
            let expiries = credentials.into_iter();
            let expiries = expiries.filter_map(|(id, at, ..)| Some((id.to_string(), at?)));
            findings.scan_contracts(summaries, known, now);
            findings.scan_expiries(summaries, &expiries.collect(), known, now);
        }
        findings
    }

    /// Gives open incidents the current labels and contacts of the monitors that were edited.
    async fn refresh_monitors(&self, engine: &mut Engine) -> Result<(), StoreError> {
        let mut edited = Vec::new();
        for (id, name, known) in engine.generations() {
            let row = self.sources.status.summaries().get(name);
            if row.is_some_and(|row| row.monitor.generation != known) {
                edited.push((id, name.to_owned()));
            }
        }
        for (id, name) in edited {
            if let Some(monitor) = self.monitor_info(&name).await? {
                engine.handle_monitor(id, &name, monitor, self.now());
            }
        }
        Ok(())
    }

    async fn apply_findings(
        &self,
        engine: &mut Engine,
        mut findings: Findings,
    ) -> Result<(), StoreError> {
        let (summaries, now) = (self.sources.status.summaries(), self.now());
        engine.handle_deletions(|name| summaries.has(name), now);
        for subject in engine.subjects() {
            let is_anomaly = subject.kind == IncidentKind::Mesh && subject.monitor().is_some();
            let is_scanned = findings.kinds.contains(&subject.kind)
                && !is_anomaly
                && !findings.skipped.contains(&subject);
            let absent = if !is_scanned {
                Signal::Unknown
            } else if subject.kind == IncidentKind::Slo && !self.sources.slos.selects(&subject.name)
            {
                // The monitor has not recovered: its SLO was deleted or no longer selects it.
                Signal::Deleted
            } else {
                Signal::Clear
            };
            // An unseen certificate leaves no doubt about a credential.
            let is_known = is_scanned && engine.reason(&subject) == Some("credential_expiry");
            let signal = findings.signals.entry(subject).or_insert(absent);
            if is_known && *signal == Signal::Unknown {
                *signal = Signal::Clear;
            }
        }
        for (subject, signal) in std::mem::take(&mut findings.signals) {
            tokio::task::coop::consume_budget().await;
            let is_failing = matches!(signal, Signal::Failing(_));
            let signal = match subject.monitor().map(|name| summaries.get(name)) {
                Some(None) => Signal::Deleted,
                Some(Some(row)) if row.monitor.is_paused => Signal::Paused,
                Some(Some(row)) if is_failing && row.summary.verdict == Verdict::Maintenance => {
                    Signal::Muted
                }
                Some(Some(_)) | None => signal,
            };
            if engine.is_news(&subject, &signal)
                && let Some(observation) = self.observation(subject, signal, now).await?
            {
                engine.handle_observation(observation, now);
            }
        }
        Ok(())
    }

    /// Adds the monitor and its deploy to a finding. Returns `None` if the monitor was just deleted.
    async fn observation(
        &self,
        subject: Subject,
        signal: Signal,
        now: Ms,
    ) -> Result<Option<Observation>, StoreError> {
        let mut observation = Observation::new(subject, signal, now);
        if observation.subject.kind == IncidentKind::Slo && observation.signal == Signal::Deleted {
            "The monitor was deleted, or no SLO selects it any more"
                .clone_into(&mut observation.text);
        }
        let Some(since) = observation.condition().map(|condition| condition.since) else {
            return Ok(Some(observation));
        };
        observation.at = since;
        let Some(name) = observation.subject.monitor() else {
            return Ok(Some(observation));
        };
        observation.deploy = self.latest_deploy(name, now).await?;
        observation.monitor = self.monitor_info(name).await?;
        Ok(observation.monitor.is_some().then_some(observation))
    }

    /// Looks again for the deploys of recent incidents, because a pipeline can report one late.
    async fn find_late_deploys(&self, engine: &mut Engine) -> Result<(), StoreError> {
        let now = self.now();
        let mut lookups = Vec::new();
        for record in engine.records() {
            if let Some(opened_at) = record.header.awaits_deploy(now) {
                let monitors = record.members.iter().filter(|(_, m)| m.monitor.is_some());
                let monitors = monitors.take(MAX_DEPLOY_LOOKUPS);
                let names: Vec<String> = monitors.map(|(name, _)| name.clone()).collect();
                lookups.push((record.header.id, opened_at, names));
            }
        }
        for (id, opened_at, names) in lookups.into_iter().rev().take(MAX_DEPLOY_LOOKUPS) {
            for name in names {
                if let Some(deploy) = self.latest_deploy(&name, opened_at).await? {
                    engine.handle_deploy(id, &deploy, now);
                }
            }
        }
        Ok(())
    }

    /// Deletes incidents that were resolved more than 400 days before `now`.
    async fn delete_expired(&self, now: Ms) -> Result<(), StoreError> {
        let is_expired = |s: &Summary| s.resolved_at.is_some_and(|at| at + RETENTION < now);
        let ids = self.find(true, None, usize::MAX, is_expired).await?;
        let store = &self.sources.store;
        for id in ids.into_iter().rev().take(MAX_DELETIONS) {
            // The lock prevents a note from being added in between.
            let _writing = self.loaded.lock().await;
            let _ = store.commit(rows::deletion(store, id).await?).await?;
        }
        Ok(())
    }
}
