//! Reads monitors from the API.

use api_types::monitors::{Monitor, MonitorList};
use serde::Deserialize;
use serde_json::Value;

use super::{Error, NO_SUCH_MONITOR, Options, Request, monitor_path, with_query};

/// Monitors per request. A full page of the largest monitors fits the limit of a response.
const PAGE_SIZE: usize = 200;

/// Selects monitors from the list.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Filter {
    /// Only include monitors with this label. NAME alone matches any value. Repeatable
    #[arg(long = "label", short, value_name = "NAME=VALUE")]
    pub(super) labels: Vec<String>,
    /// Only include monitors that belong to this source of `apply`
    #[arg(long, value_name = "NAME")]
    pub(super) source: Option<String>,
}

/// A monitor, and its JSON as it was received, including unknown fields.
pub(crate) struct Listed {
    pub(crate) monitor: Monitor,
    pub(crate) raw: Value,
}

impl Filter {
    pub(crate) fn of_source(source: &str) -> Self {
        Self {
            labels: Vec::new(),
            source: Some(source.to_owned()),
        }
    }

    pub(crate) fn of_labels(labels: &[String]) -> Self {
        Self {
            labels: labels.to_vec(),
            source: None,
        }
    }

    /// Returns the message for a list without monitors.
    pub(crate) fn empty_hint(&self) -> &'static str {
        if self.labels.is_empty() && self.source.is_none() {
            "there are no monitors yet; add one with `parallax monitor add URL`"
        } else {
            "no monitor matches; `parallax monitor list` shows all monitors and their labels"
        }
    }

    /// Applies the filter again, so that a proxy that drops the query cannot widen a deletion.
    fn matches(&self, listed: &Listed) -> bool {
        let labels = &listed.raw["spec"]["labels"];
        let has_label = |label: &String| match label.split_once('=') {
            Some((name, value)) => labels[name] == value,
            None => !labels[label].is_null(),
        };
        self.labels.iter().all(has_label)
            && (self.source.is_none() || self.source == listed.monitor.source)
    }
}

/// Returns all monitors that match `filter`, sorted by name.
pub(crate) async fn list(api: &Options, filter: &Filter) -> Result<Vec<Listed>, Error> {
    #[derive(Deserialize)]
    struct RawList {
        monitors: Vec<Value>,
    }
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let mut query = vec![("limit", PAGE_SIZE.to_string())];
        query.extend(filter.labels.iter().map(|label| ("label", label.clone())));
        query.extend(filter.source.clone().map(|source| ("source", source)));
        query.extend(cursor.clone().map(|cursor| ("cursor", cursor)));
        let request = Request::get(&with_query("/api/v1/monitors", &query));
        let response = api.send(&request).await?;
        let (page, raw): (MonitorList, RawList) = (response.parse()?, response.parse()?);
        let listed = page.monitors.into_iter().zip(raw.monitors);
        let listed = listed.map(|(monitor, raw)| Listed { monitor, raw });
        all.extend(listed.filter(|listed| filter.matches(listed)));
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

/// Returns one monitor.
pub(crate) async fn read(api: &Options, name: &str) -> Result<Listed, Error> {
    let response = api.send(&Request::get(&monitor_path(name, ""))).await?;
    Ok(Listed {
        monitor: response.parse()?,
        raw: response.parse()?,
    })
}

/// Returns one monitor, or `None` if it does not exist.
pub(crate) async fn find(api: &Options, name: &str) -> Result<Option<Monitor>, Error> {
    match read(api, name).await {
        Ok(listed) => Ok(Some(listed.monitor)),
        Err(Error::Refused { kind, .. }) if kind == NO_SUCH_MONITOR => Ok(None),
        Err(error) => Err(error),
    }
}
