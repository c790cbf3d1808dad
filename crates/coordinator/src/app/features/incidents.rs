//! Creates and starts the `incidents` service.

use std::sync::Arc;

use anyhow::Context as _;

use super::Parts;
use crate::app::config::Storage;
use crate::base::tasks::TaskGroup;
use crate::control::feed::FeedConsumers;
use crate::deploys::Deploys;
use crate::incidents::{Consumer, DamagedLogs, Incidents, Sources};
use crate::notifications::Notifier;
use crate::record::Record;
use crate::slos::Slos;
use crate::state::AppState;

pub(super) async fn build(
    parts: &Parts<'_>,
    record: &Arc<Record>,
    notifier: &Arc<Notifier>,
    deploys: &Arc<Deploys>,
    slos: &Arc<Slos>,
) -> anyhow::Result<Arc<Incidents>> {
    let data_dir = match &parts.config.storage {
        Storage::Embedded { folder, .. } if !parts.is_replica => Some(folder.clone()),
        Storage::Embedded { .. } | Storage::Memory(_) => None,
    };
    let damaged_logs = DamagedLogs::load(data_dir.as_deref());

    let incidents = Incidents::load(Sources {
        store: parts.store.clone(),
        audit: parts.clients.audit.clone(),
        file_edits: parts.monitors.registry.file_edits.clone(),
        access: parts.access.clone(),
        record: Arc::clone(record),
        status: parts.monitors.status.clone(),
        assignments: parts.scheduling.assignments.clone(),
        placement: parts.scheduling.assigner.placement.clone(),
        fleet: parts.agents.fleet.clone(),
        peering: parts.agents.peering.clone(),
        credentials: parts.monitors.credentials.clone(),
        contracts: parts.monitors.contracts.clone(),
        maintenance: parts.monitors.maintenance.schedule.clone(),
        resources: parts.resources.clone(),
        notifier: notifier.clone(),
        deploys: deploys.clone(),
        slos: slos.clone(),
        groups_storms: parts.config.groups_storms,
        rollups: parts.evidence.rollups.clone(),
        keys: parts.clients.keys.clone(),
        upkeep: parts.config.upkeep.clone(),
        acme: parts.config.acme.as_ref().map(|it| it.health.clone()),
        data_dir,
        damaged_logs: damaged_logs.context("data-dir: reading the reports of damaged logs")?,
    });
    let incidents = Arc::new(incidents.await.context("loading incidents")?);
    let source = Arc::downgrade(&incidents);
    notifier.register(source);
    Ok(incidents)
}

pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn_fallible("incidents", state.features.incidents.clone().run());
    let failures = state.features.incidents.clone().run_failures();
    tasks.spawn_fallible("incident failures", failures);
    let unreadable = state.features.incidents.clone().watch_unreadable();
    tasks.spawn("unreadable rows", unreadable);
}

pub(super) fn add_consumer(state: &AppState, consumers: FeedConsumers) -> FeedConsumers {
    consumers.with_batches("incidents", Consumer(state.features.incidents.clone()))
}
