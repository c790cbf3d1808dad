//! A server that names another issuer than the one that gave its monitor a token.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::{HeaderMap, StatusCode, header};
use parking_lot::Mutex;
use serde_json::{Value, json};
use support::rig::ALLOW;
use tokio_util::sync::CancellationToken;

use super::issuer::serve;
use super::{Mesh, PAGE_SECONDS, Triggered};

/// An authorization server. Its access token contains its port.
struct Issuer {
    url: String,
    secrets_received: Arc<AtomicUsize>,
    stop: CancellationToken,
}

impl Issuer {
    async fn start() -> Self {
        let secrets_received = Arc::new(AtomicUsize::new(0));
        let stop = CancellationToken::new();
        let count = Arc::clone(&secrets_received);
        let routes = |origin: &str| {
            let metadata = json!({
                "issuer": origin, "token_endpoint": format!("{origin}/token"),
                "grant_types_supported": ["client_credentials"],
            });
            let token =
                json!({ "access_token": token(origin), "token_type": "Bearer", "expires_in": 14 });
            let issue = move |headers: HeaderMap| {
                count.fetch_add(
                    usize::from(headers.contains_key(header::AUTHORIZATION)),
                    Ordering::Relaxed,
                );
                std::future::ready(Json(token.clone()))
            };
            Router::new()
                .route(
                    "/.well-known/oauth-authorization-server",
                    get(Json(metadata)),
                )
                .route("/token", post(issue))
        };
        Self {
            url: serve(stop.clone(), routes).await,
            secrets_received,
            stop,
        }
    }

    fn secrets_received(&self) -> usize {
        self.secrets_received.load(Ordering::Relaxed)
    }
}

fn token(issuer: &str) -> String {
    format!("token-{}", issuer.rsplit(':').next().unwrap())
}

/// The behaviour of an MCP server.
#[derive(Default)]
struct Script {
    origin: String,
    named: Vec<String>,
    /// The issuer whose tokens are accepted.
    trusted: String,
    is_down: bool,
}

type Shared = Arc<Mutex<Script>>;

async fn metadata(State(script): State<Shared>) -> Response {
    let script = script.lock();
    if script.is_down {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    }
    let resource = format!("{}/mcp", script.origin);
    let headers = [(header::CACHE_CONTROL, "no-store")];
    (
        headers,
        Json(json!({ "resource": resource, "authorization_servers": script.named })),
    )
        .into_response()
}

async fn mcp(
    State(script): State<Shared>,
    headers: HeaderMap,
    Json(request): Json<Value>,
) -> Response {
    let script = script.lock();
    let expected = format!("Bearer {}", token(&script.trusted));
    if script.is_down {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    } else if headers
        .get(header::AUTHORIZATION)
        .is_none_or(|sent| *sent != expected)
    {
        return (
            StatusCode::UNAUTHORIZED,
            [(header::WWW_AUTHENTICATE, "Bearer")],
        )
            .into_response();
    }
    let result = match request["method"].as_str().unwrap() {
        "initialize" => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "docs", "version": "1" },
        }),
        "tools/list" => {
            json!({ "tools": [{ "name": "find", "inputSchema": { "type": "object" } }] })
        }
        "notifications/initialized" => return StatusCode::ACCEPTED.into_response(),
        _ => json!({}),
    };
    Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result })).into_response()
}

fn spec(script: &Shared, scope: &str) -> Value {
    json!({
        "url": format!("{}/mcp", script.lock().origin), "interval": "10s", "era": "legacy",
        "authorization": {
            "grant": "client_credentials", "client_id": "c", "client_secret": "s3cret", "scope": scope,
        },
    })
}

/// Starts a server that uses `issuer`, and waits until its monitor `docs` is up.
async fn monitored_server(mesh: &Mesh, issuer: &Issuer) -> Shared {
    let script = Shared::default();
    let routes = Router::new()
        .route("/mcp", post(mcp))
        .route("/.well-known/oauth-protected-resource/mcp", get(metadata))
        .with_state(Arc::clone(&script));
    let origin = serve(CancellationToken::new(), |_| routes).await;
    *script.lock() = Script {
        origin,
        named: vec![issuer.url.clone()],
        trusted: issuer.url.clone(),
        is_down: false,
    };
    mesh.call("PUT", "monitors/docs", spec(&script, "read"))
        .await;
    mesh.until_verdict("docs", "up").await;
    script
}

/// Waits for the warning about the issuer, and returns the arguments of its command.
async fn until_warning(mesh: &Mesh) -> String {
    let is_open = |list: &Value| list.to_string().contains("accept-issuer");
    let list = mesh.rig.until("incidents", 120, is_open).await;
    let incident = &list["incidents"][0];
    assert_eq!(incident["severity"], "warning", "{list:#}");
    let summary = incident["summary"].as_str().unwrap();
    summary.split_once("run: parallax ").unwrap().1.to_owned()
}

async fn until_token_is_withheld(mesh: &Mesh, monitor: &str) {
    let is_withheld = |status: &Value| {
        status["credential"]["detail"]
            .to_string()
            .contains("accept-issuer")
    };
    mesh.rig
        .until(&format!("monitors/{monitor}/status"), 60, is_withheld)
        .await;
}

#[tokio::test]
async fn secret_reaches_a_new_issuer_only_after_it_is_accepted() {
    let (mut mesh, first, second) = tokio::join!(Mesh::start(), Issuer::start(), Issuer::start());
    let script = monitored_server(&mesh, &first).await;

    script.lock().named = vec![second.url.clone()];
    script.lock().trusted.clone_from(&second.url);
    first.stop.cancel();
    mesh.until_verdict("docs", "auth_walled").await;
    let command = until_warning(&mesh).await;

    // The pin survives an edit, a rotation, a restart and a copy.
    mesh.call("PUT", "monitors/docs", spec(&script, "write"))
        .await;
    mesh.call(
        "PUT",
        "monitors/docs/credential",
        json!({ "client_secret": "r0tated" }),
    )
    .await;
    let rig = &mut Arc::get_mut(&mut mesh).unwrap().rig;
    rig.start_coordinator(&ALLOW).await;
    until_token_is_withheld(&mesh, "docs").await;
    mesh.call("PUT", "monitors/copy", spec(&script, "read"))
        .await;
    until_token_is_withheld(&mesh, "copy").await;
    assert_eq!(second.secrets_received(), 0);

    let unnamed = json!({ "issuer": format!("{}/other", second.url) });
    let rejected = mesh
        .rig
        .call("PUT", "monitors/docs/credential", &unnamed)
        .await;
    assert_eq!(rejected.status, 422, "{}", rejected.body);
    mesh.rig.parallax(&command).await;
    mesh.until_verdict("docs", "up").await;
    assert!(second.secrets_received() > 0);
    let list = mesh.rig.get("incidents").await;
    assert!(!list.to_string().contains("critical"), "{list:#}");
}

#[tokio::test]
async fn warning_about_an_issuer_hides_no_outage_and_ends_with_its_return() {
    let (mesh, first, second) = tokio::join!(Mesh::start(), Issuer::start(), Issuer::start());
    let pager = mesh.pager("docs").await;
    let route = json!({ "match": { "min_severity": "critical" }, "channels": ["docs"] });
    mesh.call("PUT", "routes/docs", route).await;
    let script = monitored_server(&mesh, &first).await;

    script.lock().named = vec![second.url.clone()];
    until_warning(&mesh).await;
    script.lock().is_down = true;
    pager.until(PAGE_SECONDS, &[Triggered]).await;

    script.lock().is_down = false;
    script.lock().named.push(first.url.clone());
    let is_resolved = |list: &Value| {
        let mut incidents = list["incidents"].as_array().unwrap().iter();
        incidents.all(|incident| incident["state"] == "resolved")
    };
    mesh.rig.until("incidents", 150, is_resolved).await;
    let status = mesh.rig.get("monitors/docs/status").await;
    assert_eq!(status["credential"]["state"], "ok", "{status:#}");
    assert_eq!(second.secrets_received(), 0);
}
