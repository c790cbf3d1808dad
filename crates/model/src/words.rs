//! The plain words that messages, pages and the command line use for failures and states.
//!
//! JSON and metrics keep the codes.

mod changes;
mod table;

use std::net::IpAddr;

use crate::verdict::Verdict;
use crate::{Reason, RegionState, Step};

pub use changes::{change, changed_tools, changes, class_name, group_changes};

/// Returns the phrase for a failure, such as `connection refused` or `HTTP 502 from the gateway`.
/// `http_status` is the status of the failing response, if it is known.
#[must_use]
pub fn phrase(reason: Reason, http_status: Option<u16>) -> String {
    let (phrase, _) = table::row(reason);
    match (reason, http_status.filter(|status| *status >= 300)) {
        (_, None) => phrase.to_owned(),
        // Applications send this one too.
        (Reason::Upstream5xx, Some(503)) => "HTTP 503".to_owned(),
        (Reason::Upstream5xx, Some(status)) => format!("HTTP {status} from the gateway"),
        (Reason::Server5xx | Reason::Client4xx, Some(status)) => {
            format!("HTTP {status} from the server")
        }
        (_, Some(status)) => format!("{phrase} (HTTP {status})"),
    }
}

/// Like [`phrase`], and names the request that failed, as in `HTTP 500 from the server on
/// tools/list`. A failure before any request was sent has the same text at every step.
#[must_use]
pub fn failure(reason: Reason, http_status: Option<u16>, step: Option<Step>) -> String {
    let phrase = phrase(reason, http_status);
    let request = match step {
        Some(Step::Authorize) if reason.class() == crate::Class::Refused => return phrase,
        Some(Step::Authorize) if reason == Reason::McpSchemaViolation => {
            return "unusable OAuth metadata".to_owned();
        }
        Some(Step::Authorize) => "a request of the login",
        // Neither "connection refused" nor "the tool returned an error" depends on the method.
        Some(_) if matches!(reason.class(), crate::Class::Network | crate::Class::Tool) => {
            return phrase;
        }
        Some(Step::ResourcesList) => "a request for resources",
        Some(Step::PromptsList) => "a request for prompts",
        Some(Step::Stream) => "opening the event stream",
        Some(Step::Origin) => "the Origin check",
        Some(Step::Strict) => "a deliberately invalid request",
        Some(Step::Close) => "closing the session",
        step => match step.and_then(Step::method) {
            Some(method) => method,
            None => return phrase,
        },
    };
    format!("{phrase} on {request}")
}

/// Replaces the class of a status in a text, such as `HTTP 5xx`, with the status itself.
#[must_use]
pub fn with_status(text: &str, http_status: Option<u16>) -> String {
    let status = http_status.unwrap_or_default();
    text.replace(
        &format!("HTTP {}xx", status / 100),
        &format!("HTTP {status}"),
    )
}

/// Returns the phrase for the `reason` of a verdict or an incident. An unknown code, such as one
/// from a newer coordinator, is shown with spaces for its underscores.
#[must_use]
pub fn phrase_of_code(code: &str) -> String {
    match (code.parse(), table::verdict_row(code)) {
        (Ok(reason), _) => phrase(reason, None),
        (_, Some((phrase, _))) => phrase.to_owned(),
        _ => crate::text::line(code, 64).replace('_', " "),
    }
}

/// What to do first about a problem. It is displayed with both parts, and short messages use only `step`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Advice {
    /// A sentence about what the error shows.
    pub meaning: Option<&'static str>,
    /// What to do.
    pub step: &'static str,
}

impl std::fmt::Display for Advice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.meaning {
            Some(meaning) => write!(f, "{meaning} {}", self.step),
            None => f.write_str(self.step),
        }
    }
}

/// Returns the advice for the `reason` of a verdict or an incident.
#[must_use]
pub fn next_step(code: &str) -> Option<Advice> {
    let reason = code.parse().ok();
    let (_, step) = reason
        .map(table::row)
        .or_else(|| table::verdict_row(code))?;
    Some(Advice {
        meaning: reason.and_then(table::meaning),
        step,
    })
}

/// Returns the name of a verdict.
#[must_use]
pub const fn verdict_name(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Up => "Up",
        Verdict::Degraded => "Degraded",
        Verdict::Regional => "Regional",
        Verdict::Partial => "Partial",
        Verdict::Outage => "Outage",
        Verdict::AuthWalled => "Access denied",
        Verdict::RateLimited => "Rate limited",
        Verdict::Unknown => "Unknown",
        Verdict::Maintenance => "Maintenance",
    }
}

/// Returns the name of a region's state. `verdict` is the monitor's, because `blocked` covers both
/// kinds of refusal.
#[must_use]
pub const fn region_name(state: RegionState, verdict: Option<Verdict>) -> &'static str {
    match (state, verdict) {
        (RegionState::Ok, _) => "OK",
        (RegionState::Degraded, _) => verdict_name(Verdict::Degraded),
        (RegionState::Failing, _) => "Failing",
        (RegionState::Blocked, Some(Verdict::RateLimited)) => verdict_name(Verdict::RateLimited),
        (RegionState::Blocked, _) => verdict_name(Verdict::AuthWalled),
        (RegionState::Unknown, _) => "No data",
    }
}

/// Says where a hosting provider's servers are. Without a name, the provider is a network.
#[must_use]
pub fn hosted(hosting: &str) -> String {
    match hosting.parse() {
        Ok(IpAddr::V4(_)) => format!("in the network {hosting}/24"),
        Ok(IpAddr::V6(_)) => format!("in the network {hosting}/48"),
        Err(_) => format!("at {hosting}"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_reason_has_its_own_phrase_without_a_code() {
        let mut seen = BTreeSet::new();
        for reason in Reason::ALL {
            let text = phrase(*reason, None);
            assert!(!text.contains(['_', '`', '(']), "{reason}: {text}");
            assert!(text.len() <= 48, "{reason}: {text}");
            assert_eq!(phrase_of_code(reason.as_str()), text);
            assert!(seen.insert(text), "{reason} shares its phrase");
            let step = next_step(reason.as_str()).unwrap().step;
            assert!(step.starts_with(char::is_uppercase) && step.ends_with('.'));
        }
    }

    #[test]
    fn names_the_status_and_the_request_where_they_help() {
        let at = |reason, status, step| failure(reason, status, Some(step));
        assert_eq!(
            [
                at(Reason::Upstream5xx, Some(503), Step::Initialize),
                at(Reason::Server5xx, None, Step::ToolsList),
                at(Reason::TcpRefused, None, Step::Discover),
                at(Reason::McpRpcError, Some(200), Step::Ping),
                at(Reason::AuthCredentialRefused, Some(400), Step::Authorize),
            ],
            [
                "HTTP 503 on initialize",
                "HTTP 5xx from the server on tools/list",
                "connection refused",
                "JSON-RPC error on ping",
                "no token for the credential (HTTP 400)",
            ]
        );
        assert_eq!(hosted("127.0.0.0"), "in the network 127.0.0.0/24");
        assert_eq!(phrase_of_code("from_the_future"), "from the future");
    }
}
