//! Servers of different hosting providers that share an authorization server.

use axum::routing::{any, get, post};
use axum::{Json, Router};
use http::{StatusCode, header};
use serde_json::json;
use testbed::server::{Dialect, Options, Server};
use tokio_util::sync::CancellationToken;

use super::{Mesh, Triggered};

/// Serves the routes for a new origin until `stop` is cancelled. Returns the origin.
pub(super) async fn serve(stop: CancellationToken, routes: impl FnOnce(&str) -> Router) -> String {
    let socket = tokio::net::TcpListener::bind(testbed::free_address())
        .await
        .unwrap();
    let origin = format!("http://{}", socket.local_addr().unwrap());
    let server = axum::serve(socket, routes(&origin));
    tokio::spawn(
        server
            .with_graceful_shutdown(stop.cancelled_owned())
            .into_future(),
    );
    origin
}

fn issuer_routes(origin: &str) -> Router {
    let metadata = json!({
        "issuer": origin,
        "authorization_endpoint": format!("{origin}/login"),
        "token_endpoint": format!("{origin}/token"),
        "response_types_supported": ["code"], "code_challenge_methods_supported": ["S256"],
    });
    let token = json!({ "access_token": "t0ken", "token_type": "Bearer", "expires_in": 20 });
    Router::new()
        .route(
            "/.well-known/oauth-authorization-server",
            get(Json(metadata)),
        )
        .route("/login", get(StatusCode::BAD_REQUEST))
        .route("/token", post(Json(token)))
}

fn protected_routes(origin: &str, issuer: &str) -> Router {
    let path = "/.well-known/oauth-protected-resource";
    let challenge = format!(r#"Bearer resource_metadata="{origin}{path}""#);
    let refusal = (
        StatusCode::UNAUTHORIZED,
        [(header::WWW_AUTHENTICATE, challenge)],
    );
    let metadata =
        json!({ "resource": format!("{origin}/mcp"), "authorization_servers": [issuer] });
    Router::new()
        .route("/mcp", any(refusal))
        .route(path, get(Json(metadata)))
}

#[tokio::test]
async fn stopped_issuer_pages_once_and_is_named() {
    let (mesh, stop) = (Mesh::start().await, CancellationToken::new());
    let pager = mesh.pager("pager").await;
    let issuer = serve(stop.clone(), issuer_routes).await;
    let names = ["docs", "shop", "wiki", "client"];
    for name in &names[..3] {
        let origin = serve(CancellationToken::new(), |it| protected_routes(it, &issuer)).await;
        let spec = json!({
            "url": format!("{origin}/mcp"), "interval": "10s", "hosting": name, "login_check": true,
        });
        mesh.call("PUT", &format!("monitors/{name}"), spec).await;
    }
    // For this monitor, the coordinator finds the outage instead of the agents.
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let authorization = json!({
        "grant": "client_credentials", "client_id": "c", "client_secret": "s3cret", "issuer": issuer,
    });
    let spec = json!({ "url": server.url(), "interval": "10s", "authorization": authorization });
    mesh.call("PUT", "monitors/client", spec).await;
    for name in names {
        mesh.until_verdict(name, "up").await;
    }
    stop.cancel();
    pager.until(130, &[Triggered]).await;
    let has_all = |it: &serde_json::Value| {
        it["incidents"]
            .as_array()
            .unwrap()
            .iter()
            .any(|it| it["monitors"][3].is_string())
    };
    mesh.rig.until("incidents", 90, has_all).await;
    pager.stays(5, &[Triggered]).await;
    let host = issuer.trim_start_matches("http://");
    let headlines = Vec::from_iter(pager.receiver.messages().iter().map(|it| it.headline()));
    assert!(
        headlines.iter().any(|it| it.contains(host)),
        "{headlines:?}"
    );
}
