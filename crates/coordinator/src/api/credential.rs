//! The handler that replaces a monitor's credential.

use api_types::credential::CredentialRequest;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;

use super::Shared;
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use crate::credentials::{CredentialError, CredentialUpdate};

/// Replaces the credential, even if a file manages the monitor. The generation, votes and verdict
/// are unaffected. The new credential is durable before the response is sent.
pub(super) async fn put(
    State(state): Shared,
    Id(id): Id,
    Json(request): Json<CredentialRequest>,
) -> Result<Response, Problem> {
    let update = CredentialUpdate {
        client_secret: request.client_secret,
        private_key: request.private_key,
        tokens: request.tokens,
        issuer: request.issuer,
    };
    let credentials = &state.monitors.credentials;
    credentials.replace(parse_id(&id)?, update).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

impl From<CredentialError> for Problem {
    fn from(error: CredentialError) -> Self {
        match error {
            CredentialError::Fields(errors) => Self::fields(errors),
            CredentialError::Unknown(id) => Self::no_monitor(id.as_str()),
            CredentialError::Store(error) => error.into(),
        }
    }
}
