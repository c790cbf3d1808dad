//! Middleware that completes every response of the web UI: error pages, headers and compression.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::header::{self, HeaderName};
use http::{HeaderValue, StatusCode};

use super::failure::Failure;
use crate::api::sessions::{accepts_gzip, compress};

/// These replace the API's defaults. The others, such as `Cache-Control: no-store`, also apply.
const HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    ),
    // With `no-referrer`, browsers would send `Origin: null` with every form.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("vary", "accept-encoding"),
];

pub(super) async fn finish(request: Request, next: Next) -> Response {
    let accepts_gzip = accepts_gzip(request.headers());
    let mut response = next.run(request).await;
    if response.status().as_u16() >= 400 && !is_html(&response) {
        let mut failure = Failure::of_response(response).await;
        if failure.status == StatusCode::METHOD_NOT_ALLOWED {
            "This address does not support the request. Open a page and use its buttons."
                .clone_into(&mut failure.detail);
        }
        response = failure.into_response();
    }
    for (name, value) in HEADERS {
        let (name, value) = (
            HeaderName::from_static(name),
            HeaderValue::from_static(value),
        );
        response.headers_mut().insert(name, value);
    }
    if accepts_gzip && is_html(&response) {
        return gzip(response).await;
    }
    response
}

pub(super) fn is_html(response: &Response) -> bool {
    let media = response.headers().get(header::CONTENT_TYPE);
    media.is_some_and(|media| media.as_bytes().starts_with(b"text/html"))
}

async fn gzip(response: Response) -> Response {
    let (mut head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.ok();
    let Some(body) = body.and_then(|body| compress(&body)) else {
        return Failure::internal("compression failed").into_response();
    };
    head.headers.remove(header::CONTENT_LENGTH);
    let encoding = HeaderValue::from_static("gzip");
    head.headers.insert(header::CONTENT_ENCODING, encoding);
    Response::from_parts(head, Body::from(body))
}
