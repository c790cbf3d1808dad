//! Rewords stored text for display. Other releases read that text, so it cannot change at its source.

use api_types::FailedProbe;
use api_types::evidence::EvidenceRecord;
use model::{Reason, failure, without_error_number};

use crate::format::Text as _;

/// An error. The words of the alert come first, and the raw ones second.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShownError {
    /// The plain phrase, or the raw words if there is none.
    pub(crate) headline: String,
    /// The words of the server or the agent. Empty if they add nothing.
    pub(crate) raw: String,
}

impl ShownError {
    pub(crate) fn new(phrase: &str, raw: &str) -> Self {
        let raw = &*without_error_number(raw);
        if phrase.is_empty() || raw.is_empty() || raw.eq_ignore_ascii_case(phrase) {
            let only = if phrase.is_empty() { raw } else { phrase };
            return Self {
                headline: only.capitalized(),
                raw: String::new(),
            };
        }

        Self {
            headline: phrase.capitalized(),
            raw: raw.to_owned(),
        }
    }

    /// Rewords what a failed probe found.
    pub(crate) fn of_probe(probe: &FailedProbe) -> Self {
        let parts = &probe.parts;
        let phrase = failure(probe.reason, probe.http_status, Some(probe.step));
        // The phrase already states the status, or that the tool has reported an error. The finding of a
        // redirect or a demand for credentials also has what the headers say.
        let is_plain_error =
            probe.reason != Reason::AuthScope && matches!(probe.http_status, Some(400 | 402..));
        let adds_only_quote = probe.reason == Reason::ToolError
            || is_plain_error && parts.finding.contains(&parts.quote);
        if parts.quote.is_empty() || !adds_only_quote {
            return Self::new(&phrase, &parts.finding);
        }
        match parts.call {
            Some(call) => Self::new(&format!("{phrase} ({call})"), &parts.quote),
            None => Self::new(&phrase, &parts.quote),
        }
    }
}

/// Returns what a probe found, for a list that already has the plain phrase.
pub(crate) fn finding(record: &EvidenceRecord) -> Option<String> {
    let Some(parts) = &record.failure else {
        return record.detail.clone();
    };
    let outcome = record.outcome.as_ref().and_then(|outcome| outcome.known());
    let is_tool_error = outcome.and_then(model::Outcome::reason) == Some(Reason::ToolError);
    Some(match parts.call {
        _ if !is_tool_error || parts.quote.is_empty() => parts.finding.clone(),
        Some(call) => format!("{call}: {}", parts.quote),
        None => parts.quote.clone(),
    })
}

/// Replaces labels such as `region:eu` with `region eu`.
pub(crate) fn places(text: &str) -> String {
    let words = text.split(' ').map(|word| match word.split_once(':') {
        Some((kind @ ("region" | "provider" | "agent" | "edge"), name)) if !name.is_empty() => {
            format!("{kind} {name}")
        }
        _ => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_starts_with_the_words_of_the_alert() {
        for ((step, reason, http_status, finding), raw, headline) in [
            (
                ("tools_call", "tool_error", None, "isError: db: no slots"),
                "db: no slots",
                "Error from the tool",
            ),
            (
                (
                    "tools_list",
                    "server_5xx",
                    Some(500),
                    "500 Oops, text/plain: no slots",
                ),
                "no slots",
                "HTTP 500 from the server on tools/list",
            ),
            (
                (
                    "tools_list",
                    "server_5xx",
                    Some(500),
                    r#"500 Oops, application/json: {"error":"no slots"}"#,
                ),
                "no slots",
                "HTTP 500 from the server on tools/list",
            ),
            (
                ("tools_list", "server_5xx", Some(500), "500 Oops"),
                "500 Oops",
                "HTTP 500 from the server on tools/list",
            ),
            (
                (
                    "initialize",
                    "tls_timeout",
                    None,
                    "no answer after 10.0 s; the limit is `step_timeout`",
                ),
                "no answer after 10.0 s; the limit is `step_timeout`",
                "TLS handshake timed out",
            ),
        ] {
            let error = ShownError::of_probe(&FailedProbe {
                step: step.parse().unwrap(),
                reason: reason.parse().unwrap(),
                http_status,
                parts: api_types::failures::FailureParts {
                    finding: finding.to_owned(),
                    quote: if finding.contains("slots") { raw } else { "" }.to_owned(),
                    call: None,
                },
            });
            assert_eq!((&*error.headline, &*error.raw), (headline, raw));
        }
    }

    #[test]
    fn places_are_plain_words() {
        assert_eq!(
            places("One region: region:ap-south or provider:linode."),
            "One region: region ap-south or provider linode."
        );
    }
}
