//! Prepares single sign-on and the other settings of the web UI.

use super::Parts;
use crate::base::external_url::{PATH_PROBLEM, path_prefix};
use crate::credentials::api_logins::ApiLogins;
use crate::credentials::user_login::LoginDialer;
use crate::state::Ui;

pub(super) async fn build(parts: &Parts<'_>) -> anyhow::Result<Ui> {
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
        sso,
        oauth_dialer: LoginDialer(parts.config.oauth_dialer()?),
        api_logins: ApiLogins::default(),
        external_url: parts.config.external_url.clone(),
        has_tls: parts.config.http_tls.is_some(),
    })
}
