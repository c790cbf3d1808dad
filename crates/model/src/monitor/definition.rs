//! The complete definition of a monitor, which can gain fields without breaking its users.

mod read;

use std::ops::{Deref, DerefMut};

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::usage::{Usage, affects_result};
use super::{FieldChange, FieldError, MonitorOptions, MonitorSpec};
use crate::TargetUrl;

/// The definition of a monitor: a [`MonitorSpec`], to which it dereferences, and its options.
///
/// A spec has only public fields, and an older coordinator rejects a stored spec with an unknown
/// one. New fields are therefore [`MonitorOptions`]. In JSON, all fields are members of one flat object.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[schemars(with = "MonitorSpec")]
pub struct MonitorDefinition {
    #[serde(flatten)]
    spec: MonitorSpec,
    /// The fields that a spec cannot hold.
    #[serde(flatten)]
    pub options: MonitorOptions,
}

impl From<MonitorSpec> for MonitorDefinition {
    fn from(spec: MonitorSpec) -> Self {
        Self::from_parts(spec, MonitorOptions::default())
    }
}

impl Deref for MonitorDefinition {
    type Target = MonitorSpec;

    fn deref(&self) -> &MonitorSpec {
        &self.spec
    }
}

impl DerefMut for MonitorDefinition {
    fn deref_mut(&mut self) -> &mut MonitorSpec {
        &mut self.spec
    }
}

impl MonitorDefinition {
    /// Creates a definition for `url` with default values for all other fields.
    #[must_use]
    pub fn new(url: TargetUrl) -> Self {
        MonitorSpec::new(url).into()
    }

    /// Joins a spec and its options.
    #[must_use]
    pub const fn from_parts(spec: MonitorSpec, options: MonitorOptions) -> Self {
        Self { spec, options }
    }

    /// Returns the spec and its options.
    #[must_use]
    pub fn into_parts(self) -> (MonitorSpec, MonitorOptions) {
        (self.spec, self.options)
    }

    /// Returns the fields of the spec.
    #[must_use]
    pub const fn spec(&self) -> &MonitorSpec {
        &self.spec
    }

    /// Returns the fields of the spec for changing them.
    pub const fn spec_mut(&mut self) -> &mut MonitorSpec {
        &mut self.spec
    }

    /// Validates the field values and returns all errors.
    #[must_use]
    pub fn problems(&self) -> Vec<FieldError> {
        [self.spec.problems(), self.options.problems(&self.spec)].concat()
    }

    /// Like [`MonitorSpec::requests_per_probe`], with the requests that the options add.
    #[must_use]
    pub fn requests_per_probe(&self) -> u32 {
        let reads = self.options.read_resources.len() + self.options.get_prompts.len();
        let anonymous = self.options.always_checks_login() && !self.checks_only_login();
        let own = self.spec.requests_per_probe() + u32::from(anonymous);
        own.saturating_add(u32::try_from(reads).unwrap_or(u32::MAX))
    }

    /// Returns `url` and the fields that differ from their defaults, **including the secrets**.
    #[must_use]
    pub fn written(&self) -> Map<String, Value> {
        let Value::Object(mut fields) = self.spec.written() else {
            unreachable!("a spec serializes to an object")
        };
        fields.extend(self.options.written());
        fields
    }

    /// Returns whether probes end at the server's login, because the monitor has no token or key.
    #[must_use]
    pub fn checks_only_login(&self) -> bool {
        self.options.always_checks_login() && self.authorization.is_none() && !self.has_key()
    }

    /// Returns whether a probe fails if a login that has worked fails, and otherwise ignores the login.
    #[must_use]
    pub fn watches_login(&self) -> bool {
        self.options.login_check.is_none() && !self.has_credential()
    }

    /// Like [`MonitorSpec::changes_from`], with the options.
    #[must_use]
    pub fn changes_from(&self, before: &Self) -> Vec<FieldChange> {
        let mut changes = self.spec.changes_from(&before.spec);
        changes.extend(FieldChange::between(
            &json!(before.options),
            &json!(self.options),
        ));
        changes.sort_by(|a, b| a.pointer.cmp(&b.pointer));
        changes
    }
}

impl Usage {
    /// Returns the fields of `definition` that are set and can change a probe's result, but that do
    /// not apply here. A caller that leaves them out must report them to the user.
    #[must_use]
    pub fn omitted(self, definition: &MonitorDefinition) -> Vec<String> {
        let set = definition.written().into_iter().map(|(name, _)| name);
        set.filter(|name| affects_result(name) && !self.accepts(name))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_flat_and_rejects_unknown_fields() {
        let json =
            json!({ "url": "https://x/mcp", "interval": "2m", "headers": { "a": "s3cret" } });
        let definition: MonitorDefinition = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(Value::Object(definition.written()), json);
        assert_eq!(json!(definition)["headers"]["a"], "(hidden)");
        let typo = json!({ "url": "https://x/mcp", "intervall": "2m" });
        let error = serde_json::from_value::<MonitorDefinition>(typo).unwrap_err();
        assert!(error.to_string().contains("unknown field `intervall`"));
    }

    #[test]
    fn options_are_read_and_reported_like_other_fields() {
        let read = |name: &str, value: Value| {
            crate::fields::read::<MonitorDefinition>(json!({ "url": "https://x/", name: value }))
        };
        let on = read("page_on_refusal", json!("true")).unwrap();
        assert_eq!(
            json!(on.written()),
            json!({ "url": "https://x/", "page_on_refusal": true })
        );
        let off = read("page_on_refusal", json!(false)).unwrap();
        assert_eq!(json!(off), json!(off.spec()));
        assert_eq!(on.changes_from(&off)[0].pointer, "/page_on_refusal");
        let error = read("page_on_refusal", json!("often")).unwrap_err();
        assert_eq!(error.pointer(), "/page_on_refusal");
        assert!(error.detail().contains("true"), "{error}");
        let error = read("page_on_refusl", json!(true)).unwrap_err();
        assert!(error.detail().contains("page_on_refusal"), "{error}");
    }

    #[test]
    fn omitted_fields_exclude_defaults_and_the_schedule() {
        let json = json!({ "url": "https://x/", "interval": "2m", "http": "3", "alt_svc": false });
        let definition: MonitorDefinition = serde_json::from_value(json).unwrap();
        assert_eq!(Usage::OnDemand.omitted(&definition), ["http"]);
        assert!(Usage::Local.omitted(&definition).is_empty());
    }
}
