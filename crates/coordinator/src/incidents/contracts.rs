//! Names the changed tools in the incidents about contracts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use alerting::internal::{ToolChange, ToolList};
use incident::Ms;
use model::contract::{ChangeClass, Drift};
use model::{MonitorId, MonitorOptions};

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

/// What earlier scans have looked up, by monitor.
#[derive(Debug, Default)]
pub(super) struct Descriptions {
    /// The monitors whose tools have changed.
    changed: BTreeMap<String, Description>,
    /// The monitors whose tools match their pin again.
    matching: BTreeMap<String, ToolList>,
}

const fn detail_request(monitor: MonitorId) -> DetailRequest {
    DetailRequest {
        monitor,
        twin: None,
        with_failures: false,
        is_brief: false,
    }
}

/// Returns the approval that pinned the present list. Approving the same list again does not count.
fn approval(tracked: &contract::Standing) -> Option<ToolList> {
    let mut runs = tracked
        .history()
        .chunk_by(|left, right| left.fingerprint == right.fingerprint);
    let pin = runs.next_back()?.first()?;
    Some(ToolList::Approved(pin.actor.clone()?, pin.at_ms))
}

impl Incidents {
    /// Adds the changes and approvals that the monitors' summaries lack.
    pub(super) async fn describe_contracts(
        &self,
        lists: &mut BTreeMap<String, ToolList>,
        known: &mut Descriptions,
    ) {
        self.find_approvals(lists, &mut known.matching).await;
        self.describe_changes(lists, &mut known.changed).await;
    }

    /// Adds the approver to the lists that match their contracts. A monitor is left out until it has
    /// been looked up, so that an approval is not reported as a recovery.
    async fn find_approvals(
        &self,
        lists: &mut BTreeMap<String, ToolList>,
        known: &mut BTreeMap<String, ToolList>,
    ) {
        let matching =
            BTreeMap::from_iter(lists.extract_if(.., |_, list| matches!(list, ToolList::Pinned)));
        known.retain(|name, _| matching.contains_key(name));
        let requests: Vec<_> = matching
            .keys()
            .filter(|name| !known.contains_key(*name))
            .filter_map(|name| name.parse().ok())
            .take(MAX_LOOKUPS)
            .map(detail_request)
            .collect();

        let details = self
            .sources
            .status
            .details_within(&requests, LOOKUP_TIMEOUT)
            .await;
        for (request, detail) in requests.iter().zip(details) {
            if let Ok(detail) = detail {
                let approved = detail.and_then(|detail| approval(detail.contract.as_ref()?));
                known.insert(
                    request.monitor.as_str().to_owned(),
                    approved.unwrap_or(ToolList::Pinned),
                );
            }
        }
        lists.extend(known.clone());
    }

    /// Adds the tools and their changes to the lists that differ from their contracts.
    async fn describe_changes(
        &self,
        lists: &mut BTreeMap<String, ToolList>,
        known: &mut BTreeMap<String, Description>,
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
            ToolList::Pinned
            | ToolList::Approved(..)
            | ToolList::Ignored
            | ToolList::Changed(_) => None,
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
        let requests: Vec<_> = due.take(MAX_LOOKUPS).map(detail_request).collect();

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
                let server = |fingerprint: &str| tracked.entry(fingerprint)?.seen.server.as_ref();
                let old = tracked.pin().and_then(|pin| server(&pin.fingerprint));
                let change = ToolChange::new(id, rest.as_ref()).with_versions(old, server(seen));
                return Some(ToolList::Changed(change));
            }
            // Another agent may see a list with further changes.
            list = Some(ToolList::Ignored);
        }
        list
    }
}
