//! Reads and stores a batch of monitors with a fixed number of store calls.

use model::{Monitor, MonitorDefinition, MonitorId, MonitorOptions};
use store::{DynStore, Kind, Store as _, StoreError, Transaction};

use super::{FILE_MARKER, Registry};
use crate::access::audit::{Call, journal};
use crate::base::monitor_options::OPTIONS;
use crate::monitors::entries;
use crate::monitors::ownership::{OWNERSHIP, Ownership};
use crate::scheduling::placement::Update;
use crate::status::monitor_states::probe_hash;

/// What the store has under a monitor's name.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) monitor: Option<Monitor>,
    pub(super) options: MonitorOptions,
    pub(super) ownership: Ownership,
    pub(super) is_from_file: bool,
    /// Whether the options or the ownership are defaults because their row cannot be decoded.
    pub(super) needs_repair: bool,
}

impl Stored {
    /// Returns one value for each of `ids`, in order.
    pub(super) async fn read(store: &DynStore, ids: &[MonitorId]) -> Result<Vec<Self>, StoreError> {
        let names = Vec::from_iter(ids.iter().map(MonitorId::to_string));
        let (monitors, options, owners, marks) = tokio::try_join!(
            store.read_monitors(ids),
            store.read_entries(OPTIONS.collection(), &names),
            store.read_entries(OWNERSHIP.collection(), &names),
            store.read_entries(Kind::Managed.into(), &names),
        )?;
        let rows = monitors.into_iter().zip(options).zip(owners).zip(marks);
        let stored = rows
            .zip(&names)
            .map(|((((monitor, options), ownership), mark), name)| {
                let options = options.map(|row| OPTIONS.decode(name, &row)).transpose()?;
                let ownership = ownership
                    .map(|row| OWNERSHIP.decode(name, &row))
                    .transpose()?;
                Ok(Self {
                    monitor,
                    needs_repair: options == Some(None) || ownership == Some(None),
                    options: options.flatten().unwrap_or_default(),
                    ownership: ownership.flatten().unwrap_or_default(),
                    is_from_file: mark.is_some(),
                })
            });
        stored.collect()
    }

    pub(super) fn definition(&self) -> Option<MonitorDefinition> {
        let spec = self.monitor.as_ref()?.spec.clone();
        Some(MonitorDefinition::from_parts(spec, self.options.clone()))
    }
}

/// The state that a monitor is to have. `before` must have been read under the write lock.
#[derive(Debug)]
pub(super) struct Write {
    pub(super) id: MonitorId,
    pub(super) before: Stored,
    pub(super) definition: MonitorDefinition,
    pub(super) ownership: Ownership,
    pub(super) is_from_file: bool,
    /// The change as the audit log describes it.
    pub(super) call: Option<Call>,
}

impl Write {
    /// Returns whether the monitor exists, and its probes will do and accept the same as before.
    pub(super) fn keeps_probe(&self) -> bool {
        let (spec, options) = self.definition.clone().into_parts();
        let before = self.before.monitor.as_ref();
        before.is_some_and(|before| probe_hash(&before.spec) == probe_hash(&spec))
            && self.before.options.probes_like(&options)
    }

    /// Adds the entries that change to `entries`.
    fn stage(&self, mut entries: Transaction) -> Result<Transaction, StoreError> {
        let (id, options) = (self.id.as_str(), &self.definition.options);
        if *options != self.before.options || self.before.needs_repair {
            entries = OPTIONS.write(entries, id, (!options.is_default()).then_some(options))?;
        }
        if self.ownership != self.before.ownership || self.before.needs_repair {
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
        for (monitor, options) in self.commit(writes).await? {
            generations.push(monitor.generation);
            if !self.is_applied(&monitor) {
                let applied = &self.assigner.assignments.options;
                let is_edited = !applied.get(monitor.id.as_str()).probes_like(&options);
                if is_edited {
                    self.credentials.record_access_edit(&monitor.id);
                }
                applied.set(&monitor.id, options);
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
        let options = self.assigner.assignments.options.get(monitor.id.as_str());
        self.assigner
            .placement
            .send(Update::spec(monitor.clone(), &options));
        self.credentials.set(monitor);
        self.maintenance.schedule.set(monitor);
    }

    async fn commit(
        &self,
        writes: Vec<Write>,
    ) -> Result<Vec<(Monitor, MonitorOptions)>, StoreError> {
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
            let ((spec, options), before) = (write.definition.into_parts(), write.before);
            let unchanged = before
                .monitor
                .filter(|it| it.spec == spec && before.options == options);
            if unchanged.is_none() {
                specs.push((write.id, spec));
            }
            all.push((unchanged, options));
        }
        let mut stored = Vec::new().into_iter();
        if !specs.is_empty() || !entries.is_empty() {
            stored = self
                .store
                .put_monitors(specs, entries.writes)
                .await?
                .into_iter();
        }
        let all = all.into_iter().filter_map(|(unchanged, options)| {
            Some((unchanged.or_else(|| stored.next())?, options))
        });
        Ok(all.collect())
    }
}
