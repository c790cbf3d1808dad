//! Reads the statuses of many monitors from the API.

use std::collections::BTreeSet;

use api_types::monitors::Monitor;
use api_types::only_checks;
use api_types::statuses::{ListedStatus, OnlyChecks, StatusList};
use serde_json::{Map, Value, json};

use super::monitors::{self, Filter};
use super::{Error, Options, Request, monitor_path, with_query};

/// Statuses per request. A full page of the largest statuses fits the limit of a response.
const PAGE_SIZE: usize = 100;

/// A status as it was received, including unknown fields.
type RawStatus = Map<String, Value>;

/// Returns the full status of each monitor that matches `filter`, sorted by name.
pub(crate) async fn list(api: &Options, filter: &Filter) -> Result<Vec<RawStatus>, Error> {
    let mut listed = pages(api, filter).await?;
    // Only the list of monitors has their sources.
    if filter.source.is_some() {
        let names = names(api, filter).await?;
        listed.retain(|(name, _)| names.contains(name));
    }
    let mut all = Vec::new();
    for (name, status) in listed {
        all.extend(match status {
            Some(status) => Some(status),
            None => find(api, &name).await?,
        });
    }
    Ok(all)
}

/// Returns where a monitor's probes stop, according to its definition.
pub(crate) fn mark_of(monitor: &Monitor) -> Option<OnlyChecks> {
    only_checks(monitor.spec.known()?)
}

async fn names(api: &Options, filter: &Filter) -> Result<BTreeSet<String>, Error> {
    let all = monitors::list(api, filter).await?.into_iter();
    Ok(all.map(|listed| listed.monitor.id.to_string()).collect())
}

/// Returns the monitors that have the filter's labels, each with its status if it was available.
pub(super) async fn pages(
    api: &Options,
    filter: &Filter,
) -> Result<Vec<(String, Option<RawStatus>)>, Error> {
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let mut query = vec![("limit", PAGE_SIZE.to_string()), ("detail", "true".into())];
        query.extend(filter.labels.iter().map(|label| ("label", label.clone())));
        query.extend(cursor.clone().map(|cursor| ("cursor", cursor)));
        let request = Request::get(&with_query("/api/v1/statuses", &query));
        let page: StatusList<RawStatus> = api.call(&request).await?;
        all.extend(page.statuses.into_iter().map(named_detail));
        if page.next_cursor.is_none() {
            return Ok(all);
        }
        if page.next_cursor == cursor {
            // A proxy that drops the query string would otherwise cause an endless loop.
            return Err(Error::UnexpectedResponse("next page"));
        }
        cursor = page.next_cursor;
    }
}

/// Returns an item's name and full status. The status gains `only_checks`, which only the list has.
fn named_detail(mut item: ListedStatus<RawStatus>) -> (String, Option<RawStatus>) {
    if let (Some(detail), Some(mark)) = (&mut item.detail, item.only_checks) {
        detail.insert("only_checks".to_owned(), json!(mark));
    }
    (item.monitor, item.detail)
}

/// Returns one status, or `None` if the monitor was deleted after it was listed.
async fn find(api: &Options, name: &str) -> Result<Option<RawStatus>, Error> {
    match api
        .call(&Request::get(&monitor_path(name, "/status")))
        .await
    {
        Err(Error::Refused { status, .. }) if status == http::StatusCode::NOT_FOUND => Ok(None),
        status => status.map(Some),
    }
}
