//! Monitor names and their assignment to shards.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::TargetUrl;

/// Number of shards. This value must never change, because agents number their records per shard.
pub const SHARDS: u16 = 256;
/// Number of lanes in an agent's spool. Each holds the records of one shard.
pub const LANES: u16 = SHARDS;

/// The name of a monitor, which is also its ID. It has 1 to 63 characters from `a-z`, `0-9` and
/// `-`, and does not start or end with `-`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MonitorId(String);

/// The error for an invalid monitor name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "name: `{0}` is not a valid monitor name; use 1 to 63 characters from a-z, 0-9 and -, and \
     do not start or end with -"
)]
pub struct MonitorIdError(String);

impl MonitorId {
    /// Returns the name as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Derives the ID of a monitor that was registered without a name. A given URL always yields
    /// the same ID.
    #[must_use]
    pub fn of_url(url: &TargetUrl) -> Self {
        let hash = xxhash_rust::xxh3::xxh3_64(url.as_url().as_str().as_bytes());
        let host = url.as_url().host_str().unwrap_or_default();
        let slug: String = host
            .chars()
            .map(|c| {
                if c.is_ascii_alphanumeric() {
                    c.to_ascii_lowercase()
                } else {
                    '-'
                }
            })
            .take(46)
            .collect();
        let slug = slug.trim_matches('-');
        let slug = if slug.is_empty() { "monitor" } else { slug };
        Self(format!("{slug}-{hash:016x}"))
    }

    /// Returns the shard of this monitor, which is less than [`SHARDS`].
    #[must_use]
    pub fn shard(&self) -> u16 {
        let hash = xxhash_rust::xxh3::xxh3_64(self.0.as_bytes());
        u16::try_from(hash % u64::from(SHARDS)).unwrap_or_default()
    }

    /// Returns the lane that carries this monitor's records. It has the number of its shard.
    #[must_use]
    pub fn lane(&self) -> u16 {
        self.shard()
    }
}

impl FromStr for MonitorId {
    type Err = MonitorIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        let has_outer_hyphen = text.starts_with('-') || text.ends_with('-');
        if text.is_empty() || text.len() > 63 || has_outer_hyphen || !text.bytes().all(is_allowed) {
            return Err(MonitorIdError(crate::text::line(text, 64)));
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for MonitorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Serialize for MonitorId {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for MonitorId {
    fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(input)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for MonitorId {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "MonitorId".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let pattern = "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$";
        schemars::json_schema!({ "type": "string", "pattern": pattern })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_names_and_assigns_stable_lanes() {
        for good in ["a", "docs", "docs-1", &"a".repeat(63)] {
            assert!(good.parse::<MonitorId>().is_ok(), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a_b", "a/b", &"a".repeat(64)] {
            assert!(bad.parse::<MonitorId>().is_err(), "{bad}");
        }
        let id: MonitorId = "docs".parse().unwrap();
        assert!(id.lane() < LANES);
        assert_eq!(id.lane(), "docs".parse::<MonitorId>().unwrap().lane());
    }

    #[test]
    fn id_derived_from_url_is_stable_and_valid() {
        for url in [
            "https://mcp.example.com/mcp",
            "https://[::1]:8443/",
            "http://127.0.0.1/",
        ] {
            let url: TargetUrl = url.parse().unwrap();
            let id = MonitorId::of_url(&url);
            assert_eq!(id, MonitorId::of_url(&url));
            assert_eq!(id.as_str().parse::<MonitorId>().as_ref(), Ok(&id));
        }
    }
}
