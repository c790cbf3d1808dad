//! Connects the two planes of a cluster.
//!
//! Every replica runs a *data plane* for the shards that it leases: it ingests their results and
//! evaluates their monitors. The leader also runs the *control plane*, which is everything else.
//! Each data plane has one link to the leader, the leader's own included.

pub(crate) mod leader_link;
pub(crate) mod owners;
mod protocol;
pub(crate) mod shards;
pub(crate) mod status;
