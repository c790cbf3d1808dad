//! Errors, and the page that shows them.

use std::fmt::Display;

use api_types::{FieldError, Problem};
use axum::Extension;
use axum::response::{Html, IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use pages::{ErrorPage, Template as _};
use store::StoreError;

/// Maximum size of an error response that is converted to a page.
const MAX_ERROR_BYTES: usize = 1 << 20;

/// Why a request failed.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) status: StatusCode,
    pub(super) detail: String,
    /// The invalid fields, if the error concerns specific fields.
    pub(super) errors: Vec<FieldError>,
    pub(super) retry_after: Option<HeaderValue>,
}

impl Failure {
    pub(super) fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self {
            status,
            detail: detail.into(),
            errors: Vec::new(),
            retry_after: None,
        }
    }

    pub(super) fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, detail)
    }

    /// Rejects a query parameter.
    pub(super) fn parameter(error: FieldError) -> Self {
        Self {
            errors: vec![error],
            ..Self::bad_request("")
        }
    }

    /// Rejects one field, given its JSON Pointer.
    pub(super) fn field(pointer: &str, detail: impl Into<String>) -> Self {
        let error = FieldError {
            pointer: pointer.to_owned(),
            detail: detail.into(),
        };
        Self {
            errors: vec![error],
            ..Self::new(StatusCode::UNPROCESSABLE_ENTITY, "")
        }
    }

    /// Logs an error that the user cannot fix.
    pub(super) fn internal(error: impl Display) -> Self {
        tracing::error!(%error, "a page of the web UI could not be built");
        let detail = "The page could not be built. The coordinator's log has the cause.";
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, detail)
    }

    /// Reads an error response, whose body is a problem document, text or empty.
    pub(super) async fn of_response(response: Response) -> Self {
        let (mut head, body) = response.into_parts();
        let body = axum::body::to_bytes(body, MAX_ERROR_BYTES).await;
        let body = body.unwrap_or_default();
        let (detail, mut errors) = match serde_json::from_slice::<Problem>(&body) {
            Ok(problem) => (problem.detail, problem.errors),
            Err(_) => {
                let text = model::text::line(&String::from_utf8_lossy(&body), 300);
                (text, Vec::new())
            }
        };
        errors.extend(head.extensions.remove::<FieldError>());
        Self {
            errors,
            retry_after: head.headers.remove(header::RETRY_AFTER),
            ..Self::new(head.status, detail)
        }
    }

    /// Returns the text for the user, which lists the invalid fields if there are any.
    pub(super) fn message(&self) -> String {
        if self.errors.is_empty() {
            return self.detail.clone();
        }
        let errors = self.errors.iter().map(|error| {
            let field = error.pointer.trim_start_matches('/');
            format!("{field}: {}", error.detail)
        });
        errors.collect::<Vec<_>>().join("; ")
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let page = ErrorPage {
            status: self.status.as_u16(),
            detail: &self.message(),
        };
        let retry_after = self
            .retry_after
            .clone()
            .map(|delay| [(header::RETRY_AFTER, delay)]);
        let html = Html(page.render().unwrap_or_default());
        (self.status, retry_after, Extension(self), html).into_response()
    }
}
