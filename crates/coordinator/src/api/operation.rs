//! The definition of an API operation, from which both the router and the OpenAPI document are
//! built.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter, on};
use http::{Method, StatusCode};
use schemars::generate::SchemaGenerator;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

use super::{load_shedding, probes};
use crate::state::AppState;

/// The schema name and schema generator of a body type.
#[derive(Debug, Clone, Copy)]
pub(super) struct Type {
    pub(super) name: fn() -> Cow<'static, str>,
    pub(super) schema: fn(&mut SchemaGenerator) -> Schema,
}

impl Type {
    pub(super) fn of<T: JsonSchema>() -> Self {
        Self {
            name: T::schema_name,
            schema: SchemaGenerator::subschema_for::<T>,
        }
    }
}

/// The body of a response.
#[derive(Debug, Clone, Copy)]
pub(super) enum Body {
    Empty,
    Json(Type),
    /// A non-JSON body in one of these media types.
    Text(&'static [&'static str]),
    /// JSON, or text in this media type if the client asks for it.
    JsonOrText(Type, &'static str),
}

/// A query parameter.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    pub(super) schema: Value,
}

/// The handler and documentation for one method of one path.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) method: Method,
    pub(super) path: &'static str,
    pub(super) handler: MethodRouter<Arc<AppState>>,
    /// The OpenAPI `operationId`, which is also the action name in the audit log.
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    /// Whether the operation needs no API key.
    pub(super) is_public: bool,
    pub(super) request: Option<Type>,
    /// Whether the request body may be empty.
    pub(super) is_body_optional: bool,
    pub(super) query: Vec<Query>,
    pub(super) responses: Vec<(StatusCode, Body)>,
    /// Whether the response has the monitor's generation as its `ETag`.
    pub(super) has_etag: bool,
    /// Error statuses in addition to those that [`Self::problems`] derives.
    extra_errors: Vec<StatusCode>,
}

impl Operation {
    fn new<H, T>(method: Method, filter: MethodFilter, path: &'static str, handler: H) -> Self
    where
        H: Handler<T, Arc<AppState>>,
        T: 'static,
    {
        Self {
            method,
            path,
            handler: on(filter, handler),
            id: "",
            summary: "",
            is_public: false,
            request: None,
            is_body_optional: false,
            query: Vec::new(),
            responses: Vec::new(),
            has_etag: false,
            extra_errors: Vec::new(),
        }
    }

    pub(super) fn get<T: 'static>(
        path: &'static str,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::GET, MethodFilter::GET, path, handler)
    }

    pub(super) fn put<T: 'static>(
        path: &'static str,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::PUT, MethodFilter::PUT, path, handler)
    }

    pub(super) fn post<T: 'static>(
        path: &'static str,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::POST, MethodFilter::POST, path, handler)
    }

    pub(super) fn delete<T: 'static>(
        path: &'static str,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::DELETE, MethodFilter::DELETE, path, handler)
    }

    /// Sets the operation ID and summary.
    pub(super) fn named(mut self, id: &'static str, summary: &'static str) -> Self {
        self.id = id;
        self.summary = summary;
        self
    }

    /// Allows requests without an API key.
    pub(super) fn public(mut self) -> Self {
        self.is_public = true;
        self
    }

    /// Declares a JSON request body.
    pub(super) fn request_body<T: JsonSchema>(mut self) -> Self {
        self.request = Some(Type::of::<T>());
        self
    }

    /// Declares a JSON request body that may be left out.
    pub(super) fn optional_request_body<T: JsonSchema>(mut self) -> Self {
        self.is_body_optional = true;
        self.request_body::<T>()
    }

    /// Declares a query parameter.
    pub(super) fn query_param(
        mut self,
        name: &'static str,
        summary: &'static str,
        schema: Value,
    ) -> Self {
        self.query.push(Query {
            name,
            summary,
            schema,
        });
        self
    }

    /// Declares the query parameters that page a list.
    pub(super) fn paged(self) -> Self {
        self.query_param(
            "limit",
            "Maximum number of items. Default: the whole list.",
            json!({ "type": "integer", "minimum": 1, "maximum": 1000 }),
        )
        .query_param(
            "cursor",
            "The `next_cursor` of the previous page",
            json!({ "type": "string" }),
        )
        .errors(&[StatusCode::BAD_REQUEST])
    }

    /// Declares the query parameter that filters a list by labels.
    pub(super) fn with_label_filter(self) -> Self {
        self.query_param(
            "label",
            "Include only items with this label: `NAME=VALUE`, or `NAME` for any value. If it is \
             repeated, all must match.",
            json!({ "type": "array", "items": { "type": "string" } }),
        )
    }

    /// Declares a JSON response.
    pub(super) fn response<T: JsonSchema>(self, status: StatusCode) -> Self {
        self.response_with(status, Body::Json(Type::of::<T>()))
    }

    pub(super) fn response_with(mut self, status: StatusCode, body: Body) -> Self {
        self.responses.push((status, body));
        self
    }

    /// Declares that successful responses have an `ETag`.
    pub(super) fn with_etag(mut self) -> Self {
        self.has_etag = true;
        self
    }

    /// Declares additional error statuses.
    pub(super) fn errors(mut self, problems: &[StatusCode]) -> Self {
        self.extra_errors.extend(problems);
        self
    }

    /// Returns every error status that the operation can produce.
    pub(super) fn problems(&self) -> BTreeSet<StatusCode> {
        let mut all: BTreeSet<StatusCode> = self.extra_errors.iter().copied().collect();
        if !self.is_public {
            all.extend([StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN]);
            // A change whose task fails is reported as an internal error.
            if self.method != Method::GET {
                all.insert(StatusCode::INTERNAL_SERVER_ERROR);
            }
        }
        // The liveness and readiness endpoints are never rate-limited or shed.
        if !load_shedding::HEALTH_PATHS.contains(&self.path) {
            all.extend([
                StatusCode::TOO_MANY_REQUESTS,
                StatusCode::SERVICE_UNAVAILABLE,
            ]);
        }
        if self.path.contains('{') {
            all.extend([StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND]);
        }
        if self.request.is_some() {
            all.extend([
                StatusCode::BAD_REQUEST,
                StatusCode::PAYLOAD_TOO_LARGE,
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                StatusCode::UNPROCESSABLE_ENTITY,
            ]);
        }
        all
    }
}

/// The method, path template and operation ID of each operation that the audit log records.
#[derive(Debug, Clone)]
pub(super) struct Actions(Arc<[(Method, &'static str, &'static str)]>);

impl Actions {
    pub(super) fn new(operations: &[Operation]) -> Self {
        // An on-demand probe changes nothing, and must be cancelled when its client disconnects.
        let changes = operations
            .iter()
            .filter(|operation| operation.method != Method::GET && operation.path != probes::PATH);
        let entries = changes.map(|change| (change.method.clone(), change.path, change.id));
        Self(entries.collect())
    }

    /// Returns the operation ID of an audited request, and its target if the path names one.
    pub(super) fn find(
        &self,
        method: &Method,
        path: &str,
    ) -> Option<(&'static str, Option<String>)> {
        self.0.iter().find_map(|(known, template, id)| {
            if known != method {
                return None;
            }
            let values = path_parameters(template, path)?;
            let target = (!values.is_empty()).then(|| model::text::line(&values.join(" "), 128));
            Some((*id, target))
        })
    }
}

/// Returns the values of the path parameters, or `None` if `path` does not match `template`.
fn path_parameters<'a>(template: &str, path: &'a str) -> Option<Vec<&'a str>> {
    let (mut expected, mut actual) = (template.split('/'), path.split('/'));
    let mut values = Vec::new();
    loop {
        match (expected.next(), actual.next()) {
            (None, None) => return Some(values),
            (Some(name), Some(value)) if name.starts_with('{') && !value.is_empty() => {
                values.push(value);
            }
            (Some(word), Some(same)) if word == same => {}
            (Some(_) | None, Some(_) | None) => return None,
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::api::routes::operations;

    #[test]
    fn finds_the_action_and_target_of_audited_requests() {
        let actions = Actions::new(&operations(false));
        let find = |method: &str, path| actions.find(&method.parse().unwrap(), path);
        let docs = Some("docs".to_owned());
        assert_eq!(
            find("PUT", "/api/v1/monitors/docs"),
            Some(("putMonitor", docs.clone()))
        );
        assert_eq!(
            find("POST", "/api/v1/monitors/docs/contract/approve"),
            Some(("approveSurface", docs))
        );
        assert_eq!(find("POST", "/api/v1/keys"), Some(("createKey", None)));
        for (method, path) in [
            ("GET", "/api/v1/monitors/docs"),
            ("POST", "/api/v1/probes"),
            ("POST", "/api/v1/keys/"),
            ("PUT", "/api/v1/monitors/docs/more"),
            ("PATCH", "/api/v1/monitors/docs"),
        ] {
            assert_eq!(find(method, path), None, "{method} {path}");
        }
    }
}
