//! The feed of verdict changes of all monitors.

use std::collections::BTreeSet;

use model::verdict::Verdict;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// The changes that follow a cursor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeList {
    /// The changes, in the order in which they were stored.
    pub changes: Vec<Change>,
    /// The value of `after` for the next request. It can advance even if `changes` is empty.
    pub next_cursor: String,
    /// Whether further changes are already stored after `next_cursor`.
    pub has_more: bool,
}

/// A change of a monitor's verdict, or of the details of its fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "VerdictChange")]
pub struct Change {
    /// Name of the monitor. It may have been deleted since.
    pub monitor: String,
    /// The `seq` of the monitor's transition that has the evidence for this change.
    pub seq: u64,
    /// Time of the change.
    pub at: Time,
    /// The verdict after the change.
    pub verdict: Lenient<Verdict>,
    /// The verdict before the change.
    pub previous: Lenient<Verdict>,
    /// What is affected, such as `protocol`, `tool NAME` or `region:eu`.
    pub scope: Option<String>,
    /// The smallest place that has the affected agents and none that succeeds, such as `region:eu`,
    /// `provider:aws` or `agent:us-1`. Several are joined with ` + `. Null unless only some agents are affected.
    pub place: Option<String>,
    /// The regions in which at least one agent has the problem, sorted.
    pub failing_regions: BTreeSet<String>,
    /// The most common failure reason, or why the verdict is `degraded` or `unknown`.
    pub reason: Option<String>,
}
