//! Fetches a target's `WWW-Authenticate` challenge. The scope in the challenge takes precedence
//! over the scope in the metadata (MCP 2025-11-25 basic/authorization, "Scope Selection Strategy").

use auth::{Challenge, Net};
use http::header::{ACCEPT, HeaderMap, HeaderValue};

/// Any request would work, because authentication is checked first. A ping opens no session. Its ID
/// is one that clients do not use, because some servers confuse requests with the same ID.
const PING: &str = r#"{"jsonrpc":"2.0","id":1048576,"method":"ping"}"#;

/// Sends an unauthenticated request and returns the challenge. The challenge is empty if the target
/// does not respond or needs no authentication; its metadata may still be at the well-known URLs.
pub(super) async fn challenge(net: &mut Net) -> Challenge {
    let accepted = HeaderValue::from_static("application/json, text/event-stream");
    let headers = HeaderMap::from_iter([(ACCEPT, accepted)]);
    let answer = net.challenge(headers, PING.to_owned()).await;
    answer.map_or_else(
        |_| Challenge::default(),
        |answer| Challenge::read(&answer.challenges),
    )
}
