//! Regions that see different releases of a server.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::contract::ToolListRegions;

/// A release that has reached some regions and not others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct Rollout {
    /// The regions that still get an earlier version or tool list.
    pub behind: Vec<String>,
    /// The versions that those regions get. Empty if only the tool list differs.
    pub earlier_versions: Vec<String>,
    /// The fingerprints of their tool lists, if those precede the contract.
    pub earlier_lists: Vec<String>,
    /// The regions that get the latest release.
    pub ahead: Vec<String>,
    /// The version of that release. Null if only the tool list differs.
    pub version: Option<String>,
    /// When the first region got it. Null if that was not seen.
    pub since: Option<Time>,
}

impl Rollout {
    /// Returns whether a tool list is that of an earlier release, and therefore no change.
    #[must_use]
    pub fn is_earlier(&self, list: &ToolListRegions) -> bool {
        let fingerprint = list.fingerprint.as_ref();
        fingerprint.is_some_and(|fingerprint| self.earlier_lists.contains(fingerprint))
    }
}
