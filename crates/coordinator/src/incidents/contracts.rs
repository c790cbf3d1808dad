//! Names the changed tools in the incidents about contracts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use alerting::internal::{ToolChange, ToolList};
use incident::Ms;
use model::MonitorOptions;
use model::contract::{ChangeClass, Drift};

use super::Incidents;
use crate::status::detail::DetailRequest;

/// How long a description is used before the tool lists are compared again.
const REFRESH_INTERVAL: Ms = 20_000;
/// Maximum number of monitors that one scan describes, so that a change of thousands of servers
/// does not delay other incidents.
const MAX_LOOKUPS: usize = 32;
/// How long a scan waits for all replicas, because the timers of incidents wait with it.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);

/// The changes of one monitor, in words.
#[derive(Debug)]
pub(super) struct Description {
    at: Ms,
    /// The class in the monitor's summary at that time.
    class: Option<ChangeClass>,
    /// The monitor's `ignore_tools` at that time.
    patterns: Vec<String>,
    list: ToolList,
}

/// The description of each monitor whose tools have changed.
pub(super) type Descriptions = BTreeMap<String, Description>;

impl Incidents {
    /// Adds the tools and their changes to the lists that differ from their contracts.
    pub(super) async fn describe_contracts(
        &self,
        lists: &mut BTreeMap<String, ToolList>,
        known: &mut Descriptions,
    ) {
        let now = self.now();
        let mut previous = std::mem::take(known);
        let former_patterns = BTreeMap::from_iter(
            previous
                .iter()
                .map(|(name, old)| (name.clone(), old.patterns.clone())),
        );
        let mut drifting = Vec::from_iter(lists.iter().filter_map(|(name, list)| match list {
            ToolList::Undescribed(class) => Some((name.clone(), *class)),
            ToolList::Pinned | ToolList::Ignored | ToolList::Changed(_) => None,
        }));
        for (name, class) in &drifting {
            let patterns = self.sources.assignments.options.get(name).ignore_tools;
            if previous
                .get(name)
                .is_some_and(|old| old.class != *class || old.patterns != patterns)
            {
                previous.remove(name);
            }
        }

        // Monitors without a description come first, and then the oldest descriptions.
        drifting.sort_by_key(|(name, _)| previous.get(name).map(|it| it.at));
        let due = drifting.iter().filter(|(name, _)| {
            previous
                .get(name)
                .is_none_or(|it| it.at + REFRESH_INTERVAL <= now)
        });
        let due = due.filter_map(|(name, _)| name.parse().ok());
        let requests = due.take(MAX_LOOKUPS).map(|monitor| DetailRequest {
            monitor,
            twin: None,
            with_failures: false,
            is_brief: false,
        });
        let requests: Vec<_> = requests.collect();

        let mut contracts = self.tracked_contracts(&requests).await;
        for (name, class) in drifting {
            let mut description = previous.remove(&name);
            let options = self.sources.assignments.options.get(&name);
            if let Some(tracked) = contracts.remove(&name)
                && let Some(mut list) = self.tool_list(&name, &tracked, &options).await
            {
                // Without an edit, the server has undone the changes that warned.
                if matches!(list, ToolList::Ignored)
                    && former_patterns.get(&name) == Some(&options.ignore_tools)
                {
                    list = ToolList::Pinned;
                }
                description = Some(Description {
                    at: now,
                    class,
                    patterns: options.ignore_tools,
                    list,
                });
            }
            if let Some(description) = description {
                lists.insert(name.clone(), description.list.clone());
                known.insert(name, description);
            }
        }
    }

    /// Returns the contracts of the monitors whose replicas reply in time.
    async fn tracked_contracts(
        &self,
        requests: &[DetailRequest],
    ) -> BTreeMap<String, contract::Standing> {
        let details = self
            .sources
            .status
            .details_within(requests, LOOKUP_TIMEOUT)
            .await;
        let found = requests
            .iter()
            .zip(details)
            .filter_map(|(request, detail)| {
                Some((request.monitor.as_str().to_owned(), detail.ok()??.contract?))
            });
        found.collect()
    }

    /// Returns the latest serious change that agents see, or else the most severe. After an error, the next scan
    /// tries again.
    async fn tool_list(
        &self,
        name: &str,
        tracked: &contract::Standing,
        options: &MonitorOptions,
    ) -> Option<ToolList> {
        let mut changed = tracked.groups();
        changed.retain(|group| !group.is_pinned);
        changed.sort_by_key(|group| {
            let known = group.fingerprint.and_then(|it| tracked.entry(it));
            // A list that has not been compared must not pass as cosmetic.
            let class = known
                .and_then(|it| it.class)
                .unwrap_or(ChangeClass::Additive);
            // An agent that has lost sight of the server keeps its old list, which must not hide a new one.
            (
                class.max(ChangeClass::SecurityRelevant),
                Reverse(known.map(|it| it.first_seen_ms)),
            )
        });

        let warns = |drift: &Drift| drift.total() > drift.cosmetic;
        let mut list = None;
        for group in changed {
            let seen = group.fingerprint.unwrap_or_default();
            let (id, drift) = self
                .sources
                .contracts
                .change(name, tracked, seen)
                .await
                .ok()?;
            let would_warn = list.is_some() || drift.as_ref().is_some_and(warns);
            let rest = drift.map(|drift| options.without_ignored_tools(drift));
            if !would_warn || rest.as_ref().is_none_or(warns) {
                return Some(ToolList::Changed(ToolChange::new(id, rest.as_ref())));
            }
            // Another agent may see a list with further changes.
            list = Some(ToolList::Ignored);
        }
        list
    }
}
