//! The contents of a store in a form that does not depend on its backend, for moving them to
//! another one.

use delivery::Applied;
use model::{Monitor, MonitorId};
use window::{Level, Rollup};

use crate::{EntryValue, EvidenceKey, FeedEntry, FeedPosition, Kept, Position, RollupKey};

/// A bounded part of a store's contents. Secrets are in plain text.
pub enum Page {
    /// Monitors with their generations. Their [options](crate::monitor_rows) are among the entries.
    Monitors(Vec<Monitor>),
    /// For each monitor, its agents in the order of their ordinals.
    Ordinals(Vec<(MonitorId, Vec<String>)>),
    /// Entries of built-in and named collections.
    Entries(Vec<EntryValue>),
    /// Encoded transitions, each with its monitor and number.
    Transitions(Vec<(MonitorId, u64, Vec<u8>)>),
    /// Entries of the transition feed.
    Feed(Vec<FeedEntry>),
    /// Agents' spools.
    Spools(Vec<Spool>),
    /// Batches of evidence. Those of one hour and lane are in the order of their positions.
    Evidence(Vec<Kept>),
    /// The last batch of an hour and lane that is rolled up at a level.
    RollupProgress(Vec<(Level, EvidenceKey)>),
    /// Rollups. Several with the same key, also in different pages, add up.
    Rollups(Vec<(RollupKey, Rollup)>),
}

/// What the store knows about one spool of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spool {
    /// The agent's name.
    pub agent: String,
    /// The epoch that identifies the spool.
    pub epoch: u64,
    /// The spool's metadata.
    pub mark: Vec<u8>,
    /// The applied sequence numbers of each lane.
    pub applied: Vec<(u16, Applied)>,
}

/// The highest identifiers that a store may have issued, and the state of its feed. The store that
/// takes over must only issue higher ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    /// The highest generation of a monitor.
    pub generation: u64,
    /// The highest spool epoch.
    pub spool_epoch: u64,
    /// The highest fencing token of any shard.
    pub fence: u64,
    /// The highest evidence position. Entries can refer to one that no batch has.
    pub position: Position,
    /// The highest feed position.
    pub feed_position: FeedPosition,
    /// The position of the newest feed entry that was ever added.
    pub feed_head: FeedPosition,
    /// The position of the newest feed entry that was removed.
    pub feed_trimmed_through: FeedPosition,
    /// The feed's consumers and their cursors.
    pub cursors: Vec<(String, FeedPosition)>,
}
