//! The registry of monitors. A monitor is managed either through the API or by a file in the
//! monitors directory, and all changes from both sources go through this module.

mod batch;
mod changes;
mod migration;

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::member_facts::MonitorEdit;
use api_types::monitors::ManagedBy;
use http::StatusCode;
use model::monitor::FieldError;
use model::{Monitor, MonitorDefinition, MonitorId};
use store::{DynStore, Kind, MonitorWrite, Store as _, StoreError};

use crate::access::audit::edits::Edits;
use crate::access::audit::{Call, journal};
use crate::base::limits::MAX_CLUSTER_MONITORS;
use crate::base::sync::WriteLock;
use crate::base::table::read_or_empty;
use crate::credentials::{self, Credentials};
use crate::monitors::maintenance::Maintenance;
use crate::monitors::ownership::Ownership;
use crate::monitors::{contracts, entries, warnings};
use crate::scheduling::assignment::{Assigner, BATCH_SIZE, PAGE_SIZE};
use crate::status::transition_row;
use batch::{Stored, Write};

pub(crate) use changes::{Applied, PutItem, PutOptions};
pub(crate) use migration::MIGRATIONS;

/// The audit log records each change of a batch under the name of the operation for a single monitor.
pub(crate) const PUT_ACTION: &str = "putMonitor";
pub(crate) const DELETE_ACTION: &str = "deleteMonitor";

/// The stored value that marks a monitor as managed by a file.
const FILE_MARKER: &[u8] = b"file";

/// The reason why a change to a monitor failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RegistryError {
    /// The request has invalid fields.
    #[error("one or more fields are invalid")]
    Fields(Vec<FieldError>),
    /// A file manages the monitor, so the API cannot change it.
    #[error(
        "monitor {0} is defined in a file in --monitors-dir; edit that file, and the change is \
         applied within seconds"
    )]
    InFile(MonitorId),
    /// The maximum number of monitors has been reached.
    #[error("another monitor would exceed {}", describe_limit(*.0))]
    Full(usize),
    /// The monitor does not exist.
    #[error("There is no monitor named \"{0}\".")]
    Unknown(MonitorId),
    /// The request may only create the monitor, but it exists.
    #[error("monitor {0} already exists; choose another name, or edit that monitor")]
    Exists(MonitorId),
    /// The monitor does not have the generation that the request requires.
    #[error("monitor {0} was changed or deleted by another request; read it again and retry")]
    Outdated(MonitorId),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Returns whether the API or a file manages a monitor.
pub(crate) async fn managed_by(store: &DynStore, id: &MonitorId) -> Result<ManagedBy, StoreError> {
    let mark = read_or_empty(store, Kind::Managed.into(), id.as_str()).await?;
    Ok(match mark {
        Some(_) => ManagedBy::File,
        None => ManagedBy::Api,
    })
}

/// Returns the names of the monitors that files defined when they were last applied.
pub(crate) async fn file_managed(store: &DynStore) -> Result<BTreeSet<String>, StoreError> {
    let marks = store.entries(Kind::Managed).await?;
    Ok(marks.into_iter().map(|(id, _)| id).collect())
}

/// Creates, changes and deletes monitors, together with all state that belongs to them.
#[derive(Debug)]
pub(crate) struct Registry {
    /// The changes of files in the monitors directory, which the audit log does not record.
    pub(crate) file_edits: Arc<Edits>,
    pub(crate) store: DynStore,
    pub(crate) credentials: Arc<Credentials>,
    pub(crate) maintenance: Arc<Maintenance>,
    pub(crate) assigner: Arc<Assigner>,
    pub(crate) writes: WriteLock,
    /// Whether a monitors directory is configured.
    pub(crate) has_directory: bool,
    pub(crate) max_monitors: usize,
}

impl Registry {
    /// Deletes a monitor, for the API.
    pub(crate) async fn remove(&self, id: &MonitorId) -> Result<(), RegistryError> {
        let _writing = self.writes.lock().await;
        self.check_api_may_change(id).await?;
        if !self.delete(id).await? {
            return Err(RegistryError::Unknown(id.clone()));
        }
        Ok(())
    }

    /// Makes the file-managed monitors match `wanted`. Nothing changes unless all of them are valid
    /// and can be applied. A store error can leave the change partly applied, and the caller then
    /// retries it.
    pub(crate) async fn sync_files(
        &self,
        wanted: &[(MonitorId, MonitorDefinition)],
    ) -> Result<SyncSummary, SyncError> {
        for (id, spec) in wanted {
            if let Some(pointer) = spec.hidden_fields().pop() {
                let detail = "has a `(hidden)` part; provide the whole value, with a variable for its secret";
                return Err(SyncError::Invalid(
                    id.clone(),
                    FieldError::new(pointer, detail),
                ));
            }
            if let Err(RegistryError::Fields(mut problems)) = validate(id, spec)
                && let Some(problem) = problems.pop()
            {
                return Err(SyncError::Invalid(id.clone(), problem));
            }
            tokio::task::coop::consume_budget().await;
        }
        let _writing = self.writes.lock().await;
        let marked = file_managed(&self.store).await?;
        let mut new = 0;
        let mut conflicts = Vec::new();
        for (id, _) in wanted
            .iter()
            .filter(|(id, _)| !marked.contains(id.as_str()))
        {
            if self.assigner.assignments.contains(id) {
                conflicts.push(id.clone());
            }
            new += 1;
        }
        if !conflicts.is_empty() {
            return Err(SyncError::NameConflict(conflicts));
        }
        let names: BTreeSet<&str> = wanted.iter().map(|(id, _)| id.as_str()).collect();
        let obsolete: Vec<MonitorId> = marked
            .iter()
            .filter(|name| !names.contains(name.as_str()))
            .filter_map(|name| name.parse().ok())
            .collect();
        if (self.assigner.assignments.len() + new).saturating_sub(obsolete.len())
            > self.max_monitors
        {
            return Err(SyncError::Full(self.max_monitors));
        }
        let mut summary = SyncSummary::default();
        for id in &obsolete {
            summary.removed += usize::from(self.delete(id).await?);
        }
        for batch in self.outdated(wanted).await?.chunks(BATCH_SIZE) {
            self.store_files(batch, &mut summary).await?;
        }
        Ok(summary)
    }

    /// Returns the monitors of `wanted` that are not yet stored and applied, in their original order.
    async fn outdated<'a>(
        &self,
        wanted: &'a [(MonitorId, MonitorDefinition)],
    ) -> Result<Vec<&'a (MonitorId, MonitorDefinition)>, StoreError> {
        let mut outdated = Vec::new();
        for page in wanted.chunks(PAGE_SIZE) {
            let ids = Vec::from_iter(page.iter().map(|(id, _)| id.clone()));
            for (entry, stored) in page.iter().zip(self.store.read_monitors(&ids).await?) {
                let applied = stored.filter(|it| self.is_applied(it));
                if applied.is_none_or(|monitor| monitor.spec != normalised(&entry.1)) {
                    outdated.push(entry);
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(outdated)
    }

    /// Stores and schedules monitors from files.
    async fn store_files(
        &self,
        monitors: &[&(MonitorId, MonitorDefinition)],
        summary: &mut SyncSummary,
    ) -> Result<(), StoreError> {
        let ids = Vec::from_iter(monitors.iter().map(|(id, _)| id.clone()));
        let mut writes = Vec::new();
        for ((id, spec), before) in monitors.iter().zip(Stored::read(&self.store, &ids).await?) {
            summary.created += usize::from(before.monitor.is_none());
            summary.changed += usize::from(before.monitor.is_some());
            let write = Write {
                id: id.clone(),
                before,
                definition: normalised(spec),
                is_whole: true,
                ownership: Ownership::default(),
                is_from_file: true,
                call: None,
            };

            if write.before.monitor.is_some() {
                let author = Some("a change in the monitors directory".to_owned());
                let edit = MonitorEdit::new(telemetry::clock::wall().into(), author);
                self.file_edits.add(id.as_str(), edit, write.keeps_probe());
            }
            writes.push(write);
        }
        self.save(writes).await.map(drop)
    }

    /// Fails if the API may not change the monitor. The API may change a file-managed monitor only
    /// when no monitors directory is configured.
    async fn check_api_may_change(&self, id: &MonitorId) -> Result<(), RegistryError> {
        match managed_by(&self.store, id).await? {
            ManagedBy::File if self.has_directory => Err(RegistryError::InFile(id.clone())),
            ManagedBy::File | ManagedBy::Api => Ok(()),
        }
    }

    /// Returns whether the in-memory state has this version of a stored monitor. A write that timed
    /// out may still have been stored, and its retry then finds nothing to change.
    fn is_applied(&self, monitor: &Monitor) -> bool {
        self.assigner.assignments.is_current(monitor)
    }

    /// Deletes a monitor and all its state, and ends its verdict in the feed. Returns whether it existed.
    async fn delete(&self, id: &MonitorId) -> Result<bool, StoreError> {
        let mut entries = entries::deletion(&self.store, id).await?;
        if self.assigner.assignments.contains(id) {
            let call = Call::new(DELETE_ACTION, id.as_str(), StatusCode::NO_CONTENT);
            entries = journal::add(entries, vec![call])?;
        }

        let last_change = transition_row::deletion(&self.store, id).await?;
        let write = MonitorWrite::delete_with_feed_row(last_change);
        let deleted = self.store.commit_monitor(id, write, entries);
        let existed = deleted.await?.deleted()?;
        self.assigner.remove(id);
        self.credentials.remove(id);
        self.maintenance.schedule.remove(id);
        Ok(existed)
    }
}

/// The number of monitors that applying the files created, changed and removed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SyncSummary {
    pub(crate) created: usize,
    pub(crate) changed: usize,
    pub(crate) removed: usize,
}

/// The reason why the monitor files could not be applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SyncError {
    /// Monitors with these names are already managed through the API.
    #[error("{}", describe_conflicts(.0))]
    NameConflict(Vec<MonitorId>),
    /// A monitor's definition is invalid.
    #[error("monitor {0}: {pointer}: {detail}", pointer = .1.pointer, detail = .1.detail)]
    Invalid(MonitorId, FieldError),
    /// The maximum number of monitors would be exceeded.
    #[error("these files would exceed {}", describe_limit(*.0))]
    Full(usize),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Returns a spec from a file as it is stored.
fn normalised(spec: &MonitorDefinition) -> MonitorDefinition {
    let mut spec = spec.clone();
    spec.paused = spec.is_paused().then_some(true);
    spec
}

fn describe_limit(limit: usize) -> String {
    let (holder, alternative) = if limit < MAX_CLUSTER_MONITORS {
        ("coordinator", "move to a cluster")
    } else {
        ("cluster", "start another mesh")
    };
    format!("this {holder}'s limit of {limit} monitors; delete some first, or {alternative}")
}

fn describe_conflicts(names: &[MonitorId]) -> String {
    let hint = "a monitor with this name was created through the API; delete that monitor, or \
                   rename the one in the file";
    let shown = names.iter().take(10);
    let mut lines: Vec<String> = shown.map(|id| format!("monitor {id}: {hint}")).collect();
    if names.len() > lines.len() {
        lines.push(format!("and {} more", names.len() - lines.len()));
    }
    lines.join("\n")
}

/// Validates a monitor's spec.
pub(crate) fn validate(id: &MonitorId, spec: &MonitorDefinition) -> Result<(), RegistryError> {
    let mut problems = spec.problems();
    problems.extend(credentials::problems(spec));
    if problems.is_empty() {
        problems.extend(warnings::problems(id, spec));
    }
    if problems.is_empty() {
        problems.extend(contracts::problem(spec));
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(RegistryError::Fields(problems))
    }
}

#[cfg(test)]
mod tests;
