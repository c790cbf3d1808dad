//! A protected server and its issuer, with the documents of RFC 9728 and RFC 8414.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::response::IntoResponse as _;
use http::{StatusCode, Uri, header};
use parking_lot::Mutex;
use serde_json::json;

pub(super) const RESOURCE: &str = "/.well-known/oauth-protected-resource";
pub(super) const SERVER: &str = "/.well-known/oauth-authorization-server";

#[derive(Default)]
struct State {
    responses: BTreeMap<String, (u16, String)>,
    requests: Vec<String>,
}

/// An origin with a fixed response for each path.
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
        let respond = async move |uri: Uri| {
            let mut state = shared.lock();
            state.requests.push(uri.to_string());
            let (status, text) = state
                .responses
                .get(uri.path())
                .cloned()
                .unwrap_or((404, String::new()));
            let code = StatusCode::from_u16(status).unwrap();
            match status {
                401 => (code, [(header::WWW_AUTHENTICATE, text)]).into_response(),
                307 => (code, [(header::LOCATION, text)]).into_response(),
                _ => (code, [(header::CONTENT_TYPE, "application/json")], text).into_response(),
            }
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
    }

    /// `text` is the challenge of a 401, the location of a 307, and otherwise the body.
    pub(super) fn set(&self, path: &str, status: u16, text: &str) {
        self.state
            .lock()
            .responses
            .insert(path.to_owned(), (status, text.to_owned()));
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
