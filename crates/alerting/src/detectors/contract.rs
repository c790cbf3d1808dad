//! Decides which changes of a tool list warn, and when.

use std::collections::BTreeMap;

use api_types::internal::version_change;
use assessment::internal::Concern;
use incident::internal::{Engine, Topic};
use incident::{Condition, Group, MINUTE, Ms, Signal};
use model::contract::{ChangeClass, Drift};
use model::internal::{changed_tools, changes, class_name};
use model::report::ServerInfo;

use super::{Detection, Detector};
use crate::facts::Facts;
use crate::findings::warning;

/// How long a change that is not breaking must last to warn, so that a rollout can be approved first.
const DRIFT_DELAY: Ms = 5 * MINUTE;

/// How a monitor's tool list compares with its contract.
#[derive(Debug, Clone)]
pub enum ToolList {
    /// It is the pinned one, apart from the tools that were already ignored.
    Pinned,
    /// It is the pinned one, which this user approved at this time.
    Approved(String, Ms),
    /// It differs, and at most the class of the most severe change is known so far.
    Undescribed(Option<ChangeClass>),
    /// It differs in this way.
    Changed(ToolChange),
    /// An edit of `ignore_tools` has left no change that warns.
    Ignored,
}

#[derive(Debug, Default)]
pub(super) struct ContractDetector;

impl Detector for ContractDetector {
    type Input = ToolList;

    fn detect<E>(
        &mut self,
        inputs: &BTreeMap<String, ToolList>,
        engine: &Engine,
        facts: &impl Facts<E>,
    ) -> Vec<Detection> {
        let now = facts.now();
        let detections = inputs.iter().map(|(monitor, list)| {
            let subject = Topic::Monitor(monitor, Concern::Contract).subject();
            let signal = match list {
                ToolList::Pinned | ToolList::Approved(..) | ToolList::Ignored => Signal::Clear,
                ToolList::Changed(change) => change.signal(now),
                ToolList::Undescribed(Some(ChangeClass::Cosmetic)) => Signal::Unknown,
                // A vague description must not replace a precise one.
                ToolList::Undescribed(_) if engine.has_subject(&subject) => Signal::Unknown,
                ToolList::Undescribed(_) => ToolChange::default().signal(now),
            };
            Detection::new(engine, subject, signal, now)
        });
        detections.collect()
    }
}

/// How a monitor's tools differ from the pinned ones. By default, nothing is known about that.
#[derive(Debug, Clone, Default)]
pub struct ToolChange {
    id: Option<String>,
    class: Option<ChangeClass>,
    tools: Option<String>,
    changes: Option<String>,
}

impl ToolChange {
    /// Describes a change. Identical ones share an `id`. `drift` is `None` if the lists cannot be compared.
    #[must_use]
    pub fn new(id: String, drift: Option<&Drift>) -> Self {
        Self {
            id: Some(id),
            class: drift.and_then(Drift::worst),
            tools: drift.and_then(changed_tools),
            changes: drift.map(changes),
        }
    }

    /// Starts the description with the server's old and new version, if they differ.
    #[must_use]
    pub fn with_versions(mut self, old: Option<&ServerInfo>, new: Option<&ServerInfo>) -> Self {
        if let Some(versions) = version_change(old, new) {
            let changes = self
                .changes
                .as_deref()
                .unwrap_or("the tool list differs from the contract");
            self.changes = Some(format!("{versions}; {changes}"));
        }
        self
    }

    /// Returns the state of the monitor's contract.
    fn signal(&self, now: Ms) -> Signal {
        let change = match self.class {
            // The status and the contract show it until it is approved.
            Some(ChangeClass::Cosmetic) => return Signal::Clear,
            Some(ChangeClass::Additive) => "an additive change".to_owned(),
            Some(class) => format!("a {} change", class_name(class)),
            None => "a change".to_owned(),
        };
        let headline = format!(
            "has {change} to {}",
            self.tools.as_deref().unwrap_or("its tool list")
        );
        let summary = self
            .changes
            .as_deref()
            .unwrap_or("The tool list differs from the contract");
        let is_breaking = self.class == Some(ChangeClass::Breaking);
        Signal::Failing(Condition {
            delay: if is_breaking { 0 } else { DRIFT_DELAY },
            group: self
                .id
                .clone()
                .map_or_else(|| Group::Key("undescribed".to_owned()), Group::Lasting),
            ..warning("contract_drift", headline, summary.to_owned(), now)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_versions_only_if_both_are_known_and_differ() {
        let server = |version: &str| ServerInfo {
            name: "docs".into(),
            version: version.into(),
        };
        for (new, expected) in [("2", "Server version 1 → 2; x"), ("1", "x"), ("", "x")] {
            let change = ToolChange {
                changes: Some("x".into()),
                ..ToolChange::default()
            };
            let change = change.with_versions(Some(&server("1")), Some(&server(new)));
            assert_eq!(change.changes.unwrap(), expected);
        }
    }

    #[test]
    fn a_breaking_change_warns_at_once_and_a_cosmetic_one_never() {
        for class in ChangeClass::ALL.iter().copied().map(Some).chain([None]) {
            let change = ToolChange {
                class,
                ..ToolChange::default()
            };
            let signal = change.signal(0);
            assert_eq!(
                signal == Signal::Clear,
                class == Some(ChangeClass::Cosmetic)
            );
            let is_prompt = matches!(signal, Signal::Failing(it) if it.delay == 0);
            assert_eq!(is_prompt, class == Some(ChangeClass::Breaking));
        }
    }
}
