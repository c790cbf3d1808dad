//! Proposes assertions that a working result meets, and that a dead back end would fail.

use model::internal::{AssertionOffer, TEXT_PATH};
use serde_json::{Map, Value, json};

use super::json_start::parse_start;
use super::{CallResult, assertion, error_json, parse};

const MIN_PHRASE_BYTES: usize = 4;
const MAX_PHRASE_BYTES: usize = 40;
/// Parts of the names of lists that can be empty when all is well.
const OFTEN_EMPTY: [&str; 9] = [
    "error", "warning", "alert", "incident", "fail", "job", "task", "queue", "pending",
];
/// Statuses that a working server keeps, in addition to those that rule out an error.
const STEADY_STATUSES: [&str; 6] = [
    "alive",
    "available",
    "green",
    "online",
    "operational",
    "serving",
];
/// Parts of the names of members that an error can have too.
const ENVELOPE: [&str; 14] = [
    "status", "state", "success", "error", "warning", "message", "detail", "code", "time", "query",
    "request", "meta", "cursor", "next",
];

/// A requirement on a result's JSON.
struct Requirement {
    /// The words that follow "The result".
    label: String,
    /// The path without its `$`.
    path: String,
    condition: (&'static str, Value),
}

impl CallResult {
    /// Returns the offers, strictest first. A result that is not an error has at least one. They can
    /// quote the result.
    #[must_use]
    pub fn offers(&self) -> Vec<AssertionOffer> {
        if self.error().is_some() {
            return Vec::new();
        }

        let offers = self.json_offers();
        if offers.is_empty() {
            self.content_offers()
        } else {
            offers
        }
    }

    fn json_offers(&self) -> Vec<AssertionOffer> {
        // Agents of every release can evaluate `path`.
        let (field, root, json) = if self.is_wrapped || self.structured.is_empty() {
            ("json_path", "$", self.first_json_text())
        } else {
            ("path", "$.structuredContent", parse_start(&self.structured))
        };

        let mut all = requirements(&json);
        // The wrapper has this member whatever its text is.
        all.retain(|requirement| !(self.is_wrapped && requirement.path == ".result"));

        let offers = all.into_iter().filter_map(|requirement| {
            let (operator, operand) = requirement.condition;
            let path = format!("{root}{}", requirement.path);
            offer(
                &requirement.label,
                json!({ field: path, operator: operand }),
            )
        });
        offers.collect()
    }

    fn first_json_text(&self) -> Value {
        let values = self.blocks.iter().enumerate().map(|(index, text)| {
            if self.is_cut_json && index + 1 == self.blocks.len() {
                parse_start(text)
            } else {
                parse(text)
            }
        });
        let mut values = values.filter(|value| !value.is_null());
        values.next().unwrap_or_default()
    }

    fn content_offers(&self) -> Vec<AssertionOffer> {
        let no_error = |path| {
            let fields = json!({ "path": path, "not_contains": "Error" });
            offer("does not contain \"Error\"", fields)
        };
        let Some(first) = self.blocks.first() else {
            return Vec::from_iter(no_error("$"));
        };
        if !self.starts_with_text {
            let kind = first.trim_matches(['(', ')']);
            let fields = json!({ "path": "$.content[0].type", "equals": kind });
            return Vec::from_iter(offer(
                &format!("begins with a block of type {kind}"),
                fields,
            ));
        }
        if let Some(offer) = heading(first) {
            return vec![offer];
        }

        let mut offers = Vec::new();
        if !self.is_cut && !first.contains("Error") {
            offers.extend(no_error(TEXT_PATH));
        }
        if !first.is_empty() {
            let fields = json!({ "path": "$.content[?length(@.text) > 0]", "exists": true });
            offers.extend(offer("is not empty", fields));
        }
        offers
    }
}

fn offer(label: &str, fields: Value) -> Option<AssertionOffer> {
    Some(AssertionOffer {
        label: model::text::line(label, 100),
        assertion: assertion(fields)?,
    })
}

fn requirements(json: &Value) -> Vec<Requirement> {
    let no_error = || Requirement {
        label: "is JSON without the field error".to_owned(),
        path: ".error".to_owned(),
        condition: ("exists", false.into()),
    };

    match json {
        Value::Array(items) if items.is_empty() => vec![no_error()],
        Value::Array(_) => vec![exists("is a list that is not empty", "[0]")],
        Value::Object(members) => {
            let status = error_json::success(json).map(|name| equals(name, &json[name]));
            let mut all = Vec::from_iter(status.into_iter().chain(only_list(members)));
            if all.is_empty() {
                all.extend(data_member(members).or_else(|| other_status(json)));
            }
            if all.is_empty() && !members.contains_key("error") {
                all.push(no_error());
            }
            all
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

fn exists(label: &str, path: &str) -> Requirement {
    Requirement {
        label: label.to_owned(),
        path: path.to_owned(),
        condition: ("exists", true.into()),
    }
}

fn equals(name: &str, value: &Value) -> Requirement {
    Requirement {
        label: format!("has {name} equal to {value}"),
        path: segment(name),
        condition: ("equals", value.clone()),
    }
}

/// Requires a status that is not one of the usual words, such as `green`.
fn other_status(json: &Value) -> Option<Requirement> {
    let status = json["status"].as_str()?.to_ascii_lowercase();
    STEADY_STATUSES
        .contains(&status.as_str())
        .then(|| equals("status", &json["status"]))
}

/// Requires an item in an object's only list, because some tools return none if their back end fails.
fn only_list(members: &Map<String, Value>) -> Option<Requirement> {
    let lists = Vec::from_iter(members.iter().filter(|(_, value)| value.is_array()));
    let [(name, list)] = lists[..] else {
        return None;
    };
    if list.get(0).is_none() || !is_name(name) || has_part(name, &OFTEN_EMPTY) {
        return None;
    }

    let label = format!("is not empty: {name} has an item");
    Some(exists(&label, &format!("{}[0]", segment(name))))
}

/// Requires a member that holds data. It is one level down if there is one, because an error can
/// replace the contents of a nested object.
fn data_member(members: &Map<String, Value>) -> Option<Requirement> {
    let (outer, value) = best_member(members)?;
    // An object of objects is often a map, whose names are data.
    let inner = value.as_object().and_then(best_member);
    let inner = inner.filter(|(_, value)| !value.is_object());
    let names = Vec::from_iter([outer].into_iter().chain(inner.map(|(name, _)| name)));

    let path = String::from_iter(names.iter().map(|name| segment(name)));
    Some(exists(&format!("has the field {}", names.join(".")), &path))
}

fn best_member(members: &Map<String, Value>) -> Option<(&str, &Value)> {
    let data = members
        .iter()
        .filter(|(name, value)| is_name(name) && !value.is_null() && !has_part(name, &ENVELOPE));
    let best = data.min_by_key(|(_, value)| (!value.is_array(), !value.is_object()));
    best.map(|(name, value)| (name.as_str(), value))
}

fn has_part(name: &str, parts: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    parts.iter().any(|part| name.contains(part))
}

/// Returns whether a text looks like part of a format. An ID or a date is data, which changes.
fn is_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    text.len() <= MAX_PHRASE_BYTES
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(is_allowed)
        && text.matches(|c: char| c.is_ascii_digit()).count() <= 2
}

fn segment(name: &str) -> String {
    if name.contains('-') {
        format!("[\"{name}\"]")
    } else {
        format!(".{name}")
    }
}

/// Requires a text's heading, as in `Projects:` and `Found 3`. Any other words are data, which changes.
fn heading(text: &str) -> Option<AssertionOffer> {
    let end = text.find(|c: char| !c.is_alphabetic() && c != ' ')?;
    let phrase = match text.as_bytes()[end] {
        b':' => &text[..=end],
        b'0'..=b'9' => &text[..end],
        _ => return None,
    };
    if !(MIN_PHRASE_BYTES..=MAX_PHRASE_BYTES).contains(&phrase.len()) || phrase.starts_with("No ") {
        return None;
    }
    offer(
        &format!("contains \"{}\"", phrase.trim_end()),
        json!({ "path": TEXT_PATH, "contains": phrase }),
    )
}
