//! Passes requests with a valid token to the MCP server and responds to others with 401.

use std::sync::Arc;

use axum::extract::State as Extract;
use axum::response::Response;
use bytes::Bytes;
use tokio::time::Instant;

use http::{HeaderMap, Method, Uri};

use super::{Flaw, State};
use crate::server::streamable::{self, empty};

pub(super) async fn handle(
    Extract(state): Extract<Arc<State>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let token = headers.get("authorization").and_then(|v| v.to_str().ok());
    let token = token.and_then(|value| value.strip_prefix("Bearer "));
    let flaw = state.flaw();
    let is_valid = token.is_some_and(|token| {
        let expires_at = state.records().valid.get(token).copied();
        expires_at.is_some_and(|expires_at| Instant::now() < expires_at)
    });
    if is_valid && flaw != Flaw::TokensRejected {
        let mcp = Extract(Arc::clone(&state.mcp));
        return streamable::handle(mcp, method, uri, headers, body).await;
    }
    let mut response = empty(401);
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other flaws are handled elsewhere"
    )]
    let metadata = match flaw {
        Flaw::MetadataInside => format!("http://{}/latest/meta-data", state.decoy.address()),
        _ => format!(
            "{}/.well-known/oauth-protected-resource/mcp",
            state.resource()
        ),
    };
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other flaws are handled elsewhere"
    )]
    let challenge = match flaw {
        Flaw::NoChallenge => return response,
        Flaw::UnnamedMetadata => "Bearer scope=\"mcp:read\"".to_owned(),
        _ => format!("Bearer resource_metadata=\"{metadata}\", scope=\"mcp:read\""),
    };
    if let Ok(challenge) = model::header::value(&challenge) {
        response.headers_mut().insert("www-authenticate", challenge);
    }
    response
}
