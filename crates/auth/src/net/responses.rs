//! Records the responses of one flow, so that the SDK clients' flows can be replayed on them.

use model::report::{AuthExchange, AuthStep};
use tokio::time::Instant;
use url::Url;

use super::{Answer, Fault, Net, RateLimit};
use crate::place;

/// The result of one request. It has no `Debug` output, because the body may contain a token.
pub(crate) struct Response {
    pub(crate) step: AuthStep,
    pub(crate) url: Url,
    pub(crate) answer: Result<Answer, Fault>,
    pub(crate) limit: RateLimit,
}

impl Net {
    /// Returns the results of the requests that were made so far, in order.
    pub(crate) fn responses(&self) -> &[Response] {
        &self.responses
    }

    /// Returns what the latest response said about a rate limit.
    pub(crate) fn last_limit(&self) -> RateLimit {
        let last = self.responses.last();
        last.map(|response| response.limit).unwrap_or_default()
    }

    pub(super) fn record(
        &mut self,
        step: AuthStep,
        url: Url,
        began: Instant,
        answer: &Result<Answer, Fault>,
        limit: RateLimit,
    ) {
        let micros = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.exchanges.push(AuthExchange {
            step,
            url: place::shown(&url),
            http_status: answer.as_ref().ok().map(|answer| answer.status),
            reason: answer.as_ref().err().map(|fault| fault.reason),
            detail: answer.as_ref().err().map(|fault| fault.detail.clone()),
            total_us: micros,
        });
        let answer = answer.clone();
        self.responses.push(Response {
            step,
            url,
            answer,
            limit,
        });
    }
}
