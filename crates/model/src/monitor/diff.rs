//! Compares two specs field by field, without revealing their secrets.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::MonitorDefinition;
use super::secret::HIDDEN;
use super::url_secrets::UrlSecrets;

/// A field whose value differs between two versions of a monitor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FieldChange {
    /// JSON Pointer (RFC 6901) to the field.
    pub pointer: String,
    /// The previous value. Null if the field was not set, and `(hidden)` if it is a secret.
    pub before: Value,
    /// The new value. Null if the field is no longer set, and `(hidden)` if it is a secret.
    pub after: Value,
}

impl FieldChange {
    /// Returns the fields that differ between two JSON documents.
    #[must_use]
    pub fn between(before: &Value, after: &Value) -> Vec<Self> {
        let mut changes = Vec::new();
        compare("", before, after, &mut changes);
        changes
    }
}

impl MonitorDefinition {
    /// Returns the fields that differ from `before`, sorted by pointer. A secret that is redacted
    /// in either spec counts as unchanged. The values have no credentials of URLs or tool arguments.
    #[must_use]
    pub fn changes_from(&self, before: &Self) -> Vec<FieldChange> {
        let redacted = |spec: &Self| {
            let mut json = serde_json::to_value(spec).unwrap_or_default();
            json["paused"] = spec.is_paused().into();
            json
        };
        let mut changes = FieldChange::between(&redacted(before), &redacted(self));
        if !changes.is_empty() {
            let [old, new] = [before, self].map(|spec| {
                let mut shown = spec.clone();
                UrlSecrets::of_probe(spec).hide_in_spec(&mut shown);
                redacted(&shown)
            });
            for change in &mut changes {
                change.before = old.pointer(&change.pointer).cloned().unwrap_or_default();
                change.after = new.pointer(&change.pointer).cloned().unwrap_or_default();
            }
        }

        let old_secrets = before.secrets();
        for (pointer, new) in self.secrets() {
            let old = old_secrets.get(&pointer);
            if old.is_some_and(|old| *old != new && !old.is_hidden() && !new.is_hidden()) {
                changes.push(FieldChange {
                    pointer,
                    before: HIDDEN.into(),
                    after: HIDDEN.into(),
                });
            }
        }
        changes.sort_by(|a, b| a.pointer.cmp(&b.pointer));
        changes
    }
}

/// Appends a field name to a JSON Pointer (RFC 6901, section 3).
pub(crate) fn child(pointer: &str, name: &str) -> String {
    format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"))
}

fn compare(pointer: &str, before: &Value, after: &Value, changes: &mut Vec<FieldChange>) {
    let has_maps = |list: &[Value]| list.iter().any(Value::is_object);
    match (before, after) {
        _ if before == after => {}
        (Value::Object(old), Value::Object(new)) => {
            for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                compare(&child(pointer, name), &before[name], &after[name], changes);
            }
        }
        // A list of plain values, such as `regions`, is easier to read as a whole.
        (Value::Array(old), Value::Array(new)) if has_maps(old) || has_maps(new) => {
            for n in 0..old.len().max(new.len()) {
                compare(&format!("{pointer}/{n}"), &before[n], &after[n], changes);
            }
        }
        _ => changes.push(FieldChange {
            pointer: pointer.to_owned(),
            before: before.clone(),
            after: after.clone(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn changes(before: Value, after: Value) -> Value {
        let [before, after]: [MonitorDefinition; 2] =
            [before, after].map(|spec| serde_json::from_value(spec).unwrap());
        let changes = after.changes_from(&before).into_iter();
        changes
            .map(|change| json!([change.pointer, change.before, change.after]))
            .collect()
    }

    #[test]
    fn reports_each_changed_field_with_its_default() {
        let before = json!({ "url": "https://x/", "labels": { "a/b": "1" }, "regions": ["eu"],
            "calls": [{ "name": "t", "arguments": { "q": 1 } }] });
        let after = json!({ "url": "https://x/", "max_agents": 3, "regions": ["eu", "us"],
            "calls": [{ "name": "t", "arguments": { "q": 2 } }], "paused": true });
        let expected = json!([
            ["/calls/0/arguments/q", 1, 2],
            ["/labels/a~1b", "1", null],
            ["/max_agents", 10, 3],
            ["/paused", false, true],
            ["/regions", ["eu"], ["eu", "us"]],
        ]);
        assert_eq!(changes(before, after), expected);
    }

    #[test]
    fn names_changed_secrets_without_their_values() {
        let spec = |secret: &str| {
            json!({ "url": "https://x/", "headers": { "same": "s3cret", "x": secret },
                "client_key": secret,
                "authorization": { "grant": "client_credentials", "client_secret": secret } })
        };
        let expected = json!([
            ["/authorization/client_secret", HIDDEN, HIDDEN],
            ["/client_key", HIDDEN, HIDDEN],
            ["/headers/x", HIDDEN, HIDDEN],
        ]);
        assert_eq!(changes(spec("s3cret"), spec("s4cret")), expected);
        assert_eq!(changes(spec(HIDDEN), spec("s4cret")), json!([]));
        let added = changes(json!({ "url": "https://x/" }), spec("s3cret"));
        assert_eq!(added.as_array().unwrap().len(), 4);
        assert!(!added.to_string().contains("s3cret"), "{added}");
    }
}
