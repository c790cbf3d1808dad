//! Checks the release of an agent that opens a watch stream, and records its address and settings.

use std::sync::Arc;
use std::time::Duration;

use rpc::{DIALLED_METADATA, unknown_options, v1};
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::base::log_cap::capped;
use crate::fleet::failure_domains;
use crate::identity::tls::AgentCertificate;
use crate::state::AppState;

/// Refuses an agent that is older than every supported release. Its spool is not affected.
pub(super) fn check_release(
    state: &AppState,
    agent: &str,
    hello: &v1::WatchHello,
) -> Result<(), Status> {
    if hello.confirms_completely {
        return Ok(());
    }
    let version = model::text::line(&hello.agent_version, 40);
    capped!(
        warn,
        state.agents.log_caps,
        agent,
        "refused an agent that is older than 0.10.0; upgrade it",
        %version
    );
    Err(Status::failed_precondition(
        "this coordinator needs agents of 0.10.0 or later; upgrade the agent, and keep its state \
         directory, so that it then uploads its buffered results",
    ))
}

/// Stores the address of an agent in the background, so that a slow store cannot delay its schedule.
pub(super) fn record_address(state: &Arc<AppState>, agent: &str, certificate: &AgentCertificate) {
    const ATTEMPTS: usize = 10;
    const RETRY_DELAY: Duration = Duration::from_secs(3);
    let Some(from) = certificate.address else {
        return;
    };
    let (state, agent) = (Arc::downgrade(state), agent.to_owned());
    tokio::spawn(async move {
        for _ in 0..ATTEMPTS {
            let Some(store) = state.upgrade().map(|state| state.store.clone()) else {
                return;
            };
            match crate::fleet::egress::record(&store, &agent, from.ip()).await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, agent, "cannot store the agent's address"),
            }
            drop(store);
            tokio::time::sleep(RETRY_DELAY).await;
        }
    });
}

/// Records an agent's network and the settings that it reports when it opens a stream.
pub(super) fn record_settings(
    state: &AppState,
    agent: &str,
    certificate: &AgentCertificate,
    hello: &v1::WatchHello,
    metadata: &MetadataMap,
) {
    let network = certificate
        .address
        .and_then(|from| failure_domains::network(from.ip()));
    let resolver = failure_domains::resolver(&hello.name_servers);
    let fleet = &state.agents.fleet;
    fleet.set_network(agent, network, resolver);
    fleet.set_unsupported_fields(agent, unknown_options(hello));
    let allow = metadata.get(rpc::ALLOW_METADATA);
    let allow = allow.and_then(|value| value.to_str().ok());
    let now = Instant::now().into_std();
    fleet.reports.record_watch(agent, allow, now);
    let dialled = metadata
        .get(DIALLED_METADATA)
        .and_then(|value| value.to_str().ok());
    fleet.reports.record_dialled(agent, dialled);
    fleet.reports.record_process(agent, &hello.boot_id, now);
}
