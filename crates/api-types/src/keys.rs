//! API keys, including the short-lived keys that CI pipelines obtain with an OIDC ID token.

use std::collections::BTreeSet;

use model::{MonitorId, Period};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Lenient, Time};

/// A permission of an API key. Every key has read access.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// Read everything except the audit log. No scope can read secrets.
    Read,
    /// Run on-demand probes.
    Probe,
    /// Create, change and delete monitors, and manage their credentials, maintenance and pinned
    /// tool lists. Also create, change and delete SLOs.
    Write,
    /// Enrol, revoke, quarantine and confirm agents.
    Agents,
    /// Do everything, including managing keys and reading the audit log.
    Admin,
    /// Acknowledge, annotate, open and resolve incidents, and override gates.
    Respond,
    /// Record deploys and run gates.
    Deploy,
}

impl Scope {
    /// Returns the name of the scope as it appears in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Probe => "probe",
            Self::Write => "write",
            Self::Agents => "agents",
            Self::Admin => "admin",
            Self::Respond => "respond",
            Self::Deploy => "deploy",
        }
    }
}

/// Parameters of a new API key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Key")]
pub struct KeyRequest {
    /// Display name: 1 to 64 letters, digits or any of `-_.@+'`, with single spaces between words.
    #[schemars(length(min = 1, max = 64))]
    pub name: String,
    /// The key's only scope. Set either this field or `scopes`.
    #[serde(default)]
    pub scope: Option<Scope>,
    /// The key's scopes. Set either this field or `scope`.
    #[serde(default)]
    pub scopes: BTreeSet<Scope>,
    /// Restrict the key to these monitors, 1 to 100. A restricted key cannot have the `agents` or
    /// `admin` scope. Default: all monitors.
    #[serde(default)]
    #[schemars(with = "Option<Vec<MonitorId>>")]
    pub monitors: Option<BTreeSet<String>>,
    /// When the key expires. Must be in the future. Default: never.
    #[serde(default)]
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<String>,
}

/// Parameters for replacing the secret of an API key.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Rotation")]
pub struct KeyRotationRequest {
    /// How long the previous secret remains valid, at most 24 h. Default: it becomes invalid
    /// immediately.
    #[serde(default)]
    pub overlap: Option<Period>,
    /// New expiry time of the key. Required if the key has already expired. Default: unchanged.
    #[serde(default)]
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<String>,
}

/// An API key. Its secret is included only when the key is created or rotated.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Key {
    /// ID of the key.
    pub id: String,
    /// Display name of the key.
    pub name: String,
    /// Permissions of the key.
    #[schemars(with = "BTreeSet<Scope>")]
    pub scopes: Vec<Lenient<Scope>>,
    /// The monitors that the key is restricted to. Absent if it is not restricted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitors: Option<BTreeSet<String>>,
    /// When the key was created.
    pub created_at: Time,
    /// When the key expires. Null if it never does.
    pub expires_at: Option<Time>,
    /// When the key was last used. After a coordinator restart, this can be up to an hour too
    /// early. Null if it was never used.
    pub last_used_at: Option<Time>,
    /// When the secret from before the last rotation expires. Absent if it is no longer valid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overlap_until: Option<Time>,
    /// The value to send as `Authorization: Bearer KEY`. It cannot be retrieved again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// All API keys, without their secrets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct KeyList {
    /// The keys, at most 1,000.
    pub keys: Vec<Key>,
    /// The `cursor` of the next page. Absent on the last page, and if the request had no `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// A request to exchange a CI pipeline's OIDC ID token for an API key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Exchange")]
pub struct ExchangeRequest {
    /// The ID token that the CI platform issued.
    pub id_token: String,
    /// Name of the pipeline rule in the coordinator's configuration. Required if the token matches
    /// several rules.
    #[serde(default)]
    pub pipeline: Option<String>,
}

/// A short-lived API key for a CI pipeline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PipelineKey {
    /// The value to send as `Authorization: Bearer KEY`.
    pub key: String,
    /// When the key expires, which is 15 minutes after it was issued.
    pub expires_at: Time,
    /// Name of the pipeline rule that matched.
    pub pipeline: String,
    /// Permissions of the key.
    #[schemars(with = "BTreeSet<Scope>")]
    pub scopes: Vec<Lenient<Scope>>,
    /// The monitors that the key is restricted to.
    pub monitors: BTreeSet<String>,
}
