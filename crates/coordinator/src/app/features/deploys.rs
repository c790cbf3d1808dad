//! Creates and starts the `deploys` service.

use std::sync::Arc;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::deploys::Deploys;
use crate::notifications::Notifier;
use crate::state::AppState;

pub(super) async fn build(
    _parts: &Parts<'_>,
    _notifier: &Arc<Notifier>,
) -> anyhow::Result<Arc<Deploys>> {
    Ok(Arc::default())
}

pub(super) fn spawn(_state: &AppState, _tasks: &mut TaskGroup) {}
