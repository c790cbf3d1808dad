//! Decides what an HTTP reply means: success, a passing fault, a bad message or a dead channel.
//!
//! The status is not enough. Several services report a dead credential or destination with 400,
//! and some report a failure in the body of a 200.

use crate::outcome::Outcome;
use crate::transport::Response;

/// How one service's replies are interpreted.
#[derive(Clone, Copy, Default)]
pub(crate) struct ReplyRules {
    /// Phrases, in lower case, by which the service rejects every message of a channel. JSON is
    /// matched in its compact form.
    pub(crate) dead_channel: &'static [&'static str],
    /// The advice that is added to an error with one of those phrases.
    pub(crate) fix: &'static str,
    /// Whether a 404 is retried. Set it for a service that is usually self-hosted, because a proxy
    /// such as Traefik answers 404 while the service restarts.
    pub(crate) retries_not_found: bool,
    /// Whether a 2xx status means success regardless of the body.
    pub(crate) accepts_any_body: bool,
}

/// Returns the failure that `response` reports, if any.
pub(crate) fn check(response: &Response) -> Result<(), Outcome> {
    let text = response.text.to_ascii_lowercase();
    let status = match response.status.as_u16() {
        200..300 => match failure_in_body(response, &text) {
            Some(status) => status,
            None => return Ok(()),
        },
        status => status,
    };
    let error = response.description.clone();
    let rules = response.rules;
    let phrases = rules.dead_channel;
    Err(match status {
        408 | 429 | 500.. => response.retry(),
        _ if phrases.iter().any(|phrase| text.contains(phrase)) => {
            Outcome::disable(format!("{error}; {}", rules.fix))
        }
        404 if rules.retries_not_found => {
            Outcome::retry(format!("{error}; if this lasts, check the channel's URL"))
        }
        401..=405 | 410 => {
            Outcome::disable(format!("{error}; check the channel's URL and credentials"))
        }
        // The cause is unknown, so it may pass.
        200..300 => response.retry(),
        _ => Outcome::DeadLetter { error },
    })
}

/// Returns the status to act on if the body of a 2xx response shows that nothing was delivered.
fn failure_in_body(response: &Response, text: &str) -> Option<u16> {
    if response.rules.accepts_any_body {
        return None;
    }
    let (json, text) = (&response.json, text.trim_start());
    if json.is_object() {
        let has_error = json["error"].is_object() || json["error"].as_str() > Some("");
        let has_failed = has_error || json["ok"] == false || json["success"] == false;
        return has_failed.then_some(200);
    }
    // A Teams connector quotes the status of the service behind it. It does so with 400 for a
    // removed channel and with 401 for a passing fault, so only these statuses are reliable.
    if let Some((_, rest)) = text.split_once("returned http error ") {
        let status = rest.get(..3).and_then(|digits| digits.parse().ok());
        return status
            .filter(|status| matches!(status, 403 | 404 | 410 | 413))
            .or(Some(200));
    }
    // No service answers with a web page. One comes from a sign-in gateway or a wrong URL.
    let is_page = text.starts_with("<!doctype html") || text.starts_with("<html");
    let phrases = response.rules.dead_channel;
    let is_refusal = text.contains("delivery failed") || phrases.contains(&text.trim_end());
    (is_page || is_refusal).then_some(200)
}
