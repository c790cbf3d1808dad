//! API errors (RFC 9457), and extractors that reject invalid requests with such errors.

use std::time::Duration;

use axum::extract::rejection::BytesRejection;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, StatusCode, header};
use model::MonitorDefinition;
use model::monitor::FieldError;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use store::StoreError;

use super::convert;
use super::unknown_monitor::UnknownMonitor;
use crate::monitors::registry::RegistryError;
use crate::status::reader::Unavailable;

/// The default `Retry-After` value of a 503 response, in seconds.
const DEFAULT_RETRY_SECONDS: u64 = 5;

/// An error response.
#[derive(Debug, Clone)]
pub(super) struct Problem {
    body: Box<api_types::Problem>,
    /// Value of the `Retry-After` header, in seconds.
    retry_after: Option<u64>,
    /// Added to the response's extensions, so that middleware can suggest a similar name.
    unknown_monitor: Option<UnknownMonitor>,
    /// The field or query parameter that is invalid. The web UI reads it from the response's extensions.
    field: Option<Box<api_types::FieldError>>,
}

impl Problem {
    /// Creates an error. `kind` becomes the last part of the problem type, which clients match on.
    pub(super) fn new(status: StatusCode, kind: &str, detail: impl Into<String>) -> Self {
        let body = api_types::Problem {
            kind: format!("urn:parallax:problem:{kind}"),
            title: status.canonical_reason().unwrap_or("Error").to_owned(),
            status: status.as_u16(),
            detail: detail.into(),
            errors: Vec::new(),
        };
        let is_unavailable = status == StatusCode::SERVICE_UNAVAILABLE;
        Self {
            body: Box::new(body),
            retry_after: is_unavailable.then_some(DEFAULT_RETRY_SECONDS),
            unknown_monitor: None,
            field: None,
        }
    }

    /// Sets `Retry-After`, rounded up to at least one second.
    pub(super) fn retry_after(mut self, delay: Duration) -> Self {
        let seconds = delay.as_millis().div_ceil(1000).max(1);
        self.retry_after = Some(seconds.try_into().unwrap_or(u64::MAX));
        self
    }

    pub(super) fn body(&self) -> &api_types::Problem {
        &self.body
    }

    pub(super) fn internal(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", detail)
    }

    pub(super) fn invalid_path() -> Self {
        Self::new(
            StatusCode::BAD_REQUEST,
            "path",
            "the path is not valid UTF-8",
        )
    }

    /// Creates the error for a monitor that does not exist.
    pub(super) fn no_monitor(id: &str) -> Self {
        let name = model::text::line(id, 64);
        // The CLI displays the detail only if it starts with exactly this sentence.
        let detail = format!("There is no monitor named \"{name}\".");
        Self {
            unknown_monitor: Some(UnknownMonitor(name)),
            ..Self::new(StatusCode::NOT_FOUND, "no-such-monitor", detail)
        }
    }

    /// Appends a suggested name to the detail.
    pub(super) fn did_you_mean(mut self, name: &str) -> Self {
        self.body.detail += &format!(" Did you mean \"{name}\"?");
        self
    }

    /// Creates the error for a body with invalid fields.
    pub(super) fn fields(errors: Vec<FieldError>) -> Self {
        let mut problem = Self::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "invalid-fields",
            "the request has invalid fields, which are listed in `errors`",
        );
        problem.body.errors = convert::field_errors(errors);
        problem
    }
}

impl From<RegistryError> for Problem {
    fn from(error: RegistryError) -> Self {
        let detail = error.to_string();
        match error {
            RegistryError::Fields(errors) => Self::fields(errors),
            RegistryError::InFile(_) => Self::new(StatusCode::CONFLICT, "in-file", detail),
            RegistryError::Full(_) => {
                let status = StatusCode::INSUFFICIENT_STORAGE;
                Self::new(status, "too-many-monitors", detail)
            }
            RegistryError::Unknown(id) => Self::no_monitor(id.as_str()),
            RegistryError::Exists(_) => {
                Self::new(StatusCode::PRECONDITION_FAILED, "monitor-exists", detail)
            }
            RegistryError::Outdated(_) => {
                Self::new(StatusCode::PRECONDITION_FAILED, "monitor-changed", detail)
            }
            RegistryError::Store(error) => error.into(),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.body.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_string(&self.body).unwrap_or_default();
        let media = [(header::CONTENT_TYPE, "application/problem+json")];
        let mut response = (status, media, body).into_response();
        if status == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Bearer");
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, challenge);
        }
        if let Some(seconds) = self.retry_after {
            response
                .headers_mut()
                .insert(header::RETRY_AFTER, seconds.into());
        }
        if let Some(field) = self.field {
            response.extensions_mut().insert(*field);
        }
        if let Some(unknown) = self.unknown_monitor {
            response.extensions_mut().insert(unknown);
        }
        response
    }
}

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "storage",
            error.to_string(),
        )
    }
}

impl From<Unavailable> for Problem {
    fn from(error: Unavailable) -> Self {
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Self::new(status, "monitor-unavailable", error.to_string())
    }
}

/// Extracts the `{id}` path parameter.
#[derive(Debug)]
pub(super) struct Id(pub(super) String);

impl<S: Send + Sync> FromRequestParts<S> for Id {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let path = Path::<String>::from_request_parts(parts, state).await;
        path.map(|Path(id)| Self(id))
            .map_err(|_| Problem::invalid_path())
    }
}

/// Parses the monitor fields of a body that also has fields of its own.
pub(super) fn parse_spec(fields: Map<String, Value>) -> Result<MonitorDefinition, Problem> {
    Ok(model::fields::read(Value::Object(fields))?)
}

impl Problem {
    /// Names the query parameter that the problem is about, so that a form can mark it.
    pub(super) fn at_parameter(self, name: &str, detail: impl Into<String>) -> Self {
        let field = api_types::FieldError {
            pointer: format!("/{name}"),
            detail: detail.into(),
        };
        Self {
            field: Some(Box::new(field)),
            ..self
        }
    }
}

impl From<model::fields::Error> for Problem {
    fn from(error: model::fields::Error) -> Self {
        let (status, kind) = if error.is_syntax() {
            (StatusCode::BAD_REQUEST, "not-json")
        } else {
            (StatusCode::UNPROCESSABLE_ENTITY, "invalid-body")
        };
        let field = api_types::FieldError {
            pointer: error.pointer(),
            detail: error.detail().to_owned(),
        };
        Self {
            field: (!field.pointer.is_empty()).then(|| Box::new(field)),
            ..Self::new(status, kind, error.to_string())
        }
    }
}

/// Extracts a JSON object from the request body.
#[derive(Debug)]
pub(super) struct Json<T>(pub(super) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let media = request
            .headers()
            .get(header::CONTENT_TYPE)
            .and_then(|v| v.to_str().ok());
        let essence = media.map(|media| media.split(';').next().unwrap_or_default().trim());
        if essence != Some("application/json") {
            let detail = "send the body with the header `Content-Type: application/json`";
            let status = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return Err(Problem::new(status, "media-type", detail));
        }
        let is_batch = request.uri().path() == api_types::resources::APPLY_PATH;
        let limit = if is_batch { "4 MiB" } else { "64 KiB" };
        #[expect(clippy::wildcard_enum_match_arm, reason = "the enum is non-exhaustive")]
        let body = Bytes::from_request(request, state)
            .await
            .map_err(|error| match error {
                BytesRejection::FailedToBufferBody(error) if error.status() == 413 => {
                    let detail = format!("the body is larger than {limit}");
                    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too-large", detail)
                }
                error => Problem::new(StatusCode::BAD_REQUEST, "body", error.to_string()),
            })?;
        Ok(Self(model::fields::read_body(&body)?))
    }
}
