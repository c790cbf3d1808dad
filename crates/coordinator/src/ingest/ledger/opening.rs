//! Loads the lanes of a spool when a report stream opens.

use std::collections::BTreeMap;
use std::sync::Arc;

use delivery::{Applied, SEQUENCES, Span};
use rpc::v1;
use store::{DynStore, Store as _};
use tokio::sync::Mutex;

use super::ownership::Shard;
use super::{LaneStates, Ledger, LedgerError};
use crate::fleet::connections::Fleet;
use crate::ingest::spool_epochs::Spool;

impl Ledger {
    /// Returns the lane states for a new stream, and counts the records that the spool has dropped.
    /// An unknown spool has no losses, because its earlier records went to another store.
    pub(crate) async fn lane_states(
        &self,
        store: &DynStore,
        fleet: &Fleet,
        agent: &str,
        session: u64,
        spool: &Spool,
        starts: &[v1::LaneStart],
    ) -> Result<LaneStates, LedgerError> {
        let spool_epoch = spool.epoch;
        let last = self.spool_of(agent);
        let mut last = last.lock().await;
        // The stored state of a lane is final only if it is read after the takeover.
        let fences: Vec<Option<u64>> = self.lanes.iter().map(Shard::current_fence).collect();
        let mut stored: BTreeMap<u16, Applied> = if *last == spool_epoch && !self.is_shared {
            BTreeMap::new()
        } else {
            let stored = store.applied(agent, spool_epoch).await?;
            stored.into_iter().collect()
        };
        let durable = *store.durable().borrow();
        let starts = &starts[..starts.len().min(self.lanes.len())];
        let mut states = LaneStates::default();
        // If this call is cancelled or fails, the spool is only partly loaded.
        *last = 0;
        for (lane, (shard, fence)) in (0_u16..).zip(self.lanes.iter().zip(fences)) {
            let start = starts.iter().find(|start| start.lane == u32::from(lane));
            let stored = stored.remove(&lane);
            let mut spools = shard.spools.lock().await;
            // A newer stream may already have loaded a different spool, which must not be evicted.
            if !fleet.is_current(agent, session) {
                return Err(LedgerError::Fenced);
            }
            let Some(fence) = fence.filter(|_| fence == shard.current_fence()) else {
                continue;
            };
            states.owned.push((lane, fence));
            spools.evict_others(agent, spool_epoch, durable);
            let is_used =
                stored.is_some() || start.is_some() || spools.contains(agent, spool_epoch);
            if !is_used && !self.is_shared {
                continue;
            }
            // An older stream of this agent may have applied more since the store was read.
            let state = spools.get_or_load(agent, spool_epoch, stored);
            let end = start.and_then(|start| start.end_seq).unwrap_or_default();
            // Agents that use spool tokens report every lane that they have ever used.
            states.is_behind |= spool.token != 0 && state.applied().end() > end;
            let below = Span {
                first: 0,
                end: start.map_or(0, |start| start.oldest_seq.min(SEQUENCES)),
            };
            let lost = state.begin_at(below, spool.is_known);
            if !spool.is_known && !below.is_empty() {
                // Store this now, or after a restart the earlier records would count as lost.
                let batch = state.empty_batch(agent, spool_epoch, lane);
                self.append(store, fence, batch).await?;
            }
            states.lost = states.lost.saturating_add(lost);
            states.total_lost = states.total_lost.saturating_add(state.applied().lost());
            states.lanes.push((lane, state.durable(durable).clone()));
        }
        *last = spool_epoch;
        Ok(states)
    }

    fn spool_of(&self, agent: &str) -> Arc<Mutex<u64>> {
        let mut spools = self.spools.lock();
        Arc::clone(spools.entry(agent.to_owned()).or_default())
    }
}
