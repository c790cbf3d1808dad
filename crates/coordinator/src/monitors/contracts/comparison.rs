//! Compares stored tool lists for a monitor.

use contract::{
    Standing, Surface, change_id, diff_with_findings, diff_with_findings_without,
    earlier_breaking_list, restart_breaking,
};
use model::ToolRules;
use model::contract::{ChangeClass, Drift};
use store::StoreError;

use super::cache::Comparison;
use super::{Contracts, load_tool_list};

impl Contracts {
    /// Returns the changes between two stored tool lists, or `None` if either is missing.
    pub(crate) async fn compare(
        &self,
        monitor: &str,
        old: &str,
        new: &str,
    ) -> Result<Option<Drift>, StoreError> {
        Ok(self.comparison(monitor, old, new).await?.map(|it| it.drift))
    }

    /// Returns the ID of the change from the pinned list to `seen`, which identical changes share,
    /// and the differences if both lists are stored.
    pub(crate) async fn change(
        &self,
        monitor: &str,
        tracked: &Standing,
        seen: &str,
    ) -> Result<(String, Option<Comparison>), StoreError> {
        let pin = tracked.pin().map_or("", |it| &it.fingerprint);
        let is_stored = |list: &str| tracked.entry(list).is_some_and(|it| it.held_bytes > 0);
        if is_stored(pin)
            && is_stored(seen)
            && let Some(comparison) = self.comparison(monitor, pin, seen).await?
        {
            return Ok((comparison.id.clone(), Some(comparison)));
        }
        Ok((format!("{pin} {seen}"), None))
    }

    /// Lets gates see a breaking change in `list` that follows one which was never approved.
    pub(super) async fn record_further_break(
        &self,
        monitor: &str,
        pin: &str,
        list: &str,
        drift: &Drift,
    ) -> Result<(), StoreError> {
        let mut breaking = drift
            .changes
            .iter()
            .filter(|it| it.class == ChangeClass::Breaking);
        if let Some(earlier) = self
            .states
            .contract(monitor)
            .and_then(|it| earlier_breaking_list(&it, list))
            && let Some(known) = self.compare(monitor, pin, &earlier).await?
            && breaking.any(|new| {
                !known.changes.iter().any(|it| {
                    (it.class, &it.tool, &it.pointer) == (new.class, &new.tool, &new.pointer)
                })
            })
        {
            self.states
                .change_contract(monitor, |it| restart_breaking(it, list));
        }
        Ok(())
    }

    async fn comparison(
        &self,
        monitor: &str,
        old: &str,
        new: &str,
    ) -> Result<Option<Comparison>, StoreError> {
        let Some(mut comparison) = self.compare_lists(monitor, old, new).await? else {
            return Ok(None);
        };
        let drifts = [&mut comparison.drift, &mut comparison.unignored];
        self.reviewer()
            .add_growth(monitor, old, new, drifts)
            .await?;
        Ok(Some(comparison))
    }

    /// Returns the changes that are the same for every monitor that requires the same clients and ignores the same changes.
    async fn compare_lists(
        &self,
        monitor: &str,
        old: &str,
        new: &str,
    ) -> Result<Option<Comparison>, StoreError> {
        let rules = self.reviewer().rules(monitor).await?;
        let key = format!(
            "{old} {new} {:?} {:?} {}",
            rules.required_clients, rules.ignore_tools, rules.ignore_instructions
        );
        if let Some(known) = self.comparisons.get(&key) {
            return Ok(Some(known));
        }
        let mut lists = Vec::new();
        for fingerprint in [old, new] {
            let Some(surface) = load_tool_list(&self.store, monitor, fingerprint).await? else {
                self.states
                    .change_contract(monitor, |it| it.handle_lost(fingerprint));
                return Ok(None);
            };
            lists.push(surface);
        }
        let compared = tokio::task::spawn_blocking(move || match &lists[..] {
            [old, new] => Some(compare(old, new, &rules)),
            _ => None,
        });
        let found = compared
            .await
            .map_err(|error| StoreError::Io(error.to_string()))?;
        Ok(found.inspect(|it| self.comparisons.insert(key, it.clone())))
    }
}

fn compare(old: &Surface, new: &Surface, rules: &ToolRules) -> Comparison {
    let is_ignored = |tool: &str| rules.ignores_tool(tool);
    let drift = diff_with_findings(old, new, rules);
    let unignored = if rules.ignore_tools.is_empty() {
        drift.clone()
    } else {
        diff_with_findings_without(old, new, rules, is_ignored)
    };

    Comparison {
        id: change_id(old, new, rules),
        drift,
        unignored,
    }
}
