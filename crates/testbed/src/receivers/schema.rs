//! Checks on JSON values. An error names the field and the rule.

use serde_json::Value;

pub(super) type Checked<T = ()> = Result<T, String>;

/// Checks that `value` is an object with no fields other than the space-separated `known` ones.
pub(super) fn fields(value: &Value, known: &str) -> Checked {
    let object = value.as_object().ok_or("expected an object")?;
    let is_unknown = |key: &&String| !known.split_whitespace().any(|it| it == *key);
    match object.keys().find(is_unknown) {
        Some(key) => Err(format!("{key}: unknown field")),
        None => Ok(()),
    }
}

/// Returns a required string of 1 to `max` characters. It counts UTF-16 code units, the strictest
/// reading of "characters".
pub(super) fn text<'a>(value: &'a Value, key: &str, max: usize) -> Checked<&'a str> {
    let text = value[key].as_str().filter(|text| !text.trim().is_empty());
    let text = text.ok_or_else(|| format!("{key}: expected a string that is not empty"))?;
    match text.encode_utf16().count() {
        length if length > max => Err(format!("{key}: {length} characters, at most {max}")),
        _ => Ok(text),
    }
}

/// Like [`text`], but returns an empty string for a missing field.
pub(super) fn optional_text<'a>(value: &'a Value, key: &str, max: usize) -> Checked<&'a str> {
    value.get(key).map_or(Ok(""), |_| text(value, key, max))
}

/// Returns a string that is one of the space-separated `choices`.
pub(super) fn one_of<'a>(value: &'a Value, key: &str, choices: &str) -> Checked<&'a str> {
    let is_choice = |text: &&str| choices.split_whitespace().any(|it| it == *text);
    let chosen = value[key].as_str().filter(is_choice);
    chosen.ok_or_else(|| format!("{key}: expected one of: {choices}"))
}

/// Returns an optional array of at most `max` items.
pub(super) fn list<'a>(value: &'a Value, key: &str, max: usize) -> Checked<&'a [Value]> {
    match value.get(key).map(Value::as_array) {
        None => Ok(&[]),
        Some(Some(items)) if items.len() <= max => Ok(items),
        Some(_) => Err(format!("{key}: expected an array of at most {max} items")),
    }
}

/// Checks for a required `http` or `https` URL.
pub(super) fn link(value: &Value, key: &str, max: usize) -> Checked {
    match url::Url::parse(text(value, key, max)?) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(()),
        Ok(_) | Err(_) => Err(format!("{key}: expected an http or https URL")),
    }
}

/// Checks an optional ISO 8601 timestamp.
pub(super) fn timestamp(value: &Value, key: &str) -> Checked {
    match optional_text(value, key, 64)? {
        text if text.is_empty() || text.parse::<jiff::Timestamp>().is_ok() => Ok(()),
        _ => Err(format!("{key}: expected an ISO 8601 timestamp")),
    }
}
