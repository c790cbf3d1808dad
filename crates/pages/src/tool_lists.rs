//! The content of tool lists, from which a page shows what a change has added or reworded.

mod added_tool;
mod text_diff;

use std::collections::BTreeMap;

use api_types::contract::{Contract, LockFile, Pin};
use model::ToolFinding;
use model::contract::{Change, ChangeClass, Drift};
use serde_json::Value;

use added_tool::AddedTool;
use text_diff::TextDiff;

/// A monitor's tool lists.
#[derive(Debug, Clone, Default)]
pub struct ToolLists {
    /// By fingerprint.
    lists: BTreeMap<String, LockFile>,
    /// The tools that the list before the change lacks, by the new list's fingerprint and their name.
    added: BTreeMap<(String, String), Vec<ToolFinding>>,
    /// The approval that has closed an incident.
    pub approval: Option<Approval>,
}

/// An approved change of a tool list.
#[derive(Debug, Clone)]
pub struct Approval {
    /// The approved list, with the approver and the comment.
    pub pin: Pin,
    /// The fingerprint of the list before it, and the changes. `None` if either list is no longer stored.
    pub changes: Option<(String, Drift)>,
}

/// What the table of changes shows instead of a change's description.
pub(crate) enum Shown<'a> {
    Diff(TextDiff),
    Added(AddedTool<'a>),
}

impl ToolLists {
    #[cfg(test)]
    pub(crate) const EMPTY: &Self = &Self {
        lists: BTreeMap::new(),
        added: BTreeMap::new(),
        approval: None,
    };

    /// Adds a list.
    pub fn insert(&mut self, fingerprint: String, list: LockFile) {
        self.lists.insert(fingerprint, list);
    }

    /// Records that a list has a new tool, with the rules that the tool breaks.
    pub fn add_tool(&mut self, fingerprint: &str, name: &str, findings: Vec<ToolFinding>) {
        self.added
            .insert((fingerprint.to_owned(), name.to_owned()), findings);
    }

    /// Returns the list that a contract pins.
    #[must_use]
    pub fn pinned(&self, contract: &Contract) -> Option<&LockFile> {
        self.lists.get(&contract.pin.as_ref()?.fingerprint)
    }

    /// Returns the content of a change between the lists with these fingerprints, if a model reads it.
    pub(crate) fn content(&self, old: &str, new: &str, change: &Change) -> Option<Shown<'_>> {
        let list = self.lists.get(new)?;
        if change.class == ChangeClass::Additive && change.pointer.is_empty() {
            let name = change.tool.as_ref()?;
            let findings = self.added.get(&(new.to_owned(), name.clone()))?;
            let tool = list.tools.iter().find(|tool| tool["name"] == **name)?;
            return Some(Shown::Added(AddedTool { tool, findings }));
        } else if change.class != ChangeClass::SecurityRelevant {
            return None;
        }

        let old = text_at(self.lists.get(old)?, change)?;
        TextDiff::new(old, text_at(list, change)?).map(Shown::Diff)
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
