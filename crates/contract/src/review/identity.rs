//! Recognises one change in the tool lists of different monitors.

use std::collections::BTreeMap;

use model::ToolRules;
use serde_json::{Value, json};

use super::hidden;
use crate::surface::{self, Surface};

/// Returns a digest of the old and new form of each changed tool, and of changed instructions.
/// Titles and icons count only if they have hidden text, or if nothing else has changed.
/// The changes that the monitor ignores do not count.
#[must_use]
pub fn change_id(old: &Surface, new: &Surface, tool_rules: &ToolRules) -> String {
    let mut tools = BTreeMap::<&str, [Vec<Value>; 2]>::new();
    for (side, list) in [old, new].into_iter().enumerate() {
        for tool in list.tools() {
            tools.entry(surface::name(tool)).or_default()[side].push(without_display(tool));
        }
    }
    tools.retain(|name, [old, new]| old != new && !tool_rules.ignores_tool(name));

    let watched_text = |list: &Surface| {
        let text = list.instructions()?;
        if tool_rules.ignore_instructions {
            hidden::describe(text)
        } else {
            Some(text.to_owned())
        }
    };
    let instructions = Some([old, new].map(watched_text)).filter(|[old, new]| old != new);
    let change = if tools.is_empty() && instructions.is_none() {
        json!([old.fingerprint(), new.fingerprint()])
    } else {
        json!([tools, instructions])
    };
    surface::sha256(crate::canonical::text(&change).as_bytes())
}

fn without_display(tool: &Value) -> Value {
    let mut tool = tool.clone();
    for (parent, name) in [("", "title"), ("", "icons"), ("/annotations", "title")] {
        if let Some(Value::Object(members)) = tool.pointer_mut(parent) {
            members.retain(|key, value| key != name || has_hidden_text(value));
        }
    }
    if let Value::Object(members) = &mut tool {
        members.retain(|key, value| key != "annotations" || *value != json!({}));
    }
    tool
}

fn has_hidden_text(value: &Value) -> bool {
    match value {
        Value::String(text) => hidden::describe(text).is_some(),
        Value::Array(items) => items.iter().any(has_hidden_text),
        Value::Object(members) => members
            .iter()
            .any(|(key, it)| hidden::describe(key).is_some() || has_hidden_text(it)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::review::tests::list;

    #[test]
    fn only_the_changed_tools_and_hidden_text_identify_a_change() {
        let id = |other: &str, description: &str, title: &str| {
            let new = json!({ "name": "a", "description": description, "title": title });
            let other = json!({ "name": other });
            change_id(
                &list(&[json!({ "name": "a" }), other.clone()]),
                &list(&[new, other]),
                &ToolRules::default(),
            )
        };
        assert_eq!(id("b", "x", "A"), id("c", "x", "B"));
        assert_ne!(id("b", "x", "A"), id("b", "y", "A"));
        assert_ne!(id("b", "x", "A"), id("b", "x", "A\u{e0041}"));
    }
}
