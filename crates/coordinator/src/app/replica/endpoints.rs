//! The addresses of the replicas, as the leader sends them to agents.

use std::collections::BTreeSet;
use std::sync::Arc;

use rpc::v1;
use tokio::sync::watch;

use crate::cluster::view::View;

/// Keeps the addresses that agents fail over to in line with the members.
pub(super) async fn follow_endpoints(
    mut view: watch::Receiver<Arc<View>>,
    endpoints: watch::Sender<v1::EndpointMap>,
) {
    while view.changed().await.is_ok() {
        let latest = endpoint_map(&view.borrow_and_update());
        endpoints.send_if_modified(|map| std::mem::replace(map, latest.clone()) != latest);
    }
}

pub(super) fn endpoint_map(view: &View) -> v1::EndpointMap {
    let addresses = view
        .replicas
        .iter()
        .filter_map(|it| it.contact.endpoint.clone());
    let endpoint = |authority| v1::Endpoint {
        authority,
        lanes: Vec::new(),
    };
    v1::EndpointMap {
        revision: 0,
        endpoints: BTreeSet::from_iter(addresses)
            .into_iter()
            .map(endpoint)
            .collect(),
    }
}
