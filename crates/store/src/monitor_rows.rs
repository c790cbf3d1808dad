//! Splits a monitor into the two rows in which a backend persists it, and joins them again.
//!
//! Release 0.10.0 can share a database with this one, and rejects a spec that has one of the
//! [options](model::monitor::OPTIONS). They are therefore an entry of [`OPTIONS`].

use model::monitor::OPTIONS as OPTION_NAMES;
use model::{Monitor, MonitorDefinition};
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use crate::{Collection, EntryValue, StoreError, Transaction};

/// The options of each monitor, by its ID. A monitor with the defaults has no entry.
pub const OPTIONS: Collection = Collection::named("monitor-options");

/// The stored form of a monitor's definition.
pub struct MonitorRows {
    /// The fields that are not options, **including the secrets**.
    pub spec: Value,
    /// The value of the monitor's entry in [`OPTIONS`].
    pub options: Option<Vec<u8>>,
}

/// Returns the rows of a definition.
///
/// # Errors
/// Returns a permanent error if the definition cannot be serialised.
pub fn split(definition: &MonitorDefinition) -> Result<MonitorRows, StoreError> {
    let Ok(Value::Object(fields)) = definition.to_unredacted_json() else {
        return Err(StoreError::permanent(
            "cannot serialise the monitor's definition",
        ));
    };
    let is_option = |(name, _): &(String, Value)| OPTION_NAMES.contains(&name.as_str());
    let (options, spec): (Map<_, _>, Map<_, _>) = fields.into_iter().partition(is_option);
    Ok(MonitorRows {
        spec: spec.into(),
        options: (!options.is_empty()).then(|| Value::Object(options).to_string().into_bytes()),
    })
}

/// Returns the definition in a monitor's rows, or `None` if the spec cannot be decoded. Options that
/// cannot be decoded have their defaults, so that the monitor still runs.
#[must_use]
pub fn join(rows: &MonitorRows) -> Option<MonitorDefinition> {
    let options = rows.options.as_deref();
    let joined = options.and_then(|options| with_options(rows.spec.clone(), options));
    // The parser's error is discarded, because it could quote a secret.
    joined.or_else(|| MonitorDefinition::deserialize(&rows.spec).ok())
}

/// Returns whether [`join`] can decode an entry of [`OPTIONS`].
#[must_use]
pub fn are_options_readable(options: &[u8]) -> bool {
    with_options(json!({ "url": "https://example.invalid/" }), options).is_some()
}

fn with_options(mut spec: Value, options: &[u8]) -> Option<MonitorDefinition> {
    let options: Map<String, Value> = serde_json::from_slice(options).ok()?;
    spec.as_object_mut()?.extend(options);
    serde_json::from_value(spec).ok()
}

/// Adds the options of `monitors` to the transaction that stores them. If the transaction already
/// writes such an entry, that write wins.
///
/// # Errors
/// Fails as [`split`] does.
pub fn add_options(transaction: &mut Transaction, monitors: &[Monitor]) -> Result<(), StoreError> {
    let mut writes = Vec::new();
    for monitor in monitors {
        writes.push(EntryValue {
            collection: OPTIONS,
            id: monitor.id.to_string(),
            value: split(&monitor.spec)?.options,
        });
    }
    transaction.writes.splice(..0, writes);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_have_their_own_row() {
        let fields =
            json!({ "url": "https://a/mcp", "headers": { "a": "s3cret" }, "widgets": true });
        let definition: MonitorDefinition = serde_json::from_value(fields).unwrap();
        let rows = split(&definition).unwrap();

        assert_eq!(rows.options.as_deref(), Some(&br#"{"widgets":true}"#[..]));
        assert_eq!(rows.spec.get("widgets"), None);
        assert_eq!(rows.spec["headers"]["a"], "s3cret");
        assert_eq!(join(&rows), Some(definition));
    }

    #[test]
    fn monitor_with_unreadable_options_has_the_defaults() {
        let definition = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        let mut rows = split(&definition).unwrap();
        assert_eq!(rows.options, None);

        for options in [
            "",
            r#"{"widgets":true,"from_a_later_release":1}"#,
            r#"{"widgets":7}"#,
        ] {
            assert!(!are_options_readable(options.as_bytes()), "{options}");
            rows.options = Some(options.into());
            assert_eq!(join(&rows).as_ref(), Some(&definition), "{options}");
        }
    }
}
