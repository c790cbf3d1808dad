//! Write-only values that are redacted in all output.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The marker that replaces a secret in serialized output.
pub const HIDDEN: &str = "(hidden)";

/// A write-only string. `Debug` and `Serialize` never reveal its value.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl<'de> Deserialize<'de> for Secret {
    /// Rejects non-string input without quoting it in the error.
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if let serde_json::Value::String(text) = serde_json::Value::deserialize(from)? {
            return Ok(Self(text));
        }
        Err(serde::de::Error::custom(
            "must be a string; put the value in quotes",
        ))
    }
}

impl Secret {
    /// Wraps `text` as a secret.
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the redaction marker that replaces a secret in serialized output.
    #[must_use]
    pub fn hidden() -> Self {
        Self::new(HIDDEN)
    }

    /// Returns whether the value is the redaction marker instead of a real secret.
    #[must_use]
    pub fn is_hidden(&self) -> bool {
        self.0 == HIDDEN
    }

    /// Returns the plain value. Do not log or display it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl Serialize for Secret {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(HIDDEN)
    }
}

impl JsonSchema for Secret {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Secret".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "writeOnly": true })
    }
}

#[cfg(test)]
mod tests {
    use crate::MonitorDefinition;

    #[test]
    fn secrets_are_redacted_in_output_and_errors() {
        let spec = r#"{"url":"https://x/","headers":{"authorization":"Bearer s3cret"}}"#;
        let spec: MonitorDefinition = serde_json::from_str(spec).unwrap();
        assert_eq!(spec.headers["authorization"].expose(), "Bearer s3cret");
        let shown = format!("{spec:?}{}", serde_json::to_string(&spec).unwrap());
        assert!(!shown.contains("s3cret"), "{shown}");
        let spec = r#"{"url":"https://x/","headers":{"authorization":4711}}"#;
        let error = serde_json::from_str::<MonitorDefinition>(spec).unwrap_err();
        assert!(!error.to_string().contains("4711"), "{error}");
    }
}
