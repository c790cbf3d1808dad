//! Builds HTTP requests for each era and transport.

use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use model::{Era, Revision, Step, Transport};
use serde_json::{Map, Value, json};
use url::Url;

use crate::additions::{self, Addition, Part};
use crate::exchange::Request;
use crate::header;
use crate::plan::ClientInfo;

/// The error with which the probe answers a server's request.
pub(crate) const REFUSAL: &str = "this client is a monitor and does not support this method";

pub(crate) const META_VERSION: &str = "io.modelcontextprotocol/protocolVersion";
const META_CAPABILITIES: &str = "io.modelcontextprotocol/clientCapabilities";
const META_CLIENT: &str = "io.modelcontextprotocol/clientInfo";

pub(crate) const PROTOCOL_VERSION: HeaderName = HeaderName::from_static("mcp-protocol-version");
pub(crate) const METHOD: HeaderName = HeaderName::from_static("mcp-method");
const NAME: HeaderName = HeaderName::from_static("mcp-name");
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
pub(crate) const SESSION_ID: HeaderName = HeaderName::from_static("mcp-session-id");

/// The media type of a widget (MCP Apps).
pub const WIDGET_TYPE: &str = "text/html;profile=mcp-app";

/// The content codings that a request accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codings {
    /// Those that both official SDK clients accept.
    Common,
    /// Also the *new* codings, Brotli and Zstandard, which Node.js accepts over HTTPS.
    WithNew,
}

impl Codings {
    pub(crate) const fn header(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Common => "gzip, deflate",
            Self::WithNew => "br, gzip, deflate, zstd",
        })
    }
}

/// The initial capacity of a request's body. It fits a modern request without arguments.
const USUAL_BODY_BYTES: usize = 384;

/// The protocol settings currently in use, which determine how requests are built.
#[derive(Debug, Clone)]
pub(crate) struct ProtocolState {
    pub(crate) era: Era,
    pub(crate) transport: Transport,
    /// The revision sent in modern requests, or the one negotiated by `initialize`.
    pub(crate) revision: Option<Revision>,
    pub(crate) session: Option<HeaderValue>,
    /// The URL that requests are sent to.
    pub(crate) endpoint: Url,
    pub(crate) client: ClientInfo,
    pub(crate) codings: Codings,
    /// Whether to declare the elicitation capability. True if the plan answers any input request.
    pub(crate) declares_elicitation: bool,
    /// Whether to declare the MCP Apps extension.
    pub(crate) declares_widgets: bool,
    /// What real applications would add to the requests.
    pub(crate) additions: Vec<&'static Addition>,
}

impl ProtocolState {
    /// Returns to the state before the handshake of `era` on Streamable HTTP.
    pub(crate) fn reset(&mut self, era: Era, endpoint: &Url) {
        self.era = era;
        self.transport = Transport::StreamableHttp;
        self.revision = (era == Era::Modern).then_some(Revision::NEWEST_MODERN);
        self.session = None;
        self.endpoint = endpoint.clone();
    }

    /// Builds the request for `step`, or a notification if `id` is `None`.
    pub(crate) fn message(
        &self,
        step: Step,
        id: Option<i64>,
        mut params: Map<String, Value>,
    ) -> Request {
        let name = params.get("name").or_else(|| params.get("uri"));
        let name = name.and_then(Value::as_str).map(header::encode);
        let method = name
            .as_ref()
            .map_or(step.method(), |_| step.method_for_item());
        let method = method.unwrap_or_default();
        if self.era == Era::Modern {
            let mut meta = self.meta();
            if let Some(Value::Object(own)) = params.remove("_meta") {
                meta.extend(own);
            }
            params.insert("_meta".to_owned(), meta.into());
        }
        let mut body = json!({ "jsonrpc": "2.0", "method": method });
        if let Some(id) = id {
            body["id"] = id.into();
        }
        // Omit empty `params` from notifications and `ping`, as the SDKs do.
        let omits_empty = id.is_none() || step == Step::Ping || self.adds(Part::EmptyParams);
        if !params.is_empty() || !omits_empty {
            body["params"] = params.into();
        }
        let mut request = self.post(&body);
        if self.era == Era::Modern {
            request
                .headers
                .insert(METHOD, HeaderValue::from_static(method));
            if let Some(name) = name.and_then(|name| model::header::value(&name).ok()) {
                request.headers.insert(NAME, name);
            }
        }
        if step == Step::Initialize {
            // Neither header is defined before the handshake, and servers reject them here.
            request.headers.remove(PROTOCOL_VERSION);
            request.headers.remove(SESSION_ID);
        }
        request
    }

    /// Returns the `initialize` params that offer `revision`.
    pub(crate) fn initialize_params(&self, revision: Revision) -> Map<String, Value> {
        let mut params = Map::new();
        params.insert("protocolVersion".to_owned(), revision.as_str().into());
        params.insert("capabilities".to_owned(), self.capabilities());
        params.insert("clientInfo".to_owned(), self.client_info());
        params
    }

    /// Returns whether an addition changes `part`.
    pub(crate) fn adds(&self, part: Part) -> bool {
        self.additions.iter().any(|addition| addition.part == part)
    }

    /// Builds the response to a server request. A monitor has no roots, and supports little else.
    pub(crate) fn response_to(&self, id: &Value, method: &str) -> Request {
        let body = if method == "ping" {
            json!({ "jsonrpc": "2.0", "id": id, "result": {} })
        } else if method == "roots/list" && self.capabilities().get("roots").is_some() {
            json!({ "jsonrpc": "2.0", "id": id, "result": { "roots": [] } })
        } else {
            json!({ "jsonrpc": "2.0", "id": id,
                "error": { "code": -32601, "message": REFUSAL } })
        };
        self.post(&body)
    }

    /// Builds a notification that does not belong to a step.
    pub(crate) fn notification(&self, method: &'static str, params: &Value) -> Request {
        self.post(&json!({ "jsonrpc": "2.0", "method": method, "params": params }))
    }

    /// Builds the `GET` for the stream on which a legacy server sends its own messages (2025-11-25
    /// transports, "Listening for Messages from the Server").
    pub(crate) fn listen(&self) -> Request {
        let mut headers = self.headers();
        headers.insert(ACCEPT, HeaderValue::from_static("text/event-stream"));
        Request {
            method: Method::GET,
            url: self.endpoint.clone(),
            headers,
            body: Vec::new(),
        }
    }

    /// Builds the `GET` that resumes an event stream after event `last_id` (2025-11-25 transports,
    /// "Resumability and Redelivery").
    pub(crate) fn resume(&self, last_id: HeaderValue) -> Request {
        let mut request = self.listen();
        request.headers.insert(LAST_EVENT_ID, last_id);
        request
    }

    /// Builds the `DELETE` that closes the session.
    pub(crate) fn delete(&self) -> Request {
        Request {
            method: Method::DELETE,
            url: self.endpoint.clone(),
            headers: self.headers(),
            body: Vec::new(),
        }
    }

    /// Builds the `GET` that opens the event stream of the 2024-11-05 transport.
    pub(crate) fn stream(&self) -> Request {
        let mut headers = HeaderMap::new();
        headers.insert(ACCEPT, HeaderValue::from_static("text/event-stream"));
        headers.insert(ACCEPT_ENCODING, self.codings.header());
        Request {
            method: Method::GET,
            url: self.endpoint.clone(),
            headers,
            body: Vec::new(),
        }
    }

    fn post(&self, body: &Value) -> Request {
        let mut headers = self.headers();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));

        let mut bytes = Vec::with_capacity(USUAL_BODY_BYTES);
        // Writing a JSON value to memory cannot fail.
        let _ = serde_json::to_writer(&mut bytes, body);
        Request {
            method: Method::POST,
            url: self.endpoint.clone(),
            headers,
            body: bytes,
        }
    }

    fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        // Many servers respond with 406 unless both types are listed explicitly.
        let accept = if self.adds(Part::Accept) {
            "text/event-stream, application/json"
        } else {
            "application/json, text/event-stream"
        };
        headers.insert(ACCEPT, HeaderValue::from_static(accept));
        headers.insert(ACCEPT_ENCODING, self.codings.header());
        // Clients send this header even for the revisions that do not define it.
        if let Some(revision) = self.revision
            && self.transport == Transport::StreamableHttp
        {
            headers.insert(
                PROTOCOL_VERSION,
                HeaderValue::from_static(revision.as_str()),
            );
        }
        if let Some(session) = &self.session {
            headers.insert(SESSION_ID, session.clone());
        }
        headers
    }

    fn meta(&self) -> Map<String, Value> {
        let revision = self.revision.unwrap_or(Revision::NEWEST_MODERN);
        let capabilities = if self.declares_elicitation {
            json!({ "elicitation": { "form": {} } })
        } else {
            self.capabilities()
        };

        // `json!` would copy each of these values.
        let mut meta = Map::new();
        meta.insert(META_VERSION.to_owned(), revision.as_str().into());
        meta.insert(META_CAPABILITIES.to_owned(), capabilities);
        meta.insert(META_CLIENT.to_owned(), self.client_info());
        meta
    }

    fn capabilities(&self) -> Value {
        if self.declares_widgets {
            json!({ "extensions": { "io.modelcontextprotocol/ui": { "mimeTypes": [WIDGET_TYPE] } } })
        } else {
            additions::members(&self.additions, Part::Capabilities).into()
        }
    }

    fn client_info(&self) -> Value {
        let mut info = additions::members(&self.additions, Part::ClientInfo);
        info.insert("name".to_owned(), self.client.name.as_str().into());
        info.insert("version".to_owned(), self.client.version.as_str().into());
        info.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn protocol(era: Era, revision: Option<Revision>) -> ProtocolState {
        ProtocolState {
            codings: Codings::Common,
            era,
            transport: Transport::StreamableHttp,
            revision,
            session: None,
            endpoint: "https://h/mcp".parse().unwrap(),
            client: ClientInfo {
                name: "c".into(),
                version: "1".into(),
            },
            declares_elicitation: false,
            declares_widgets: false,
            additions: Vec::new(),
        }
    }

    /// The version header must match `_meta`, and `Mcp-Method` and `Mcp-Name` must match the body
    /// (2026-07-28 transports/streamable-http).
    #[test]
    fn modern_call_mirrors_its_body_in_headers() {
        let protocol = protocol(Era::Modern, Some(Revision::V2026_07_28));
        let params = json!({ "name": "größe", "arguments": {} });
        let request = protocol.message(
            Step::ToolsCall,
            Some(7),
            params.as_object().unwrap().clone(),
        );
        let body: Value = serde_json::from_slice(&request.body).unwrap();
        assert_eq!(body["params"]["_meta"][META_VERSION], "2026-07-28");
        assert_eq!(body["params"]["_meta"][META_CAPABILITIES], json!({}));
        assert_eq!(request.headers["mcp-protocol-version"], "2026-07-28");
        assert_eq!(request.headers["mcp-method"], "tools/call");
        assert_eq!(request.headers["mcp-name"], "=?base64?Z3LDtsOfZQ==?=");
        assert_eq!(
            request.headers["accept"],
            "application/json, text/event-stream"
        );
        assert!(!request.headers.contains_key("origin"));
    }

    /// Only the requests after `initialize` carry these headers (2025-11-25 basic/lifecycle).
    #[test]
    fn initialize_omits_version_and_session_headers() {
        let mut protocol = protocol(Era::Legacy, Some(Revision::V2025_11_25));
        protocol.session = Some(HeaderValue::from_static("s1"));
        let params = protocol.initialize_params(Revision::V2025_11_25);
        let request = protocol.message(Step::Initialize, Some(1), params);
        assert!(!request.headers.contains_key("mcp-protocol-version"));
        assert!(!request.headers.contains_key("mcp-session-id"));
        let request = protocol.message(Step::Initialized, None, Map::new());
        assert_eq!(request.headers["mcp-protocol-version"], "2025-11-25");
        assert_eq!(request.headers["mcp-session-id"], "s1");
        assert_eq!(
            serde_json::from_slice::<Value>(&request.body).unwrap(),
            json!({ "jsonrpc": "2.0", "method": "notifications/initialized" })
        );
        assert_eq!(protocol.delete().headers["mcp-session-id"], "s1");
    }
}
