//! The coordinator's client ID metadata document, for authorization servers that register no client.

use std::sync::Arc;

use api_types::LOOPBACK_CALLBACK;
use axum::Json;
use axum::extract::State;
use http::{HeaderMap, StatusCode, Uri};
use serde_json::{Value, json};

use super::CALLBACK_PATH;
use crate::api::sessions::ui_base_url;
use crate::credentials::user_login::client_document_url;
use crate::web::Web;

/// Serves the document, which is public.
pub(in crate::web) async fn client_document(
    State(web): State<Arc<Web>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Value>, StatusCode> {
    let base_url = ui_base_url(&web.state, &uri, &headers);
    let url = client_document_url(&base_url).ok_or(StatusCode::NOT_FOUND)?;

    Ok(Json(json!({
        "client_id": url.as_str(),
        "client_name": "Parallax",
        "redirect_uris": [format!("{base_url}{CALLBACK_PATH}"), LOOPBACK_CALLBACK],
        "grant_types": ["authorization_code", "refresh_token"],
        "response_types": ["code"],
        "token_endpoint_auth_method": "none",
    })))
}
