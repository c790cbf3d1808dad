//! Recognises JSON whose top level reports an error.

use model::describes_error;
use model::expect::Assertion;
use serde_json::{Map, Value, json};

use super::{assertion, does_not_start_with, spelling};

/// The members that report success or failure, each with its value for a success.
const FLAGS: [(&str, bool); 7] = [
    ("healthy", true),
    ("success", true),
    ("successful", true),
    ("ok", true),
    ("isError", false),
    ("is_error", false),
    ("error", false),
];
const GOOD_STATUSES: [&str; 6] = ["ok", "success", "healthy", "up", "pass", "ready"];
const BAD_STATUSES: [&str; 8] = [
    "error",
    "fail",
    "failed",
    "failure",
    "unhealthy",
    "degraded",
    "down",
    "unavailable",
];
/// The IDs that an error's envelope can have. Any other ID marks a record.
const REQUEST_IDS: [&str; 4] = ["request", "trace", "correlation", "error"];

/// The top-level member that reports an error.
pub(super) enum ErrorMember {
    /// One of the [`FLAGS`], with its value for a success.
    Flag(&'static str, bool),
    /// `status`, with its value.
    Status(Value),
    /// A member that holds the error itself.
    Message(&'static str),
}

/// Returns the name of the top-level member that reports a success.
pub(super) fn success(value: &Value) -> Option<&'static str> {
    let flag = FLAGS.into_iter().find(|(name, good)| value[name] == *good);
    let status = has_status(value, &GOOD_STATUSES).then_some("status");
    status.or(flag.map(|(name, _)| name))
}

pub(super) fn find(value: &Value) -> Option<ErrorMember> {
    let members = value.as_object()?;
    let flag = FLAGS.into_iter().find(|(name, good)| value[name] == !good);
    let is_explained = is_message(&value["error"]) || is_message(&value["message"]);
    if let Some((name, good)) = flag
        && (is_explained || !is_record(members))
    {
        return Some(ErrorMember::Flag(name, good));
    }
    if success(value).is_some() || is_record(members) {
        return None;
    }

    if has_status(value, &BAD_STATUSES) {
        Some(ErrorMember::Status(value["status"].clone()))
    } else if is_message(&value["error"]) {
        Some(ErrorMember::Message("error"))
    } else if members.get("data") == Some(&Value::Null) && is_message(&value["errors"][0]) {
        // GraphQL's failure. Any other list of errors may be what the tool is for.
        Some(ErrorMember::Message("errors"))
    } else {
        None
    }
}

/// Returns an error's JSON without its other members, which may be private.
pub(super) fn excerpt(value: &Value) -> String {
    let members = value.as_object().into_iter().flatten().filter(|(name, _)| {
        let name = name.to_ascii_lowercase();
        FLAGS.iter().any(|(flag, _)| *flag == name) || describes_error(&name)
    });
    let mut members =
        Vec::from_iter(members.map(|(name, value)| format!("{}:{value}", json!(name))));
    // A quote is cut, so a long message must not displace the status.
    members.sort_by_key(String::len);
    format!("{{{}}}", members.join(","))
}

fn has_status(value: &Value, statuses: &[&str]) -> bool {
    let status = value["status"].as_str().unwrap_or_default();
    statuses
        .iter()
        .any(|known| known.eq_ignore_ascii_case(status))
}

fn is_message(value: &Value) -> bool {
    match value {
        Value::String(text) => super::error_text::is_message(text),
        Value::Object(members) => members.values().any(is_message),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => false,
    }
}

/// Returns whether an object is a job, a row or a log entry, whose failure is the tool's data.
pub(super) fn is_record(members: &Map<String, Value>) -> bool {
    let identifies = |name: &String| match name.strip_suffix("_id").or(name.strip_suffix("Id")) {
        Some(thing) => !REQUEST_IDS.contains(&thing),
        None => ["id", "level"].contains(&name.as_str()),
    };
    !members.contains_key("jsonrpc") && members.keys().any(identifies)
}

impl ErrorMember {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Flag(name, _) | Self::Message(name) => name,
            Self::Status(_) => "status",
        }
    }

    pub(super) fn is_degraded(&self) -> bool {
        matches!(self, Self::Status(Value::String(status)) if status.eq_ignore_ascii_case("degraded"))
    }

    /// Only rules the error out, because a working result may lack the member.
    pub(super) fn assertion_on_structure(&self) -> Option<Assertion> {
        let condition = match self {
            Self::Flag(name, good) => format!("@.{name} == {}", !good),
            Self::Status(status) => format!("@.status == {status}"),
            Self::Message(name) => format!("length(@.{name}) > 0"),
        };
        assertion(json!({ "path": format!("$[?{condition}]"), "exists": false }))
    }

    /// A path cannot reach into JSON text, so this works only for the first member.
    pub(super) fn assertion_on_text(&self, text: &str) -> Option<Assertion> {
        let member = match self {
            Self::Flag(name, good) => spelling(text, name, &(!good).to_string()),
            Self::Status(status) => spelling(text, "status", &status.to_string()),
            Self::Message(name) => ["\"", "{", "["]
                .iter()
                .find_map(|start| spelling(text, name, start)),
        }?;
        let (before, _) = text.split_once(&member)?;
        if before.trim() != "{" {
            return None;
        }
        does_not_start_with(&format!("{before}{member}"))
    }
}
