//! Advice about the agents, which many monitors share.

use std::collections::BTreeMap;

use super::view::OverviewPage;

/// The pointers of the warnings about canaries and about too few independent agents.
const POINTERS: [&str; 2] = ["/accept_weak", "/policy/quorum"];
/// Maximum number of monitors that a piece of advice names.
const MAX_NAMED: usize = 3;

impl OverviewPage<'_> {
    /// Returns each distinct warning about the agents, and the monitors on this page that have it.
    pub(super) fn advice(&self) -> Vec<(String, String)> {
        let mut monitors = BTreeMap::<&String, Vec<&str>>::new();
        for row in self.rows {
            let warnings = row.status.warnings.iter();
            for warning in warnings.filter(|it| POINTERS.contains(&&*it.pointer)) {
                monitors
                    .entry(&warning.detail)
                    .or_default()
                    .push(row.name());
            }
        }
        let list = |names: &[&str]| match names.split_at(names.len().min(MAX_NAMED)) {
            (named, []) => named.join(", "),
            (named, more) => format!("{} and {} more on this page", named.join(", "), more.len()),
        };
        Vec::from_iter(
            monitors
                .into_iter()
                .map(|(text, names)| (text.clone(), list(&names))),
        )
    }
}
