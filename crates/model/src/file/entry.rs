//! Converts one file entry into a monitor: expands its variables and validates every field.

use std::collections::BTreeMap;

use serde::Deserialize as _;

use super::variables::Variables;
use super::{MAX_MONITOR_BYTES, pointer_to};
use crate::fields::{Error, Map, Node, normalize};
use crate::monitor::FieldError;
use crate::{MonitorDefinition, MonitorId};

/// Replaces a missing or invalid URL so that the remaining fields can still be validated.
const PLACEHOLDER_URL: &str = "https://some.invalid/";

/// Parses an entry into a monitor ID and spec, or returns all of its errors.
pub(super) fn parse(
    name: Option<String>,
    mut fields: Map,
    variables: &mut Variables<'_>,
) -> Result<(MonitorId, MonitorDefinition), Vec<FieldError>> {
    let mut problems = Vec::new();
    let id = name.map(|name| input::text::trim(&name).parse::<MonitorId>());
    if let Some(Err(error)) = &id {
        problems.push(FieldError::new("/name", error.to_string()));
    }
    let has_url = fields
        .keys()
        .any(|name| input::text::trim_invisible(name) == "url");
    let mut used = Vec::new();
    fields.retain(|name, value| {
        let before = problems.len();
        let names = variables.expand(&pointer_to(name), value, &mut problems);
        used.push((input::text::trim_invisible(name).to_owned(), names));
        problems.len() == before
    });
    normalize(&mut fields);
    // The limit applies to the JSON form after variable expansion, including escapes. It omits
    // `paused`, which a command can add to a monitor of any size.
    let counted = BTreeMap::from_iter(fields.iter().filter(|(name, _)| *name != "paused"));
    if serde_json::to_vec(&counted).is_ok_and(|json| json.len() > MAX_MONITOR_BYTES) {
        let detail = format!("is larger than the API limit of {MAX_MONITOR_BYTES} bytes");
        return Err(vec![FieldError::new("", detail)]);
    }
    // Check each field on its own, so that one error does not hide the next.
    fields.retain(|name, value| {
        let Err(error) = read(Map::from([(name.clone(), value.clone())])) else {
            return true;
        };
        let used = used.iter().find(|(field, _)| field == name);
        problems.push(describe(name, &error, used.map_or(&[], |(_, names)| names)));
        false
    });
    if !has_url {
        let detail = "is required; set it to the URL of the MCP server";
        problems.push(FieldError::new("/url", detail));
    }
    match read(fields) {
        Ok(spec) => {
            problems.extend(spec.problems());
            if let (true, Some(Ok(id))) = (problems.is_empty(), &id) {
                return Ok((id.clone(), spec));
            }
            if problems.is_empty() {
                return Ok((MonitorId::of_url(&spec.url), spec));
            }
        }
        // Every field was valid on its own.
        Err(_) => problems.push(FieldError::new("", "its fields conflict with each other")),
    }
    Err(problems)
}

fn read(mut fields: Map) -> Result<MonitorDefinition, Error> {
    let url = fields.entry("url".to_owned());
    url.or_insert_with(|| Node::Text(PLACEHOLDER_URL.to_owned()));
    MonitorDefinition::deserialize(Node::Map(fields))
}

/// Describes an error in the field `name`, which contains the variables `used`. A message that
/// quotes the value is replaced if the value may be a secret.
fn describe(name: &str, error: &Error, used: &[String]) -> FieldError {
    let pointer = error.pointer();
    let is_header_value = name == "headers" && pointer != "/headers";
    let detail = if is_header_value && error.quotes_value() {
        "must be a string; put the value in quotes".to_owned()
    } else if name == "authorization" && error.quotes_value() {
        let words = error.detail().rsplit_once("; use one of: ");
        let fix = words
            .map(|(_, words)| format!("; use one of: {words}"))
            .unwrap_or_default();
        format!("has an invalid value, which is hidden because it may be a secret{fix}")
    } else if pointer == "/authorization" && error.detail().starts_with("invalid type") {
        "must be a map of fields; to send an Authorization header, put it in `headers`".to_owned()
    } else if error.quotes_value() && !used.is_empty() {
        let used = used.join(", ");
        format!("is invalid after expanding {used}; the value is hidden because it may be a secret")
    } else {
        error.detail().to_owned()
    };
    FieldError::new(pointer, detail)
}
