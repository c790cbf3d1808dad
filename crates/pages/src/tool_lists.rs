//! The content of tool lists, from which a page shows how a text has changed.

mod text_diff;

use std::collections::BTreeMap;

use api_types::contract::{Contract, LockFile};
use model::contract::{Change, ChangeClass};
use serde_json::Value;

use text_diff::TextDiff;

/// A monitor's tool lists, by fingerprint.
#[derive(Debug, Clone, Default)]
pub struct ToolLists(BTreeMap<String, LockFile>);

impl ToolLists {
    #[cfg(test)]
    pub(crate) const EMPTY: &Self = &Self(BTreeMap::new());

    /// Adds a list.
    pub fn insert(&mut self, fingerprint: String, list: LockFile) {
        self.0.insert(fingerprint, list);
    }

    /// Returns the list that a contract pins.
    #[must_use]
    pub fn pinned(&self, contract: &Contract) -> Option<&LockFile> {
        self.0.get(&contract.pin.as_ref()?.fingerprint)
    }

    /// Compares the text at the place of a change in the list with this fingerprint. Returns `None`
    /// if the change is not about text that a model reads.
    pub(crate) fn text_diff(
        &self,
        contract: &Contract,
        fingerprint: Option<&str>,
        change: &Change,
    ) -> Option<TextDiff> {
        if change.class != ChangeClass::SecurityRelevant {
            return None;
        }

        let old = text_at(self.pinned(contract)?, change)?;
        let new = text_at(self.0.get(fingerprint?)?, change)?;
        TextDiff::new(old, new)
    }
}

/// Returns the text at the place of a change. A missing text is empty.
fn text_at<'a>(list: &'a LockFile, change: &Change) -> Option<&'a str> {
    let Some(name) = &change.tool else {
        let instructions = list.instructions.as_deref().unwrap_or_default();
        return (change.pointer == "/instructions").then_some(instructions);
    };

    let tool = list.tools.iter().find(|tool| tool["name"] == **name)?;
    tool.pointer(&change.pointer)
        .map_or(Some(""), Value::as_str)
}
