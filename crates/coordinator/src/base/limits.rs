//! The number of monitors that a mesh accepts, from which other limits are derived.

/// Maximum number of monitors on a single coordinator, which bounds its memory use.
pub(crate) const MAX_MONITORS: usize = 100_000;
/// Maximum number of monitors in a cluster, whose leader holds a part of each.
pub(crate) const MAX_CLUSTER_MONITORS: usize = 1_000_000;
