//! The result of a token request, including internal errors.

use std::panic::AssertUnwindSafe;

use auth::{LoginEnd, Refusal, Secret, Token};
use futures_util::FutureExt as _;
use model::{MonitorId, Reason};

/// A finished token request.
pub(super) struct FinishedRequest {
    pub(super) id: MonitorId,
    /// Identifies the version of the monitor's credential that the request used.
    pub(super) version: u64,
    /// The refresh token that was sent.
    pub(super) sent: Option<Secret>,
    pub(super) answer: Result<Token, FailedRequest>,
    /// The end of the login, if the response states one.
    pub(super) login_end: Option<LoginEnd>,
}

/// A token request that returned no token.
#[derive(Debug)]
pub(super) struct FailedRequest {
    pub(super) refusal: Refusal,
    /// Differs from the refusal's reason if only the coordinator may be affected.
    pub(super) cause: Reason,
    /// Whether the response is an OAuth error that is not about the grant or the client.
    pub(super) may_pass: bool,
    /// Whether an OAuth proxy has answered that the provider behind it failed.
    pub(super) is_upstream_failure: bool,
}

impl From<Refusal> for FailedRequest {
    fn from(refusal: Refusal) -> Self {
        let cause = refusal.reason;
        Self {
            refusal,
            cause,
            may_pass: false,
            is_upstream_failure: false,
        }
    }
}

/// Returns a retryable refusal for an error in the coordinator itself.
pub(super) const fn internal_error(detail: String) -> Refusal {
    Refusal {
        reason: Reason::ProberInternal,
        detail,
        is_final: false,
        refresh: None,
    }
}

/// Runs a token request and converts a panic into a refusal. The renewal would otherwise wait
/// forever.
pub(super) async fn catch_panic<T>(
    ask: impl Future<Output = Result<T, FailedRequest>>,
) -> Result<T, FailedRequest> {
    let answer = AssertUnwindSafe(ask).catch_unwind().await;
    answer.unwrap_or_else(|_| {
        tracing::error!("a token request panicked");
        Err(internal_error("the token request panicked".to_owned()).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_in_a_token_request_is_retryable() {
        let answer = catch_panic::<Token>(async { panic!("boom") }).await;
        let refusal = answer.unwrap_err().refusal;
        assert_eq!(refusal.reason, Reason::ProberInternal);
        assert!(!refusal.is_final);
    }
}
