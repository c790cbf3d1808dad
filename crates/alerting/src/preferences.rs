//! What a monitor's definition says about the reports of its problems.

use std::collections::BTreeSet;

use model::monitor::WarningKind;
use model::{MonitorDefinition, ToolRules};
use serde::Deserialize;

/// The part of a [`MonitorDefinition`] that alerts need without a read of the store. A whole
/// definition is too large to hold for every monitor.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the definition documents each field")]
pub struct Preferences {
    pub display_name: Option<String>,
    pub page_on_refusal: bool,
    pub fail_on_error_result: Option<bool>,
    pub address_checks: bool,
    pub widgets: bool,
    pub ignore_warnings: BTreeSet<WarningKind>,
    #[serde(flatten)]
    pub tools: ToolRules,
}

impl Default for Preferences {
    fn default() -> Self {
        Self {
            display_name: None,
            page_on_refusal: false,
            fail_on_error_result: None,
            address_checks: true,
            widgets: false,
            ignore_warnings: BTreeSet::new(),
            tools: ToolRules::default(),
        }
    }
}

impl From<&MonitorDefinition> for Preferences {
    fn from(definition: &MonitorDefinition) -> Self {
        Self {
            display_name: definition.display_name.clone(),
            page_on_refusal: definition.page_on_refusal,
            fail_on_error_result: definition.fail_on_error_result,
            address_checks: definition.address_checks,
            widgets: definition.widgets,
            ignore_warnings: definition.ignore_warnings.clone(),
            tools: definition.tool_rules(),
        }
    }
}

impl Preferences {
    /// Returns whether every error in a result fails the probe.
    #[must_use]
    pub fn always_fails_on_error_result(&self) -> bool {
        self.fail_on_error_result == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_of_a_definition_gives_its_preferences() {
        let customised = json!({
            "url": "https://x/", "display_name": "Docs", "page_on_refusal": true,
            "fail_on_error_result": true, "address_checks": false, "widgets": true,
            "ignore_warnings": ["ipv6"], "required_clients": ["claude"], "max_tool_tokens": 9,
            "ignore_tools": ["a"], "ignore_instructions": true,
        });
        for fields in [json!({ "url": "https://x/" }), customised] {
            let definition = MonitorDefinition::deserialize(&fields).unwrap();
            assert_eq!(
                Preferences::deserialize(&fields).unwrap(),
                Preferences::from(&definition)
            );
        }
    }
}
