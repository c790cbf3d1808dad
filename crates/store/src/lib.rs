//! The coordinator's storage interface.
//!
//! [`Store`] is the trait that every backend implements, and [`DynStore`] is a handle to any
//! backend. [`MemoryStore`] is the in-memory backend, and [`conformance`] is the test suite that
//! every backend must pass.
//!
//! *Evidence* is the records that agents upload. Monitors are divided into shards, and an agent's
//! spool (its upload queue) has one *lane* per shard. Evidence is appended under the shard's
//! fencing token, in the same atomic write as the lane's applied sequence numbers. The coordinator
//! acknowledges it only after [`Store::durable`] has reached it.

pub mod conformance;
mod dyn_store;
mod entries;
mod error;
mod evidence;
mod feed;
mod history;
mod memory;
pub mod monitor_rows;
mod monitor_write;
mod snapshot;
mod store;
mod transaction;
pub mod transfer;
mod transitions;

pub use dyn_store::DynStore;
pub use entries::{Collection, CollectionName, Kind};
pub use error::StoreError;
pub use evidence::{Batch, EvidenceKey, Kept, PIECE_MS, Position, Provenance};
pub use feed::{DEFAULT_FEED_CAPACITY, FeedEntry, FeedPage, FeedPosition};
pub use history::{History, RollupKey, RollupStep};
pub use memory::MemoryStore;
pub use monitor_write::{MonitorCommit, MonitorWrite, Put};
pub use snapshot::Snapshot;
pub use store::Store;
pub use transaction::{CommitOutcome, CursorAdvance, EntryValue, Transaction};
pub use transitions::{MAX_TRANSITIONS, NewTransition, Transitions};

/// The sessions of the web UI, by the hash of their token. A restore deletes them.
pub const SESSIONS: Collection = Collection::named("web-sessions");
