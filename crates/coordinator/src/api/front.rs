//! The HTTP listeners of a cluster's replica. It answers requests about itself, and forwards all
//! others to the leader, so that every replica gives the same answers.

use std::sync::{Arc, OnceLock};

use api_types::health::ReplicaHealth;
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, Method, StatusCode};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::connection::Peer;
use super::operation::Operation;
use super::policy::Auth::Public;
use super::problem::Problem;
use super::{headers, names, scraping, serve_listener};
use crate::access::callers::Access;
use crate::base::clock::format_time;
use crate::base::public_names::PublicNames;
use crate::cluster::peers::{Client, Peers, Port};
use crate::cluster::proxy::LeaderProxy;
use crate::cluster::view::View;
use crate::identity::tls::Accepted;
use crate::replica::status::ReplicaStatus;

/// The response header that holds the time since which the replica has been without its database.
const STALE_HEADER: &str = "parallax-stale-since";

/// A client connection's link to the leader, created by its first forwarded request.
#[derive(Debug, Clone, Default)]
pub(super) struct Upstream(Arc<OnceLock<LeaderProxy>>);

/// One listener of a replica.
#[derive(Debug)]
pub(crate) struct Front {
    pub(crate) port: Port,
    /// Whether `/metrics` needs no API key on this listener.
    pub(crate) open_metrics: bool,
    pub(crate) public_names: PublicNames,
    /// Identifies trusted proxies, which are exempt from the connection limit.
    pub(crate) access: Arc<Access>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) view: watch::Receiver<Arc<View>>,
    pub(crate) status: Arc<ReplicaStatus>,
}

impl Front {
    /// Serves the listener until `shutdown` is cancelled, then finishes the requests in progress.
    pub(crate) async fn serve(
        self,
        incoming: mpsc::Receiver<Accepted>,
        shutdown: CancellationToken,
    ) {
        let access = Arc::clone(&self.access);
        let router = Router::new().fallback(handle).with_state(Arc::new(self));
        let router = router.layer(axum::middleware::from_fn(names::apply_tls_name));
        serve_listener(&access, router, incoming, &shutdown).await;
    }

    async fn forward(&self, request: Request) -> Result<Response, Problem> {
        if self.status.is_isolated() {
            return Err(unavailable(
                "this replica cannot reach the database, but other replicas can; send the request to one of them",
            ));
        }
        let extensions = request.extensions();
        let (Some(peer), Some(Upstream(upstream))) =
            (extensions.get::<Peer>(), extensions.get().cloned())
        else {
            return Err(Problem::internal("the request has no connection"));
        };
        let proxy = upstream.get_or_init(|| {
            let client = Client {
                port: self.port,
                address: (peer.address, 0).into(),
                certificate: None,
            };
            LeaderProxy::new(Arc::clone(&self.peers), self.view.clone(), client)
        });
        let response = proxy.forward(request).await;
        response.map_err(|error| unavailable(&error.to_string()))
    }

    /// Serves this replica's own metrics. The leader checks the API key, and responds with 204.
    async fn metrics(&self, request: Request) -> Result<Response, Problem> {
        let (head, _) = request.into_parts();
        if !self.open_metrics {
            let check = self.forward(Request::from_parts(head.clone(), Body::empty()));
            let check = check.await?;
            if check.status() != StatusCode::NO_CONTENT {
                return Ok(check);
            }
        }
        let exporter = self.status.exporter();
        let exporter = exporter.ok_or_else(|| unavailable("the replica is starting"))?;
        Ok(scraping::serve(exporter, Request::from_parts(head, Body::empty())).await)
    }
}

async fn handle(State(front): State<Arc<Front>>, request: Request) -> Response {
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    let result = match (front.port, request.uri().path()) {
        (Port::Api, _) if names::is_public(&front.public_names, &request) => {
            front.forward(request).await
        }
        (Port::Api | Port::Metrics, "/metrics") if is_read => front.metrics(request).await,
        (Port::Api, "/livez") if is_read => Ok(StatusCode::OK.into_response()),
        (Port::Api, "/readyz") if is_read => match front.status.unready_reason() {
            Some((kind, detail)) => {
                Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, kind, detail))
            }
            None => Ok(StatusCode::OK.into_response()),
        },
        (Port::Api, "/health/replica") if is_read => {
            Ok(axum::Json(front.status.health()).into_response())
        }
        _ => front.forward(request).await,
    };
    let mut response = headers::add_security(result.into_response()).await;
    let stale_since = front.view.borrow().stale_since_ms.map(format_time);
    if let Some(since) = stale_since.and_then(|since| HeaderValue::try_from(since).ok()) {
        response.headers_mut().insert(STALE_HEADER, since);
    }
    response
}

/// Returns the description of `/health/replica`.
pub(super) fn health_operation() -> Operation {
    Operation::get("/health/replica", Public, not_a_replica)
        .named(
            "getReplicaHealth",
            "Get the role of this replica in its cluster.",
        )
        .response::<ReplicaHealth>(StatusCode::OK)
        .errors(&[StatusCode::NOT_FOUND])
}

/// Handles `/health/replica` on a single coordinator. A replica answers before this is reached.
async fn not_a_replica() -> Result<axum::Json<ReplicaHealth>, Problem> {
    let detail = "this coordinator is not part of a cluster; see --database-url";
    Err(Problem::new(StatusCode::NOT_FOUND, "not-a-replica", detail))
}

fn unavailable(detail: &str) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "cluster-unavailable",
        detail,
    )
}
