//! Names the changed tools in the incidents about contracts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use alerting::internal::{ToolChange, ToolList};
use incident::Ms;
use model::contract::ChangeClass;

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
    change: ToolChange,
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
        let mut drifting = Vec::from_iter(lists.iter().filter_map(|(name, list)| match list {
            ToolList::Undescribed(class) => Some((name.clone(), *class)),
            ToolList::Pinned | ToolList::Changed(_) => None,
        }));
        for (name, class) in &drifting {
            if previous.get(name).is_some_and(|it| it.class != *class) {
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
            if let Some(tracked) = contracts.remove(&name)
                && let Some(change) = self.tool_change(&name, &tracked).await
            {
                description = Some(Description {
                    at: now,
                    class,
                    change,
                });
            }
            if let Some(description) = description {
                lists.insert(name.clone(), ToolList::Changed(description.change.clone()));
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
    async fn tool_change(&self, name: &str, tracked: &contract::Standing) -> Option<ToolChange> {
        let changed = tracked.groups().into_iter().filter(|it| !it.is_pinned);
        let group = changed.min_by_key(|group| {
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
        })?;
        let seen = group.fingerprint.unwrap_or_default();
        let (id, drift) = self
            .sources
            .contracts
            .change(name, tracked, seen)
            .await
            .ok()?;
        Some(ToolChange::new(id, drift.as_ref()))
    }
}
