//! Creates and starts the `notifications` service.

use std::sync::Arc;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::notifications::Notifier;
use crate::state::AppState;

pub(super) async fn build(_parts: &Parts<'_>) -> anyhow::Result<Arc<Notifier>> {
    Ok(Arc::default())
}

pub(super) fn spawn(_state: &AppState, _tasks: &mut TaskGroup) {}
