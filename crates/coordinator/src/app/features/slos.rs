//! Creates and starts the `slos` service.

use std::sync::Arc;

use anyhow::Context as _;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::record::Record;
use crate::slos::{Counter, Slos, Sources};
use crate::state::AppState;

pub(super) async fn build(parts: &Parts<'_>, record: &Arc<Record>) -> anyhow::Result<Arc<Slos>> {
    let slos = Slos::load(Sources {
        store: parts.store.clone(),
        resources: parts.resources.clone(),
        access: parts.access.clone(),
        record: Arc::clone(record),
        status: parts.monitors.status.clone(),
        budgets: parts.scheduling.budgets.clone(),
    });
    Ok(Arc::new(slos.await.context("loading the SLO counters")?))
}

pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn("slos", Counter::new(state.features.slos.clone()).run());
}
