//! Checks whether one address of the target accepts requests without a credential.

use std::sync::Arc;
use std::time::Duration;

use dial::{Dialer, Endpoint};
use http::header::{USER_AGENT, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, Method, StatusCode};
use mcp::limits::TYPESCRIPT_REDIRECTS;
use mcp::{ExchangeId, Head};
use model::{Outcome, Reason, Report, TargetUrl, instance};
use tokio::sync::mpsc;

use crate::access;
use crate::exchange::{self, EventKind, EventSink};
use crate::job::Job;
use crate::link::Link;

/// Capacity of the event queue.
const EVENT_QUEUE: usize = 16;
/// Maximum number of `WWW-Authenticate` headers that are parsed.
const MAX_CHALLENGES: usize = 4;

/// The session id header (2025-11-25 basic/transports, "Session Management").
const SESSION_ID: HeaderName = HeaderName::from_static("mcp-session-id");

/// How an address treats unauthenticated clients.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct AuthRequirement {
    /// Whether authentication is required, or `None` if the response does not show it.
    pub(crate) is_required: Option<bool>,
    /// The `resource_metadata` URL from the challenge (RFC 9728 §5.1), escaped and truncated.
    pub(crate) metadata: Option<String>,
}

impl AuthRequirement {
    /// Derives the requirement from a probe that ran without a credential.
    pub(crate) fn from_report(report: &Report, challenges: &[String]) -> Self {
        let is_required = match (&report.outcome, report.outcome.reason()) {
            (
                _,
                Some(Reason::AuthRequired | Reason::AuthMalformed | Reason::AuthClientCertificate),
            ) => Some(true),
            (Outcome::Ok | Outcome::Degraded { .. }, _) => Some(false),
            (Outcome::Failed(_) | Outcome::Inconclusive { .. }, _) => None,
        };
        Self {
            is_required,
            metadata: metadata(challenges),
        }
    }

    /// Derives the requirement from the response to an unauthenticated request. Authentication is
    /// checked before anything else, so a complaint about the request itself means that the request
    /// got through.
    fn from_head(head: &Head) -> Self {
        let is_required = match head.status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Some(true),
            StatusCode::BAD_REQUEST
            | StatusCode::NOT_FOUND
            | StatusCode::METHOD_NOT_ALLOWED
            | StatusCode::NOT_ACCEPTABLE
            | StatusCode::UNSUPPORTED_MEDIA_TYPE => Some(false),
            status => status.is_success().then_some(false),
        };
        let lines = head.headers.get_all(WWW_AUTHENTICATE).iter();
        let lines = lines.filter_map(|line| line.to_str().ok());
        let lines: Vec<String> = lines.take(MAX_CHALLENGES).map(str::to_owned).collect();
        Self {
            is_required,
            metadata: metadata(&lines),
        }
    }
}

fn metadata(challenges: &[String]) -> Option<String> {
    let metadata_url = access::parse_challenge(challenges).resource_metadata?;
    Some(model::text::line(&metadata_url, instance::MAX_NAME))
}

/// Sends a request to one address. All of the user's headers are omitted, because any of
/// them could be a credential.
pub(crate) async fn check(dialer: &Dialer, job: &Job, endpoint: Endpoint) -> AuthRequirement {
    let (headers, body) = access::challenge_request(&job.plan);
    let mut request = mcp::Request {
        method: Method::POST,
        url: job.plan.url.as_url().clone(),
        headers,
        body: body.into_bytes(),
    };
    let link = Link::new(dialer.clone(), endpoint, job.origin, job.alpn, &job.network);
    let link = Arc::new(link);
    let mut head = send(&link, job, request.clone(), job.plan.step_timeout).await;
    for _ in 0..TYPESCRIPT_REDIRECTS {
        let next = head.as_ref().and_then(|head| {
            let (status, location) = (head.status.as_u16(), head.header("location"));
            TargetUrl::next_hop(&request.url, false, status, location)
        });
        let Some(next) = next.filter(|next| next.origin() == request.url.origin()) else {
            break;
        };
        request.url = next;
        head = send(&link, job, request.clone(), job.plan.step_timeout).await;
    }
    let requirement = head
        .as_ref()
        .map(AuthRequirement::from_head)
        .unwrap_or_default();
    // Some SDKs open a session even for a request that they reject.
    let session = head.and_then(|mut head| head.headers.remove(SESSION_ID));
    if let Some(session) = session {
        let request = mcp::Request {
            method: Method::DELETE,
            url: request.url,
            headers: HeaderMap::from_iter([(SESSION_ID, session)]),
            body: Vec::new(),
        };
        send(&link, job, request, job.plan.close_timeout).await;
    }
    requirement
}

/// Sends a request and returns the response head, or `None` on failure or timeout.
async fn send(
    link: &Arc<Link>,
    job: &Job,
    request: mcp::Request,
    timeout: Duration,
) -> Option<Head> {
    let mut headers = HeaderMap::new();
    headers.insert(USER_AGENT, job.contact.user_agent());
    let (sink, mut events) = mpsc::channel(EVENT_QUEUE);
    let sink = EventSink::new(ExchangeId::BESIDE, sink);
    let exchange = exchange::run(Arc::clone(link), request, Arc::new(headers), sink);
    let mut exchange = std::pin::pin!(exchange);
    let mut is_over = false;
    let answered = async {
        loop {
            tokio::select! {
                biased;
                event = events.recv() => match event?.kind {
                    EventKind::Head(head) => return Some(head),
                    EventKind::Phase(_)
                    | EventKind::Retried
                    | EventKind::Chunk(_)
                    | EventKind::End
                    | EventKind::Failed(_) => {}
                },
                // Events that the finished exchange has queued still need to be read.
                () = &mut exchange, if !is_over => is_over = true,
            }
        }
    };
    tokio::time::timeout(timeout, answered).await.ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn infers_requirement_only_from_conclusive_statuses() {
        let requirement = |status: u16, challenge: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(WWW_AUTHENTICATE, challenge.parse().unwrap());
            let status = StatusCode::from_u16(status).unwrap();
            AuthRequirement::from_head(&Head { status, headers })
        };
        let named = "Bearer resource_metadata=\"https://h/.well-known/x\"";
        let required = requirement(401, named);
        assert_eq!(required.is_required, Some(true));
        assert_eq!(
            required.metadata.as_deref(),
            Some("https://h/.well-known/x")
        );
        let table = [
            (403, Some(true)),
            (200, Some(false)),
            (400, Some(false)),
            (404, Some(false)),
            (429, None),
            (503, None),
            (302, None),
        ];
        for (status, is_required) in table {
            assert_eq!(
                requirement(status, "Basic").is_required,
                is_required,
                "{status}"
            );
        }
    }
}
