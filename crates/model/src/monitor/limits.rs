//! The limits of size and depth within which a monitor can be stored, listed, exported and applied again.

use serde_json::Value;

use super::minimal::without_defaults;
use super::{FieldError, MonitorDefinition};
use crate::file::tree::looks_indented;
use crate::file::{MAX_DEPTH, MAX_MONITOR_BYTES, pointer_to};

/// Maximum depth of a monitor, including its own map. A file has two more levels around it.
const MAX_MONITOR_DEPTH: usize = MAX_DEPTH - 2;
/// Maximum depth of a stored monitor that can be used. Releases up to 0.5.0 stored deeper ones. The
/// JSON parser reads 127 levels, and lists and the messages between replicas add three.
pub const MAX_STORED_DEPTH: usize = 124;
/// An upper bound for the text that stands for a secret during `apply`, without the secret's name.
const PLACEHOLDER_BYTES: usize = 100;

/// Returns why a monitor file could not hold the export of a definition, if that is so.
#[must_use]
pub fn export_problem(definition: &MonitorDefinition) -> Option<FieldError> {
    let fields = Value::Object(definition.written());
    if let Some((path, detail)) = find_unwritable(&fields, MAX_MONITOR_DEPTH) {
        // Four names lead to one argument of a call.
        let pointer: String = path
            .iter()
            .rev()
            .take(4)
            .map(|name| pointer_to(name))
            .collect();
        return Some(FieldError::new(pointer, detail));
    }
    // Removing the defaults is slow, and only makes the monitor smaller.
    if exported_bytes(definition, fields) <= MAX_MONITOR_BYTES {
        return None;
    }
    let bytes = exported_bytes(definition, without_defaults(definition));
    let detail = format!(
        "the monitor takes {bytes} bytes when it is exported, and the limit is {MAX_MONITOR_BYTES}; \
         shorten its largest values, or move some calls to another monitor"
    );
    (bytes > MAX_MONITOR_BYTES).then(|| FieldError::new("", detail))
}

/// Finds a value that a file cannot hold if `levels` of nesting are left. Returns the names that lead
/// to it, innermost first, and the problem.
fn find_unwritable(value: &Value, levels: usize) -> Option<(Vec<String>, String)> {
    let descend = |name: &dyn ToString, child: &Value| {
        let (mut path, detail) = find_unwritable(child, levels - 1)?;
        path.push(name.to_string());
        Some((path, detail))
    };
    match value {
        Value::Array(_) | Value::Object(_) if levels == 0 => {
            let detail = format!(
                "is nested too deeply; a monitor may have {MAX_MONITOR_DEPTH} levels of maps and \
                 lists, so flatten this value"
            );
            Some((Vec::new(), detail))
        }
        Value::Object(map) if map.keys().any(|name| looks_indented(name)) => {
            let detail = "has a name that starts with a no-break space; remove that space";
            Some((Vec::new(), detail.to_owned()))
        }
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(n, item)| descend(&n, item)),
        Value::Object(map) => map.iter().find_map(|(name, member)| descend(name, member)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

/// Returns the size that the parser of files counts, whether or not the variables of the secrets are set.
fn exported_bytes(definition: &MonitorDefinition, mut fields: Value) -> usize {
    if let Some(fields) = fields.as_object_mut() {
        fields.remove("paused");
    }
    let growth = definition.secrets().into_iter().map(|(pointer, secret)| {
        (PLACEHOLDER_BYTES + pointer.len()).saturating_sub(secret.expose().len())
    });
    let arguments = definition.call_secrets().into_iter().map(|secret| {
        let name_len = secret.tool.len() + secret.pointer.len();
        (PLACEHOLDER_BYTES + name_len).saturating_sub(secret.value.len())
    });
    fields.to_string().len() + growth.chain(arguments).sum::<usize>()
}
