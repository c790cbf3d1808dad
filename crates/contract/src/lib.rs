//! Treats the tool list of an MCP server as a contract, with a canonical form, a fingerprint and a
//! semantic diff.
//!
//! - [`Surface`]: a server's tool list and instructions, which is everything that a client's model
//!   reads, in [`canonical`] form and with a fingerprint.
//! - [`diff()`]: the changes between two tool lists and their effect on clients.
//! - [`Lock`]: a lock file, which stores a tool list in a form that people can review.
//! - [`Standing`]: tracks the tool lists that agents see for one server and compares them with the
//!   pinned list.
//!
//! Invariants:
//! - Order without meaning is ignored, such as that of object members, tools, `required`, `enum`
//!   and `type`. Order that may have a meaning is preserved.
//! - Two tool lists have the same fingerprint if and only if their diff is empty.
//! - The diff accepts any input and never classifies a change that it does not understand as
//!   harmless. A change to an unknown keyword or a condition counts as breaking.
//! - All sizes are bounded ([`limits`]), and so is the work.
//!
//! This crate does no IO, reads no clock and uses no randomness. Text in a
//! [`model::contract::Change`] is escaped.

#[cfg(test)]
mod arbitrary;
pub mod canonical;
mod compression;
mod diff;
pub mod limits;
mod lock;
mod review;
mod schema;
mod surface;
mod tracker;

pub use compression::{Unpackable, digest_of, fingerprint_of};
pub use diff::diff;
pub use lock::{Lock, LockError, SCHEMA_VERSION, Seen};
pub use review::identity::change_id;
pub use review::{
    add_growth, diff_with_findings, diff_with_findings_without, review, rule_id, with_requirements,
};
pub use surface::{Surface, ToolListError};
pub use tracker::{
    Group, Known, NotPinned, Pinned, SAMPLE_INTERVAL_MS, Sighting, Standing, behind_since,
    breaking_since, earlier_breaking_list, is_behind, is_sampled, replaced_since, restart_breaking,
    sample_of, set_sampled,
};

// The old names are re-exports, because variants cannot be imported through a type alias.
