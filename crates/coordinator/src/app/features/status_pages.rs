//! Creates and starts the `status_pages` service.

use std::sync::Arc;

use anyhow::Context as _;

use super::Parts;
use crate::app::shared_port::private_names;
use crate::base::tasks::TaskGroup;
use crate::incidents::Incidents;
use crate::record::Record;
use crate::state::AppState;
use crate::status_pages::{Addresses, Sources, StatusPages};

pub(super) async fn build(
    parts: &Parts<'_>,
    record: &Arc<Record>,
    incidents: &Arc<Incidents>,
) -> anyhow::Result<Arc<StatusPages>> {
    let sources = Sources {
        store: parts.store.clone(),
        resources: Arc::clone(parts.resources),
        record: Arc::clone(record),
        status: parts.monitors.status.clone(),
        maintenance: Arc::clone(&parts.monitors.maintenance.schedule),
        assignments: Arc::clone(&parts.scheduling.assignments),
        incidents: Arc::clone(incidents),
        rollups: Arc::clone(&parts.evidence.rollups),
    };
    let addresses = Addresses {
        public_url: parts.config.public_url.clone(),
        external_url: parts.config.external_url.clone(),
        private_names: private_names(parts.config, parts.store).await?,
    };
    let pages = StatusPages::load(sources, addresses).await;
    Ok(Arc::new(
        pages.context("loading the history of status pages")?,
    ))
}

pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn("status-pages", state.features.status_pages.clone().run());
}
