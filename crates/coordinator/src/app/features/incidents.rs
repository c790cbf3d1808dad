//! Creates and starts the `incidents` service.

use std::sync::Arc;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::control::feed::FeedConsumers;
use crate::deploys::Deploys;
use crate::incidents::Incidents;
use crate::notifications::Notifier;
use crate::slos::Slos;
use crate::state::AppState;

pub(super) async fn build(
    _parts: &Parts<'_>,
    _notifier: &Arc<Notifier>,
    _deploys: &Arc<Deploys>,
    _slos: &Arc<Slos>,
) -> anyhow::Result<Arc<Incidents>> {
    Ok(Arc::default())
}

pub(super) fn spawn(_state: &AppState, _tasks: &mut TaskGroup) {}

pub(super) fn add_consumer(_state: &AppState, consumers: FeedConsumers) -> FeedConsumers {
    consumers
}
