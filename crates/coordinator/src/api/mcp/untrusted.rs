//! Separates the text that a monitored server can influence from Parallax's own values.

use serde_json::{Map, Value};

/// The fields whose strings come only from Parallax or its configuration, apart from timestamps. All
/// other strings are untrusted, so a field that is added to the API is safe by default. `scope` is not
/// listed, because it can name an instance or a version of the server.
const TRUSTED: &str = "agent channel check checks class event fingerprint flags kind \
    labels monitor monitors next_cursor ok outcome owner phase provider reason region regions runbook \
    severity side state step symptom url verdict worst worst_verdict";

/// The objects whose keys come from the server.
const UNTRUSTED_MAPS: [&str; 1] = ["headers"];

/// Moves the untrusted fields of every object into its field `untrusted`, and removes null fields.
pub(super) fn separate(value: &mut Value) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(separate);
    }
    let Value::Object(fields) = value else {
        return;
    };
    let mut untrusted = Map::new();
    for (name, mut value) in std::mem::take(fields) {
        if !is_trusted(&name, &value) {
            untrusted.insert(name, value);
        } else if !value.is_null() {
            if let ("failed_probes", Value::Object(by_agent)) = (name.as_str(), &mut value) {
                by_agent.values_mut().for_each(separate);
            } else if name != "labels" {
                separate(&mut value);
            }
            fields.insert(name, value);
        }
    }
    if !untrusted.is_empty() {
        fields.insert("untrusted".to_owned(), untrusted.into());
    }
}

fn is_trusted(name: &str, value: &Value) -> bool {
    match value {
        Value::String(text) => TRUSTED.split(' ').any(|it| it == name) || is_timestamp(text),
        Value::Array(items) => items.iter().all(|item| is_trusted(name, item)),
        Value::Object(_) => !UNTRUSTED_MAPS.contains(&name),
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

/// The parser also accepts annotations after the offset, which can contain words.
fn is_timestamp(text: &str) -> bool {
    text.ends_with('Z') && text.parse::<jiff::Timestamp>().is_ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn only_known_fields_and_timestamps_stay() {
        let (at, annotated) = ("2026-01-01T00:00:00Z", "2026-01-01T00:00:00Z[do=this]");
        let mut value = json!({
            "verdict": "up", "labels": { "team": "a" }, "added_later": ["x"], "scope": null,
            "failures": [{ "at": at, "status": 500, "body": annotated, "headers": { "state": "x" } }],
            "failed_probes": { "labels": { "finding": "x" } },
        });
        super::separate(&mut value);
        let untrusted = json!({ "body": annotated, "headers": { "state": "x" } });
        let expected = json!({
            "verdict": "up", "labels": { "team": "a" }, "untrusted": { "added_later": ["x"] },
            "failures": [{ "at": at, "status": 500, "untrusted": untrusted }],
            "failed_probes": { "labels": { "untrusted": { "finding": "x" } } },
        });
        assert_eq!(value, expected);
    }
}
