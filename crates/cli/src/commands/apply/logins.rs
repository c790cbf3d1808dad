//! Finds the servers that need a login, because a client's file rarely says which do.

use futures_util::{StreamExt as _, stream};
use model::login::{is_advertised, is_challenge};

use crate::api::batch::Change;
use crate::api::{self, Options, monitors};
use crate::commands::probe::try_monitor;
use crate::results::Shown;
use crate::style;

/// The number of servers that are probed at once.
const CONCURRENCY: usize = 8;

/// Sets `login_check` for each monitor without a credential whose server asks this host for an OAuth login.
pub(super) async fn detect(api: &Options, changes: &mut [Change]) -> Result<(), api::Error> {
    let undecided = changes
        .iter_mut()
        .filter(|it| it.spec.watches_login() && it.spec.secrets().is_empty());
    let mut results = stream::iter(undecided)
        .map(|it| decide(api, it))
        .buffer_unordered(CONCURRENCY);
    while results.next().await.transpose()?.is_some() {}
    Ok(())
}

async fn decide(api: &Options, Change { id, spec, .. }: &mut Change) -> Result<(), api::Error> {
    let stored = monitors::find(api, id.as_str())
        .await?
        .and_then(|it| it.definition());
    // A server that is down, or has lost its protection, must keep its check.
    if stored.is_some_and(|it| it.always_checks_login() && it.url == spec.url) {
        spec.login_check = Some(true);
        return Ok(());
    }
    let mut trial = spec.clone();
    trial.calls.clear();
    match try_monitor(trial, Shown::default())
        .await
        .map(|it| it.report)
    {
        Ok(report) if is_advertised(&report) => {
            spec.login_check = Some(true);
            style::eprint(&format!(
                "{id}: only the login will be checked; to monitor the tools, apply it with \
                 authorization.grant set to token_set, and run `parallax auth login --monitor {id}`\n"
            ));
        }
        Ok(report) if report.outcome.reason().is_none() || is_challenge(&report.outcome) => {}
        Ok(_) | Err(_) => style::eprint(&format!(
            "warning: {id}: the probe from this host failed, so login_check is not set; apply again \
             when the server responds\n"
        )),
    }
    Ok(())
}
