//! A receiver's HTTP response.

use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use serde_json::Value;

/// An HTTP response, or the absence of one.
#[derive(Debug, Clone)]
pub struct Reply {
    pub(super) status: u16,
    headers: Box<HeaderMap>,
    body: String,
}

impl Reply {
    /// Creates a response without a body.
    #[must_use]
    pub fn status(status: u16) -> Self {
        Self::text(status, "")
    }

    /// Creates a plain text response.
    #[must_use]
    pub fn text(status: u16, body: &str) -> Self {
        Self {
            status,
            headers: Box::default(),
            body: body.to_owned(),
        }
    }

    /// Creates a JSON response.
    #[must_use]
    pub fn json(status: u16, body: Value) -> Self {
        let json = HeaderValue::from_static("application/json");
        Self::text(status, &body.to_string()).header("content-type", json)
    }

    /// Leaves the request without a response.
    #[must_use]
    pub fn hang() -> Self {
        Self::status(0)
    }

    /// Adds a `Retry-After` header.
    #[must_use]
    pub fn retry_after(mut self, seconds: u64) -> Self {
        self.headers.insert(header::RETRY_AFTER, seconds.into());
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: &'static str, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    pub(super) async fn send(self) -> Response {
        match StatusCode::from_u16(self.status) {
            Ok(status) => (status, *self.headers, self.body).into_response(),
            Err(_) => std::future::pending().await,
        }
    }
}

/// Rounds a delay up to whole seconds.
pub(super) const fn seconds(wait: Duration) -> u64 {
    wait.as_secs() + 1
}
