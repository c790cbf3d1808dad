//! What a response says about a rate limit.

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use mcp::{Head, Quota};

/// The state of the rate limit that covered one request.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RateLimit {
    pub(crate) quota: Option<Quota>,
    /// Whether the response was a 429.
    pub(crate) is_exceeded: bool,
    /// How long the server should get no further such request.
    pub(crate) delay: Option<Duration>,
}

impl RateLimit {
    pub(super) fn read(status: StatusCode, headers: &HeaderMap) -> Self {
        let headers = headers.clone();
        let head = Head { status, headers };
        let quota = Quota::read(&head, None);

        let for_quota = quota.and_then(|quota| quota.delay());
        let is_exceeded = status == StatusCode::TOO_MANY_REQUESTS;
        let delay = if is_exceeded {
            let requested = mcp::retry_after(&head, None).map(Duration::from_secs);
            requested.or(for_quota)
        } else {
            // The end of an outage must not go unnoticed.
            for_quota.filter(|_| !status.is_server_error())
        };
        Self {
            quota,
            is_exceeded,
            delay,
        }
    }
}
