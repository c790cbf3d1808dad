//! Serves the stylesheet, script and icon. They contain no data, so they need no session.

use axum::Router;
use axum::extract::RawQuery;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use bytes::Bytes;
use http::{HeaderMap, header};
use pages::{ASSETS, Asset};

use crate::api::sessions::{accepts_gzip, compress};

pub(super) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    ASSETS.iter().fold(Router::new(), |router, &asset| {
        let gzip = compress(asset.body.as_bytes()).map(Bytes::from);
        let serve = move |RawQuery(query): RawQuery, headers: HeaderMap| {
            let gzip = gzip.filter(|_| accepts_gzip(&headers));
            std::future::ready(respond(asset, query.as_deref(), gzip))
        };
        router.route(asset.path, get(serve))
    })
}

fn respond(asset: Asset, query: Option<&str>, gzip: Option<Bytes>) -> Response {
    // Pages link to each file with a version that changes with its content.
    let cache_control = if query.is_some_and(|query| query.starts_with("v=")) {
        "public, max-age=31536000, immutable"
    } else {
        "no-cache"
    };
    let headers = [
        (header::CONTENT_TYPE, asset.content_type),
        (header::CACHE_CONTROL, cache_control),
        (header::VARY, "accept-encoding"),
    ];
    match gzip {
        Some(gzip) => (headers, [(header::CONTENT_ENCODING, "gzip")], gzip).into_response(),
        None => (headers, asset.body).into_response(),
    }
}
