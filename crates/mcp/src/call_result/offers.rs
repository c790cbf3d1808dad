//! Proposes an assertion that fails for an error text, and that no ordinary change of data fails.
//!
//! Only a status field and the shape of JSON meet both conditions. Words, fields and rows are data.

use model::AssertionOffer;
use serde_json::{Map, Value, json};

use super::json_start::parse_start;
use super::{CallResult, assertion, error_json, parse};

/// Statuses that a working server keeps, in addition to those that rule out an error.
const STEADY_STATUSES: [&str; 6] = [
    "alive",
    "available",
    "green",
    "online",
    "operational",
    "serving",
];
/// Selects the blocks whose text does not begin with `{`. In Unicode, `|` follows that character.
const OTHER_THAN_OBJECTS: &str = r#"$.content[?@.text < "{" || @.text >= "|"]"#;

impl CallResult {
    /// Returns at most one offer. An error and a plain text have none.
    #[must_use]
    pub fn offers(&self) -> Vec<AssertionOffer> {
        let offer = if self.error().is_some() {
            None
        } else if self.is_wrapped || self.structured.is_empty() {
            self.offer_for_text()
        } else {
            let json = parse_start(&self.structured);
            // Agents of every release can evaluate `path`.
            status(&json, "path", "$.structuredContent").or_else(|| shape(&json))
        };
        Vec::from_iter(offer)
    }

    fn offer_for_text(&self) -> Option<AssertionOffer> {
        let json = match self.blocks.as_slice() {
            [text] if self.is_cut_json => parse_start(text),
            [text] => parse(text),
            [] => return None,
            [_, _, ..] => return self.rows(),
        };

        let status = status(&json, "json_path", "$");
        match json.as_object() {
            Some(members) if !self.is_wrapped && may_be_row(members) => {
                status.or_else(|| self.rows())
            }
            Some(_) | None => status.or_else(|| shape(&json)),
        }
    }

    /// Some servers send each row as a block of its own, and no block if there is no row.
    fn rows(&self) -> Option<AssertionOffer> {
        if !self.blocks.iter().all(|text| text.starts_with('{')) {
            return None;
        }
        let fields = json!({ "path": OTHER_THAN_OBJECTS, "exists": false });
        offer("has only JSON objects", fields)
    }
}

/// An object that holds no list may be the only row of one.
fn may_be_row(members: &Map<String, Value>) -> bool {
    is_item(members) || !members.values().any(Value::is_array)
}

/// Returns whether an object describes one of the things that a tool lists.
fn is_item(members: &Map<String, Value>) -> bool {
    error_json::is_record(members) || members.contains_key("name") || members.contains_key("title")
}

/// Requires the member that reports a success. `field` and `root` say where the JSON is.
fn status(json: &Value, field: &str, root: &str) -> Option<AssertionOffer> {
    // The status of an item is data.
    if is_item(json.as_object()?) {
        return None;
    }

    let status = json["status"]
        .as_str()
        .unwrap_or_default()
        .to_ascii_lowercase();
    let is_steady = STEADY_STATUSES.contains(&status.as_str());
    let name = error_json::success(json).or(is_steady.then_some("status"))?;
    let fields = json!({ field: format!("{root}.{name}"), "equals": json[name] });
    offer(&format!("has {name} equal to {}", json[name]), fields)
}

/// Requires JSON that reports no error.
fn shape(json: &Value) -> Option<AssertionOffer> {
    match json.get("error") {
        _ if !json.is_object() && !json.is_array() => None,
        None => offer(
            "is JSON without the field error",
            json!({ "json_path": "$.error", "exists": false }),
        ),
        Some(Value::Null) => offer(
            "has error equal to null",
            json!({ "json_path": "$.error", "equals": null }),
        ),
        Some(_) => None,
    }
}

fn offer(label: &str, fields: Value) -> Option<AssertionOffer> {
    Some(AssertionOffer {
        label: model::text::line(label, 100),
        assertion: assertion(fields)?,
    })
}
