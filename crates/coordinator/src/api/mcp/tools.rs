//! The tools, and their translation into API requests.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use http::{Extensions, Request};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use rmcp::ErrorData;
use rmcp::model::{CallToolResult, ContentBlock, JsonObject, Tool, ToolAnnotations};
use serde_json::{Value, json};
use url::form_urlencoded;

use super::{result, untrusted};
use crate::access::callers::ClientAddress;
use crate::access::keys::KeyProof;
use crate::api::operation::Operation;
use crate::api::query::quoted;
use crate::api::routes;
use crate::api::sessions::in_process_router;
use crate::state::AppState;

/// Each tool's name, operation ID and description. Its arguments are the operation's parameters.
const TOOLS: [(&str, &str, &str); 6] = [
    (
        "list_statuses",
        "listStatuses",
        "List the monitored MCP servers, each with its current verdict and its state in every \
         region. `slow_regions` has the current and the usual latency of the regions that are \
         slow. If the result has `next_cursor`, pass it as `cursor` to get more.",
    ),
    (
        "get_status",
        "getStatus",
        "Explain one monitor's current verdict: the cause, the failing agents, and each region's \
         latest probes and latency, with its DNS, connect, TLS, network and server time. \
         `network_findings` lists the places from which the server is slow or loses packets. \
         `addresses` shows which of its IP addresses work.",
    ),
    (
        "get_history",
        "getHistory",
        "Get one monitor's probe success (`uptime`), failure counts and latency over time, by \
         default for the last day.",
    ),
    (
        "list_incidents",
        "listIncidents",
        "List open and past incidents, newest first. One with `false_alarm` did not affect users. If the result has `next_after`, pass it as \
         `after` to get more.",
    ),
    (
        "get_incident",
        "getIncident",
        "Get one incident with the failing responses, its timeline, any related deploy and the \
         notifications that were sent.",
    ),
    (
        "get_contract_changes",
        "getContract",
        "Get the differences between the approved tool list of a monitored server and the tools \
         that it offers now, and whether they break clients.",
    ),
];

/// The steps in minutes that a history can have if its default step gives too many points.
const STEPS: [u64; 7] = [5, 15, 60, 360, 1440, 7 * 1440, 30 * 1440];

pub(super) struct Tools {
    api: Router,
    all: Vec<ApiTool>,
}

impl Tools {
    pub(super) fn new(state: Arc<AppState>) -> Self {
        let operations = routes::operations(false);
        let all = TOOLS.into_iter().filter_map(|(name, id, description)| {
            let operation = operations.iter().find(|operation| operation.id == id)?;
            Some(ApiTool::new(name, description, operation))
        });
        Self {
            all: all.collect(),
            api: in_process_router(state),
        }
    }

    pub(super) fn list(&self) -> Vec<Tool> {
        self.all.iter().map(|it| it.tool.clone()).collect()
    }

    /// Calls a tool for the HTTP request that has the extensions `caller`. Only an unknown tool is a
    /// protocol error. Other errors are results, so that a model can correct its arguments.
    pub(super) async fn call(
        &self,
        name: &str,
        arguments: JsonObject,
        caller: &Extensions,
    ) -> Result<CallToolResult, ErrorData> {
        let Some(tool) = self.all.iter().find(|it| it.tool.name == name) else {
            let known = TOOLS.map(|(name, ..)| name).join(", ");
            let message = quoted(name, format!("is not a tool; use {known}"));
            return Err(ErrorData::invalid_params(message, None));
        };
        let result = self.run(tool, arguments, caller).await;
        Ok(result.unwrap_or_else(|error| {
            CallToolResult::error(vec![ContentBlock::text(model::text::line(&error, 1000))])
        }))
    }

    async fn run(
        &self,
        tool: &ApiTool,
        mut arguments: JsonObject,
        caller: &Extensions,
    ) -> Result<CallToolResult, String> {
        // Models often fill in the optional arguments with empty values.
        arguments.retain(|_, value| !value.is_null() && *value != "");
        let has_step = arguments.contains_key("step");
        loop {
            let mut body = self.get(tool.uri(&arguments)?, caller).await?;
            untrusted::separate(&mut body);
            let excess = result::size(&body).div_ceil(result::MAX_BYTES);
            match smaller_request(&body, excess, has_step).filter(|_| excess > 1) {
                Some((name, value)) => arguments.insert(name.to_owned(), value),
                None => return Ok(result::truncated(body)),
            };
        }
    }

    /// Returns the body of a successful response, or the detail of the problem.
    async fn get(&self, uri: String, caller: &Extensions) -> Result<Value, String> {
        let mut request = Request::get(uri);
        if let Some(key) = caller.get::<KeyProof>() {
            request = request.extension(key.clone());
        }
        if let Some(address) = caller.get::<ClientAddress>() {
            request = request.extension(*address);
        }
        let request = request.body(Body::empty());
        let request = request.map_err(|_| "the arguments are too long")?;
        let call = TowerToHyperService::new(self.api.clone()).call(request);
        let Ok(response) = call.await;
        let status = response.status();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
        let body = serde_json::from_slice::<Value>(&body.unwrap_or_default());
        let body = body.map_err(|_| format!("the API responded with {status} and no JSON"))?;
        if status.is_success() {
            return Ok(body);
        }
        // The only field that a read can get wrong is the name of its monitor.
        if let Some(detail) = body["errors"][0]["detail"].as_str() {
            return Err(format!("monitor: {}", detail.trim_start_matches("name: ")));
        }
        let detail = body["detail"].as_str();
        Err(detail.map_or_else(|| status.to_string(), str::to_owned))
    }
}

/// Returns the argument that makes a response smaller without leaving a gap: a page that is `excess`
/// times shorter and has its own cursor, or a longer step unless the caller chose one.
fn smaller_request(body: &Value, excess: usize, has_step: bool) -> Option<(&'static str, Value)> {
    if let Some(items) = (body["statuses"].as_array()).or(body["incidents"].as_array()) {
        return (items.len() > 1).then(|| ("limit", (items.len() / excess).max(1).into()));
    }
    let current = body["step_seconds"].as_u64().filter(|_| !has_step)?;
    let step = STEPS.into_iter().find(|step| step * 60 > current)?;
    Some(("step", format!("{step}m").into()))
}

/// A tool that stands for a `GET` operation.
struct ApiTool {
    tool: Tool,
    path: &'static str,
    /// The argument that replaces `{id}` in the path.
    id: Option<&'static str>,
}

impl ApiTool {
    fn new(name: &'static str, description: &'static str, operation: &Operation) -> Self {
        let mut properties = json!({});
        // `get_status` returns the detail.
        let parameters = operation.query.parameters.iter();
        for parameter in parameters.filter(|it| it.name != "detail") {
            properties[parameter.name] = parameter.schema.clone();
            properties[parameter.name]["description"] = parameter.summary.into();
        }
        let id = operation.path.contains("{id}").then(|| {
            let (name, kind, description) = match operation.collection() {
                Some("incidents") => ("id", "integer", "An `id` from list_incidents"),
                _ => ("monitor", "string", "A `monitor` from list_statuses"),
            };
            properties[name] = json!({ "type": kind, "description": description });
            name
        });
        let schema = rmcp::model::object(json!({
            "type": "object",
            "properties": properties,
            "required": id.as_slice(),
            "additionalProperties": false,
        }));
        let hints = ToolAnnotations::new().read_only(true).destructive(false);
        Self {
            tool: Tool::new(name, description, schema).annotate(hints.idempotent(true)),
            path: operation.path,
            id,
        }
    }

    /// Returns the path and query for these arguments. The operation validates their values.
    fn uri(&self, arguments: &JsonObject) -> Result<String, String> {
        let properties = &self.tool.input_schema["properties"];
        if let Some(name) = arguments.keys().find(|it| properties.get(it).is_none()) {
            let known = properties.as_object().into_iter().flatten();
            let known = Vec::from_iter(known.map(|(name, _)| name.as_str())).join(", ");
            return Err(quoted(name, format!("is not an argument; use {known}")));
        }
        let mut path = self.path.to_owned();
        if let Some(name) = self.id {
            let id = arguments.get(name).ok_or(format!("{name}: is required"))?;
            let id = text(name, id)?;
            let id = String::from_iter(form_urlencoded::byte_serialize(id.as_bytes()));
            path = path.replace("{id}", &id);
        }
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (name, value) in arguments.iter().filter(|it| Some(&**it.0) != self.id) {
            let list = value
                .as_array()
                .filter(|_| properties[name]["type"] == "array");
            for value in list.map_or(std::slice::from_ref(value), Vec::as_slice) {
                query.append_pair(name, &text(name, value)?);
            }
        }
        Ok(format!("{path}?{}", query.finish()))
    }
}

/// Formats an argument as the value of a parameter.
fn text(name: &str, value: &Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        // In JSON Schema, 5.0 is an integer.
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string().trim_end_matches(".0").into()),
        Value::Null | Value::Array(_) | Value::Object(_) => {
            Err(format!("{name}: must have the type in the input schema"))
        }
    }
}
