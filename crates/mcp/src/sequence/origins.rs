//! Checks that the server accepts or rejects the configured `Origin` values (2026-07-28
//! transports/streamable-http, "Security Warning").
//!
//! Each trial repeats the era's cheapest request with an `Origin` header. The same request already
//! succeeded without the header, so any difference is caused by the origin.

use http::header::ORIGIN;
use model::expect::WebOrigin;
use model::{CheckId, Transport};

use super::Sequence;
use super::strict::{Trial, TrialResponse};

impl Sequence {
    /// Queues one trial for each configured origin.
    pub(super) fn prepare_origins(&mut self) {
        let expected = self.plan.expect.origin.clone();
        let accepted = expected.accepted.iter().map(|origin| (origin, true));
        let refused = expected.refused.iter().map(|origin| (origin, false));
        let trials = accepted.chain(refused);
        self.trials = trials
            .filter_map(|(origin, must_accept)| self.with_origin(origin, must_accept))
            .collect();
    }

    fn with_origin(&mut self, origin: &WebOrigin, must_accept: bool) -> Option<Trial> {
        let wanted = if must_accept { "accepted" } else { "refused" };
        let description = format!("Origin {origin}, expected to be {wanted}");
        let mut trial = self.valid_trial(CheckId::OriginExpected, description);
        let value = model::header::value(origin.as_str()).ok()?;
        trial.request.headers.insert(ORIGIN, value);
        trial.accepts = if must_accept { is_accepted } else { is_refused };
        // A broken connection does not show whether the origin was refused, so it only counts as a
        // violation for an origin that must be accepted.
        trial.requires_response = must_accept;
        if self.protocol.transport == Transport::HttpSse {
            // Only the HTTP status matters here. The response on the event stream is ignored.
            trial.id = None;
        }
        Some(trial)
    }
}

/// Treats "method not found" as accepted, because legacy servers need not implement `ping`.
fn is_accepted(answer: &TrialResponse<'_>) -> bool {
    (200..300).contains(&answer.status) && (!answer.is_error() || answer.has_code(-32601))
}

/// The specification requires 403, but older SDKs respond with 400 or 421.
fn is_refused(answer: &TrialResponse<'_>) -> bool {
    (400..500).contains(&answer.status) && answer.status != 408
}
