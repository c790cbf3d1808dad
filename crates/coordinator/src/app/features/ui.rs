//! Loads the sessions of the web UI.

use anyhow::Context as _;

use super::Parts;
use crate::access::sessions::Sessions;
use crate::base::clock::unix_ms;
use crate::base::external_url::{PATH_PROBLEM, path_prefix};
use crate::state::Ui;

pub(super) async fn build(parts: &Parts<'_>) -> anyhow::Result<Ui> {
    let sessions = Sessions::load(parts.store.clone(), unix_ms(telemetry::clock::wall()));
    let sso = parts.config.sso()?;
    if let Some(sso) = &sso {
        sso.record_start(parts.store).await;
    }
    if parts
        .config
        .external_url
        .as_ref()
        .and_then(path_prefix)
        .is_some()
    {
        tracing::error!("{PATH_PROBLEM}");
    }
    Ok(Ui {
        release_dir: parts.config.release_dir.clone(),
        sessions: sessions.await.context("loading the web sessions")?,
        sso,
        external_url: parts.config.external_url.clone(),
        has_tls: parts.config.http_tls.is_some(),
    })
}
