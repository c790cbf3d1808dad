//! Creates and starts the `notifications` service.

use std::sync::Arc;

use anyhow::Context as _;
use notify::Sender;

use super::Parts;
use crate::app::config::Config;
use crate::base::tasks::TaskGroup;
use crate::notifications::Notifier;
use crate::state::AppState;

pub(super) async fn build(parts: &Parts<'_>) -> anyhow::Result<Arc<Notifier>> {
    let proxy = parts.config.notification_proxy.clone();
    let sender = Sender::new(parts.config.outbound_dialer()?).with_proxy(proxy);
    let base = link_base(parts.config);
    let notifier = Notifier::load(
        parts.store,
        parts.resources,
        parts.evidence.rollups.clone(),
        sender,
        base.as_deref(),
    )
    .await;
    Ok(Arc::new(notifier.context("loading the outbox")?))
}

pub(super) fn spawn(state: &AppState, tasks: &mut TaskGroup) {
    tasks.spawn_fallible("notifications", Arc::clone(&state.features.notifier).run());
}

/// Returns the base of links in messages: `--external-url`, or else the API's own address. If the
/// API listens on every interface, the host of `--endpoint` stands in for it.
fn link_base(config: &Config) -> Option<String> {
    if let Some(url) = &config.external_url {
        return Some(url.to_string());
    }
    let (address, port) = (config.http_listen, config.http_listen.port());
    let scheme = if config.http_tls.is_some() {
        "https"
    } else {
        "http"
    };
    if port == 0 {
        return None;
    }
    if !address.ip().is_unspecified() {
        return Some(format!("{scheme}://{address}"));
    }
    let (host, _) = config.endpoint.as_ref()?.rsplit_once(':')?;
    Some(format!("{scheme}://{host}:{port}"))
}
