//! Sequence number tracking that makes each uploaded result count exactly once.
//!
//! An agent queues its records in a *spool*, which has one *lane* per shard of monitors. A record
//! gets a sequence number when it enters the spool. The number is unique within its agent, spool
//! epoch and lane.
//!
//! The coordinator tracks the applied sequence numbers of each lane in an [`Applied`]: a contiguous
//! prefix and at most [`MAX_RUNS`] further ranges, called *runs*. It stores them atomically with
//! the records, so it can detect duplicates without any state per record. On the agent, a
//! [`LaneSender`] sends new records first, and the backlog from a disconnection alongside them.
//!
//! Invariants:
//! - The applied set is the union of the prefix and the runs. It only grows.
//! - A record is resent until it is acknowledged, and is acknowledged only when it is durable.
//! - A record that no longer exists is reported as a gap, and is counted as lost once
//!   ([`Applied::lose`]).

mod applied;
mod lane_sender;

pub use applied::{Applied, Refused, Span};
pub use lane_sender::{LaneSender, Offer};

/// Maximum number of disjoint runs that a lane can have after its prefix.
pub const MAX_RUNS: usize = 8;

/// Exclusive upper bound on sequence numbers, enough for 10,000 records a second for 800 years.
/// Higher numbers are rejected because they could make sums overflow.
pub const SEQUENCES: u64 = 1 << 48;
