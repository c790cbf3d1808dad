//! What a monitor requires of its server's tool list, and which changes to it are ignored.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::MonitorDefinition;
use super::ignored::is_match;
use crate::Application;

/// The rules by which a tool list is reviewed and compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ToolRules {
    /// See [`MonitorDefinition::required_clients`].
    pub required_clients: BTreeSet<Application>,
    /// See [`MonitorDefinition::max_tool_tokens`].
    pub max_tool_tokens: Option<u32>,
    /// See [`MonitorDefinition::ignore_tools`].
    pub ignore_tools: Vec<String>,
    /// See [`MonitorDefinition::ignore_instructions`].
    pub ignore_instructions: bool,
}

impl MonitorDefinition {
    /// Returns the rules for the server's tool list.
    #[must_use]
    pub fn tool_rules(&self) -> ToolRules {
        ToolRules {
            required_clients: self.required_clients.clone(),
            max_tool_tokens: self.max_tool_tokens,
            ignore_tools: self.ignore_tools.clone(),
            ignore_instructions: self.ignore_instructions,
        }
    }
}

impl ToolRules {
    /// Returns whether a finding about the tool list can degrade the monitor.
    #[must_use]
    pub fn has_requirements(&self) -> bool {
        !self.required_clients.is_empty() || self.max_tool_tokens.is_some()
    }

    /// Returns whether the monitor ignores the changes of some tools or of the instructions.
    #[must_use]
    pub const fn ignores_part_of_contract(&self) -> bool {
        self.ignore_instructions || !self.ignore_tools.is_empty()
    }

    /// Returns whether a pattern in `ignore_tools` matches the whole name of a tool.
    #[must_use]
    pub fn ignores_tool(&self, name: &str) -> bool {
        self.ignore_tools
            .iter()
            .any(|pattern| is_match(pattern, name))
    }
}
