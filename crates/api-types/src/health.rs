//! The health of the coordinator itself.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// The health of the coordinator. Failing targets do not affect it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Health {
    /// `ok`, or `degraded` while changes of verdicts cannot be stored, so that no incident opens.
    pub status: String,
    /// Version of the coordinator.
    pub version: String,
    /// Commit that the coordinator was built from, if known.
    pub revision: Option<String>,
    /// Number of registered monitors.
    pub monitors: usize,
    /// Number of connected agents.
    pub agents_connected: usize,
    /// Number of monitor assignments, summed over all agents, that have not been sent because the
    /// store is not accepting writes. Normally 0.
    pub monitors_withheld: usize,
    /// When the coordinator last received a probe result.
    pub last_evidence_at: Option<Time>,
    /// State of the monitors directory. Absent if `--monitors-dir` is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitors_dir: Option<MonitorsDirState>,
    /// State of each destination that metrics are pushed to. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub push: Vec<PushTarget>,
}

/// The role of one replica in its cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ReplicaHealth {
    /// Identifies the replica's process, as in its log.
    pub replica: String,
    /// Whether the replica is a member of the cluster. It is `false` while the replica cannot reach
    /// the database.
    pub has_lease: bool,
    /// Whether the replica is the leader.
    pub is_leader: bool,
    /// Number of shards whose monitors the replica evaluates. A cluster has 256.
    pub shards: usize,
    /// Number of live replicas, or 0 if `has_lease` is `false`.
    pub replicas: usize,
    /// When the replica lost its lease. Absent while it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_since: Option<Time>,
    /// Why the replica is not ready. Absent while it is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// The state of a destination that metrics are pushed to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PushTarget {
    /// The destination.
    pub target: String,
    /// `ok` or `error`. After an error, unsent data is buffered for as long as there is space.
    pub status: String,
    /// The current error. Absent if `status` is `ok`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// All data from before this time has been sent or dropped.
    pub as_of: Option<Time>,
}

/// The state of the monitors directory. Error details are omitted because they can quote file
/// contents and this response needs no API key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MonitorsDirState {
    /// `ok` or `error`. After an error, the last valid files stay in effect.
    pub status: String,
    /// When the directory was last checked.
    pub as_of: Time,
}

/// The state of the monitors directory, including any errors in its files.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MonitorsDir {
    /// `ok` or `error`. After an error, the last valid files stay in effect.
    pub status: String,
    /// The errors, one per line, each with the file, monitor, field and fix. Null if there are
    /// none.
    pub problem: Option<String>,
    /// When the directory was last checked.
    pub as_of: Time,
}

/// The coordinator's settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct DescribedSettings {
    /// The lines that `parallax-coordinator check-config` prints. Credentials are redacted.
    pub settings: Vec<String>,
}
