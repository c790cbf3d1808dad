//! Single-use login links for the web UI.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Time;

/// A link that logs a browser in to the web UI with the permissions of the key that created it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoginLink {
    /// The link. It works once, and is a secret until then.
    pub url: String,
    /// When the link expires if it has not been used. A restart of the coordinator also ends it.
    pub expires_at: Time,
}
