//! States assertions and their failures in words.

use std::borrow::Cow;

use serde_json::{Map, Value};

use super::budget::OverLimit;
use super::condition::{Condition, Conditions, Document, Violation};
use crate::argument_secrets::is_credential_name;
use crate::mask;
use crate::text::line;
use crate::tool_result::{TEXT_PATH, describes_error, quote_result};

/// Maximum length of a value that the user wrote, in characters.
const MAX_EXPECTED_CHARS: usize = 60;
/// How much of a line or an object may precede the text that a quote is about.
const MAX_LEAD_BYTES: usize = 80;

/// Describes a failure. The server's value comes early, because messages cut long descriptions.
pub(super) fn violation(conditions: &Conditions<'_>, violation: &Violation<'_>) -> String {
    let subject = subject(conditions);
    match (violation, filter(conditions)) {
        (Violation::NoJson(result), _) => {
            format!("the result is {}, expected it to be JSON", quote(result))
        }
        (Violation::MissingFromLarge, _) => format!("{subject} is missing from the result"),
        (Violation::Missing(value) | Violation::Unmet(_, value), Some(expected)) => {
            format!("the result is {}, expected it {expected}", quote(value))
        }
        (Violation::Missing(value), None) => {
            format!("{subject} is missing from {}", outline(value))
        }
        (Violation::Unmet(condition, Value::String(text)), None)
            if !text.is_empty() && names_credential(&subject) =>
        {
            let expected = expected(*condition);
            format!("{subject} is {}, expected it {expected}", mask::REDACTED)
        }
        (Violation::Unmet(condition @ Condition::NotContains(part), value), None) => {
            let expected = expected(*condition);
            format!(
                "{subject} is {}, expected it {expected}",
                quote_around(value, part)
            )
        }
        (Violation::Unmet(condition, value), None) => {
            let expected = expected(*condition);
            format!("{subject} is {}, expected it {expected}", quote(value))
        }
    }
}

/// Returns whether a [`subject`] ends with the name of a credential.
fn names_credential(subject: &str) -> bool {
    let mut words = subject.rsplit(|c: char| !c.is_alphanumeric() && !"_-".contains(c));
    words
        .find(|word| !word.is_empty())
        .is_some_and(is_credential_name)
}

/// Describes why the assertion with this number, from 1, has no outcome.
pub(super) fn not_checked(number: usize, limit: OverLimit) -> String {
    let fix = match limit {
        OverLimit::PathSteps | OverLimit::SharedSteps | OverLimit::CapturedValues => {
            "simplify the path"
        }
        OverLimit::JsonValues => "use a path of only names and indices",
    };
    format!("assertion {number} was not checked: {limit}; {fix}, or ask for a smaller result")
}

/// Describes what an assertion requires.
pub(super) fn requirement(conditions: &Conditions<'_>) -> String {
    if let Some(expected) = filter(conditions) {
        return format!("the result {expected}");
    }

    let all = Vec::from_iter(conditions.all.iter().copied().map(expected));
    format!("{} {}", subject(conditions), all.join(" and "))
}

/// Names what a path selects.
fn subject(conditions: &Conditions<'_>) -> String {
    let path = conditions.path.as_str();
    let field = match conditions.document {
        Document::Whole if path == TEXT_PATH => return "the text".to_owned(),
        Document::Whole => path.strip_prefix("$.structuredContent"),
        Document::Json => path.strip_prefix('$'),
    };
    let Some(field) = field.filter(|field| field.starts_with(['.', '[']) && !field.contains('?'))
    else {
        return line(path, 2 * MAX_EXPECTED_CHARS);
    };

    let field = field.replace("[\"", ".").replace("\"]", "");
    let field = line(field.trim_start_matches('.'), MAX_EXPECTED_CHARS);
    match field.strip_suffix("[0]") {
        Some("") => "the first item".to_owned(),
        Some(list) => format!("the first item of {list}"),
        None => format!("field {field}"),
    }
}

/// Returns the words that follow "expected it".
fn expected(condition: Condition<'_>) -> String {
    let short = |text: &str| line(text, MAX_EXPECTED_CHARS);
    match condition {
        Condition::Exists => "to exist".to_owned(),
        Condition::Absent => "to be absent".to_owned(),
        Condition::Equals(value) => format!("to equal {}", short(&value.to_string())),
        Condition::Contains(part) => format!("to contain \"{}\"", short(part)),
        Condition::NotContains(part) => format!("not to contain \"{}\"", short(part)),
        Condition::Min(min) => format!("to be at least {min}"),
        Condition::Max(max) => format!("to be at most {max}"),
        Condition::EqualsPath(path) => format!("to equal {path}"),
        Condition::MinPath(path) => format!("to be at least the value of {path}"),
    }
}

/// Like [`expected`], for the JSONPath filters that Parallax suggests or once suggested.
fn filter(conditions: &Conditions<'_>) -> Option<String> {
    let path = conditions.path.as_str().strip_suffix(']')?;
    let words = match (
        conditions.document,
        &conditions.all[..],
        path.split_once("[?")?,
    ) {
        (
            Document::Whole,
            [Condition::Absent],
            ("$.content", r#"@.text < "{" || @.text >= "|""#),
        ) => "to have only JSON objects".to_owned(),
        (Document::Whole, [Condition::Absent], ("$.content", filter)) => {
            format!("not to begin with {}", prefix_of(filter)?)
        }
        (Document::Whole, [Condition::Exists], ("$.content", filter)) => text_filter(filter)?,
        (Document::Whole, [Condition::Absent], ("$", filter)) => member_filter(filter)?,
        _ => return None,
    };
    Some(line(&words, 2 * MAX_EXPECTED_CHARS))
}

fn text_filter(filter: &str) -> Option<String> {
    if let Some(start) = filter.strip_prefix("length(@.text) > 2 && ") {
        return (prefix_of(start)? == "\"[\"").then(|| "to be a list that is not empty".to_owned());
    }

    match filter.strip_prefix("length(@.text) > 0")? {
        "" => Some("not to be empty".to_owned()),
        rest => {
            let prefix = prefix_of(rest.strip_prefix(" && !(")?.strip_suffix(')')?)?;
            Some(format!("not to be empty or begin with {prefix}"))
        }
    }
}

fn member_filter(filter: &str) -> Option<String> {
    if filter.contains(['&', '|']) {
        return None;
    }
    if let Some(rest) = filter.strip_prefix("length(@.") {
        return Some(format!("to have no {}", rest.strip_suffix(") > 0")?));
    }

    let (name, value) = filter.strip_prefix("@.")?.split_once(" == ")?;
    Some(format!("not to have {name} equal to {value}"))
}

/// Returns the quoted prefix of a filter that selects the range of texts with that prefix.
fn prefix_of(filter: &str) -> Option<&str> {
    let (first, last) = filter
        .strip_prefix("@.text >= ")?
        .split_once(" && @.text < ")?;
    (first.strip_suffix('"')? == last.strip_suffix("~\"")?).then_some(first)
}

/// Like [`quote`], without the data of an object or a list, which the user did not ask about.
fn outline(value: &Value) -> String {
    match value {
        Value::Array(items) if !items.is_empty() => format!("a list of length {}", items.len()),
        Value::Object(members)
            if !members.is_empty() && !value["content"][0]["text"].is_string() =>
        {
            let shown = members.iter().filter(|(name, _)| describes_error(name));
            let shown = Map::from_iter(shown.map(|(name, member)| (name.clone(), member.clone())));
            if !shown.is_empty() {
                return quote(&shown.into());
            }
            let names = Vec::from_iter(members.keys().map(String::as_str)).join(", ");
            format!("an object with the fields {}", quote_result(&names))
        }
        Value::Null
        | Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => quote(value),
    }
}

/// Like [`quote`], but begins shortly before `part` if the start of the value does not have it.
fn quote_around(value: &Value, part: &str) -> String {
    let start = quote(value);
    if start.contains(part) {
        return start;
    }

    let blocks = value["content"].as_array().into_iter().flatten();
    let mut texts = value
        .as_str()
        .into_iter()
        .chain(blocks.filter_map(|block| block["text"].as_str()));
    let text = texts
        .find(|text| text.contains(part))
        .map_or_else(|| Cow::Owned(value.to_string()), Cow::Borrowed);
    let Some(found) = text.find(part) else {
        return start;
    };

    // The name or the first line that marks a secret can precede the quote.
    let context = text.floor_char_boundary(found.saturating_sub(mask::START_BYTES / 2));
    let text = mask::start(&text[context..]);
    let Some(found) = text.find(part) else {
        return start;
    };

    // A quote that began inside a secret would hide that secret from the redaction.
    let before = &text[..found];
    let row = before
        .rfind(['\n', '{'])
        .filter(|at| found - at <= MAX_LEAD_BYTES);
    let word = || before.rfind([' ', '\t', '\n', '"']).map_or(0, |at| at + 1);
    let from = row.unwrap_or_else(word);
    let cut = if context + from > 0 { "…" } else { "" };
    format!("\"{cut}{}\"", quote_result(&text[from..]))
}

/// Quotes a value. A whole result or a content block is quoted by its text.
fn quote(value: &Value) -> String {
    let text = if value["type"] == "text" {
        value["text"].as_str()
    } else {
        let blocks = value["content"].as_array().into_iter().flatten();
        let mut texts = blocks.filter_map(|block| block["text"].as_str());
        value.as_str().or_else(|| texts.next())
    };

    match text {
        Some(text) => format!("\"{}\"", quote_result(text)),
        None => quote_result(&value.to_string()),
    }
}
