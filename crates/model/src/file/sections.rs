//! The top-level keys beside `monitors`, whose entries the caller decodes.

use std::collections::BTreeMap;

use serde_json::Value;

use super::problem::{Problem, Problems};
use super::variables::Variables;
use super::{MAX_FILE_BYTES, pointer_to};
use crate::fields::{Map, Node};
use crate::monitor::FieldError;

/// An entry of a top-level list or map other than `monitors`.
pub struct SectionEntry<'a> {
    /// The name of the file.
    pub file: &'a str,
    /// The top-level key.
    pub section: &'a str,
    /// The entry's key in a map, or its `name` in a list.
    pub name: &'a str,
    /// The other fields, with variables expanded. Numbers and booleans are text as they were
    /// written, which [`crate::fields::read`] converts to the type of the field.
    pub fields: Value,
}

/// Decodes and stores an entry, or returns its errors.
pub type ReadEntry<'a> = dyn FnMut(SectionEntry<'_>) -> Result<(), Vec<FieldError>> + 'a;

/// Passes each entry of one section to `read`, and records all errors in `problems`.
pub(super) fn read(
    file: &str,
    (section, value): (String, Node),
    variables: &mut Variables<'_>,
    read: &mut ReadEntry<'_>,
    problems: &mut Problems,
) {
    let mut report = |pointer: String, detail: String| {
        problems.push(Problem {
            pointer,
            detail,
            ..Problem::in_file(file)
        });
    };
    let entries: Vec<(Option<String>, Node)> = match value {
        Node::List(list) => list.into_iter().map(|value| (None, value)).collect(),
        Node::Map(map) => map.into_iter().map(|(name, v)| (Some(name), v)).collect(),
        Node::Null | Node::Bool(..) | Node::Number(..) | Node::Text(_) | Node::Duplicate => {
            let detail = "must be a list or a map; use `[]` for none";
            return report(pointer_to(&section), detail.to_owned());
        }
    };
    for (n, (key, value)) in entries.into_iter().enumerate() {
        let label = key.clone().or_else(|| value.get("name")?.written());
        let label = pointer_to(&label.unwrap_or_else(|| n.to_string()));
        let result = named(key, value).map_err(|error| vec![error]);
        let result = result.and_then(|(name, fields)| {
            let (fields, used) = expand(fields, variables)?;
            let entry = SectionEntry {
                file,
                section: &section,
                name: input::text::trim(&name),
                fields,
            };
            read(entry).map_err(|errors| {
                let errors = errors.into_iter();
                errors.map(|error| hide_value(error, &used)).collect()
            })
        });
        for error in result.err().unwrap_or_default() {
            report(format!("/{section}{label}{}", error.pointer), error.detail);
        }
    }
}

/// Separates an entry's name from its other fields. `key` is the name if the section is a map.
fn named(key: Option<String>, value: Node) -> Result<(String, Map), FieldError> {
    let Node::Map(mut fields) = value else {
        return Err(FieldError::new("", "must be a map of fields"));
    };
    let detail = match (key, fields.remove("name").map(|name| name.written())) {
        (Some(name), None) | (None, Some(Some(name))) => return Ok((name, fields)),
        (Some(key), Some(Some(name))) if key == name => return Ok((name, fields)),
        (Some(_), Some(Some(_))) => "differs from the entry's key, which is its name; remove it",
        (None, None) => "is required in a list; add it",
        (_, Some(None)) => "must be a string",
    };
    Err(FieldError::new("/name", detail))
}

/// The names of the variables that each top-level field contains.
type Used = BTreeMap<String, Vec<String>>;

fn expand(
    mut fields: Map,
    variables: &mut Variables<'_>,
) -> Result<(Value, Used), Vec<FieldError>> {
    let (mut problems, mut used) = (Vec::new(), Used::new());
    for (name, value) in &mut fields {
        let names = variables.expand(&pointer_to(name), value, &mut problems);
        used.insert(name.clone(), names);
    }
    if serde_json::to_vec(&fields).is_ok_and(|json| json.len() > MAX_FILE_BYTES) {
        let detail = format!("is larger than the API limit of {MAX_FILE_BYTES} bytes");
        problems.push(FieldError::new("", detail));
    }
    if problems.is_empty() {
        Ok((as_written(Node::Map(fields)), used))
    } else {
        Err(problems)
    }
}

fn as_written(node: Node) -> Value {
    match node {
        Node::List(items) => items.into_iter().map(as_written).collect(),
        Node::Map(map) => map.into_iter().map(|(k, v)| (k, as_written(v))).collect(),
        Node::Number(number, None) => number.into(),
        Node::Null | Node::Bool(..) | Node::Number(..) | Node::Text(_) | Node::Duplicate => {
            node.written().into()
        }
    }
}

/// Replaces a message that quotes a value if the value may have come from a variable.
fn hide_value(error: FieldError, used: &Used) -> FieldError {
    let field = error.pointer.split('/').nth(1).unwrap_or_default();
    let names = used.get(field).filter(|names| !names.is_empty());
    match names {
        Some(names) if is_quoting(&error) => {
            let names = names.join(", ");
            let detail = format!(
                "is invalid after expanding {names}; the value is hidden because it may be a secret"
            );
            FieldError::new(error.pointer, detail)
        }
        Some(_) | None => error,
    }
}

/// Returns whether the message is that of a name, word or duration that failed to parse.
fn is_quoting(error: &FieldError) -> bool {
    error.detail.contains("` is not a valid ")
}
