//! Rewords stored text for display. Other releases read that text, so it cannot change at its source.

use api_types::internal::FailedProbe;
use model::Step;
use model::internal::{failure, without_codes, without_error_number};

use crate::format::Text as _;

/// An error, with the server's own words first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShownError {
    /// The server's words, or the plain phrase if there are none.
    pub(crate) words: String,
    /// What the words omit, such as the status and the request. It can be empty.
    pub(crate) context: String,
}

impl ShownError {
    /// Combines the server's words with the plain phrase, so that neither repeats the other.
    pub(crate) fn new(words: &str, phrase: &str, status: Option<u16>, step: Option<Step>) -> Self {
        let words = &*without_error_number(words);
        if words.is_empty() {
            return Self {
                words: phrase.capitalized(),
                context: String::new(),
            };
        }
        let context = if status.is_some_and(|status| words.starts_with(&format!("{status} "))) {
            let method = step.and_then(Step::method);
            method.map_or_else(String::new, |method| format!("In response to {method}"))
        } else if words.to_lowercase().contains(&phrase.to_lowercase()) {
            String::new()
        } else {
            phrase.capitalized()
        };
        Self {
            words: words.to_owned(),
            context,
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
        Self::new(words, &phrase, status, Some(step))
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
    fn error_starts_with_the_words_of_the_server_and_does_not_repeat_them() {
        for (summary, words, context) in [
            (
                "tools_call failed in receive: tool_error: isError: db: no slots",
                "db: no slots",
                "Error from the tool",
            ),
            (
                "tools_list failed in receive: server_5xx: 500 Oops, text/plain: no slots",
                "no slots",
                "HTTP 500 from the server on tools/list",
            ),
            (
                "tools_list failed in receive: server_5xx: 500 Oops",
                "500 Oops",
                "In response to tools/list",
            ),
        ] {
            let error = ShownError::of_probe(&crate::released::failed_probe(summary).unwrap());
            assert_eq!((&*error.words, &*error.context), (words, context));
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
