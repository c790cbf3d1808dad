//! Stores traces: one row per monitor, with the traces of its most recent transitions.

use model::MonitorId;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use store::{DynStore, Kind, StoreError};
use verdict::{Evidence, Ms, Symptom, Transition, is_path_finding};

use super::{AgentTrace, Tracer};
use crate::base::table::{OnCorrupt, Table};

/// The traces, by monitor ID.
const TRACES: Table<Row> = Table::builtin(Kind::Trace, OnCorrupt::Skip);
/// Number of transitions per monitor whose traces are retained. Each typically takes 8 KiB.
const MAX_TRANSITIONS: usize = 8;
/// Maximum time between a finding and the transition that summarises it.
const FINDING_LAG: Ms = 60_000;

/// The traces that belong to a transition or a network finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TransitionTraces {
    /// The time of the transition, which also identifies it, or at which the finding was seen.
    pub(crate) at: Ms,
    pub(crate) verdict: Verdict,
    /// The symptom of the finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symptom: Option<Symptom>,
    pub(crate) seen: Vec<AgentTrace>,
    /// Whether the transition is about a slow path.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_slow: bool,
    /// Whether the first agent's probes connect and then time out, while another agent succeeds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stalled: bool,
}

impl TransitionTraces {
    /// Returns whether these are the traces of a transition, or of the finding that it summarises.
    pub(crate) fn belongs_to(&self, change: &Transition) -> bool {
        self.symptom.map_or(self.at == change.at, |symptom| {
            change.reason.as_deref() == Some(symptom.reason())
                && self.is_on_path_of(&change.evidence)
                && self.at.abs_diff(change.at) < FINDING_LAG
        })
    }

    /// Returns whether a verdict about paths names the first agent.
    pub(super) fn is_on_path_of(&self, evidence: &Evidence) -> bool {
        let is_named = |seen: &AgentTrace| evidence.failing.iter().any(|it| it.agent == seen.agent);
        is_path_finding(evidence) && self.seen.first().is_some_and(is_named)
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Row {
    version: u32,
    /// Oldest first.
    pairs: Vec<TransitionTraces>,
    /// The traces of the latest request through the API.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    requested: Vec<AgentTrace>,
}

/// Loads the traces of a monitor's most recent transitions, oldest first.
pub(crate) async fn load(
    store: &DynStore,
    monitor: &MonitorId,
) -> Result<Vec<TransitionTraces>, StoreError> {
    let row = TRACES.get(store, monitor.as_str()).await?;
    Ok(row.unwrap_or_default().pairs)
}

/// Loads a monitor's traces for faults and requests, oldest first.
pub(super) async fn all_traces(
    store: &DynStore,
    monitor: &MonitorId,
) -> Result<Vec<AgentTrace>, StoreError> {
    let row = TRACES
        .get(store, monitor.as_str())
        .await?
        .unwrap_or_default();
    let mut all = row.requested;
    for pair in row.pairs {
        all.extend(pair.seen.into_iter().map(|seen| AgentTrace {
            at: seen.at.max(pair.at),
            ..seen
        }));
    }
    all.sort_by_key(|it| it.at);
    Ok(all)
}

impl Tracer {
    /// Replaces the traces of the previous request, unless there are none or the monitor is deleted.
    pub(super) async fn store_requested(
        &self,
        monitor: &MonitorId,
        seen: Vec<AgentTrace>,
    ) -> Result<(), StoreError> {
        let _writing = self.writes.lock().await;
        if seen.is_empty() || !self.status.summaries().has(monitor.as_str()) {
            return Ok(());
        }
        let replace = |row: Option<Row>| {
            Some(Row {
                version: 1,
                requested: seen.clone(),
                ..row.unwrap_or_default()
            })
        };
        TRACES
            .update(&self.store, monitor.as_str(), replace)
            .await
            .map(drop)
    }

    /// Stores the traces of a transition and evicts the oldest. Does nothing if the monitor has
    /// been deleted in the meantime.
    pub(super) async fn attach(
        &self,
        monitor: &MonitorId,
        pair: TransitionTraces,
    ) -> Result<(), StoreError> {
        let _writing = self.writes.lock().await;
        if !self.status.summaries().has(monitor.as_str()) {
            return Ok(());
        }
        append(&self.store, monitor, pair).await
    }
}

async fn append(
    store: &DynStore,
    monitor: &MonitorId,
    pair: TransitionTraces,
) -> Result<(), StoreError> {
    let append = |row: Option<Row>| {
        let Row {
            mut pairs,
            requested,
            ..
        } = row.unwrap_or_default();
        pairs.push(pair.clone());
        pairs.drain(..pairs.len().saturating_sub(MAX_TRANSITIONS));
        Some(Row {
            version: 1,
            pairs,
            requested,
        })
    };
    TRACES
        .update(store, monitor.as_str(), append)
        .await
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::MemoryStore;

    #[tokio::test]
    async fn retains_the_last_eight() {
        let store = DynStore::new(MemoryStore::new(0));
        let monitor: MonitorId = "docs".parse().unwrap();
        for at in 0..10 {
            let pair = TransitionTraces {
                at,
                verdict: Verdict::Regional,
                symptom: None,
                seen: Vec::new(),
                is_slow: false,
                is_stalled: false,
            };
            append(&store, &monitor, pair).await.unwrap();
        }
        let result = load(&store, &monitor).await.unwrap();
        let at: Vec<Ms> = result.iter().map(|pair| pair.at).collect();
        assert_eq!(at, (2..10).collect::<Vec<Ms>>());
    }
}
