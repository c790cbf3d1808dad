//! Loads the monitors into a control plane.

use std::sync::Arc;

use anyhow::Context as _;
use model::Monitor;

use crate::base::clock::Stopwatch;
use crate::base::retry::with_retries;
use crate::control::replay::{self, Omitted};
use crate::credentials::{self, auth_check};
use crate::monitors::contracts;
use crate::state::AppState;

fn publish(state: &AppState, monitor: &Monitor) {
    state.monitors.registry.publish(monitor);
    state.monitors.credentials.expect_stored_token(monitor);
}

/// Loads the monitors that have stored tokens, which could expire during [`load`].
pub(super) async fn load_token_holders(state: &AppState) -> anyhow::Result<()> {
    let read = || credentials::with_stored_tokens(&state.store);
    let ids = with_retries("monitor-loader", read).await?;
    let assigner = &state.scheduling.assigner;
    let loaded = assigner.restore_first(&ids, |monitor| publish(state, monitor));
    loaded.await.context("reading the monitors")
}

/// Restores the monitors, their recent evidence and maintenance, so that evaluation can start.
/// Returns the evidence that is left for [`backfill`].
///
/// If `may_migrate` is true, this also migrates the stored monitors, before the API serves them.
pub(super) async fn load(state: &AppState, may_migrate: bool) -> anyhow::Result<Vec<Omitted>> {
    let (monitors, assigner) = (&state.monitors, &state.scheduling.assigner);
    let mut stopwatch = Stopwatch::start();
    let loaded = assigner.restore(|monitor| publish(state, monitor));
    loaded.await.context("reading the monitors")?;
    let read = || auth_check::restore(&state.store, &monitors.credentials);
    let checks = with_retries("monitor-loader", read).await;
    checks.context("reading the unauthenticated checks")?;
    let monitors_ms = stopwatch.lap_ms();
    let (mut omitted, mut contracts_ms, mut replay_ms) = (Vec::new(), None, None);
    // In a cluster, the owner of each shard does this.
    if !state.options.is_replica {
        let restored = contracts::restore(&state.store, &monitors.states).await;
        restored.context("reading the contracts")?;
        contracts_ms = Some(stopwatch.lap_ms());
        let replayed = replay::replay(&state.store, &monitors.states, &state.evidence.admission);
        omitted = replayed.await.context("replaying recent evidence")?;
        replay_ms = Some(stopwatch.lap_ms());
    }
    let restored = monitors.maintenance.restore().await;
    restored.context("restoring declared maintenance")?;
    if may_migrate {
        let migrated = with_retries("monitor-loader", || monitors.registry.migrate()).await;
        migrated.context("migrating the monitors")?;
    }
    // The first schedule of each agent must include the monitors from files.
    if let Some(directory_sync) = &monitors.directory_sync {
        directory_sync.sync().await;
    }
    assigner.assignments.loaded.open();
    let count = assigner.assignments.len();
    if count > 0 {
        let other_ms = stopwatch.lap_ms();
        tracing::info!(
            count,
            monitors_ms,
            contracts_ms,
            replay_ms,
            other_ms,
            "loaded the monitors"
        );
    }
    Ok(omitted)
}

/// Reads the evidence that the replay has omitted, and then waits until it is aborted.
pub(super) async fn backfill(state: Arc<AppState>, omitted: Vec<Omitted>) {
    for omitted in omitted {
        let (states, admission) = (&state.monitors.states, &state.evidence.admission);
        omitted.backfill(&state.store, states, admission).await;
    }
    std::future::pending().await
}
