//! Generates the OpenAPI 3.1 document from the operations in `routes` and their body types.

#[cfg(test)]
mod monitor_fields;
mod portable;
mod schemas;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use axum::Extension;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use http::{StatusCode, header};
use model::MonitorId;
use schemars::{JsonSchema as _, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::operation::{Body, Operation, Type};
use super::query::QueryRule;
use schemas::Schemas;

/// The collections whose IDs follow the rule for the names of monitors.
const NAMED: [&str; 5] = ["monitors", "channels", "routes", "slos", "status-pages"];

/// The document of a listener. It is generated for the first request, so that a start does not wait.
#[derive(Debug)]
pub(super) struct Document {
    operations: Vec<Operation>,
    text: OnceLock<Bytes>,
}

impl Document {
    pub(super) fn new(operations: Vec<Operation>) -> Arc<Self> {
        let text = OnceLock::new();
        Arc::new(Self { operations, text })
    }
}

pub(super) async fn show(Extension(source): Extension<Arc<Document>>) -> Response {
    let generate = || document(&source.operations).to_string().into();
    let text = source.text.get_or_init(generate).clone();
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

/// Generates the document.
fn document(operations: &[Operation]) -> Value {
    let mut schemas = Schemas::new();
    let mut problems = Map::new();
    let mut paths: Map<String, Value> = Map::new();
    for operation in operations {
        for status in operation.problems() {
            problems.insert(problem_name(status), problem(status, &mut schemas));
        }
        let object = operation_object(operation, &mut schemas);
        let path = paths.entry(operation.path).or_insert_with(|| json!({}));
        path[operation.method.as_str().to_ascii_lowercase()] = object;
    }
    json!({
        "openapi": "3.1.1",
        "info": {
            "title": "Parallax",
            "version": env!("CARGO_PKG_VERSION"),
            "summary": "Monitor remote MCP servers from a mesh of probe agents",
            "description": "Timestamps use RFC 3339 in UTC, and durations are strings such as \
                `10s`. Every error is a problem document (RFC 9457), including the responses to an \
                unknown path (404) and an unsupported method (405). The `RateLimit-Policy` and \
                `RateLimit` headers report the client's rate limit and how much of it remains.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "components": {
            "schemas": schemas.into_components(),
            "responses": problems,
            "securitySchemes": {
                "key": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "An API key (`plxk_…`) with the scope that the operation lists, \
                        or with `admin`. Every key has the `read` scope.",
                },
            },
        },
    })
}

fn operation_object(operation: &Operation, schemas: &mut Schemas) -> Value {
    let mut responses = Map::new();
    for (status, body) in &operation.responses {
        let mut object = response_object(*status, *body, schemas);
        if operation.has_etag {
            let description = if operation.is_conditional() {
                "Identifies the content, for `If-None-Match`"
            } else {
                "Version of the monitor, which increases when its definition changes"
            };
            object["headers"] = json!({ "ETag": {
                "description": description,
                "schema": { "type": "string" },
            } });
        }
        responses.insert(status.as_str().to_owned(), object);
    }
    for status in operation.problems() {
        let name = problem_name(status);
        let reference = json!({ "$ref": format!("#/components/responses/{name}") });
        responses.insert(status.as_str().to_owned(), reference);
    }
    let security = Vec::from_iter(operation.scope().map(|scope| json!({ "key": [scope] })));
    let mut object = json!({
        "operationId": operation.id,
        "summary": operation.summary,
        "tags": [tag(operation)],
        "security": security,
        "responses": responses,
    });
    let parameters = parameters(operation);
    if !parameters.is_empty() {
        object["parameters"] = parameters.into();
    }
    if let Some(body) = operation.request {
        object["requestBody"] = json!({
            "required": !operation.is_body_optional,
            "content": { "application/json": { "schema": schemas.request(body) } },
        });
    }
    object
}

/// Returns the tag that groups an operation: the first path segment after `/api/v1/`.
fn tag(operation: &Operation) -> &str {
    match operation.collection() {
        Some("openapi.json") | None => "coordinator",
        Some(kind) => kind,
    }
}

fn parameters(operation: &Operation) -> Vec<Value> {
    let in_path = operation.path.split('/').filter_map(|segment| {
        let name = segment.strip_prefix('{')?.strip_suffix('}')?;
        let is_name = name == "id" && NAMED.contains(&tag(operation));
        let schema = if is_name {
            name_schema()
        } else {
            json!({ "type": "string" })
        };
        Some(json!({ "name": name, "in": "path", "required": true, "schema": schema }))
    });
    let in_query = operation.query.parameters.iter().map(|query| {
        let may_be_empty = operation
            .query
            .rules
            .contains(&QueryRule::IgnoreEmpty(query.name));
        let is_name = query.name == "monitor" && !may_be_empty;
        json!({
            "name": query.name,
            "in": "query",
            "description": query.summary,
            "schema": if is_name { name_schema() } else { query.schema.clone() },
        })
    });
    let in_header = operation.is_conditional().then(|| {
        json!({
            "name": "If-None-Match",
            "in": "header",
            "description": "The `ETag` of an earlier response. If it is current, the status is 304.",
            "schema": { "type": "string" },
        })
    });
    in_path.chain(in_query).chain(in_header).collect()
}

/// Returns the schema of the name of a monitor or another resource.
fn name_schema() -> Value {
    let mut schema = Value::from(MonitorId::json_schema(&mut SchemaGenerator::default()));
    (schema["minLength"], schema["maxLength"]) = (1.into(), 63.into());
    schema
}

fn response_object(status: StatusCode, body: Body, schemas: &mut Schemas) -> Value {
    let description = status.canonical_reason().unwrap_or_default();
    match body {
        Body::Empty => json!({ "description": description }),
        Body::Json(body) => {
            let schema = schemas.response(body);
            let content = json!({ "application/json": { "schema": schema } });
            json!({ "description": description, "content": content })
        }
        Body::JsonOrText(body, media) => {
            let mut object = response_object(status, Body::Json(body), schemas);
            object["content"][media] = json!({ "schema": { "type": "string" } });
            object
        }
        Body::Text(media) => {
            let text = json!({ "schema": { "type": "string" } });
            let content = media
                .iter()
                .map(|media| ((*media).to_owned(), text.clone()));
            let content: Map<String, Value> = content.collect();
            json!({ "description": description, "content": content })
        }
    }
}

/// Returns the component name of an error response, such as `NotFound`.
fn problem_name(status: StatusCode) -> String {
    let reason = status.canonical_reason().unwrap_or_default();
    reason.chars().filter(char::is_ascii_alphabetic).collect()
}

fn problem(status: StatusCode, schemas: &mut Schemas) -> Value {
    let schema = schemas.response(Type::of::<api_types::Problem>());
    let mut object = json!({
        "description": status.canonical_reason().unwrap_or_default(),
        "content": { "application/problem+json": { "schema": schema } },
    });
    if status == StatusCode::UNAUTHORIZED {
        object["headers"] = json!({ "WWW-Authenticate": {
            "description": "Always `Bearer`",
            "schema": { "type": "string" },
        } });
    }
    if [
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::SERVICE_UNAVAILABLE,
    ]
    .contains(&status)
    {
        object["headers"] = json!({ "Retry-After": {
            "description": "Number of seconds to wait before retrying",
            "schema": { "type": "integer", "minimum": 1 },
        } });
    }
    object
}
