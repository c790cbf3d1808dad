//! The embedded RocksDB store for a single coordinator.
//!
//! Invariants:
//! - Records and their lane's applied sequence numbers are written atomically. Appends become
//!   durable in order.
//! - Evidence is durable once its log record has reached the operating system
//!   ([`Durability::Process`]) or has been synced to disk ([`Durability::Power`]).
//! - No write waits for the periodic sync. A power failure loses only the end of the log.
//! - Monitors and entries are encrypted, each with its own data key. The master key can be rotated.
//! - One write lock serialises changes to monitors, entries, fencing tokens, transitions and the
//!   feed, which makes compare-and-swap and transactions atomic. Readers do not take that lock.
//! - A transition and its feed entry are written atomically. A monitor's transitions are numbered
//!   consecutively.
//! - Rollups and their progress are written atomically, after the evidence.
//! - A store that is restored from a backup reuses no generation, epoch, fencing token or position.
//! - Damage to the write-ahead log is recorded before the log is recovered. A clean stop empties it.
//! - RocksDB's lock file ensures that only one process uses a data directory.

mod backup;
mod block;
mod cache;
mod control;
mod damage;
mod error;
mod export;
mod feed;
mod journal;
mod keys;
mod open;
mod rollups;
mod rows;
mod sealing;
mod store;
mod syncer;
mod upgrade;
mod write_retry;
mod writer;

pub use backup::{restored, restoring, vouches};
pub use damage::DamagedLog;
pub use export::Export;
pub use open::{Durability, OpenError, Options, overwrite_format};
pub use sealing::rotate_key;
pub use store::RocksStore;
pub use upgrade::{CHECKPOINT_DAYS, Downgraded, Upgrade, downgrade, expire_checkpoint};
