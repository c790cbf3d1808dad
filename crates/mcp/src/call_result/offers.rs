//! Proposes assertions that a working result meets, and that a dead back end would fail.

use model::internal::AssertionOffer;
use serde_json::{Value, json};

use super::{CallResult, assertion, error_json, parse, spelling, starts_with};

const TEXT: &str = "$.content[0].text";
const MIN_PHRASE_BYTES: usize = 4;
const MAX_PHRASE_BYTES: usize = 40;

impl CallResult {
    /// Returns the offers, strictest first. They can quote the result.
    #[must_use]
    pub fn offers(&self) -> Vec<AssertionOffer> {
        if self.error().is_some() {
            return Vec::new();
        }
        let text = match self.blocks.first() {
            Some(text) if self.starts_with_text => text,
            Some(_) | None => "",
        };
        let structured = parse(&self.structured);

        let status = structured_status(&structured).or_else(|| text_status(text));
        let mut offers = Vec::from_iter(status.into_iter().chain(structured_list(&structured)));
        // An assertion replaces the check for errors, so a weak one is only a last resort.
        if offers.is_empty() {
            offers.extend(heading(text).into_iter().chain(not_empty(text)));
        }

        let result = json!({ "content": [{ "text": text }], "structuredContent": structured });
        offers.retain(|offer| offer.assertion.broken(&result).is_none());
        offers
    }
}

fn offer(label: &str, fields: Value) -> Option<AssertionOffer> {
    Some(AssertionOffer {
        label: model::text::line(label, 100),
        assertion: assertion(fields)?,
    })
}

fn structured_status(structured: &Value) -> Option<AssertionOffer> {
    let name = error_json::success(structured)?;
    let value = &structured[name];
    let fields = json!({ "path": format!("$.structuredContent.{name}"), "equals": value });
    offer(&format!("has {name} equal to {value}"), fields)
}

fn text_status(text: &str) -> Option<AssertionOffer> {
    let json = parse(text);
    let name = error_json::success(&json)?;
    let value = json[name].to_string();
    let member = spelling(text, name, &value)?;
    // A component with the same status would hide the failure of the whole.
    if text.matches(&member).count() > 1 {
        return None;
    }

    let fields = json!({ "path": TEXT, "contains": member });
    offer(&format!("has {name} equal to {value}"), fields)
}

fn structured_list(structured: &Value) -> Option<AssertionOffer> {
    let members = structured.as_object()?.iter();
    let lists = Vec::from_iter(members.filter(|(_, value)| value.is_array()));
    let [(name, _)] = lists[..] else {
        return None;
    };
    if ["errors", "warnings", "alerts", "incidents"].contains(&name.as_str()) {
        return None;
    }

    let fields =
        json!({ "path": format!("$.structuredContent[{}][0]", json!(name)), "exists": true });
    offer(&format!("is not empty: {name} has an item"), fields)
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
        json!({ "path": TEXT, "contains": phrase }),
    )
}

fn not_empty(text: &str) -> Option<AssertionOffer> {
    let (label, condition) = match text.chars().next()? {
        '[' => (
            "is not empty, and is a list",
            format!("length(@.text) > 2 && {}", starts_with("[")),
        ),
        // An error would be an object too.
        '{' => return None,
        _ => (
            "is not empty, and does not begin with \"Error\"",
            format!("length(@.text) > 0 && !({})", starts_with("Error")),
        ),
    };
    offer(
        label,
        json!({ "path": format!("$.content[?{condition}]"), "exists": true }),
    )
}
