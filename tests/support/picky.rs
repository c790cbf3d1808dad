//! A legacy MCP server that rejects the messages which a test chooses.

use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use http::{Method, StatusCode, header};
use parking_lot::Mutex;
use serde_json::{Value, json};

#[derive(Default)]
struct State {
    /// A message is rejected if it has a value at this JSON pointer.
    rejects: Option<&'static str>,
    ends_stream: bool,
    ignores_id_zero: bool,
    version: u32,
    messages: Vec<Value>,
}

/// A stateless server with the tool `lookup`.
pub struct Picky {
    /// The MCP endpoint.
    pub url: String,
    state: Arc<Mutex<State>>,
}

impl Picky {
    /// Starts a server that rejects each message with a value at the JSON pointer.
    pub async fn start(rejects: Option<&'static str>) -> Self {
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/mcp", socket.local_addr().unwrap());
        let state = Arc::new(Mutex::new(State {
            rejects,
            ..State::default()
        }));

        let shared = Arc::clone(&state);
        let handler =
            async move |method: Method, body: String| shared.lock().respond(&method, &body);
        tokio::spawn(axum::serve(socket, axum::Router::new().fallback(handler)).into_future());
        Self { url, state }
    }

    /// Becomes a new version that rejects something else.
    pub fn release(&self, rejects: Option<&'static str>) {
        let mut state = self.state.lock();
        state.rejects = rejects;
        state.version += 1;
    }

    /// Accepts the `GET` stream, and ends it at once.
    pub fn end_streams(&self) {
        self.state.lock().ends_stream = true;
    }

    /// Takes a request with the ID 0 for a notification, as `if (!id)` does in JavaScript.
    pub fn ignore_id_zero(&self) {
        self.state.lock().ignores_id_zero = true;
    }

    /// Returns the messages of one method that have arrived.
    #[must_use]
    pub fn received(&self, method: &str) -> Vec<Value> {
        let mut messages = self.state.lock().messages.clone();
        messages.retain(|message| message["method"] == method);
        messages
    }
}

impl State {
    fn respond(&mut self, method: &Method, body: &str) -> Response {
        if method == Method::GET && self.ends_stream {
            return [(header::CONTENT_TYPE, "text/event-stream")].into_response();
        } else if method != Method::POST {
            return StatusCode::METHOD_NOT_ALLOWED.into_response();
        }
        let message: Value = serde_json::from_str(body).unwrap();
        self.messages.push(message.clone());
        if message["id"].is_null() || self.ignores_id_zero && message["id"] == 0 {
            return StatusCode::ACCEPTED.into_response();
        }

        let is_rejected = self
            .rejects
            .is_some_and(|pointer| message.pointer(pointer).is_some());
        let (member, value) = match message["method"].as_str().unwrap() {
            "server/discover" => (
                "error",
                json!({ "code": -32601, "message": "unknown method" }),
            ),
            _ if is_rejected => (
                "error",
                json!({ "code": -32603, "message": "unrecognized field" }),
            ),
            method => ("result", self.result(method)),
        };
        axum::Json(json!({ "jsonrpc": "2.0", "id": message["id"], member: value })).into_response()
    }

    fn result(&self, method: &str) -> Value {
        let info = json!({ "name": "picky", "version": self.version.to_string() });
        let tool = json!({ "name": "lookup", "description": "Looks up.", "inputSchema": { "type": "object", "properties": {} } });
        match method {
            "initialize" => {
                json!({ "protocolVersion": "2025-11-25", "capabilities": { "tools": {} }, "serverInfo": info })
            }
            "tools/list" => json!({ "tools": [tool] }),
            "tools/call" => json!({ "content": [{ "type": "text", "text": "found" }] }),
            _ => json!({}),
        }
    }
}
