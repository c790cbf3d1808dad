//! Opens, updates and resolves incidents.
//!
//! The rules are in the `alerting` crate. This service gives its tracker the transition feed, the
//! results of periodic scans and the actions of users, and stores each change atomically with the
//! mark that makes the notifier route it.

mod actions;
mod causes;
mod conditions;
mod contracts;
mod counts;
mod damaged_logs;
mod deliveries;
mod facts;
mod failures;
mod false_alarms;
mod inputs;
mod listing;
mod past_outages;
mod paths;
mod rechecks;
mod rows;
mod search;
mod slowdowns;
mod source;
mod tasks;
mod unreadable;
mod unwatched;
mod verdicts;
mod warning_labels;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use alerting::{Tracker, UnreadableRow};
use api_types::failures::IncidentDetail;
use api_types::incidents::Incident;
use incident::{Engine, Write};
use model::{Monitor, MonitorId};
use store::{CommitOutcome, DynStore, Store as _, StoreError, Transaction};
use tokio::sync::{Mutex, MutexGuard};
use verdict::AccessHistory;

pub(crate) use actions::ActionError;
pub(crate) use counts::Counts;
pub(crate) use damaged_logs::DamagedLogs;
pub(crate) use listing::Filter;
pub(crate) use search::Search;
pub(crate) use verdicts::Consumer;
pub(crate) use warning_labels::{WarningLabels, WarningSubject};

use crate::access::audit::AuditLog;
use crate::access::audit::edits::Edits;
use crate::access::keys::ApiKeys;
use crate::base::upkeep::Upkeep;
use crate::credentials::Credentials;
use crate::deploys::Deploys;
use crate::fleet::connections::Fleet;
use crate::fleet::peering::Peering;
use crate::history::rollups::Rollups;
use crate::identity::acme::AcmeHealth;
use crate::monitors::contracts::Contracts;
use crate::monitors::maintenance::MaintenanceSchedule;
use crate::notifications::Notifier;
use crate::record::Record;
use crate::resources::Resources;
use crate::scheduling::assignment::Assignments;
use crate::scheduling::placement::Placement;
use crate::slos::Slos;
use crate::status::access_histories::{ACCESS_HISTORIES, AccessHistories};
use crate::status::graces;
use crate::status::reader::StatusReader;

/// Decides which monitors a reader may see.
pub(crate) type Visibility<'a> = &'a (dyn Fn(&str) -> bool + Sync);

/// The components that the service reads and notifies.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) store: DynStore,
    pub(crate) audit: Arc<AuditLog>,
    pub(crate) file_edits: Arc<Edits>,
    pub(crate) status: StatusReader,
    pub(crate) access: AccessHistories,
    pub(crate) record: Arc<Record>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) placement: Arc<Placement>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) peering: Arc<Peering>,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) contracts: Arc<Contracts>,
    pub(crate) maintenance: Arc<MaintenanceSchedule>,
    pub(crate) resources: Arc<Resources>,
    pub(crate) notifier: Arc<Notifier>,
    pub(crate) deploys: Arc<Deploys>,
    pub(crate) slos: Arc<Slos>,
    pub(crate) acme: Option<AcmeHealth>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) damaged_logs: DamagedLogs,
    pub(crate) groups_storms: bool,
    pub(crate) rollups: Arc<Rollups>,
    pub(crate) keys: Arc<ApiKeys>,
    pub(crate) upkeep: Arc<Upkeep>,
}

/// Opens, updates and resolves incidents.
#[derive(Debug)]
pub(crate) struct Incidents {
    sources: Sources,
    /// A copy of the stored state. `None` if it must be loaded again.
    loaded: Mutex<Option<Loaded>>,
    counter: parking_lot::Mutex<counts::Counter>,
    unwatched: parking_lot::Mutex<unwatched::Unwatched>,
    rechecks: parking_lot::Mutex<rechecks::Rechecks>,
    /// `None` until the store has been checked.
    unreadable: parking_lot::Mutex<Option<Vec<UnreadableRow>>>,
    /// The unreadable monitors at the latest scan. Their incidents stay as they are.
    unreadable_monitors: parking_lot::Mutex<BTreeSet<String>>,
}

/// The engine and its position in the store.
#[derive(Debug)]
struct Loaded {
    tracker: Tracker,
    head: rows::Head,
}

/// Exclusive access to the engine. Unless [`Self::commit`] succeeds, the engine is discarded and
/// later loaded again, so that memory is never ahead of the store.
struct Edit<'a> {
    service: &'a Incidents,
    slot: MutexGuard<'a, Option<Loaded>>,
    loaded: Loaded,
    /// Whether the stored verdicts of all monitors have been applied, now or earlier.
    is_synchronised: bool,
}

impl Edit<'_> {
    /// Makes one attempt to commit the engine's changes together with `transaction`.
    async fn commit(mut self, mut transaction: Transaction) -> Result<CommitOutcome, StoreError> {
        let Sources {
            store,
            notifier,
            access,
            ..
        } = &self.service.sources;
        let writes = self.loaded.tracker.engine.take_writes();
        let changed = std::mem::take(&mut self.loaded.tracker.changed_histories);
        for name in &changed {
            transaction = ACCESS_HISTORIES.write(
                transaction,
                name,
                self.loaded.tracker.histories.get(name),
            )?;
        }
        let mut headers = Vec::new();
        if !writes.is_empty()
            || !changed.is_empty()
            || self.is_synchronised != self.loaded.head.is_synchronised
        {
            let last_id = self.loaded.tracker.engine.last_id();
            let head = &mut self.loaded.head;
            transaction = head.advance(transaction, last_id, self.is_synchronised)?;
        }
        for write in writes {
            transaction = rows::add(transaction, &write)?;
            if let Write::Header { header, is_changed } = write
                && is_changed
            {
                transaction = notifier.incident_changed(transaction, header.id);
                headers.push(header);
            }
        }
        if !transaction.writes.is_empty() || transaction.cursor.is_some() {
            let outcome = store.commit(transaction).await?;
            if !outcome.is_committed() {
                return Ok(outcome);
            }
        }
        for name in changed {
            match self.loaded.tracker.histories.get(&name) {
                Some(history) => access.write().insert(name.clone(), history.clone()),
                None => access.write().remove(&name),
            };
            self.service.sources.record.handle_access(name);
        }
        let (engine, now) = (&self.loaded.tracker.engine, self.service.now());
        self.service.counter.lock().refresh(engine, now);
        *self.slot = Some(self.loaded);
        for header in &headers {
            self.service.counter.lock().update(header);
        }
        if !headers.is_empty() {
            notifier.wake();
        }
        Ok(CommitOutcome::Committed)
    }
}

impl Incidents {
    /// Creates the service and loads the current incidents.
    pub(crate) async fn load(sources: Sources) -> Result<Self, StoreError> {
        let service = Self {
            sources,
            loaded: Mutex::default(),
            unreadable: parking_lot::Mutex::default(),
            unreadable_monitors: parking_lot::Mutex::default(),
            rechecks: parking_lot::Mutex::default(),
            unwatched: parking_lot::Mutex::default(),
            counter: parking_lot::Mutex::default(),
        };
        service.read(|_| ()).await?;
        Ok(service)
    }

    /// Returns an incident without its deliveries.
    pub(crate) async fn get(&self, id: u64) -> Result<Option<Incident>, StoreError> {
        self.get_visible(id, &|_| true).await
    }

    /// Like [`Self::get`], without the monitors that the reader may not see.
    pub(crate) async fn get_visible(
        &self,
        id: u64,
        is_visible: Visibility<'_>,
    ) -> Result<Option<Incident>, StoreError> {
        Ok(self
            .get_with_facts(id, is_visible)
            .await?
            .map(|detail| detail.incident))
    }

    /// Like [`Self::get_visible`], with the facts about the members.
    pub(crate) async fn get_with_facts(
        &self,
        id: u64,
        is_visible: Visibility<'_>,
    ) -> Result<Option<IncidentDetail>, StoreError> {
        let render = |engine: &Engine| {
            engine
                .record(id)
                .map(|record| record.render_detail(is_visible))
        };
        let (mut incident, last_id) = self.read(|e| (render(e), e.last_id())).await?;
        if incident.is_none() && id <= last_id {
            let record = rows::read_record(&self.sources.store, id).await?;
            incident = record.map(|record| record.render_detail(is_visible));
        }
        if let Some(detail) = &mut incident {
            self.add_gitops_state(&mut detail.incident).await?;
            self.restate_slowdowns(vec![detail]).await;
        }
        Ok(incident)
    }

    /// Returns when each of these incidents resolves, if it is recovering.
    pub(crate) async fn closings(
        &self,
        incidents: &[Incident],
    ) -> Result<std::collections::BTreeMap<u64, api_types::Time>, StoreError> {
        // A scan of many monitors holds the engine for longer than a page takes to render.
        if incidents.is_empty() {
            return Ok(std::collections::BTreeMap::new());
        }

        self.read(|engine| {
            let ids = incidents.iter().map(|incident| incident.id);
            ids.filter_map(|id| Some((id, engine.record(id)?.closes_at()?)))
                .collect()
        })
        .await
    }

    /// Returns the snoozes that are in effect.
    pub(crate) async fn snoozes(&self) -> Result<Vec<pages::Snooze>, StoreError> {
        self.read(|engine| {
            let snoozes = engine
                .snoozed()
                .map(|(incident, until, monitors)| pages::Snooze {
                    incident,
                    until: api_types::Time::from_unix_ms(until),
                    monitors,
                });
            snoozes.collect()
        })
        .await
    }

    /// Copies the current state of an incident's deploy, which controllers keep updating.
    async fn add_gitops_state(&self, incident: &mut Incident) -> Result<(), StoreError> {
        if let Some(named) = &mut incident.deploy
            && let Some(deploy) = self.sources.deploys.deploy(named.id).await?
        {
            (named.sync, named.health) = (deploy.sync, deploy.health);
        }
        Ok(())
    }

    /// Returns the values of the metrics.
    pub(crate) fn counts(&self) -> Counts {
        self.counter.lock().counts()
    }

    /// Returns each monitor that pages, with the kind of its incident or `drill`, and its scope.
    pub(crate) fn critical_monitors(&self) -> Vec<(String, [&'static str; 2])> {
        Vec::from_iter(self.counter.lock().critical_monitors.iter().cloned())
    }

    /// Returns the distinct labels of the open warnings.
    pub(crate) fn open_warnings(&self) -> Vec<WarningLabels> {
        Vec::from_iter(self.counter.lock().warnings.iter().cloned())
    }

    /// Returns what has been concluded about a monitor's refusals.
    pub(crate) fn access_history(&self, monitor: &str) -> AccessHistory {
        let histories = self.sources.access.read();
        histories.get(monitor).cloned().unwrap_or_default()
    }

    fn now(&self) -> incident::Ms {
        self.sources.status.now()
    }

    /// Returns the engine for a change, with its incidents grouped by the current routes.
    async fn edit(&self) -> Result<Edit<'_>, StoreError> {
        let mut edit = self.lock().await?;
        let resources = self.sources.resources.snapshot();
        edit.loaded.tracker.handle_clock(self.now());
        edit.loaded.tracker.handle_resources(resources, self.now());
        Ok(edit)
    }

    async fn lock(&self) -> Result<Edit<'_>, StoreError> {
        let mut slot = self.loaded.lock().await;
        let loaded = match slot.take() {
            Some(loaded) => loaded,
            None => {
                let (engine, head) = rows::read_engine(&self.sources.store).await?;
                self.counter.lock().reset(&engine);
                let mut tracker = Tracker::default();
                tracker.engine = engine;
                tracker.restore_graces(graces::read(&self.sources.store).await?);
                tracker
                    .engine
                    .set_storm_grouping(self.sources.groups_storms);
                tracker.histories = ACCESS_HISTORIES
                    .scan(&self.sources.store, "")
                    .collect()
                    .await?;
                self.sources.access.write().clone_from(&tracker.histories);
                Loaded { tracker, head }
            }
        };
        Ok(Edit {
            service: self,
            is_synchronised: loaded.head.is_synchronised,
            slot,
            loaded,
        })
    }

    /// Calls `read` with the engine as it was last committed.
    async fn read<T>(&self, read: impl FnOnce(&Engine) -> T) -> Result<T, StoreError> {
        let mut edit = self.lock().await?;
        Ok(read(&edit.slot.insert(edit.loaded).tracker.engine))
    }

    async fn monitor(&self, name: &str) -> Result<Option<Monitor>, StoreError> {
        let Ok(id) = name.parse::<MonitorId>() else {
            return Ok(None);
        };
        self.sources.store.monitor(&id).await
    }
}
