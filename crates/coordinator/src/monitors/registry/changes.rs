//! Creates, replaces, pauses and prunes monitors for the API.

use api_types::monitors::PutChange;
use http::StatusCode;
use model::monitor::FieldChange;
use model::{Monitor, MonitorDefinition, MonitorId, export_problem, keep_url_secrets};
use store::Store as _;

use super::batch::{Stored, Write};
use super::{PUT_ACTION, Registry, RegistryError, validate};
use crate::access::audit::Call;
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

/// One monitor of a batch.
#[derive(Debug)]
pub(crate) struct PutItem {
    pub(crate) id: MonitorId,
    pub(crate) spec: MonitorDefinition,
    /// Takes the place of [`PutOptions::if_generation`].
    pub(crate) if_generation: Option<u64>,
}

/// The effect of applying a spec.
#[derive(Debug)]
pub(crate) struct Applied {
    /// The resulting monitor. After a dry run it has its previous generation, or 0 if it is new.
    pub(crate) monitor: Monitor,
    pub(crate) change: PutChange,
    pub(crate) fields: Vec<FieldChange>,
    pub(crate) ownership: Ownership,
    /// Whether the monitor is paused although the spec did not ask for that.
    pub(crate) stays_paused: bool,
}

impl Applied {
    /// Returns the change as the audit log describes it, if there is one.
    pub(crate) fn call(&self) -> Option<Call> {
        let status = match self.change {
            PutChange::Created => StatusCode::CREATED,
            PutChange::Changed => StatusCode::OK,
            PutChange::Unchanged => return None,
        };
        Some(Call::new(PUT_ACTION, self.monitor.id.as_str(), status))
    }

    fn to_write(&self, before: Stored) -> Write {
        Write {
            id: self.monitor.id.clone(),
            before,
            definition: self.monitor.spec.clone(),
            is_whole: true,
            ownership: self.ownership.clone(),
            // The API takes over a monitor from a directory that is no longer configured.
            is_from_file: false,
            call: self.call(),
        }
    }
}

impl Registry {
    /// Creates a monitor or replaces its whole spec. An equal spec changes nothing.
    pub(crate) async fn put(
        &self,
        id: MonitorId,
        spec: MonitorDefinition,
        options: PutOptions<'_>,
    ) -> Result<Applied, RegistryError> {
        let item = PutItem {
            id: id.clone(),
            spec,
            if_generation: options.if_generation,
        };
        let mut applied = Vec::new();
        self.put_all(vec![item], options, &mut applied).await?;
        applied.pop().ok_or(RegistryError::Unknown(id))
    }

    /// Does [`Self::put`] for each item, in order, and adds the effects to `applied`. An error belongs
    /// to the first item without an effect.
    pub(crate) async fn put_all(
        &self,
        mut items: Vec<PutItem>,
        options: PutOptions<'_>,
        applied: &mut Vec<Applied>,
    ) -> Result<(), RegistryError> {
        let _writing = if options.dry_run {
            None
        } else {
            Some(self.writes.lock().await)
        };
        while !items.is_empty() {
            // A repeated name starts another transaction, so that it sees its earlier change.
            let mut ids = Vec::new();
            while let Some(item) = items.get(ids.len()).filter(|it| !ids.contains(&it.id)) {
                ids.push(item.id.clone());
            }
            let stored = Stored::read(&self.store, &ids).await?;
            let mut room = self
                .max_monitors
                .saturating_sub(self.assigner.assignments.len());
            let (mut planned, mut writes) = (Vec::new(), Vec::new());
            let result: Result<(), RegistryError> = items
                .drain(..ids.len())
                .zip(stored)
                .try_for_each(|(item, before)| {
                    let plan = self.plan(item, &before, options)?;
                    if plan.change == PutChange::Created {
                        room = room
                            .checked_sub(1)
                            .ok_or(RegistryError::Full(self.max_monitors))?;
                    }
                    writes.push(plan.to_write(before));
                    planned.push(plan);
                    Ok(())
                });
            if !options.dry_run {
                for (plan, generation) in planned.iter_mut().zip(self.save(writes).await?) {
                    plan.monitor.generation = generation;
                }
            }
            applied.append(&mut planned);
            result?;
        }
        Ok(())
    }

    /// Pauses or resumes a monitor. Returns the monitor, and whether anything changed.
    pub(crate) async fn set_paused(
        &self,
        id: &MonitorId,
        is_paused: bool,
    ) -> Result<(Monitor, bool), RegistryError> {
        let _writing = self.writes.lock().await;
        self.check_api_may_change(id).await?;
        let before = Stored::read(&self.store, std::slice::from_ref(id))
            .await?
            .pop()
            .unwrap_or_default();
        let mut monitor = before
            .monitor
            .clone()
            .ok_or_else(|| RegistryError::Unknown(id.clone()))?;
        let mut ownership = before.ownership.clone();
        let is_changed =
            monitor.spec.is_paused() != is_paused || ownership.is_paused_by_command != is_paused;
        monitor.spec.paused = is_paused.then_some(true);
        ownership.is_paused_by_command = is_paused;
        let action = if is_paused {
            "pauseMonitor"
        } else {
            "resumeMonitor"
        };
        let write = Write {
            call: is_changed.then(|| Call::new(action, id.as_str(), StatusCode::OK)),
            id: id.clone(),
            definition: monitor.spec.clone(),
            is_whole: false,
            ownership,
            is_from_file: before.is_from_file,
            before,
        };
        monitor.generation = self.save(vec![write]).await?.pop().unwrap_or_default();
        Ok((monitor, is_changed))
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
    fn plan(
        &self,
        item: PutItem,
        known: &Stored,
        options: PutOptions<'_>,
    ) -> Result<Applied, RegistryError> {
        let (id, mut spec, before) = (item.id, item.spec, known.definition());
        let generation = known.monitor.as_ref().map_or(0, |it| it.generation);
        match item.if_generation {
            Some(0) if before.is_some() => return Err(RegistryError::Exists(id)),
            Some(wanted) if wanted != generation => return Err(RegistryError::Outdated(id)),
            Some(_) | None => {}
        }
        keep_url_secrets(&id, &mut spec, before).map_err(RegistryError::Fields)?;
        if options.keeps_secrets {
            spec.keep_secrets(before).map_err(RegistryError::Fields)?;
        }
        if let Some(before) = before {
            spec.keep_default_timeouts(before);
        }
        validate(&id, &spec)?;
        // A script may keep applying a monitor that an earlier release accepted.
        if before != Some(&spec)
            && let Some(problem) = export_problem(&spec)
        {
            return Err(RegistryError::Fields(vec![problem]));
        }
        if known.is_from_file && self.has_directory {
            return Err(RegistryError::InFile(id));
        }
        let previous = before.map_or_else(Ownership::default, |_| known.ownership.clone());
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
        Ok(Applied {
            monitor: Monitor {
                id,
                generation,
                spec,
            },
            change,
            fields,
            ownership,
            stays_paused,
        })
    }
}
