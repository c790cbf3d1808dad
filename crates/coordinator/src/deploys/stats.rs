//! The values behind the metrics of deploys and gates.

use std::collections::BTreeMap;

use api_types::deploys::{Deploy, DeployKind, DeployResult};
use api_types::gate_evidence::Decision;
use store::{DynStore, StoreError};
use verdict::MAX_DEPLOY_DURATION;

use super::records::{Record as _, Records};
use super::{Deploys, now_ms};

/// How long a monitor's latest deploy is exported, in milliseconds.
const EXPORT_MS: u64 = 86_400_000;
/// Maximum number of deploys that are read at start-up.
const MAX_RESTORED: usize = 10_000;

/// The latest deploy of a monitor.
#[derive(Debug, Clone)]
pub(crate) struct Marker {
    pub(crate) at_ms: u64,
    pub(crate) kind: String,
    pub(crate) version: String,
}

/// Counters since the coordinator started, and the recent deploys.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeployStats {
    /// The deploys of the last day, by monitor.
    pub(crate) latest: BTreeMap<String, Marker>,
    /// Number of recorded deploys, by kind.
    pub(crate) deploys: BTreeMap<&'static str, u64>,
    /// Number of stored decisions, by decision.
    pub(crate) decisions: BTreeMap<&'static str, u64>,
    pub(crate) running_gates: usize,
}

impl DeployStats {
    /// Makes `deploy` the latest of each of its monitors that has no later one.
    pub(crate) fn mark(&mut self, deploy: &Deploy) {
        let marker = Marker {
            at_ms: deploy.at_ms(),
            kind: deploy.kind.to_string(),
            version: deploy.version.clone(),
        };
        for monitor in &deploy.monitors {
            let known = self.latest.get(monitor);
            if known.is_none_or(|known| known.at_ms <= marker.at_ms) {
                self.latest.insert(monitor.clone(), marker.clone());
            }
        }
    }

    pub(super) fn count_deploy(&mut self, deploy: &Deploy) {
        let kind = deploy.kind.known().copied().map_or("", DeployKind::as_str);
        *self.deploys.entry(kind).or_default() += 1;
    }

    pub(super) fn count_decision(&mut self, decision: Decision) {
        *self.decisions.entry(decision.as_str()).or_default() += 1;
    }

    pub(super) fn expire(&mut self, now_ms: u64) {
        self.latest
            .retain(|_, marker| marker.at_ms + EXPORT_MS > now_ms);
    }
}

impl Deploys {
    /// Returns the current values of the metrics.
    pub(crate) fn stats(&self) -> DeployStats {
        let running_gates = self.running.lock().len();
        DeployStats {
            running_gates,
            ..self.stats.lock().clone()
        }
    }

    /// Passes a stored deploy to the metrics, and to the evaluators of the monitors that have no
    /// later one.
    pub(super) fn publish_marker(&self, deploy: &Deploy) {
        let at_ms = deploy.at_ms();
        let running_since = (deploy.result == DeployResult::Running).then_some(at_ms);
        let mut stats = self.stats.lock();
        stats.mark(deploy);
        for name in &deploy.monitors {
            if stats.latest.get(name).is_some_and(|it| it.at_ms == at_ms)
                && let Ok(id) = name.parse()
            {
                self.assigner
                    .placement
                    .set_deploy(id, running_since, now_ms());
            }
        }
    }

    pub(super) async fn restore_stats(&self) -> Result<(), StoreError> {
        for deploy in recent(&self.deploys, EXPORT_MS).await? {
            self.publish_marker(&deploy);
        }
        Ok(())
    }
}

/// Returns the Unix time at which each monitor's latest deploy started, if it is still running.
pub(crate) async fn running_since(store: &DynStore) -> Result<BTreeMap<String, u64>, StoreError> {
    let deploys = recent(&Records::new(store.clone()), MAX_DEPLOY_DURATION).await?;
    let mut running = BTreeMap::new();
    for deploy in deploys {
        let at_ms = deploy.at_ms();
        for name in deploy.monitors {
            if deploy.result == DeployResult::Running {
                running.insert(name, at_ms);
            } else {
                running.remove(&name);
            }
        }
    }
    Ok(running)
}

/// Returns the deploys of the last `period_ms`, oldest first.
async fn recent(deploys: &Records<Deploy>, period_ms: u64) -> Result<Vec<Deploy>, StoreError> {
    let mut places = deploys
        .places(None, (u64::MAX, u64::MAX), MAX_RESTORED)
        .await?;
    let oldest_ms = now_ms().saturating_sub(period_ms);
    places.retain(|(at_ms, _)| *at_ms > oldest_ms);
    places.reverse();
    deploys.read_all(&places).await
}
