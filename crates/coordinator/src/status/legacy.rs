//! Parses a failed probe's description.

use model::response::{self, Captured};

/// Returns the part of a response that a probe's description quotes. An agent uploads the response
/// itself only once in five minutes.
pub(super) fn quoted_response(finding: &str) -> Captured {
    let parts: Vec<&str> = finding.split(": ").collect();
    let code_of = |part: &str| part.strip_prefix("JSON-RPC error ")?.parse().ok();
    let is_status = |part: &str| {
        part.split_once(' ')
            .is_some_and(|(it, _)| it.parse::<u16>().is_ok())
    };
    let code = parts
        .iter()
        .take(3)
        .find_map(|part| code_of(part.rsplit(", ").next()?));
    let introduces = |part: &&str| match code {
        Some(_) => part.contains("JSON-RPC error "),
        None => *part == "isError" || is_status(part),
    };
    let start = parts.iter().take(3).position(introduces);
    let words = start.map(|at| parts[at + 1..].join(": "));
    Captured {
        rpc_code: code,
        excerpt: response::excerpt(&words.unwrap_or_default()),
        ..Captured::default()
    }
}
