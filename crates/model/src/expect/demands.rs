//! Recognises an assertion that tests an error message, or other content.

use serde_json::Value;

use super::Assertion;
use super::condition::Condition;

/// Parts of a text that only an error is expected to have. Words such as "required", "conflict" and
/// "timeout" are also ordinary data, and would turn off the warning about a real error.
const ERROR_PHRASES: &[&str] = &[
    "error",
    "exception",
    "fail",
    "invalid",
    "unknown",
    "missing",
    "denied",
    "refused",
    "unavailable",
    "unable",
    "cannot",
    "could not",
    "forbidden",
    "unauthorized",
    "unauthorised",
    "unsupported",
    "unrecognized",
    "malformed",
    "no such",
    "not found",
    "not exist",
    "not allowed",
    "not permitted",
    "not supported",
    "not valid",
    "not a valid",
    "not authorized",
    "not available",
    "not recognized",
    "already exists",
    "is required",
    "must be",
    "timed out",
    "has expired",
    "bad request",
    "too many",
    "too long",
    "too large",
    "out of range",
    "out of bounds",
    "by zero",
];

fn reads_like_error(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let text = text.replace("can't", "cannot").replace("n't", " not");
    ERROR_PHRASES.iter().any(|phrase| text.contains(phrase))
}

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

/// Returns whether an assertion requires particular content, and not only a shape or an absence.
#[must_use]
pub fn demands_content(assertion: &Assertion) -> bool {
    assertion.conditions().all.iter().any(|condition| {
        matches!(
            condition,
            Condition::Equals(_) | Condition::Contains(_) | Condition::Min(_) | Condition::Max(_)
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn demands(part: &str) -> bool {
        let assertion = json!({ "path": "$.content[0].text", "contains": part });
        demands_error(&serde_json::from_value(assertion).unwrap(), None)
    }

    /// The messages are those of PostgreSQL, `strerror`, Python and RFC 9110.
    #[test]
    fn common_error_messages_demand_an_error() {
        for part in [
            "does not exist",
            "doesn't exist",
            "already exists",
            "No such file",
            "Operation not permitted",
            "Connection timed out",
            "must be positive",
            "index out of range",
            "division by zero",
            "Not Found",
            "Forbidden",
            "Too Many Requests",
        ] {
            assert!(demands(part), "{part}");
        }
    }

    #[test]
    fn parts_of_working_results_do_not() {
        for part in [
            "user 0",
            "no",
            "3 notes",
            "exists",
            "required",
            "conflicts",
            "session timeout",
            "not scheduled",
            "how not to deploy",
        ] {
            assert!(!demands(part), "{part}");
        }
    }
}
