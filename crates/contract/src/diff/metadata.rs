//! Describes a change to a tool's `_meta`, with its keys and values.

use serde_json::{Map, Value};

use super::recorder::excerpts;
use super::tool::changed;

const MAX_DESCRIBED: usize = 3;

pub(super) fn describe(old: Option<&Value>, new: Option<&Value>) -> String {
    let empty = Value::Object(Map::new());
    let mut found = Vec::new();
    collect(
        "_meta",
        old.or(Some(&empty)),
        new.or(Some(&empty)),
        &mut found,
    );
    if found.is_empty() {
        collect("_meta", old, new, &mut found);
    }

    if found.len() > MAX_DESCRIBED {
        found[MAX_DESCRIBED] = "and other keys changed".to_owned();
    }
    found.join(", ")
}

fn collect(path: &str, old: Option<&Value>, new: Option<&Value>, found: &mut Vec<String>) {
    if found.len() > MAX_DESCRIBED {
        return;
    }
    if let (Some(Value::Object(old)), Some(Value::Object(new))) = (old, new) {
        for (key, old, new) in changed(old, new) {
            collect(
                &format!("{path}.{}", model::text::line(key, 64)),
                old,
                new,
                found,
            );
        }
        return;
    }

    let text = |value: Option<&Value>| match value {
        Some(Value::String(text)) => text.clone(),
        other => other.map(Value::to_string).unwrap_or_default(),
    };
    let (from, to) = excerpts(&text(old), &text(new));
    found.push(match (old, new) {
        (None, _) => format!("`{path}` was set to {to}"),
        (_, None) => format!("`{path}` was removed (it was {from})"),
        (Some(_), Some(_)) => format!("`{path}` changed from {from} to {to}"),
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn names_each_key_with_its_values() {
        let old = json!({ "same": 1, "ui": { "resourceUri": "ui://map/1" } });
        let new = json!({ "role": ["read"], "same": 1, "ui": { "resourceUri": "ui://map/2" } });
        assert_eq!(
            describe(Some(&old), Some(&new)),
            r#"`_meta.role` was set to `["read"]`, `_meta.ui.resourceUri` changed from `ui://map/1` to `ui://map/2`"#
        );
    }
}
