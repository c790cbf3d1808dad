//! Stores traces: one row per monitor, with the traces of its most recent transitions.

use model::MonitorId;
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};
use store::{DynStore, Kind, StoreError};
use verdict::Ms;

use super::{AgentTrace, Tracer};
use crate::base::table::{OnCorrupt, Table};

/// The traces, by monitor ID.
const TRACES: Table<Row> = Table::builtin(Kind::Trace, OnCorrupt::Skip);
/// Number of transitions per monitor whose traces are retained. Each takes at most 16 KiB, and
/// typically 2 KiB.
const MAX_TRANSITIONS: usize = 8;

/// The traces that belong to a transition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TransitionTraces {
    /// The time of the transition, which also identifies it.
    pub(crate) at: Ms,
    pub(crate) verdict: Verdict,
    pub(crate) seen: Vec<AgentTrace>,
    /// Whether the transition is about a slow path.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_slow: bool,
    /// Whether the first agent's probes connect and then time out, while another agent succeeds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stalled: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Row {
    version: u32,
    /// Oldest first.
    pairs: Vec<TransitionTraces>,
}

/// Loads the traces of a monitor's most recent transitions, oldest first.
pub(crate) async fn load(
    store: &DynStore,
    monitor: &MonitorId,
) -> Result<Vec<TransitionTraces>, StoreError> {
    let row = TRACES.get(store, monitor.as_str()).await?;
    Ok(row.unwrap_or_default().pairs)
}

impl Tracer {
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
        let mut pairs = row.unwrap_or_default().pairs;
        pairs.push(pair.clone());
        pairs.drain(..pairs.len().saturating_sub(MAX_TRANSITIONS));
        Some(Row { version: 1, pairs })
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
