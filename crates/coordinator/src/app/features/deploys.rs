//! Creates and starts the `deploys` service.

use std::sync::Arc;

use anyhow::Context as _;

use super::Parts;
use crate::base::tasks::TaskGroup;
use crate::deploys::{Deploys, Prometheus, Sources};
use crate::notifications::Notifier;
use crate::state::AppState;

pub(super) async fn build(
    parts: &Parts<'_>,
    notifier: &Arc<Notifier>,
) -> anyhow::Result<Arc<Deploys>> {
    let prometheus = match &parts.config.prometheus_url {
        Some(url) => {
            let token_file = parts.config.prometheus_token_file.clone();
            let access = parts
                .config
                .prometheus_access
                .clone()
                .with_token(token_file);
            Some(Prometheus::new(
                url,
                access,
                parts.config.outbound_dialer()?,
            ))
        }
        None => None,
    };
    let deploys = Deploys::open(
        parts.store.clone(),
        Arc::clone(notifier),
        Arc::clone(&parts.scheduling.assigner),
        Sources {
            status: parts.monitors.status.clone(),
            rollups: Arc::clone(&parts.evidence.rollups),
            credentials: Arc::clone(&parts.monitors.credentials),
            contracts: Arc::clone(&parts.monitors.contracts),
            prometheus,
        },
    );
    Ok(Arc::new(
        deploys.await.context("loading deploys and gates")?,
    ))
}

pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    let deploys = &state.features.deploys;
    tasks.spawn("gates", Arc::clone(deploys).run_gates());
    tasks.spawn("deploy-retention", Arc::clone(deploys).run_retention());
}
