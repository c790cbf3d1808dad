//! A protected server and its issuer, with the documents of RFC 9728 and RFC 8414.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::response::IntoResponse as _;
use http::{HeaderMap, Method, StatusCode, Uri, header};
use parking_lot::Mutex;
use serde_json::{Value, json};

pub(super) const RESOURCE: &str = "/.well-known/oauth-protected-resource";
pub(super) const SERVER: &str = "/.well-known/oauth-authorization-server";

#[derive(Default)]
struct State {
    responses: BTreeMap<String, (u16, String)>,
    requests: Vec<String>,
    /// A firewall rejects the requests of this name that have a loopback URL.
    guarded: Option<&'static str>,
    /// The headers of every response.
    headers: HeaderMap,
}

/// An origin with a fixed response for each JSON-RPC method, `POST PATH` or path.
pub(super) struct Site {
    pub(super) origin: String,
    state: Arc<Mutex<State>>,
}

impl Site {
    async fn start(address: &str) -> Self {
        let socket = tokio::net::TcpListener::bind((address, 0)).await.unwrap();
        let origin = format!("http://{}", socket.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        let respond = async move |method: Method, uri: Uri, body: String| {
            let mut state = shared.lock();
            let name = if method == Method::POST {
                format!("POST {uri}")
            } else {
                format!(
                    "{}{}",
                    uri.path(),
                    if uri.query().is_some() { "?" } else { "" }
                )
            };
            state.requests.push(name.clone());
            if state.guarded == Some(&name) && format!("{uri}{body}").contains("localhost") {
                return (StatusCode::FORBIDDEN, "<h1>Forbidden</h1>").into_response();
            }
            let message: Value = serde_json::from_str(&body).unwrap_or_default();
            let names = [message["method"].as_str(), Some(&name), Some(uri.path())];
            let (status, text) = names
                .iter()
                .flatten()
                .find_map(|it| state.responses.get(*it))
                .cloned()
                .unwrap_or((404, String::new()));
            let text = text.replace("$ID", &message["id"].to_string());
            let code = StatusCode::from_u16(status).unwrap();
            let response = match status {
                401 => (code, [(header::WWW_AUTHENTICATE, text)]).into_response(),
                307 => (code, [(header::LOCATION, text)]).into_response(),
                _ => (code, [(header::CONTENT_TYPE, "application/json")], text).into_response(),
            };
            (state.headers.clone(), response).into_response()
        };
        tokio::spawn(axum::serve(socket, axum::Router::new().fallback(respond)).into_future());
        Self { origin, state }
    }

    pub(super) async fn issuer(address: &str) -> Self {
        let site = Self::start(address).await;
        site.publish(SERVER, &site.origin, &site);
        site
    }

    pub(super) async fn protected_by(issuer: &Self) -> Self {
        let site = Self::start("127.0.0.1").await;
        site.set(
            "/mcp",
            401,
            &format!(r#"Bearer resource_metadata="{}{RESOURCE}""#, site.origin),
        );
        let metadata = json!({ "resource": site.url(), "authorization_servers": [issuer.origin] });
        site.set(RESOURCE, 200, &metadata.to_string());
        site
    }

    /// Serves an authorization server's metadata at `path`, with its endpoints on `host`.
    pub(super) fn publish(&self, path: &str, issuer: &str, host: &Self) {
        let metadata = json!({
            "issuer": issuer,
            "authorization_endpoint": format!("{}/login", host.origin),
            "token_endpoint": format!("{}/tokens", host.origin),
            "response_types_supported": ["code"], "code_challenge_methods_supported": ["S256"],
        });
        self.set(path, 200, &metadata.to_string());
        host.set("/login", 400, "");
        host.set("/tokens", 405, "");
    }

    /// Sets a member of the authorization server's metadata. Null removes it.
    pub(super) fn advertise(&self, name: &str, value: impl Into<Value>) {
        let mut metadata: Value = self.state.lock().responses[SERVER].1.parse().unwrap();
        metadata[name] = value.into();
        metadata
            .as_object_mut()
            .unwrap()
            .retain(|_, it| !it.is_null());
        self.set(SERVER, 200, &metadata.to_string());
    }

    /// `text` is the challenge of a 401, the location of a 307, and otherwise the body.
    pub(super) fn set(&self, path: &str, status: u16, text: &str) {
        self.state
            .lock()
            .responses
            .insert(path.to_owned(), (status, text.to_owned()));
    }

    /// Rejects a loopback URL in the request of this name, as the common rules of AWS WAF do.
    pub(super) fn guard(&self, request: &'static str) {
        self.state.lock().guarded = Some(request);
    }

    pub(super) fn set_header(&self, name: &'static str, value: &str) {
        self.state
            .lock()
            .headers
            .insert(name, value.parse().unwrap());
    }

    pub(super) fn count(&self, request: &str) -> usize {
        self.requests()
            .iter()
            .filter(|name| *name == request)
            .count()
    }

    pub(super) fn url(&self) -> String {
        format!("{}/mcp", self.origin)
    }

    pub(super) fn requests(&self) -> Vec<String> {
        self.state.lock().requests.clone()
    }
}

/// Starts a server and its issuer.
pub(super) async fn pair() -> (Site, Site) {
    let issuer = Site::issuer("127.0.0.1").await;
    (Site::protected_by(&issuer).await, issuer)
}
