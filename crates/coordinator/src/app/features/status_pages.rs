//! Creates and starts the `status_pages` service.

use std::sync::Arc;

use super::Parts;
use crate::incidents::Incidents;
use crate::status_pages::StatusPages;

pub(super) fn build(_parts: &Parts<'_>, _incidents: &Arc<Incidents>) -> Arc<StatusPages> {
    Arc::default()
}
