//! The request handlers of the web UI.

use std::sync::Arc;

use axum::Router;

use crate::state::AppState;

/// Returns the routes of the web UI, which the API's listener serves without requiring an API key.
pub(crate) fn router(state: Arc<AppState>) -> Router {
    Router::new().with_state(state)
}
