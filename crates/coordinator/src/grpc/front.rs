//! The agent listener of a cluster's replica. It relays results to the owners of their shards, and
//! forwards all other calls to the leader.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use rpc::v1::evidence_service_server::SERVICE_NAME as EVIDENCE_SERVICE;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::codegen::Service as _;
use tonic::service::Routes;

use super::evidence::Evidence;
use super::{evidence_service, serve_routes};
use crate::cluster::peers::{Client, Peers, Port};
use crate::cluster::proxy::LeaderProxy;
use crate::cluster::view::View;
use crate::identity::tls::{Accepted, Peer};

/// What the listener passes calls to.
pub(crate) struct Front {
    pub(crate) peers: Arc<Peers>,
    pub(crate) view: watch::Receiver<Arc<View>>,
    /// `None` while the replica holds no lease.
    pub(crate) evidence: watch::Receiver<Option<Evidence>>,
}

impl Front {
    /// Serves agents until `shutdown` is cancelled.
    pub(crate) async fn serve(
        self,
        incoming: mpsc::Receiver<Accepted>,
        shutdown: CancellationToken,
    ) -> Result<(), tonic::transport::Error> {
        let router = Router::new().fallback(handle).with_state(Arc::new(self));
        serve_routes(Routes::from(router), incoming, shutdown).await
    }
}

async fn handle(State(front): State<Arc<Front>>, request: Request) -> Response {
    let Some(evidence) = front.evidence.borrow().clone() else {
        return Status::unavailable("this replica cannot reach the database").into_http();
    };
    if request.uri().path().split('/').nth(1) == Some(EVIDENCE_SERVICE) {
        let Ok(response) = evidence_service(evidence).call(request).await;
        return response.map(Body::new);
    }
    drop(evidence);
    let peer = request.extensions().get::<Peer>();
    let certificate = peer.and_then(|peer| peer.certificate.clone());
    let address = certificate.as_ref().and_then(|it| it.address);
    let client = Client {
        port: Port::Agents,
        // The leader uses the address only of an agent that has a certificate.
        address: address.unwrap_or_else(|| ([0; 4], 0).into()),
        certificate,
    };
    let proxy = LeaderProxy::new(Arc::clone(&front.peers), front.view.clone(), client);
    let response = proxy.forward(request).await;
    response.unwrap_or_else(|error| Status::unavailable(error.to_string()).into_http())
}
