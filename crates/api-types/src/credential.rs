//! The credential of a monitor, and how its target treats unauthenticated clients.

use model::credential::{CredentialState, ExpiryWarning, WallState};
use model::monitor::{Grant, Secret};
use model::{CheckId, Reason};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};

use crate::{Lenient, Time};

/// A replacement for a monitor's credential. Set exactly one field.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Credential")]
pub struct CredentialRequest {
    /// OAuth client secret, for the `client_credentials` grant.
    #[serde(default, serialize_with = "expose")]
    pub client_secret: Option<Secret>,
    /// Private key of the OAuth client in PEM format, as an alternative to a client secret.
    #[serde(default, serialize_with = "expose")]
    pub private_key: Option<Secret>,
    /// Contents of the file that `parallax auth login` writes, for the `token_set` grant.
    #[serde(default, serialize_with = "expose")]
    pub tokens: Option<Secret>,
    /// Issuer to accept for the stored client secret or private key. It must be the issuer that the
    /// target names instead of the pinned one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
}

/// Serializes the real value. `Secret` would otherwise write a redaction marker.
fn expose<S: Serializer>(secret: &Option<Secret>, serializer: S) -> Result<S::Ok, S::Error> {
    secret.as_ref().map(Secret::expose).serialize(serializer)
}

/// The state of a monitor's credential. It does not indicate whether the target works.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CredentialStatus {
    /// OAuth grant that is used to obtain tokens. Null if the credential is a header or a client
    /// certificate.
    pub grant: Option<Lenient<Grant>>,
    /// State of the credential.
    pub state: Lenient<CredentialState>,
    /// Why the credential is rejected, or why its token cannot currently be renewed.
    pub reason: Option<Lenient<Reason>>,
    /// Description of the problem. This is untrusted text and is escaped.
    pub detail: Option<String>,
    /// When the problem began.
    pub since: Option<Time>,
    /// When the current access token was obtained.
    pub renewed_at: Option<Time>,
    /// When the current access token expires. The coordinator renews it before then.
    pub token_expires_at: Option<Time>,
    /// When the credential itself expires, if known.
    pub expires_at: Option<Time>,
    /// Where `expires_at` comes from.
    pub expires_by: Option<Lenient<ExpirySource>>,
    /// `note` from 14 days before `expires_at`, and `degrade` from 72 hours before it.
    pub warning: Option<Lenient<ExpiryWarning>>,
}

/// The source of a credential's expiry time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "EndOf")]
pub enum ExpirySource {
    /// The monitor's `credential_expires_at` field.
    Declared,
    /// A JWT that is sent as a bearer token in the monitor's headers.
    Bearer,
    /// The expiry of the client secret, as reported when the client was registered.
    ClientSecret,
    /// A user's access token that cannot be renewed.
    AccessToken,
    /// The client certificate.
    ClientCertificate,
}

/// How the target responds to an unauthenticated client. One agent checks this every hour.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WallStatus")]
pub struct AuthCheck {
    /// `healthy`: the target requires authentication correctly. `malformed`: its challenge or
    /// metadata is missing or invalid. `open`: it serves unauthenticated clients.
    pub state: Lenient<WallState>,
    /// Whether the target serves unauthenticated clients even though the monitor uses a credential.
    pub security_relevant: bool,
    /// When this state began.
    pub since: Time,
    /// Time of the most recent check.
    pub looked_at: Time,
    /// Name of the agent that ran the check.
    pub agent: String,
    /// The authorization checks that failed, at most 8.
    pub findings: Vec<AuthFinding>,
}

/// An authorization check that failed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WallFinding")]
pub struct AuthFinding {
    /// ID of the check.
    pub check: Lenient<CheckId>,
    /// Description of the failure. This is untrusted text and is escaped.
    pub detail: String,
}
