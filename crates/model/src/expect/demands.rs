//! Recognises an assertion that tests an error message.

use serde_json::Value;

use super::Assertion;
use super::condition::Condition;

/// Parts of a text that only an error is expected to have.
const ERROR_WORDS: [&str; 14] = [
    "error",
    "exception",
    "fail",
    "invalid",
    "unknown",
    "not found",
    "no such",
    "missing",
    "denied",
    "refused",
    "unavailable",
    "unable",
    "cannot",
    "could not",
];

/// Returns whether an assertion requires the result to be an error. `member` is the JSON member that
/// reports the result's error, if it has one.
#[must_use]
pub fn demands_error(assertion: &Assertion, member: Option<&str>) -> bool {
    let conditions = assertion.conditions();
    let path = conditions.path.as_str();
    let selects = |wanted: &str| {
        let mut names = path.split(|c: char| !c.is_alphanumeric() && c != '_');
        names.any(|name| name == wanted)
    };
    let is_about_member = member.is_some_and(selects);
    let is_about_message = is_about_member || selects("error") || selects("errors");
    let reads_like_error = |text: &str| {
        let text = text.to_ascii_lowercase();
        ERROR_WORDS.iter().any(|word| text.contains(word))
    };

    conditions.all.iter().any(|condition| match condition {
        Condition::Contains(part) => is_about_message || reads_like_error(part),
        Condition::Equals(Value::String(text)) => is_about_message || reads_like_error(text),
        Condition::Equals(value) => is_about_member && !value.is_null(),
        // A status or a flag exists in a working result too.
        Condition::Exists => is_about_member && matches!(member, Some("error" | "errors")),
        Condition::Absent
        | Condition::NotContains(_)
        | Condition::Min(_)
        | Condition::Max(_)
        | Condition::EqualsPath(_)
        | Condition::MinPath(_) => false,
    })
}
