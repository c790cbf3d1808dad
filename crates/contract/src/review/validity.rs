//! The rules that validate an input schema against an application's meta-schema.

use model::Draft;
use model::text::line;
use serde_json::Value;

use super::{Found, schemas};

pub(super) fn for_claude(tool: &Value, found: Found<'_>) {
    if !declares_older_draft(tool) {
        validate(&tool["inputSchema"], Draft::V2020, "2020-12", found);
    }
}

/// Claude Code does not check such a schema, but the API does.
pub(super) fn older_draft(tool: &Value, found: Found<'_>) {
    if declares_older_draft(tool) {
        validate(&tool["inputSchema"], Draft::V2020, "2020-12", found);
    }
}

pub(super) fn for_vscode(tool: &Value, found: Found<'_>) {
    let mut schema = tool["inputSchema"].clone();
    if let Value::Object(members) = &mut schema {
        // VS Code repairs this before it validates.
        members.retain(|name, value| name != "properties" || !value.is_null());
    }
    remove_formatted(&mut schema);
    validate(&schema, Draft::V7, "draft 7", found);
    // Its copy of the meta-schema is stricter about `enum`.
    schemas::invalid_enums(tool, found);
}

fn declares_older_draft(tool: &Value) -> bool {
    tool["inputSchema"]["$schema"]
        .as_str()
        .is_some_and(|it| !it.contains("2020-12"))
}

/// Removes patterns and URIs. Draft 7 asserts their formats, on which validators disagree.
fn remove_formatted(value: &mut Value) {
    if let Value::Object(members) = value {
        members.retain(|name, value| match name.as_str() {
            "pattern" | "$ref" | "$id" | "$schema" => !value.is_string(),
            "patternProperties" => !value.is_object(),
            _ => true,
        });
        members.values_mut().for_each(remove_formatted);
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(remove_formatted);
    }
}

/// Reports only the first violation, which is enough to lose the tool.
fn validate(schema: &Value, draft: Draft, name: &str, found: Found<'_>) {
    if schema.is_object()
        && let Err(violation) = draft.validate(schema)
    {
        let (pointer, message) = violation.unwrap_or_default();
        let problem = format!("is not valid JSON Schema {name}");
        let Some((parent, member)) = pointer.rsplit_once('/') else {
            return found("/inputSchema", problem);
        };
        let is_tuple = draft != Draft::V7
            && member == "items"
            && schema.pointer(&pointer).is_some_and(Value::is_array);
        let hint = if is_tuple {
            "use `prefixItems`"
        } else {
            &message
        };
        found(
            &format!("/inputSchema{parent}"),
            format!("{problem} at `{}` ({})", line(member, 40), line(hint, 80)),
        );
    }
}
