//! Creates, replaces, pauses and prunes monitors for the API.

use api_types::monitors::{ManagedBy, PutChange};
use model::monitor::FieldChange;
use model::{Monitor, MonitorDefinition, MonitorId, MonitorOptions};
use store::{Kind, Store as _, Transaction};

use super::{MAX_MONITORS, Registry, RegistryError, managed_by, validate};
use crate::base::monitor_options;
use crate::monitors::entries;
use crate::monitors::ownership::Ownership;

/// How a spec is applied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PutOptions<'a> {
    /// Report the effect without changing anything.
    pub(crate) dry_run: bool,
    /// The generation that the monitor must have, or 0 if it must not exist.
    pub(crate) if_generation: Option<u64>,
    /// Whether a redaction marker in the spec stands for the stored secret.
    pub(crate) keeps_secrets: bool,
    /// The source that owns the monitor if it is new.
    pub(crate) source: Option<&'a str>,
    /// Whether `source` also becomes the owner of an existing monitor.
    pub(crate) adopts: bool,
}

/// The effect of applying a spec.
#[derive(Debug)]
pub(crate) struct Applied {
    /// The resulting monitor. After a dry run it has its previous generation, or 0 if it is new.
    pub(crate) monitor: Monitor,
    pub(crate) options: MonitorOptions,
    pub(crate) change: PutChange,
    pub(crate) fields: Vec<FieldChange>,
    pub(crate) ownership: Ownership,
    /// Whether the monitor is paused although the spec did not ask for that.
    pub(crate) stays_paused: bool,
}

impl Registry {
    /// Creates a monitor or replaces its whole spec. An equal spec changes nothing.
    pub(crate) async fn put(
        &self,
        id: MonitorId,
        spec: MonitorDefinition,
        options: PutOptions<'_>,
    ) -> Result<Applied, RegistryError> {
        if options.dry_run {
            return self.plan(id, spec, options).await;
        }
        let _writing = self.writes.lock().await;
        let mut applied = self.plan(id, spec, options).await?;
        let id = &applied.monitor.id;
        let mut entries = Transaction::new();
        if applied.change == PutChange::Created {
            entries = entries::clear_contract(&self.store, id).await?;
        }
        // If the monitor came from a directory that is no longer configured, the API takes it over.
        if managed_by(&self.store, id).await? == ManagedBy::File {
            entries = entries.delete(Kind::Managed, id.as_str());
        }
        applied.monitor = self
            .save(
                applied.monitor,
                applied.options.clone(),
                &applied.ownership,
                entries,
            )
            .await?;
        Ok(applied)
    }

    /// Pauses or resumes a monitor. Returns the monitor, and whether anything changed.
    pub(crate) async fn set_paused(
        &self,
        id: &MonitorId,
        is_paused: bool,
    ) -> Result<(Monitor, bool), RegistryError> {
        let _writing = self.writes.lock().await;
        self.check_api_may_change(id).await?;
        let monitor = self.store.monitor(id).await?;
        let mut monitor = monitor.ok_or_else(|| RegistryError::Unknown(id.clone()))?;
        let mut ownership = Ownership::read(&self.store, id).await?;
        let is_changed =
            monitor.spec.is_paused() != is_paused || ownership.is_paused_by_command != is_paused;
        monitor.spec.paused = is_paused.then_some(true);
        ownership.is_paused_by_command = is_paused;
        let options = monitor_options::read(&self.store, id).await?;
        let saved = self.save(monitor, options, &ownership, Transaction::new());
        Ok((saved.await?, is_changed))
    }

    /// Deletes a monitor if `source` owns it. Returns whether it was, or would be, deleted.
    pub(crate) async fn prune(
        &self,
        id: &MonitorId,
        source: &str,
        dry_run: bool,
    ) -> Result<bool, RegistryError> {
        let _writing = self.writes.lock().await;
        let owner = Ownership::read(&self.store, id).await?.source;
        if owner.as_deref() != Some(source) || self.store.monitor(id).await?.is_none() {
            return Ok(false);
        }
        self.check_api_may_change(id).await?;
        Ok(dry_run || self.delete(id).await?)
    }

    /// Validates a change and computes its effect.
    async fn plan(
        &self,
        id: MonitorId,
        mut spec: MonitorDefinition,
        options: PutOptions<'_>,
    ) -> Result<Applied, RegistryError> {
        let stored = self.store.monitor(&id).await?;
        let generation = stored.as_ref().map_or(0, |stored| stored.generation);
        match options.if_generation {
            Some(0) if stored.is_some() => return Err(RegistryError::Exists(id)),
            Some(wanted) if wanted != generation => return Err(RegistryError::Outdated(id)),
            Some(_) | None => {}
        }
        let stored = match stored {
            Some(it) => Some(MonitorDefinition::from_parts(
                it.spec,
                monitor_options::read(&self.store, &id).await?,
            )),
            None => None,
        };
        let before = stored.as_ref();
        if options.keeps_secrets {
            spec.keep_secrets(stored.as_deref())
                .map_err(RegistryError::Fields)?;
        }
        validate(&id, &spec)?;
        self.check_api_may_change(&id).await?;
        let previous = match before {
            Some(_) => Ownership::read(&self.store, &id).await?,
            None if self.assigner.assignments.len() >= MAX_MONITORS => {
                return Err(RegistryError::Full);
            }
            None => Ownership::default(),
        };
        let mut ownership = previous.clone();
        if before.is_none() || options.adopts {
            ownership.source = options.source.map(str::to_owned);
        }
        ownership.is_paused_by_command &=
            before.is_some_and(|it| it.is_paused()) && spec.paused != Some(false);
        let stays_paused = ownership.is_paused_by_command && spec.paused.is_none();
        spec.paused = (spec.is_paused() || stays_paused).then_some(true);
        let mut fields = before.map_or_else(Vec::new, |before| spec.changes_from(before));
        let is_adopted = before.is_some() && ownership.source != previous.source;
        if is_adopted {
            fields.push(FieldChange {
                pointer: "/source".to_owned(),
                before: previous.source.into(),
                after: ownership.source.clone().into(),
            });
        }
        let change = match before {
            None => PutChange::Created,
            Some(before) if *before == spec && !is_adopted => PutChange::Unchanged,
            Some(_) => PutChange::Changed,
        };
        let (spec, options) = spec.into_parts();
        Ok(Applied {
            monitor: Monitor {
                id,
                generation,
                spec,
            },
            options,
            change,
            fields,
            ownership,
            stays_paused,
        })
    }

    /// Stores a monitor together with `entries`, and schedules it. Returns the monitor with its new
    /// generation.
    async fn save(
        &self,
        monitor: Monitor,
        options: MonitorOptions,
        ownership: &Ownership,
        entries: Transaction,
    ) -> Result<Monitor, RegistryError> {
        let entries = ownership.stage(&self.store, &monitor.id, entries).await?;
        let definition = MonitorDefinition::from_parts(monitor.spec, options);
        let put = self.commit(&monitor.id, definition, entries).await?;
        if !self.is_applied(&put.monitor) {
            self.assigner
                .assign(std::slice::from_ref(&put.monitor))
                .await?;
        }
        Ok(put.monitor)
    }
}
