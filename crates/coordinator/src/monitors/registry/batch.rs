//! Reads and stores a batch of monitors with a fixed number of store calls.

use model::{Monitor, MonitorDefinition, MonitorId};
use store::monitor_rows::{self, OPTIONS, are_options_readable};
use store::{DynStore, Kind, Store as _, StoreError, Transaction};

use super::{FILE_MARKER, Registry};
use crate::access::audit::{Call, journal};
use crate::monitors::entries;
use crate::monitors::ownership::{OWNERSHIP, Ownership};
use crate::scheduling::placement::Update;
use crate::status::monitor_states::{options_hash, probe_hash};

/// What the store has under a monitor's name.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) monitor: Option<Monitor>,
    pub(super) ownership: Ownership,
    pub(super) is_from_file: bool,
    /// The row of options that cannot be decoded, so that the monitor has the defaults.
    unreadable_options: Option<Vec<u8>>,
    /// Whether the ownership is the default because its row cannot be decoded.
    is_ownership_unreadable: bool,
}

impl Stored {
    /// Returns one value for each of `ids`, in order.
    pub(super) async fn read(store: &DynStore, ids: &[MonitorId]) -> Result<Vec<Self>, StoreError> {
        let names = Vec::from_iter(ids.iter().map(MonitorId::to_string));
        let (monitors, options, owners, marks) = tokio::try_join!(
            store.read_monitors(ids),
            store.read_entries(OPTIONS, &names),
            store.read_entries(OWNERSHIP.collection(), &names),
            store.read_entries(Kind::Managed.into(), &names),
        )?;
        let rows = monitors.into_iter().zip(options).zip(owners).zip(marks);
        let stored = rows
            .zip(&names)
            .map(|((((monitor, options), ownership), mark), name)| {
                let ownership = ownership.map(|row| OWNERSHIP.decode(name, &row));
                Self {
                    monitor,
                    unreadable_options: options.filter(|row| !are_options_readable(row)),
                    is_ownership_unreadable: ownership == Some(None),
                    ownership: ownership.flatten().unwrap_or_default(),
                    is_from_file: mark.is_some(),
                }
            });
        Ok(stored.collect())
    }

    pub(super) fn definition(&self) -> Option<&MonitorDefinition> {
        Some(&self.monitor.as_ref()?.spec)
    }
}

/// The state that a monitor is to have. `before` must have been read under the write lock.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) id: MonitorId,
    pub(super) before: Stored,
    pub(super) definition: MonitorDefinition,
    /// Whether a user has given the whole definition. Only that may replace rows that cannot be decoded.
    pub(super) is_whole: bool,
    pub(super) ownership: Ownership,
    pub(super) is_from_file: bool,
    /// The change as the audit log describes it.
    pub(super) call: Option<Call>,
}

impl Write {
    /// Returns whether the monitor exists, and its probes will do and accept the same as before.
    pub(super) fn keeps_probe(&self) -> bool {
        let hashes = |spec| (probe_hash(spec), options_hash(spec));
        self.before.definition().map(hashes) == Some(hashes(&self.definition))
    }

    /// Adds the entries that change to `entries`.
    fn stage(&self, mut entries: Transaction) -> Result<Transaction, StoreError> {
        let id = self.id.as_str();
        if let Some(unreadable) = &self.before.unreadable_options {
            let row = if self.is_whole {
                monitor_rows::split(&self.definition)?.options
            } else {
                Some(unreadable.clone())
            };
            entries = entries.write(OPTIONS, id, row);
        }
        let repairs_ownership = self.is_whole && self.before.is_ownership_unreadable;
        if self.ownership != self.before.ownership || repairs_ownership {
            let row = (self.ownership != Ownership::default()).then_some(&self.ownership);
            entries = OWNERSHIP.write(entries, id, row)?;
        }
        if self.is_from_file != self.before.is_from_file {
            let mark = self.is_from_file.then(|| FILE_MARKER.to_vec());
            entries = entries.write(Kind::Managed, id, mark);
        }
        Ok(entries)
    }
}

impl Registry {
    /// Stores monitors with distinct names in one transaction, and schedules them. Returns their
    /// generations in order. The caller must hold the write lock.
    pub(super) async fn save(&self, writes: Vec<Write>) -> Result<Vec<u64>, StoreError> {
        let (mut generations, mut changed) = (Vec::new(), Vec::new());
        for monitor in self.commit(writes).await? {
            generations.push(monitor.generation);
            if !self.is_applied(&monitor) {
                let is_edited = self.assigner.assignments.has_other_options(&monitor);
                if is_edited {
                    self.credentials.record_access_edit(&monitor.id);
                }
                self.publish(&monitor);
                if is_edited {
                    self.assigner
                        .placement
                        .send(Update::OptionsEdited(monitor.id.clone()));
                }
                changed.push(monitor);
            }
        }
        // The monitors are stored, so the caller must report and audit them in any case.
        if !changed.is_empty()
            && let Err(error) = self.assigner.assign(&changed).await
        {
            tracing::error!(%error, "failed to assign agents to monitors; retrying");
        }
        Ok(generations)
    }

    /// Passes a stored monitor to the components that hold a part of its spec.
    pub(crate) fn publish(&self, monitor: &Monitor) {
        let preferences = &self.assigner.assignments.preferences;
        preferences.set(&monitor.id, (&monitor.spec).into());
        self.assigner.placement.send(Update::spec(monitor.clone()));
        self.credentials.set(monitor);
        self.maintenance.schedule.set(monitor);
    }

    async fn commit(&self, writes: Vec<Write>) -> Result<Vec<Monitor>, StoreError> {
        let new = writes.iter().filter(|it| it.before.monitor.is_none());
        let new = Vec::from_iter(new.map(|it| it.id.to_string()));
        let mut entries = entries::clear_contracts(&self.store, &new).await?;
        let calls = writes.iter().filter_map(|write| {
            let call = write.call.clone()?;
            Some(Call {
                keeps_probe: write.keeps_probe(),
                ..call
            })
        });
        entries = journal::add(entries, calls.collect())?;
        let (mut specs, mut all) = (Vec::new(), Vec::new());
        for write in writes {
            entries = write.stage(entries)?;
            let unchanged = write
                .before
                .monitor
                .filter(|monitor| monitor.spec == write.definition);
            if unchanged.is_none() {
                specs.push((write.id, write.definition));
            }
            all.push(unchanged);
        }
        let mut stored = Vec::new().into_iter();
        if !specs.is_empty() || !entries.is_empty() {
            stored = self
                .store
                .put_monitors(specs, entries.writes)
                .await?
                .into_iter();
        }
        let all = all
            .into_iter()
            .filter_map(|unchanged| unchanged.or_else(|| stored.next()));
        Ok(all.collect())
    }
}
