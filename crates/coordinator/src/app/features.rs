//! Creates and starts the services that act on verdicts and results.

mod deploys;
mod incidents;
mod notifications;
mod record;
mod slos;
mod status_pages;
mod ui;

use std::sync::Arc;

use store::DynStore;

use super::config::Config;
use crate::base::tasks::TaskGroup;
use crate::control::changes::{Changes, RETENTION_CONSUMER, Retention};
use crate::control::feed::FeedConsumers;
use crate::resources::Resources;
use crate::state::{Agents, AppState, Clients, Evidence, Features, Monitors, Scheduling};
use crate::status::access_histories::AccessHistories;

/// The components on which the services are built.
pub(super) struct Parts<'a> {
    pub(super) clients: &'a Clients,
    pub(super) config: &'a Config,
    pub(super) is_replica: bool,
    pub(super) store: &'a DynStore,
    pub(super) resources: &'a Arc<Resources>,
    pub(super) agents: &'a Agents,
    pub(super) monitors: &'a Monitors,
    pub(super) scheduling: &'a Scheduling,
    pub(super) evidence: &'a Evidence,
    pub(super) access: AccessHistories,
}

/// Creates the services and loads their stored state.
pub(super) async fn build(parts: &Parts<'_>) -> anyhow::Result<Features> {
    let record = record::build(parts).await?;
    let notifier = notifications::build(parts).await?;
    let deploys = deploys::build(parts, &notifier).await?;
    let slos = slos::build(parts, &record).await?;
    let incidents = incidents::build(parts, &record, &notifier, &deploys, &slos).await?;
    let status_pages = status_pages::build(parts, &record, &incidents).await?;
    notifier.set_last_active(record.gaps().last_tick());
    Ok(Features {
        changes: Arc::new(Changes::new(parts.store.clone())),
        record,
        notifier,
        deploys,
        slos,
        incidents,
        status_pages,
        ui: ui::build(parts).await?,
    })
}

/// Starts `consumers` and the tasks between a stored transition and its notification. They read
/// single monitors from the store, so they can run before all are loaded.
pub(super) async fn start_paging(
    state: &AppState,
    consumers: FeedConsumers,
    tasks: &mut TaskGroup,
) -> anyhow::Result<()> {
    incidents::add_consumer(state, consumers)
        .with_batches(RETENTION_CONSUMER, Retention(state.store.clone()))
        .start(&state.store, tasks)
        .await?;
    tasks.spawn("changes", Arc::clone(&state.features.changes).follow());
    notifications::spawn(state, tasks);
    Ok(())
}

/// Starts the other background tasks of the services. They can be aborted at any await point.
pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    record::spawn(state, tasks);
    deploys::spawn(state, tasks);
    slos::spawn(state, tasks);
    incidents::spawn(state, tasks);
    status_pages::spawn(state, tasks);
}
