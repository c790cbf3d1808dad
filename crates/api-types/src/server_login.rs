//! A person's login to a monitor's server, which the coordinator runs for a client with a browser.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The path of the coordinator's client ID metadata document.
pub const CLIENT_DOCUMENT_PATH: &str = "/ui/oauth/client.json";
/// The callback for a server that does not allow the web UI's. That document lists it too.
pub const LOOPBACK_CALLBACK: &str = "http://127.0.0.1:47615/callback";

/// A request to repeat a monitor's login, with its client, scope and resource.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServerLoginRequest {
    /// The loopback URL at which the caller would like to receive the browser.
    pub callback: String,
    /// Replaces the scope of the previous login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// Whether to force the consent prompt. Default: false.
    #[serde(default)]
    pub consent: bool,
}

/// A login that waits for the browser, for at most 10 minutes.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ServerLogin {
    /// The authorization URL to open. Its `redirect_uri` differs from the requested callback if the
    /// client is registered with another one.
    pub url: String,
}

/// The browser's return from a login.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServerLoginCallback {
    /// The query string of the callback.
    pub query: String,
}

/// A login that has become a monitor's credential.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SavedServerLogin {
    /// The authorization server.
    pub issuer: String,
    /// Whether it issued a refresh token.
    pub is_renewable: bool,
}
