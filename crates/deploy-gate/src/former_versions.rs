//! Recognises the release that a deploy replaces by the version that the server reports.

use serde::{Deserialize, Serialize};

/// The names of the releases that may still respond during a rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerVersions(Vec<String>);

impl FormerVersions {
    /// Collects the `former` names, except those that the new release has too.
    pub(crate) fn new(former: &[&String], new: &[&String]) -> Self {
        let former = former.iter().map(|name| without_prefix(name));
        let is_new = |name: &str| new.iter().any(|own| without_prefix(own) == name);
        let distinct = former.filter(|name| !name.is_empty() && !is_new(name));
        Self(distinct.map(str::to_owned).collect())
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether a server that reports this version runs a former release.
    pub(crate) fn contains(&self, reported: Option<&str>) -> bool {
        let reported = reported.map(without_prefix);
        self.0.iter().any(|name| Some(name.as_str()) == reported)
    }
}

/// A pipeline often records the tag `v1.5` for a server that reports `1.5`.
pub(crate) fn without_prefix(version: &str) -> &str {
    version.strip_prefix('v').unwrap_or(version)
}
