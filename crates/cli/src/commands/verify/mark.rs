//! Records the deploy marker, and determines whether that changed anything.

use api_types::deploys::{Deploy, DeployList, DeployRequest};
use model::MonitorId;

use crate::api::{self, Options, Request, with_query};
use crate::commands::monitor::Error;
use crate::output::verify::{Effect, Marked};

pub(super) async fn mark(
    api: &Options,
    monitor: &MonitorId,
    request: &DeployRequest,
    dry_run: bool,
) -> Result<Marked, Error> {
    let latest = latest(api, monitor).await?;
    let repeated = latest.filter(|deploy| request.key.as_ref() == Some(&deploy.key));
    let (id, result) = if dry_run {
        let is_same = |deploy: &Deploy| {
            let revisions = request.revision.as_ref().zip(deploy.revision.as_ref());
            revisions.is_none_or(|(new, old)| new == old)
        };
        match repeated.filter(is_same) {
            None => (None, Effect::Created),
            Some(deploy) if is_recorded(request, &deploy) => (Some(deploy.id), Effect::Unchanged),
            Some(deploy) => (Some(deploy.id), Effect::Changed),
        }
    } else {
        let post = Request::post("/api/v1/deploys").json(request);
        let after: Deploy = api.call(&post).await?;
        match repeated.filter(|before| before.id == after.id) {
            None => (Some(after.id), Effect::Created),
            Some(before) if before == after => (Some(after.id), Effect::Unchanged),
            Some(_) => (Some(after.id), Effect::Changed),
        }
    };
    Ok(Marked {
        id,
        version: request.version.clone().unwrap_or_default(),
        result,
    })
}

async fn latest(api: &Options, monitor: &MonitorId) -> Result<Option<Deploy>, api::Error> {
    let query = [("monitor", monitor.to_string()), ("limit", "1".to_owned())];
    let request = Request::get(&with_query("/api/v1/deploys", &query));
    match api.call::<DeployList>(&request).await {
        Ok(mut list) => Ok(list.deploys.pop()),
        // A dry run has not created the monitor.
        Err(api::Error::Refused { kind, .. }) if kind == api::NO_SUCH_MONITOR => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether a deploy already has every value that the request sets.
fn is_recorded(request: &DeployRequest, deploy: &Deploy) -> bool {
    let texts = [
        (&request.revision, &deploy.revision),
        (&request.actor, &deploy.actor),
        (&request.url, &deploy.url),
    ];
    texts.iter().all(|(new, old)| new.is_none() || new == old)
        && request.version.as_ref() == Some(&deploy.version)
        && request.kind.is_none_or(|kind| deploy.kind == kind)
        && request.result.is_none_or(|result| deploy.result == result)
}
