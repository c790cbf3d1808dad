//! The PostgreSQL store, which several coordinators can share.
//!
//! [`PostgresStore`] implements [`store::Store`], and adds the leases with which the coordinators
//! (*replicas*) divide the shards and elect a leader. `docs/design/postgresql-store.md` describes
//! the schema.
//!
//! Each SQL module owns some of the tables, and builds its writes as `Statement` values, so
//! that several of them can share one transaction.

mod applied;
mod chunks;
mod codec;
mod connector;
mod database;
mod database_url;
mod entries;
mod error;
mod evidence;
mod feed;
mod import;
mod keys;
mod leases;
mod monitors;
mod ordinals;
mod partitions;
mod postgres_store;
mod queue;
mod rollup_blocks;
mod rollups;
mod rotation;
mod schema;
mod spools;
mod sql;
#[doc(hidden)]
pub mod testing;
mod tls;
mod traits;
mod transitions;
mod watcher;
mod writer;

pub use database_url::DatabaseUrl;
pub use error::OpenError;
pub use import::Import;
pub(crate) use leases::LEADER_LEASE;
pub use leases::{ClusterView, Incarnation, Lease, Renewal, Replica};
pub use postgres_store::{Options, PostgresStore};
pub use rotation::rotate_key;
pub use schema::{Migration, migrate, migrate_and_repair, was_used_with_schema_1};

#[cfg(test)]
mod tests;
