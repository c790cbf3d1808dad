//! Reads whether a firewall has asked for a browser, or has blocked the agent.

use crate::v1;

/// Releases up to 0.10.0 write only this phrase in the detail's text.
const RELEASED_MARK: &str = "sent a browser challenge";

/// Returns whether a probe failed at a challenge that only a browser can pass.
#[must_use]
pub fn is_browser_challenge(record: &v1::ProbeOutcome) -> bool {
    let is_marked = |detail: &v1::OutcomeDetail| detail.text.contains(RELEASED_MARK);
    let released = || record.detail.as_ref().is_some_and(is_marked);
    record.reason() == v1::Reason::WafChallenge
        && record.is_browser_challenge.unwrap_or_else(released)
}

#[cfg(test)]
mod tests {
    use v1::Reason::{Forbidden, WafChallenge};

    use super::*;

    #[test]
    fn reads_the_text_only_without_the_field() {
        let released = "429 Too Many Requests, Vercel sent a browser challenge; exempt this client";
        for (reason, field, text, expected) in [
            (WafChallenge, None, "403 Forbidden: blocked", false),
            (WafChallenge, None, released, true),
            (WafChallenge, Some(true), "403 Forbidden", true),
            (WafChallenge, Some(false), released, false),
            (Forbidden, None, released, false),
        ] {
            let mut record = v1::ProbeOutcome::default();
            record.set_reason(reason);
            record.detail.get_or_insert_default().text = text.to_owned();
            record.is_browser_challenge = field;
            assert_eq!(is_browser_challenge(&record), expected, "{field:?} {text}");
        }
    }
}
