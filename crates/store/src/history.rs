//! Long-term history: rollups, which outlive the evidence that they summarise.

use model::MonitorId;
use window::{Level, Rollup};

use crate::{EvidenceKey, Kept, Position, StoreError};

/// Identifies a rollup. Keys sort by level and time, so that old rollups can be deleted by range.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RollupKey {
    /// The period that the rollup covers.
    pub level: Level,
    /// The start of that period in seconds since the Unix epoch.
    pub begin: u64,
    /// The monitor that was probed.
    pub monitor: MonitorId,
    /// The region of the agents that probed it.
    pub region: String,
}

/// The arguments `after`, `through` and `rollups` of [`History::roll_up`].
pub type RollupStep = (Position, EvidenceKey, Vec<(RollupKey, Rollup)>);

/// Stores rollups and reads the evidence that they are built from. Every required method is atomic.
///
/// The evidence that one lane received in one hour is an append-only log. A single position per
/// level therefore records how much of it has been rolled up. That position is written atomically
/// with the rollups, so a crash can neither skip a record nor count it twice.
pub trait History: Send + Sync + 'static {
    /// Returns up to `limit` batches that a lane received in an hour, with positions above `after`,
    /// in ascending order.
    fn lane_evidence(
        &self,
        hour: u32,
        lane: u16,
        after: Position,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Kept>, StoreError>> + Send;

    /// Returns up to `limit` batches that a lane received at or after `since_ms` (milliseconds
    /// since the Unix epoch), with keys above `after`, in key order.
    ///
    /// A backend should seek to `since_ms`, whereas the default scans its whole hour. Seeking may
    /// omit batches that were appended before the clock was set back.
    fn lane_evidence_since(
        &self,
        lane: u16,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Kept>, StoreError>> + Send {
        async move {
            let first = EvidenceKey::hour_of(since_ms).max(after.map_or(0, |after| after.hour));
            let hours = self.evidence_bytes().await?.into_iter();
            let mut found = Vec::new();
            for (hour, _) in hours.filter(|(hour, _)| *hour >= first) {
                let after = after.filter(|after| after.hour == hour);
                let mut position = after.map_or(0, |after| after.position);
                while found.len() < limit {
                    let page = self.lane_evidence(hour, lane, position, limit - found.len());
                    let mut page = page.await?;
                    let Some(last) = page.last() else { break };
                    position = last.key.position;
                    page.retain(|batch| batch.provenance.received_at_ms >= since_ms);
                    found.append(&mut page);
                }
            }
            Ok(found)
        }
    }

    /// Returns the position of the last batch that each of `lanes` received in `hour`, or 0, so that
    /// callers can skip lanes without new evidence.
    ///
    /// A backend whose reads are cheap can keep the default, which is [`Position::MAX`] for each.
    fn evidence_ends(
        &self,
        _hour: u32,
        lanes: &[u16],
    ) -> impl Future<Output = Result<Vec<Position>, StoreError>> + Send {
        async move { Ok(vec![Position::MAX; lanes.len()]) }
    }

    /// Returns, for each lane, the position up to which the evidence of `hour` is rolled up at
    /// `level`. Omits lanes of which nothing is rolled up.
    fn rolled_up(
        &self,
        level: Level,
        hour: u32,
    ) -> impl Future<Output = Result<Vec<(u16, Position)>, StoreError>> + Send;

    /// Merges `rollups` into the stored ones, and advances the rollup progress of `through`'s hour
    /// and lane from `after` (0 at first) to `through.position`. Returns `false` and writes nothing
    /// if the progress is not at `after`.
    fn roll_up(
        &self,
        level: Level,
        after: Position,
        through: EvidenceKey,
        rollups: Vec<(RollupKey, Rollup)>,
    ) -> impl Future<Output = Result<bool, StoreError>> + Send;

    /// Has the effect of [`Self::roll_up`] at [`Level::Minute`] for each step in turn. A backend can
    /// write them together. After an error, some of the steps may have been written.
    fn roll_up_minutes(
        &self,
        steps: Vec<RollupStep>,
    ) -> impl Future<Output = Result<(), StoreError>> + Send {
        async move {
            for (after, through, rollups) in steps {
                self.roll_up(Level::Minute, after, through, rollups).await?;
            }
            Ok(())
        }
    }

    /// Returns a monitor's rollups that start in `from..to` (seconds since the Unix epoch), ordered
    /// by time and then by region. There is no limit, so the caller must bound the range.
    fn rollups(
        &self,
        level: Level,
        monitor: &MonitorId,
        from: u64,
        to: u64,
    ) -> impl Future<Output = Result<Vec<(RollupKey, Rollup)>, StoreError>> + Send;

    /// Deletes a level's rollups in the time partitions ([`Level::piece_seconds`]) that ended by
    /// `before` (seconds since the Unix epoch).
    fn forget_rollups(
        &self,
        level: Level,
        before: u64,
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Returns the hours that have evidence, in ascending order, each with its approximate size in
    /// bytes. The last few minutes may not be included.
    fn evidence_bytes(&self) -> impl Future<Output = Result<Vec<(u32, u64)>, StoreError>> + Send;
}
