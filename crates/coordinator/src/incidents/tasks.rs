//! The background work: timers, periodic scans and retention.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alerting::{DatedKey, Findings};
use assessment::is_refusal;
use incident::{MINUTE, Ms, Observation, Subject};
use store::{Store as _, StoreError, Transaction};

use super::Incidents;
use super::conditions::Scan;
use super::contracts::Descriptions;
use super::facts::Lookup;
use super::rows::{self, Summary};
use crate::status::graces;

/// How often timers are checked.
const TICK: Duration = Duration::from_secs(1);
/// Number of ticks between scans.
const SCAN_TICKS: u64 = 2;
/// Each full group of this many contracts, certificates and credentials that a scan examines adds
/// one scan to the interval until they are examined again.
const EXAMINED_PER_SCAN: usize = 300;
/// Number of ticks between reads of the API keys.
const KEY_TICKS: u64 = 30;
/// Number of ticks between deletions of old incidents.
const RETENTION_TICKS: u64 = 3600;
/// How long a resolved incident is stored.
const RETENTION: Ms = 400 * 24 * 60 * MINUTE;
/// Maximum number of incidents that are deleted at once.
const MAX_DELETIONS: usize = 500;

impl Incidents {
    /// Runs the timers, scans and retention. Returns only after a permanent store error.
    pub(crate) async fn run(self: Arc<Self>) -> anyhow::Result<()> {
        let started_at = tokio::time::Instant::now().into_std();
        let (mut examine_at, mut contracts) = (0, Descriptions::default());
        let mut keys = None;
        for tick in 0.. {
            match self
                .tick(tick, started_at, &mut examine_at, &mut contracts, &mut keys)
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

    /// Alerts if a new leader takes too long to load. Scans take over afterwards.
    pub(crate) async fn watch_loading(&self) {
        let loaded = &self.sources.assignments.loaded;
        while tokio::time::timeout(TICK, loaded.wait()).await.is_err() {
            if let Err(error) = self.observe_unserved().await {
                tracing::warn!(%error, "cannot update incidents; retrying");
            }
        }
    }

    async fn observe_unserved(&self) -> Result<(), StoreError> {
        let mut edit = self.edit().await?;
        let (mut findings, now) = (Findings::default(), self.now());
        findings.add_unserved(self.sources.status.unserved_since(), now);
        for (subject, signal) in findings.signals {
            let observation = Observation::new(subject, signal, now);
            edit.loaded.tracker.engine.handle(observation.into(), now);
        }
        edit.commit(Transaction::new()).await.map(drop)
    }

    /// `examine_at` is the tick from which contracts and expiries are due to be examined.
    async fn tick(
        self: &Arc<Self>,
        tick: u64,
        started_at: Instant,
        examine_at: &mut u64,
        contracts: &mut Descriptions,
        keys: &mut Option<Vec<DatedKey>>,
    ) -> Result<(), StoreError> {
        let is_scan = tick % SCAN_TICKS == SCAN_TICKS - 1;
        let scan = if is_scan {
            self.record_past_outages().await?;
            let is_due = tick >= *examine_at;
            let known = self
                .read(|engine| is_due.then(|| engine.subjects()))
                .await?;
            let service = Arc::clone(self);
            let scan = tokio::task::spawn_blocking(move || service.scan(known.as_ref()));
            let mut scan = scan.await.map_err(StoreError::permanent)?;
            self.skip_unreadable_monitors(&mut scan.findings).await?;
            if keys.is_none() || tick % KEY_TICKS < SCAN_TICKS {
                *keys = Some(self.sources.keys.dated().await?);
            }
            for key in keys.iter().flatten() {
                scan.findings.add_key(key, self.now());
            }
            if let Some(examined) = scan.examined {
                self.describe_contracts(&mut scan.findings.inputs.contracts, contracts)
                    .await;
                *examine_at = tick + (examined / EXAMINED_PER_SCAN + 1) as u64 * SCAN_TICKS;
            }
            Some(scan)
        } else {
            None
        };
        let mut edit = self.edit().await?;
        if !edit.is_synchronised {
            self.synchronise(&mut edit).await?;
        }
        let tracker = &mut edit.loaded.tracker;
        let mut transaction = Transaction::new();
        if let Some(mut scan) = scan {
            // The engine is locked, so no resolution can come between this and the scan.
            let damaged_logs = self.sources.damaged_logs.refresh(&tracker.engine);
            scan.findings.add_damaged_logs(&damaged_logs, self.now());
            // A cluster is backed up without Parallax, even if it has imported an embedded store.
            if self.sources.data_dir.is_some()
                && let Some(stall) = self.sources.upkeep.backup_rhythm.lock().stall(self.now())
            {
                scan.findings
                    .add_stopped_backups(stall.latest, stall.gap, self.now());
            }
            tracker
                .handle_scan(&Lookup::new(self), scan.findings)
                .await?;
            self.unwatched.lock().blind = Arc::new(tracker.blind_monitors());
            if let Some(changed) = tracker.take_graces() {
                transaction = graces::put(transaction, changed)?;
            }
        }
        let started_at = self.sources.status.clock().wall_at(started_at);
        let status = &self.sources.status;
        let may_be_failing = |name: &str| {
            let row = status.summaries().get(name);
            name.parse().is_ok_and(|id| !status.is_current(&id))
                || row.is_some_and(|row| row.summary.signals.may_have_relapsed)
        };
        tracker.handle_timeout_except(started_at, self.now(), may_be_failing);
        self.start_rechecks(&tracker.engine);
        // After a conflict, the next tick repeats the work.
        let _ = edit.commit(transaction).await?;
        if tick % RETENTION_TICKS == 60 {
            self.delete_expired(self.sources.rollups.reference_ms())
                .await?;
        }
        Ok(())
    }

    /// Collects the detectors' inputs only if `known` has the subjects that have a problem.
    fn scan(&self, known: Option<&BTreeSet<Subject>>) -> Scan {
        let (sources, now) = (&self.sources, self.now());
        let mut scan = Scan::default();
        scan.scan_mesh(sources, now);
        scan.scan_disks(sources, now);
        scan.findings
            .add_unreadable(self.unreadable.lock().as_deref(), now);
        self.unwatched.lock().add_to(&mut scan.findings, sources);
        scan.findings.add_slos(sources.slos.alerts(), now);
        scan.findings.troubled = sources.credentials.troubled(now);
        scan.findings.logins = sources.credentials.logins(now);
        let mut chosen = sources
            .assignments
            .preferences
            .names(|it| it.page_on_refusal);
        let summary = |name: &str| sources.status.summaries().get(name).map(|it| it.summary);
        chosen.retain(|name| summary(name).is_some_and(|it| is_refusal(it.verdict)));
        scan.findings.troubled.extend(chosen);
        if let Some(known) = known {
            let (inputs, examined) = super::inputs::collect(sources, known);
            scan.findings.inputs = inputs;
            scan.examined = Some(examined);
        }
        scan
    }

    /// Deletes incidents that were resolved more than 400 days before `now`.
    async fn delete_expired(&self, now: Ms) -> Result<(), StoreError> {
        let is_expired = |s: &Summary| s.resolved_at.is_some_and(|at| at + RETENTION < now);
        let ids = self.find(true, None, usize::MAX, is_expired).await?;
        let store = &self.sources.store;
        for id in ids.into_iter().rev().take(MAX_DELETIONS) {
            // The lock prevents a note from being added in between.
            let _writing = self.loaded.lock().await;
            let deletion = self
                .marks_of(id)
                .await?
                .delete(rows::deletion(store, id).await?);
            let _ = store.commit(deletion).await?;
        }
        Ok(())
    }
}
