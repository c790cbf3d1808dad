//! Implements [`Store`] and [`History`] by calling the SQL modules.

use std::slice::from_ref;

use delivery::Applied;
use model::{Monitor, MonitorDefinition, MonitorId};
use store::{
    Batch, Collection, CommitOutcome, EntryValue, EvidenceKey, FeedPage, FeedPosition, History,
    Kept, Kind, MonitorCommit, MonitorWrite, NewTransition, Position, Put, RollupKey, RollupStep,
    Snapshot, Store, StoreError, Transaction,
};
use tokio::sync::watch;
use window::{Level, Rollup};

use crate::{
    PostgresStore, applied, entries, evidence, feed, monitors, ordinals, partitions, rollups,
    spools, transitions,
};

impl Store for PostgresStore {
    async fn put_monitor(
        &self,
        id: &MonitorId,
        spec: MonitorDefinition,
    ) -> Result<Put, StoreError> {
        let written = monitors::commit(self, id, MonitorWrite::put(spec), Transaction::new());
        written.await?.stored()
    }

    async fn monitor(&self, id: &MonitorId) -> Result<Option<Monitor>, StoreError> {
        monitors::read(self, id).await
    }

    async fn monitors(&self) -> Result<Vec<Monitor>, StoreError> {
        monitors::all(self).await
    }

    async fn monitors_page(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
    ) -> Result<Vec<Monitor>, StoreError> {
        monitors::page(self, after, limit).await
    }

    async fn monitor_ids(
        &self,
        after: Option<&MonitorId>,
        limit: usize,
    ) -> Result<Vec<MonitorId>, StoreError> {
        monitors::ids(self, after, limit).await
    }

    async fn unreadable_monitors(&self) -> Result<Vec<MonitorId>, StoreError> {
        monitors::unreadable(self).await
    }

    async fn delete_monitor(&self, id: &MonitorId) -> Result<bool, StoreError> {
        let written = monitors::commit(self, id, MonitorWrite::delete(), Transaction::new());
        written.await?.deleted()
    }

    async fn put_monitors(
        &self,
        specs: Vec<(MonitorId, MonitorDefinition)>,
        entries: Vec<EntryValue>,
    ) -> Result<Vec<Monitor>, StoreError> {
        monitors::put_all(self, specs, entries.into()).await
    }

    async fn commit_monitor(
        &self,
        id: &MonitorId,
        write: MonitorWrite,
        transaction: Transaction,
    ) -> Result<MonitorCommit, StoreError> {
        monitors::commit(self, id, write, transaction).await
    }

    async fn read_monitors(&self, ids: &[MonitorId]) -> Result<Vec<Option<Monitor>>, StoreError> {
        monitors::read_all(self, ids).await
    }

    async fn read_entries(
        &self,
        collection: Collection,
        ids: &[String],
    ) -> Result<Vec<Option<Vec<u8>>>, StoreError> {
        entries::read_all(self, collection, ids).await
    }

    async fn entry(&self, kind: Kind, id: &str) -> Result<Option<Vec<u8>>, StoreError> {
        entries::read(self, kind.into(), id).await
    }

    async fn entries(&self, kind: Kind) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        entries::all(self, kind.into()).await
    }

    async fn read_entry(
        &self,
        collection: Collection,
        id: &str,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        entries::read(self, collection, id).await
    }

    async fn entries_page(
        &self,
        collection: Collection,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        entries::page(self, collection, prefix, after, limit).await
    }

    async fn replace(
        &self,
        kind: Kind,
        id: &str,
        expected: Option<&[u8]>,
        new: Option<Vec<u8>>,
    ) -> Result<bool, StoreError> {
        let transaction = Transaction::new()
            .require(kind, id, expected.map(<[u8]>::to_vec))
            .write(kind, id, new);
        Ok(entries::commit(self, transaction).await?.is_committed())
    }

    async fn commit(&self, transaction: Transaction) -> Result<CommitOutcome, StoreError> {
        entries::commit(self, transaction).await
    }

    async fn ordinal(&self, monitor: &MonitorId, agent: &str) -> Result<u32, StoreError> {
        // Most calls are for a known agent, and a read is much cheaper than a commit.
        let mut known = ordinals::read(self, from_ref(monitor))
            .await?
            .into_iter()
            .flatten();
        if let Some((_, ordinal)) = known.find(|(name, _)| name == agent) {
            return Ok(ordinal);
        }
        let pair = [(monitor.clone(), agent.to_owned())];
        Ok(ordinals::assign(self, &pair)
            .await?
            .pop()
            .unwrap_or_default())
    }

    async fn assign_ordinals(&self, pairs: &[(MonitorId, String)]) -> Result<Vec<u32>, StoreError> {
        ordinals::assign(self, pairs).await
    }

    async fn numbered(&self, monitor: &MonitorId) -> Result<Vec<String>, StoreError> {
        let found = ordinals::read(self, from_ref(monitor)).await?.into_iter();
        Ok(found.flatten().map(|(agent, _)| agent).collect())
    }

    async fn ordinals(
        &self,
        monitors: &[MonitorId],
    ) -> Result<Vec<Vec<(String, u32)>>, StoreError> {
        ordinals::read(self, monitors).await
    }

    async fn spool_epoch(&self, agent: &str, claimed: u64) -> Result<u64, StoreError> {
        spools::epoch(self, agent, claimed).await
    }

    async fn spool_mark(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        spools::mark(self, agent, spool_epoch).await
    }

    async fn mark_spool(
        &self,
        agent: &str,
        spool_epoch: u64,
        mark: Vec<u8>,
    ) -> Result<(), StoreError> {
        spools::set_mark(self, agent, spool_epoch, mark).await
    }

    async fn applied(
        &self,
        agent: &str,
        spool_epoch: u64,
    ) -> Result<Vec<(u16, Applied)>, StoreError> {
        applied::read(self, agent, spool_epoch).await
    }

    async fn take_shard(&self, shard: u16) -> Result<u64, StoreError> {
        self.take(shard).await
    }

    async fn append(&self, fence: u64, batch: Batch) -> Result<Position, StoreError> {
        self.shared.queue.append(fence, self.guard, batch).await
    }

    async fn evidence(
        &self,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        evidence::page(self, since_ms, after, limit).await
    }

    async fn forget_evidence(&self, before_ms: u64) -> Result<(), StoreError> {
        evidence::delete_before(self, before_ms).await
    }

    async fn snapshot(&self) -> Result<Option<Snapshot>, StoreError> {
        Ok(None)
    }

    async fn transition(
        &self,
        fence: u64,
        monitor: &MonitorId,
        expected: u64,
        row: Vec<u8>,
    ) -> Result<bool, StoreError> {
        let new = NewTransition {
            fence,
            monitor: monitor.clone(),
            expected,
            row,
        };
        Ok(transitions::append(self, vec![new]).await? == [true])
    }

    async fn append_transitions(&self, rows: Vec<NewTransition>) -> Result<Vec<bool>, StoreError> {
        transitions::append(self, rows).await
    }

    async fn transitions(
        &self,
        monitor: &MonitorId,
        limit: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let mut found = transitions::latest(self, from_ref(monitor), limit).await?;
        Ok(found.pop().unwrap_or_default())
    }

    async fn latest_transitions(
        &self,
        monitors: &[MonitorId],
        limit: usize,
    ) -> Result<Vec<Vec<(u64, Vec<u8>)>>, StoreError> {
        transitions::latest(self, monitors, limit).await
    }

    async fn feed(&self, after: FeedPosition, limit: usize) -> Result<FeedPage, StoreError> {
        feed::page(self, after, limit).await
    }

    async fn register_consumer(
        &self,
        name: &str,
        start_after: FeedPosition,
    ) -> Result<FeedPosition, StoreError> {
        feed::register(self, name, start_after).await
    }

    async fn remove_consumer(&self, name: &str) -> Result<bool, StoreError> {
        feed::remove(self, name).await
    }

    async fn consumers(&self) -> Result<Vec<(String, FeedPosition)>, StoreError> {
        feed::consumers(self).await
    }

    fn feed_head(&self) -> watch::Receiver<FeedPosition> {
        self.shared.feed_head.subscribe()
    }

    fn durable(&self) -> watch::Receiver<Position> {
        if self.uses_watermark {
            return self.shared.watermark.subscribe();
        }
        let mut durable = self.durable.clone();
        durable.mark_unchanged();
        durable
    }
}

impl History for PostgresStore {
    async fn lane_evidence(
        &self,
        hour: u32,
        lane: u16,
        after: Position,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        let after = EvidenceKey {
            hour,
            lane,
            position: after,
        };
        let mut found = Vec::new();
        evidence::read_hour(self, after, lane, 0, limit, &mut found).await?;
        Ok(found)
    }

    async fn lane_evidence_since(
        &self,
        lane: u16,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        evidence::lane_since(self, lane, since_ms, after, limit).await
    }

    async fn evidence_ends(&self, hour: u32, lanes: &[u16]) -> Result<Vec<Position>, StoreError> {
        evidence::ends(self, hour, lanes).await
    }

    async fn rolled_up(&self, level: Level, hour: u32) -> Result<Vec<(u16, Position)>, StoreError> {
        rollups::progress(self, level, hour).await
    }

    async fn roll_up(
        &self,
        level: Level,
        after: Position,
        through: EvidenceKey,
        rollups: Vec<(RollupKey, Rollup)>,
    ) -> Result<bool, StoreError> {
        rollups::roll_up(self, level, (after, through, rollups)).await
    }

    async fn roll_up_minutes(&self, steps: Vec<RollupStep>) -> Result<(), StoreError> {
        rollups::roll_up_minutes(self, steps).await
    }

    async fn rollups(
        &self,
        level: Level,
        monitor: &MonitorId,
        from: u64,
        to: u64,
    ) -> Result<Vec<(RollupKey, Rollup)>, StoreError> {
        rollups::read(self, level, monitor, from, to).await
    }

    async fn forget_rollups(&self, level: Level, before: u64) -> Result<(), StoreError> {
        partitions::drop_below(self, rollups::table(level), before / level.piece_seconds()).await
    }

    async fn evidence_bytes(&self) -> Result<Vec<(u32, u64)>, StoreError> {
        evidence::sizes(self).await
    }
}
