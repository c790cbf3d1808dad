//! The fields that an agent must know before it is sent a probe that uses them.

use std::collections::BTreeSet;

use super::{MonitorDefinition, OPTIONS};
use crate::expect::Assertion;

/// Returns the fields that an agent of this release reports as known.
pub fn agent_capabilities() -> impl Iterator<Item = &'static str> {
    OPTIONS.iter().copied().chain(Assertion::ANNOUNCED_FIELDS)
}

/// Returns those of the [`agent_capabilities`] that a monitor's probes use.
#[must_use]
pub fn required_capabilities(definition: &MonitorDefinition) -> BTreeSet<String> {
    let of_calls = definition
        .calls
        .iter()
        .flat_map(|call| &call.expect.assertions);
    let of_health = definition
        .health
        .iter()
        .flat_map(|health| &health.assertions);
    let fields = of_calls
        .chain(of_health)
        .flat_map(Assertion::announced_fields);

    let options = definition.probe_options().into_iter();
    let options = options.map(|(name, _)| name);
    options.chain(fields.map(str::to_owned)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_announced_fields_of_assertions_need_a_capability() {
        let required = |assertion: serde_json::Value| {
            let call = json!({ "name": "a", "expect": { "assert": [assertion] } });
            let health = json!({ "url": "https://x/health", "assert": [assertion] });
            let [of_call, of_health] =
                [("calls", json!([call])), ("health", health)].map(|(name, value)| {
                    let fields = json!({ "url": "https://x/", name: value });
                    Vec::from_iter(required_capabilities(&crate::fields::read(fields).unwrap()))
                });
            assert_eq!(of_call, of_health);
            of_call
        };

        assert!(required(json!({ "path": "$", "contains": "a" })).is_empty());
        assert_eq!(
            required(json!({ "json_path": "$", "exists": true })),
            ["json_path"]
        );
        assert_eq!(
            required(json!({ "path": "$", "not_contains": "a" })),
            ["not_contains"]
        );
    }
}
