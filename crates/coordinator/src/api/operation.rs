//! The definition of an API operation, from which both the router and the OpenAPI document are
//! built.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter, on};
use http::{Method, StatusCode};
use schemars::generate::SchemaGenerator;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

use super::policy::{Auth, DEFAULT_TIMEOUT, Policy, TokenSource};
use super::query::{Parameter, QueryRule, QuerySpec};
use crate::access::keys::Scope;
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

/// The handler, policy and documentation for one method of one path.
#[derive(Debug)]
pub(super) struct Operation {
    pub(super) method: Method,
    pub(super) path: &'static str,
    pub(super) handler: MethodRouter<Arc<AppState>>,
    /// The OpenAPI `operationId`, which is also the action name in the audit log.
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) policy: Policy,
    pub(super) request: Option<Type>,
    /// Whether the request body may be empty.
    pub(super) is_body_optional: bool,
    pub(super) query: QuerySpec,
    pub(super) responses: Vec<(StatusCode, Body)>,
    /// Whether the response has an `ETag`.
    pub(super) has_etag: bool,
    /// Error statuses in addition to those that [`Self::problems`] derives.
    extra_errors: Vec<StatusCode>,
}

impl Operation {
    fn new<H, T>(
        method: Method,
        filter: MethodFilter,
        path: &'static str,
        auth: Auth,
        handler: H,
    ) -> Self
    where
        H: Handler<T, Arc<AppState>>,
        T: 'static,
    {
        let policy = Policy {
            auth,
            token_source: TokenSource::Header,
            timeout: DEFAULT_TIMEOUT,
            is_limited: true,
            is_audited: method != Method::GET,
            needs_monitors: true,
            waits: false,
        };
        Self {
            method,
            path,
            handler: on(filter, handler),
            id: "",
            summary: "",
            policy,
            request: None,
            is_body_optional: false,
            query: QuerySpec::default(),
            responses: Vec::new(),
            has_etag: false,
            extra_errors: Vec::new(),
        }
    }

    pub(super) fn get<T: 'static>(
        path: &'static str,
        auth: Auth,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::GET, MethodFilter::GET, path, auth, handler)
    }

    pub(super) fn put<T: 'static>(
        path: &'static str,
        auth: Auth,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::PUT, MethodFilter::PUT, path, auth, handler)
    }

    pub(super) fn post<T: 'static>(
        path: &'static str,
        auth: Auth,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::POST, MethodFilter::POST, path, auth, handler)
    }

    pub(super) fn delete<T: 'static>(
        path: &'static str,
        auth: Auth,
        handler: impl Handler<T, Arc<AppState>>,
    ) -> Self {
        Self::new(Method::DELETE, MethodFilter::DELETE, path, auth, handler)
    }

    /// Sets the operation ID and summary.
    pub(super) fn named(mut self, id: &'static str, summary: &'static str) -> Self {
        self.id = id;
        self.summary = summary;
        self
    }

    /// Sets where a request carries its API key. The default is the `Authorization` header.
    pub(super) fn token_source(mut self, source: TokenSource) -> Self {
        self.policy.token_source = source;
        self
    }

    /// Replaces the [`DEFAULT_TIMEOUT`].
    pub(super) fn timeout(mut self, timeout: Duration) -> Self {
        self.policy.timeout = timeout;
        self
    }

    /// Declares that the response can wait for an event, so that the key is checked again before it is
    /// sent. Do not use it for a change, which would have taken effect despite the error.
    pub(super) fn waits(mut self) -> Self {
        self.policy.waits = true;
        self
    }

    /// Exempts the operation from rate limits and load shedding. Use it only for health checks that
    /// respond from memory, because a supervisor restarts the coordinator when they fail.
    pub(super) fn unlimited(mut self) -> Self {
        self.policy.is_limited = false;
        self
    }

    /// Leaves the operation out of the audit log, which by default records every method but `GET`.
    pub(super) fn unaudited(mut self) -> Self {
        self.policy.is_audited = false;
        self
    }

    /// Serves the operation while a new leader loads. It must not depend on any loaded monitor.
    pub(super) fn without_monitors(mut self) -> Self {
        self.policy.needs_monitors = false;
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
        self.query.parameters.push(Parameter {
            name,
            summary,
            schema,
        });
        self
    }

    /// Declares all query parameters and their rules at once.
    pub(super) fn query(mut self, query: QuerySpec) -> Self {
        self.query = query;
        self
    }

    /// Relaxes the parsing of the query string. A new operation rarely needs this.
    pub(super) fn query_rules(mut self, rules: &[QueryRule]) -> Self {
        self.query.rules.extend(rules);
        self
    }

    /// Declares the query parameter `dry_run`.
    pub(super) fn with_dry_run(self, summary: &'static str) -> Self {
        self.query_param(
            "dry_run",
            summary,
            json!({ "type": "boolean", "default": false }),
        )
        .query_rules(&[QueryRule::ReportAsFields])
    }

    /// Declares the query parameters that page a list. The list ignores unknown parameters.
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
        .query_rules(&[QueryRule::IgnoreUnknown, QueryRule::AllowRepeated])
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

    /// Returns the scope that the operation needs, or `None` if it needs no API key.
    pub(super) const fn scope(&self) -> Option<Scope> {
        match self.policy.auth {
            Auth::Public => None,
            Auth::Key(scope, _) => Some(scope),
        }
    }

    /// Returns whether the operation honours `If-None-Match` with 304.
    pub(super) fn is_conditional(&self) -> bool {
        self.responses
            .iter()
            .any(|(status, _)| *status == StatusCode::NOT_MODIFIED)
    }

    /// Returns the first path segment after `/api/v1/`, if the path has that prefix.
    pub(super) fn collection(&self) -> Option<&'static str> {
        self.path.strip_prefix("/api/v1/")?.split('/').next()
    }

    /// Returns every error status that the operation can produce.
    pub(super) fn problems(&self) -> BTreeSet<StatusCode> {
        let mut all: BTreeSet<StatusCode> = self.extra_errors.iter().copied().collect();
        if self.scope().is_some() {
            all.extend([StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN]);
            // A change whose task fails is reported as an internal error.
            if self.method != Method::GET {
                all.insert(StatusCode::INTERNAL_SERVER_ERROR);
            }
        }
        if self.policy.is_limited {
            all.extend([
                StatusCode::TOO_MANY_REQUESTS,
                StatusCode::SERVICE_UNAVAILABLE,
            ]);
        }
        if self.path.contains('{') {
            all.extend([StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND]);
        }
        if self.query.parameters.iter().any(|it| it.name == "monitor") {
            all.insert(StatusCode::UNPROCESSABLE_ENTITY);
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
