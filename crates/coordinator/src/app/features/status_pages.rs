//! Creates the `status_pages` service.

use std::sync::Arc;

use super::Parts;
use crate::incidents::Incidents;
use crate::status_pages::{Sources, StatusPages};

pub(super) fn build(parts: &Parts<'_>, incidents: &Arc<Incidents>) -> Arc<StatusPages> {
    let sources = Sources {
        store: parts.store.clone(),
        resources: Arc::clone(parts.resources),
        status: parts.monitors.status.clone(),
        maintenance: Arc::clone(&parts.monitors.maintenance.schedule),
        incidents: Arc::clone(incidents),
    };
    Arc::new(StatusPages::new(sources, parts.config.public_url.clone()))
}
