//! Creates and starts the `record` service.

use std::sync::Arc;

use anyhow::Context as _;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::record::{Record, Sources};
use crate::state::AppState;

pub(super) async fn build(parts: &Parts<'_>) -> anyhow::Result<Arc<Record>> {
    let record = Record::load(Sources {
        store: parts.store.clone(),
        status: parts.monitors.status.clone(),
        access: parts.access.clone(),
        maintenance: Arc::clone(&parts.monitors.maintenance.schedule),
        budgets: Arc::clone(&parts.scheduling.budgets),
        rollups: Arc::clone(&parts.evidence.rollups),
    });
    Ok(Arc::new(
        record.await.context("loading the history of monitors")?,
    ))
}

pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn("record", state.features.record.clone().run());
}
