//! Fills a page of incidents. The coordinator ends a search early, to limit the cost of a request.

use api_types::incidents::IncidentList;
use serde::Deserialize;
use serde_json::Value;

use super::PATH;
use crate::api::{Error, Options, Request, with_query};

/// The incidents as they were received, including unknown fields.
#[derive(Deserialize)]
struct RawList {
    incidents: Vec<Value>,
}

/// Returns up to `limit` incidents that match `filters` and follow `after`, also as JSON.
pub(super) async fn read(
    api: &Options,
    filters: &[(&str, String)],
    mut after: Option<u64>,
    limit: usize,
) -> Result<(IncidentList, Value), Error> {
    let mut incidents = Vec::new();
    let mut raw = Vec::new();
    loop {
        let mut query = filters.to_vec();
        query.push(("limit", (limit - incidents.len()).to_string()));
        query.extend(after.map(|id| ("after", id.to_string())));
        let response = api.send(&Request::get(&with_query(PATH, &query))).await?;

        let mut list: IncidentList = response.parse()?;
        incidents.append(&mut list.incidents);
        raw.extend(response.parse::<RawList>()?.incidents);

        // A proxy that drops the query string would otherwise cause an endless loop.
        let has_advanced = list
            .next_after
            .is_some_and(|next| after.is_none_or(|last| next < last));
        if has_advanced && incidents.len() < limit {
            after = list.next_after;
            continue;
        }

        let mut json: Value = response.parse()?;
        json["incidents"] = raw.into();
        list.incidents = incidents;
        return Ok((list, json));
    }
}
