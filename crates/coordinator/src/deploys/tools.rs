//! Finds the breaking changes of a monitor's tools that count against a gate's release.

use std::collections::BTreeSet;

use contract::{Standing, breaking_since};
use deploy_gate::{BreakingChange, Watch};
use model::contract::ChangeClass;
use model::monitor::WarningKind;
use store::StoreError;

use super::Deploys;

/// The tool and the JSON pointer of each breaking change.
type Changes = BTreeSet<(Option<String>, String)>;

impl Deploys {
    /// Returns `None` if the monitor ignores every breaking change, or the baseline had it too.
    pub(super) async fn breaking_change(
        &self,
        watch: &Watch,
        contract: &Standing,
    ) -> Result<Option<BreakingChange>, StoreError> {
        let monitor = watch.gate.monitor.as_str();
        let Some(since) = breaking_since(contract) else {
            return Ok(None);
        };
        // Without a warning, nobody approves a change. A new one still rolls back.
        let preferences = self.assigner.assignments.preferences.get(monitor);
        if since < watch.deployed_ms
            && preferences
                .ignore_warnings
                .contains(&WarningKind::ToolChanges)
        {
            return Ok(None);
        }

        let accepted_list = watch.accepted_tool_list();
        let mut changes = Changes::new();
        let mut has_unknown_changes = false;
        for group in contract.groups() {
            let list = group.fingerprint.unwrap_or_default();
            if group.class == Some(ChangeClass::Breaking) && accepted_list != Some(list) {
                let found = self.changes_in(monitor, contract, list).await?;
                has_unknown_changes |= found.is_none();
                changes.extend(found.unwrap_or_default());
            }
        }
        if let Some(list) = accepted_list {
            let accepted = self.changes_in(monitor, contract, list).await?;
            changes = &changes - &accepted.unwrap_or_default();
        }

        if changes.is_empty() && !has_unknown_changes {
            return Ok(None);
        }

        let mut new = changes.clone();
        for list in watch.replaced_tool_lists() {
            match self.changes_in(monitor, contract, list).await? {
                Some(inherited) => new = &new - &inherited,
                None => new.clear(),
            }
        }

        let mut tools = Vec::from_iter(changes.into_iter().filter_map(|(tool, _)| tool));
        tools.dedup();
        Ok(Some(BreakingChange {
            since,
            is_new: !new.is_empty(),
            tools,
        }))
    }

    /// Returns the changes from the contract to `list`, or `None` if not all of them are known.
    async fn changes_in(
        &self,
        monitor: &str,
        contract: &Standing,
        list: &str,
    ) -> Result<Option<Changes>, StoreError> {
        let (_, comparison) = self.contracts.change(monitor, contract, list).await?;
        let Some(drift) = comparison.map(|comparison| comparison.unignored) else {
            return Ok(None);
        };

        let changes = drift.changes.into_iter();
        let breaking =
            Vec::from_iter(changes.filter(|change| change.class == ChangeClass::Breaking));
        let is_complete = breaking.len() as u64 >= u64::from(drift.breaking);
        let places = breaking
            .into_iter()
            .map(|change| (change.tool, change.pointer));
        Ok(is_complete.then(|| places.collect()))
    }
}
