//! Takes the API key of Flagger's webhooks from the body, because Flagger cannot set headers.

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header};
use serde_json::Value;

use crate::access::callers::Access;
use crate::api::MAX_BODY_BYTES;
use crate::api::load_shedding::overload;
use crate::api::problem::Problem;

/// Copies `metadata.token` of a Flagger hook to the `Authorization` header, unless that is set.
pub(super) async fn to_header(access: &Access, request: Request) -> Result<Request, Box<Response>> {
    if request.headers().contains_key(header::AUTHORIZATION) {
        return Ok(request);
    }
    // The client is unauthenticated until the body has arrived.
    let _permit = access.admit_anonymous().ok_or_else(|| overload(access))?;
    let (mut parts, body) = request.into_parts();
    let bytes = axum::body::to_bytes(body, MAX_BODY_BYTES)
        .await
        .map_err(|_| {
            let detail = "the body is incomplete or larger than 64 KiB";
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", detail).into_response()
        })?;
    let json: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let token = json["metadata"]["token"].as_str();
    let value = token.map(|token| model::header::value(&format!("Bearer {}", token.trim())));
    if let Some(Ok(mut value)) = value {
        value.set_sensitive(true);
        parts.headers.insert(header::AUTHORIZATION, value);
    }
    Ok(Request::from_parts(parts, Body::from(bytes)))
}
