//! Obtains OAuth tokens for MCP servers (2026-07-28 basic/authorization and its predecessors).
//!
//! The protocol logic does no IO:
//! - [`place`] lists the URLs at which metadata may be published, and [`metadata`] parses and
//!   validates it.
//! - [`Discovery`] leads from a `WWW-Authenticate` challenge to an authorization server.
//! - [`token`] builds token requests and parses their responses.
//! - [`Cache`] holds a token until it expires, and `discovery_cache` holds the discovery result.
//! - [`renewal`] decides when a shared token is renewed and what must be persisted first.
//!
//! [`Net`] sends the requests, and [`Authorizer`] combines it with that logic. [`login`] is the
//! browser flow for a user, and produces a [`TokenSet`]. `sdk` predicts whether the official SDK
//! clients can sign in too.
//!
//! Invariants:
//! - Every connection is opened by [`dial`]. A URL from a challenge or a metadata document is
//!   untrusted, and may not lead to an address that is more private than the target's. A URL on the
//!   target's own origin is trusted as much as the target.
//! - Redirects are not followed, except as [`Net::challenge`] documents and where `sdk` or
//!   `login_check` acts as a client.
//!   Every body and list has a size limit, and every request has a timeout.
//! - If an issuer is configured, a credential goes only to the token endpoint that this issuer
//!   publishes, or to a configured one. There is no fallback. Otherwise it goes only to the first
//!   issuer that issued a token.
//! - Secrets are sent only over https or to loopback. They never appear in errors, reports or
//!   `Debug` output.
//! - A bad response from a server is reported as a finding with a [`model::Reason`]. It is never
//!   treated as an internal error.

mod assertion;
mod authorizer;
mod cache;
mod cause;
mod client;
mod discovery;
mod discovery_cache;
mod id_token;
mod issuer;
mod jwt;
mod key;
pub mod login;
mod login_check;
pub mod metadata;
mod net;
pub mod place;
pub mod renewal;
mod sdk;
mod secret;
pub mod token;
mod token_set;

pub use assertion::{AssertionOptions, BadKeyCertificate, KeyCertificate};
pub use authorizer::{
    Authorizer, Credential, Examined, IssuerPin, Obtained, TokenEndpoint, examine, is_same_issuer,
    shown_issuer,
};
pub use cache::Cache;
pub use cause::{failure_cause, is_upstream_failure, may_error_pass};
pub use client::{Client, NoMethod, Proof, choose};
pub use discovery::{Ask, Challenge, Discovered, Discovery};
pub use id_token::{BadIdToken, IdToken, KeySet};
pub use issuer::{NoKeys, key_set};
pub use jwt::{Expiry, expiry};
pub use key::{BadKey, SigningKey};
pub use login::begin_login;
pub use login::end::LoginEnd;
pub use login::error::{LoginError, Remedy};
pub use login::openid::{LoginSecret, OpenIdError, RelyingParty};
pub use login::scope::{login_scopes, narrow_scopes, removable_scopes};
pub use login::user_tokens::{LoginSettings, UserTokens};
pub use login_check::{CheckedLogin, LoginCheck, LoginFailure, LoginMemory};
pub use net::{Answer, Fault, Home, Net, Way};
pub use sdk::{Prediction, SignInFailure, latest_prediction, predict_for_user, update_prediction};
pub use secret::Secret;
pub use token::{Refusal, Token};
pub use token_set::{BadTokenSet, TokenSet};
