//! The metrics of a replica's role in its cluster.

use api_types::health::ReplicaHealth;

use super::Gauge;

/// Returns the gauges that every replica exports.
pub(crate) fn gauges(health: &ReplicaHealth) -> Vec<Gauge> {
    let count = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let gauge = |name, help, value| Gauge { name, help, value };
    vec![
        gauge(
            "parallax_cluster_has_lease",
            "1 while this replica is a member of its cluster, and 0 while it cannot reach the database",
            health.has_lease.into(),
        ),
        gauge(
            "parallax_cluster_is_leader",
            "1 if this replica is the leader of its cluster, and 0 otherwise",
            health.is_leader.into(),
        ),
        gauge(
            "parallax_cluster_shards",
            "Number of shards whose monitors this replica evaluates, out of 256",
            count(health.shards),
        ),
        gauge(
            "parallax_cluster_replicas",
            "Number of live replicas that this replica knows of",
            count(health.replicas),
        ),
    ]
}
