//! The query parameters that page and filter a list.

use std::collections::BTreeMap;

use axum::extract::FromRequestParts;
use axum::response::{IntoResponse as _, Response};
use http::request::Parts;
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;
use url::form_urlencoded;

use super::problem::Problem;

/// Maximum value of `limit`.
const MAX_LIMIT: usize = 1000;

/// The part of a list that a request asks for. Without parameters, that is the whole list. Unknown
/// parameters are ignored.
#[derive(Debug, Default)]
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

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let listing = Self::parse(parts.uri.query().unwrap_or_default());
        listing.map_err(|detail| Problem::new(StatusCode::BAD_REQUEST, "invalid-query", detail))
    }
}

impl Listing {
    fn parse(query: &str) -> Result<Self, &'static str> {
        let mut listing = Self {
            query: query.to_owned(),
            ..Self::default()
        };
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*name {
                "limit" => {
                    let limit = value.parse().ok().filter(|n| (1..=MAX_LIMIT).contains(n));
                    let hint = "limit: must be between 1 and 1000, as in ?limit=100";
                    listing.limit = Some(limit.ok_or(hint)?);
                }
                "cursor" => listing.cursor = Some(value.into_owned()),
                "source" => listing.source = Some(value.into_owned()),
                "label" => {
                    let (name, value) = match value.split_once('=') {
                        Some((name, value)) => (name, Some(value.to_owned())),
                        None => (&*value, None),
                    };
                    if name.is_empty() {
                        return Err("label: must be NAME=VALUE or NAME, as in ?label=team=search");
                    }
                    listing.labels.push((name.to_owned(), value));
                }
                _ => {}
            }
        }
        Ok(listing)
    }

    /// Returns the ID after which the page starts.
    pub(super) fn cursor(&self) -> Option<&str> {
        self.cursor.as_deref()
    }

    /// Returns the maximum number of items on the page.
    pub(super) const fn limit(&self) -> Option<usize> {
        self.limit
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
        if let Ok(link) = HeaderValue::from_str(&format!("<?{query}>; rel=\"next\"")) {
            response.headers_mut().insert(header::LINK, link);
        }
        response
    }
}
