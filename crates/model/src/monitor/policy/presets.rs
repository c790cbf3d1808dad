//! Reads a policy as users write it.
//!
//! A replica of 0.10.0 rejects a stored monitor with a [`Preset`] that it does not know. The
//! preset `patient` therefore exists only in input, and becomes a `span`.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::{OutageRule, PolicySpec, Preset};
use crate::closed::{UnknownWord, spelling};
use crate::period::Period;

const PATIENT: &str = "patient";
/// The span of `patient`: a restart of 30 s, and half as much again for a slow one.
const PATIENT_SPAN: Period = Period::seconds(45);

/// A preset and the span that its name implies beyond [`Preset::span`].
#[derive(Default)]
pub(super) struct PresetName(Preset, Option<Period>);

fn names() -> Vec<&'static str> {
    let stored = Preset::ALL.iter().map(|preset| preset.as_str());
    stored.chain([PATIENT]).collect()
}

impl<'de> Deserialize<'de> for PresetName {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let (word, names) = (String::deserialize(input)?, names());
        let unknown = |_| serde::de::Error::custom(UnknownWord::new("preset", &word, &names));
        match spelling(&word, &names) {
            PATIENT => Ok(Self(Preset::Cautious, Some(PATIENT_SPAN))),
            name => Ok(Self(name.parse().map_err(unknown)?, None)),
        }
    }
}

impl JsonSchema for PresetName {
    fn schema_name() -> Cow<'static, str> {
        Preset::schema_name()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "enum": names() })
    }
}

/// The fields of [`PolicySpec`].
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PolicyInput {
    preset: PresetName,
    rule: OutageRule,
    quorum: Option<u32>,
    strict: bool,
    span: Option<Period>,
    accept_weak: Option<bool>,
    confirm_calls: Option<bool>,
}

impl From<PolicyInput> for PolicySpec {
    fn from(input: PolicyInput) -> Self {
        let PresetName(preset, implied_span) = input.preset;
        Self {
            preset,
            rule: input.rule,
            quorum: input.quorum,
            strict: input.strict,
            span: input.span.or(implied_span),
            accept_weak: input.accept_weak,
            confirm_calls: input.confirm_calls,
        }
    }
}

/// Removes the `span` that `patient` has put into a stored policy. Call this before an edit of
/// `preset`, which that span would otherwise override.
pub fn clear_preset_span(policy: &mut Value) {
    let is_patient = PolicySpec::deserialize(&*policy)
        .is_ok_and(|it| it.preset == Preset::Cautious && it.span == Some(PATIENT_SPAN));
    if let Some(fields) = policy.as_object_mut().filter(|_| is_patient) {
        fields.remove("span");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::MonitorDefinition;

    fn stored(policy: &Value) -> Result<Value, String> {
        let spec = json!({ "url": "https://a/mcp", "policy": policy });
        let spec: MonitorDefinition =
            crate::fields::read(spec).map_err(|error| error.to_string())?;
        Ok(serde_json::to_value(spec.policy).unwrap())
    }

    #[test]
    fn patient_is_stored_in_words_that_earlier_releases_read() {
        let expected = json!({ "preset": "cautious", "rule": "quorum", "span": "45s" });
        for policy in [json!("patient"), json!({ "preset": " Patient" })] {
            assert_eq!(stored(&policy).as_ref(), Ok(&expected));
        }
        let error = stored(&json!("slow")).unwrap_err();
        assert!(error.contains("cautious, patient"), "{error}");
        let schema = schemars::schema_for!(PolicySpec).to_value();
        assert_eq!(schema["$defs"]["Preset"]["enum"][3], "patient");
        assert_eq!(schema["properties"]["preset"]["default"], "balanced");
    }

    #[test]
    fn clears_only_the_span_of_patient() {
        for (policy, span) in [
            (json!("patient"), Value::Null),
            (json!({ "span": "45s" }), json!("45s")),
            (json!({ "preset": "cautious", "span": "30s" }), json!("30s")),
        ] {
            let mut policy = stored(&policy).unwrap();
            clear_preset_span(&mut policy);
            assert_eq!(policy["span"], span);
        }
    }
}
