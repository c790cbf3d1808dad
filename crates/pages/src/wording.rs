//! Rewords stored text for display. Other releases read that text, so it cannot change at its source.

use api_types::FailedProbe;
use model::{failure, without_codes, without_error_number};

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
        let (step, status, finding) = (probe.step, probe.http_status, probe.finding.as_str());
        let is_status =
            |label: &str| status.is_some_and(|status| label.starts_with(&status.to_string()));
        let (call, finding) = match finding.split_once(": ") {
            Some((call, rest)) if call.starts_with("call ") => (format!(" ({call})"), rest),
            _ => (String::new(), finding),
        };
        let words = match finding.split_once(": ") {
            Some((label, words)) if label == "isError" || is_status(label) => words,
            _ if finding.starts_with("isError") => "",
            _ => finding,
        };
        let phrase = format!("{}{call}", failure(probe.reason, status, Some(step)));
        Self::new(&phrase, words)
    }
}

/// Returns a probe's summary without codes, for a list that already has the plain phrase.
pub(crate) fn finding(summary: &str) -> String {
    without_codes(summary).replacen("isError: ", "", 1)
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
                finding: finding.to_owned(),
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
