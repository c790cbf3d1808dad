//! What a replica knows about its cluster.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The number of the leader's lease. The leases below it are the shards.
pub(crate) const LEADER: u16 = model::monitor::SHARDS;

/// How to reach a replica. It is stored encrypted in the replica's row.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contact {
    /// The `host:port` of the listener for other replicas.
    pub(crate) address: String,
    /// The `host:port` at which agents reach the replica, if it is known.
    pub(crate) endpoint: Option<String>,
    /// Always `true`. Otherwise, a replica of release 0.10.0 stops accepting the parts of windows.
    #[serde(default)]
    pub(crate) reads_window_parts: bool,
    /// Whether the replica leaves the default timeouts of a monitor unset. Release 0.10.0 stores them.
    #[serde(default)]
    pub(crate) has_default_timeouts: bool,
}

/// One member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Replica {
    /// Identifies the process.
    pub(crate) id: String,
    /// Changes each time the process joins.
    pub(crate) incarnation: u64,
    pub(crate) contact: Contact,
    /// Whether the replica is shutting down, and therefore takes no leases.
    pub(crate) is_draining: bool,
    /// Whether its leases have expired, so that others may take them.
    pub(crate) is_expired: bool,
}

/// The members and the owners of the leases, as last read from the database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) replicas: Vec<Replica>,
    /// For each lease, its owner's index in `replicas`.
    pub(crate) owners: Vec<Option<usize>>,
    /// When this replica stopped trusting its leases, in milliseconds since the Unix epoch. The
    /// other fields are then out of date.
    pub(crate) stale_since_ms: Option<u64>,
}

impl View {
    /// Returns the replica that holds a lease, unless the lease has expired.
    pub(crate) fn owner(&self, lease: u16) -> Option<&Replica> {
        let index = (*self.owners.get(usize::from(lease))?)?;
        self.replicas.get(index).filter(|owner| !owner.is_expired)
    }

    /// Returns the replicas whose leases have not expired.
    pub(crate) fn live(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| !replica.is_expired)
    }

    /// Returns whether this incarnation of a replica is still a live member.
    pub(crate) fn contains(&self, replica: &Replica) -> bool {
        self.live().any(|other| other.is_same(replica))
    }
}

impl Replica {
    /// Returns whether both values describe the same incarnation of the same process.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.id == other.id && self.incarnation == other.incarnation
    }
}

/// How long a replica's leases last after a renewal.
pub(crate) const LEASE_TIME: Duration = Duration::from_secs(10);
