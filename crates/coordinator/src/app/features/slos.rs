//! Creates and starts the `slos` service.

use std::sync::Arc;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::slos::Slos;
use crate::state::AppState;

pub(super) async fn build(_parts: &Parts<'_>) -> anyhow::Result<Arc<Slos>> {
    Ok(Arc::default())
}

pub(super) fn spawn(_state: &AppState, _tasks: &mut TaskGroup) {}
