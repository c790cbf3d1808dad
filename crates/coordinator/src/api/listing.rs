//! The query parameters that page and filter a list.

use std::collections::BTreeMap;

use axum::extract::FromRequestParts;
use axum::response::{IntoResponse as _, Response};
use http::header;
use http::request::Parts;
use serde::Serialize;
use url::form_urlencoded;

use super::problem::Problem;
use super::query::{Query, invalid_query};

/// The part of a list that a request asks for. Without parameters, that is the whole list.
#[derive(Debug)]
pub(super) struct Listing {
    limit: Option<usize>,
    /// The ID of the last item of the previous page.
    cursor: Option<String>,
    /// The labels that an item must have, each with its value if the request names one.
    labels: Vec<(String, Option<String>)>,
    /// The source that must own a monitor.
    pub(super) source: Option<String>,
    query: String,
}

impl<S: Send + Sync> FromRequestParts<S> for Listing {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let query = Query::from_request_parts(parts, state).await?;
        let labels = query.all("label").map(|label| match label.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (label.to_owned(), None),
        });
        let labels: Vec<_> = labels.collect();
        if labels.iter().any(|(name, _)| name.is_empty()) {
            let detail = "label: must be NAME=VALUE or NAME, as in ?label=team=search";
            return Err(invalid_query(detail));
        }
        Ok(Self {
            limit: query.limit()?,
            cursor: query.text("cursor"),
            labels,
            source: query.text("source"),
            query: parts.uri.query().unwrap_or_default().to_owned(),
        })
    }
}

impl Listing {
    /// Returns the ID after which the page starts.
    pub(super) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Returns the maximum number of items on the page.
    pub(super) const fn limit(&self) -> Option<usize> {
        self.limit
    }

    /// Returns the `label` parameters that have a value. A monitor has at most 32 labels, so any
    /// more are left out.
    pub(super) fn exact_labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let labels = self.labels.iter().take(32);
        labels.filter_map(|(name, value)| Some((name.as_str(), value.as_deref()?)))
    }

    /// Returns whether `labels` satisfies every `label` parameter.
    pub(super) fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.labels.iter().all(|(name, wanted)| {
            let value = labels.get(name);
            value.is_some() && (wanted.is_none() || wanted.as_ref() == value)
        })
    }

    /// Returns the requested page of `items`, which must be sorted by ID, and the cursor of the
    /// next page. The cursor stays valid when items are added or deleted.
    pub(super) fn page<T>(
        &self,
        items: impl Iterator<Item = T>,
        id: impl Fn(&T) -> &str,
    ) -> (Vec<T>, Option<String>) {
        let mut rest = items.filter(|item| Some(id(item)) > self.cursor.as_deref());
        let limit = self.limit.unwrap_or(usize::MAX);
        let page: Vec<T> = rest.by_ref().take(limit).collect();
        let last = page.last().filter(|_| rest.next().is_some());
        let next = last.map(|last| id(last).to_owned());
        (page, next)
    }

    /// Returns the response for a page, with a `Link` to the next one (RFC 8288).
    pub(super) fn respond(&self, body: &impl Serialize, next: Option<&str>) -> Response {
        let mut response = axum::Json(body).into_response();
        let Some(next) = next else {
            return response;
        };
        let others = form_urlencoded::parse(self.query.as_bytes());
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(others.filter(|(name, _)| name != "cursor"))
            .append_pair("cursor", next)
            .finish();
        // A relative reference stays correct behind a proxy that adds a path prefix.
        if let Ok(link) = model::header::value(&format!("<?{query}>; rel=\"next\"")) {
            response.headers_mut().insert(header::LINK, link);
        }
        response
    }
}
