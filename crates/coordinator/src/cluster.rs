//! Membership of a cluster, and the connections between its replicas.
//!
//! The database holds a lease for each shard and one for the leader. This layer decides which
//! leases a replica should hold, and moves bytes between replicas. It knows nothing about monitors.

pub(crate) mod lease_plan;
pub(crate) mod membership;
pub(crate) mod messages;
pub(crate) mod peers;
pub(crate) mod proxy;
pub(crate) mod tls;
pub(crate) mod view;
