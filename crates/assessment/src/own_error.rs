//! Tells the server's own errors from failures that an agent's path can cause.

use model::{Class, Reason};

/// Returns whether a failure is a complete answer from the server or its CDN, such as a 502 or a failed
/// call. Users in the agent's region get it too, so it also counts during a `regional` verdict.
///
/// A captive portal can answer plain HTTP. The agent then fails its self-test, which excuses the failure.
///
/// The verdict's excuses accept more as a response: a refusal, or malformed HTTP. Neither is a
/// complete answer that users would get too.
#[must_use]
pub const fn is_own_error(reason: Reason) -> bool {
    let is_incomplete = reason.is_timeout()
        || matches!(
            reason,
            Reason::HttpConnClosed | Reason::HttpProtocol | Reason::McpSseNoResponse
        );
    match reason.class() {
        Class::Http | Class::Protocol | Class::Tool | Class::Contract => !is_incomplete,
        Class::Network | Class::Refused | Class::Ours => false,
    }
}
