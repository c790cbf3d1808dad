//! Rewrites the accepted spellings of a monitor's fields to the one that is stored.

use input::text::{trim, trim_invisible};
use serde::Deserialize as _;

use super::{Error, Map, Node};
use crate::response::CAPTURE_RESPONSE;

/// Fields whose contents are sent to the target or compared with its responses, so that every
/// character may be intended.
const VERBATIM: [&str; 7] = [
    "arguments",
    "answers",
    "schema",
    "equals",
    "contains",
    "not_contains",
    "pin",
];
/// Maps in which every value is text.
const TEXT_MAPS: [&str; 4] = ["labels", "agent_labels", "headers", "authorization"];
/// Fields that never contain white space.
const IDENTIFIERS: [&str; 5] = ["hosting", "twin", "sni", "host_header", "http"];

/// Normalises the top-level fields of a monitor, a request or a table of settings.
pub(crate) fn normalize(fields: &mut Map) {
    trim_members(fields, &VERBATIM);
    for (name, value) in fields {
        match (name.as_str(), &mut *value) {
            (name, Node::Map(map)) if TEXT_MAPS.contains(&name) => {
                trim_members(map, &[]);
                map.values_mut()
                    .for_each(|value| to_text(value, |text| text));
            }
            ("regions", Node::List(items)) => {
                for item in items {
                    to_text(item, trim);
                    if let Node::Text(region) = item {
                        region.make_ascii_lowercase();
                    }
                }
            }
            (name, value) if IDENTIFIERS.contains(&name) => to_text(value, trim),
            ("policy", Node::Text(preset)) => {
                let preset = Node::Text(std::mem::take(preset));
                *value = Node::Map(Map::from([("preset".to_owned(), preset)]));
            }
            ("credential_expires_at", Node::Text(text)) => {
                let date = trim(text).parse::<jiff::civil::Date>().ok();
                // The parser also accepts a date with a time, which must keep its time.
                if let Some(date) = date.filter(|date| date.to_string() == trim(text)) {
                    *text = format!("{date}T00:00:00Z");
                }
                respell_timestamp(value);
            }
            ("maintenance", Node::List(windows)) => {
                for window in windows {
                    let Node::Map(window) = window else { continue };
                    let times = window
                        .iter_mut()
                        .filter(|(name, _)| *name == "from" || *name == "until");
                    times.for_each(|(_, time)| respell_timestamp(time));
                }
            }
            _ => {}
        }
    }
}

/// Replaces a monitor's `capture_response` with the label of that name. The manual documents both
/// spellings, and the label is the one that is stored.
pub(super) fn store_capture_as_label(fields: &mut Map) -> Result<(), Error> {
    let Some(value) = fields.remove(CAPTURE_RESPONSE) else {
        return Ok(());
    };
    let is_on = bool::deserialize(value).map_err(|it| it.within(CAPTURE_RESPONSE.to_owned()))?;
    let labels = fields.entry("labels".to_owned());
    if let Node::Map(labels) = labels.or_insert_with(|| Node::Map(Map::new())) {
        labels.remove(CAPTURE_RESPONSE);
        let label = (CAPTURE_RESPONSE.to_owned(), Node::Text("false".to_owned()));
        labels.extend((!is_on).then_some(label));
    }
    Ok(())
}

/// Writes a timestamp with `T` and `Z`, as the TOML parser does. RFC 3339 also allows a space and
/// lower case.
fn respell_timestamp(node: &mut Node) {
    if let Node::Text(text) = node {
        let respelled = trim(text).replacen([' ', 't'], "T", 1).replace('z', "Z");
        if respelled.parse::<jiff::Timestamp>().is_ok() {
            *text = respelled;
        }
    }
}

/// Replaces a scalar with its text while the spelling is still known.
fn to_text(node: &mut Node, clean: fn(&str) -> &str) {
    if let Some(text) = node.written() {
        *node = Node::Text(clean(&text).to_owned());
    }
}

/// Removes invisible characters around names and values, except in the members named `verbatim`.
fn trim_members(map: &mut Map, verbatim: &[&str]) {
    let padded = map.keys().filter(|name| trim_invisible(name) != *name);
    for name in padded.cloned().collect::<Vec<_>>() {
        if let Some(value) = map.remove(&name) {
            let member = map.entry(trim_invisible(&name).to_owned());
            member
                .and_modify(|node| *node = Node::Duplicate)
                .or_insert(value);
        }
    }
    for (name, value) in map {
        if !verbatim.contains(&name.as_str()) {
            trim_node(value);
        }
    }
}

fn trim_node(node: &mut Node) {
    match node {
        Node::Text(text) if !text.is_ascii() => *text = trim_invisible(text).to_owned(),
        Node::List(items) => items.iter_mut().for_each(trim_node),
        Node::Map(map) => trim_members(map, &VERBATIM),
        Node::Null | Node::Bool(..) | Node::Number(..) | Node::Text(_) | Node::Duplicate => {}
    }
}
