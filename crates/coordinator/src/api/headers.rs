//! Security, rate limit and conditional headers.

use axum::response::Response;
use http::header::{HeaderMap, HeaderName, HeaderValue, IF_NONE_MATCH};

use crate::access::rate_limit::{RateLimitStatus, WINDOW};

/// Prevent browsers from running, framing or caching a response, and from sending a referrer.
const SECURITY_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
    // For browsers that do not support `frame-ancestors`.
    ("x-frame-options", "DENY"),
];

/// Marks a response that some origins may frame, which `X-Frame-Options` cannot express.
#[derive(Clone, Copy)]
pub(super) struct Embeddable;

/// Adds each security header that the response does not already have.
pub(super) async fn add_security(mut response: Response) -> Response {
    for (name, value) in SECURITY_HEADERS {
        let name = HeaderName::from_static(name);
        let value = HeaderValue::from_static(value);
        response.headers_mut().entry(name).or_insert(value);
    }
    if response.extensions().get::<Embeddable>().is_some() {
        response.headers_mut().remove(http::header::X_FRAME_OPTIONS);
    }
    response
}

/// Adds the `RateLimit-Policy` and `RateLimit` headers (draft-ietf-httpapi-ratelimit-headers-10, §3
/// and §4).
pub(super) fn add_rate_limit(response: &mut Response, status: RateLimitStatus) {
    let RateLimitStatus {
        policy,
        quota,
        remaining,
        reset_after,
        is_exceeded: _,
    } = status;
    let (policy, window) = (policy.as_str(), WINDOW.as_secs());
    let reset = reset_after.as_millis().div_ceil(1000);
    let headers = [
        (
            "ratelimit-policy",
            format!("\"{policy}\";q={quota};w={window}"),
        ),
        ("ratelimit", format!("\"{policy}\";r={remaining};t={reset}")),
    ];
    for (name, value) in headers {
        if let Ok(value) = HeaderValue::try_from(value) {
            let name = HeaderName::from_static(name);
            response.headers_mut().insert(name, value);
        }
    }
}

/// Returns the elements of a header that is a comma-separated list.
pub(super) fn elements(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter();
    let values = values.filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

/// Returns whether `If-None-Match` lists `etag`, by weak comparison (RFC 9110, §13.1.2).
pub(super) fn is_not_modified(request: &HeaderMap, etag: &str) -> bool {
    let mut tags = elements(request, IF_NONE_MATCH);
    tags.any(|tag| tag == "*" || tag.trim_start_matches("W/") == etag.trim_start_matches("W/"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use axum::response::IntoResponse as _;

    use super::*;
    use crate::access::rate_limit::Policy;

    /// The expected values follow the draft's examples (§3.2, §4.2).
    #[test]
    fn rate_limit_headers_follow_the_draft() {
        let mut response = ().into_response();
        let status = RateLimitStatus {
            policy: Policy::Key,
            quota: 100,
            remaining: 50,
            reset_after: Duration::from_millis(29_001),
            is_exceeded: false,
        };
        add_rate_limit(&mut response, status);
        assert_eq!(response.headers()["ratelimit-policy"], "\"key\";q=100;w=60");
        assert_eq!(response.headers()["ratelimit"], "\"key\";r=50;t=30");
    }
}
