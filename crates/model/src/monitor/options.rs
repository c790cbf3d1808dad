//! The fields of a monitor that its spec cannot hold.

use std::ops::Not;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The fields of a [`MonitorDefinition`](super::MonitorDefinition) beside its spec.
///
/// None is a secret. A field with its default is not serialized, so older releases can read every
/// monitor that does not use it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct MonitorOptions {
    /// Whether probes check that a new user can begin a login. Without a credential, a 401 is then
    /// the expected answer. Default: false.
    #[serde(skip_serializing_if = "Not::not")]
    pub login_check: bool,
    /// Whether every refusal of a monitor that has worked is critical, including a rejected
    /// credential, a bot challenge and a rate limit. Default: false.
    #[serde(skip_serializing_if = "Not::not")]
    pub page_on_refusal: bool,
}

impl MonitorOptions {
    /// The names of all fields.
    pub const NAMES: &[&str] = &["login_check", "page_on_refusal"];

    /// Returns whether every field has its default.
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the fields that differ from their defaults.
    #[must_use]
    pub fn written(&self) -> Map<String, Value> {
        let Ok(Value::Object(fields)) = serde_json::to_value(self) else {
            unreachable!("the options serialize to an object")
        };
        fields
    }

    /// Like [`Self::written`], with only the fields that an agent must apply.
    #[must_use]
    pub fn for_probe(&self) -> Map<String, Value> {
        let mut fields = self.written();
        fields.retain(|name, _| super::usage::affects_result(name));
        fields
    }
}

/// Adds the options to the schema of a spec, whose name the API's clients know.
pub(super) fn describe(schema: &mut Schema) {
    let settings = SchemaSettings::default().with(|it| it.inline_subschemas = true);
    let own = settings
        .into_generator()
        .into_root_schema_for::<MonitorOptions>();
    if let (Some(Value::Object(fields)), Some(Value::Object(own))) =
        (schema.get_mut("properties"), own.get("properties"))
    {
        fields.extend(own.clone());
    }
}
