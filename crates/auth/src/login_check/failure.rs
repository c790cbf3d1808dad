//! Names the request or the document at which a login fails.

use model::report::AuthStep;
use model::{CheckId, Reason, is_aimed_at_caller, login};
use url::Url;

use crate::discovery::Discovered;
use crate::net::{Answer, Fault, Response};
use crate::place;

/// Why a login check did not succeed.
#[derive(Debug, Clone)]
pub struct LoginFailure {
    /// The error. One of the class `refused` or `ours` does not show that users are affected.
    pub reason: Reason,
    /// The check that covers the response at fault.
    pub check: CheckId,
    /// The status of that response, if it is the fault.
    pub http_status: Option<u16>,
    /// A description that names the URL. Text from a server is escaped.
    pub detail: String,
}

impl LoginFailure {
    pub(super) const fn of_metadata(check: CheckId, detail: String) -> Self {
        Self {
            reason: Reason::McpSchemaViolation,
            check,
            http_status: None,
            detail,
        }
    }

    pub(super) fn of_request(step: AuthStep, url: &Url, answer: &Result<Answer, Fault>) -> Self {
        let url = place::shown(url);
        let (reason, detail) = match answer {
            Ok(answer) => (reason(answer), format!("{} from {url}", answer.status)),
            Err(fault) => (fault.reason, format!("{url}: {}", fault.detail)),
        };
        Self {
            reason,
            check: check(step),
            http_status: answer.as_ref().ok().map(|it| it.status),
            detail,
        }
    }

    /// Returns whether users are affected, and not only this agent.
    pub(super) fn affects_users(&self) -> bool {
        login::is_failure(model::Step::Authorize, self.reason)
    }

    /// Explains a discovery that found no authorization server.
    pub(super) fn of_discovery(found: &Discovered, responses: &[Response]) -> Self {
        let (step, problem) = match found.resource {
            Some(_) => (AuthStep::ServerMetadata, &found.server_problem),
            None => (AuthStep::ResourceMetadata, &found.resource_problem),
        };
        let responses = responses
            .iter()
            .filter(|it| it.step == step || found.resource.is_none());
        let status = |it: &Response| it.answer.as_ref().ok().map(|it| it.status);
        let errors = responses
            .clone()
            .filter(|it| status(it).is_none_or(|it| it >= 400));
        let mut errors = errors.map(|it| Self::of_request(it.step, &it.url, &it.answer));
        // Most well-known URLs are expected to be absent, so any other error explains more.
        let has_document = responses.clone().any(|it| status(it) == Some(200));
        let error = errors.clone().find(|it| it.reason != Reason::Client4xx);
        let error = error.or_else(|| errors.next().filter(|_| !has_document));
        error.unwrap_or_else(|| Self::of_metadata(check(step), problem.clone().unwrap_or_default()))
    }
}

fn check(step: AuthStep) -> CheckId {
    if step == AuthStep::ResourceMetadata {
        CheckId::AuthPrm
    } else {
        CheckId::AuthAs
    }
}

fn reason(answer: &Answer) -> Reason {
    match answer.status {
        429 => Reason::RateLimited,
        403 | 503 if is_aimed_at_caller(&String::from_utf8_lossy(&answer.body)) => {
            Reason::WafChallenge
        }
        502..=504 => Reason::Upstream5xx,
        500.. => Reason::Server5xx,
        400.. => Reason::Client4xx,
        300.. => Reason::HttpRedirect,
        _ => Reason::McpWrongContentType,
    }
}
