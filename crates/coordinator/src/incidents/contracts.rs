//! Names the changed tools in the incidents about contracts.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use alerting::{Behind, ToolChange, ToolList};
use contract::{SAMPLE_INTERVAL_MS, sample_of};
use incident::Ms;
use model::contract::{ChangeClass, Drift};
use model::{MonitorId, ToolRules};

use super::Incidents;
use crate::base::clock::unix_ms;
use crate::status::detail::{DetailRequest, MonitorDetail};

/// How long a description is used before the tool lists are compared again.
const REFRESH_INTERVAL: Ms = 20_000;
/// Maximum number of monitors that one scan describes, so that a change of thousands of servers
/// does not delay other incidents.
const MAX_LOOKUPS: usize = 32;
/// How long a scan waits for all replicas, because the timers of incidents wait with it.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);
/// How many turns of a sample may fail before the previous one no longer stands in for newer lists.
const SPARE_TURNS: Ms = 2;

/// The changes of one monitor, in words.
#[derive(Debug)]
pub(super) struct Description {
    at: Ms,
    /// The class in the monitor's summary at that time.
    class: Option<ChangeClass>,
    /// What the monitor ignored at that time.
    ignored: IgnoredParts,
    list: ToolList,
}

/// The parts of its contract whose changes a monitor ignores.
#[derive(Debug, Clone, PartialEq, Eq)]
struct IgnoredParts {
    tools: Vec<String>,
    instructions: bool,
}

impl IgnoredParts {
    fn of(rules: &ToolRules) -> Self {
        Self {
            tools: rules.ignore_tools.clone(),
            instructions: rules.ignore_instructions,
        }
    }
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
fn approval(tracked: &contract::Standing) -> Option<(String, Ms)> {
    let mut runs = tracked
        .history()
        .chunk_by(|left, right| left.fingerprint == right.fingerprint);
    let pin = runs.next_back()?.first()?;
    Some((pin.actor.clone()?, pin.at_ms))
}

/// Describes the regions that have seen an earlier list `since` the rollout of the pinned one began.
fn behind(detail: &MonitorDetail, since: Ms) -> ToolList {
    ToolList::Behind(Behind {
        rollout: detail.tool_list_rollout().and_then(|_| detail.rollout()),
        since,
        approval: detail.contract.as_ref().and_then(approval),
    })
}

/// Returns the stored list that stands in for the one that `group` sees, if that has no copy yet.
///
/// An ignored part can differ in every listing, and only a few of those lists are uploaded. Without
/// a recent sample, the unknown change warns.
fn sample_for<'a>(
    tracked: &'a contract::Standing,
    group: &contract::Group<'_>,
    rules: &ToolRules,
    now: Ms,
) -> Option<&'a str> {
    let newest = tracked.entry(group.fingerprint?);
    let awaits_copy = newest.is_none_or(|known| known.is_sendable && known.held_bytes == 0);
    if !awaits_copy || !rules.ignores_part_of_contract() {
        return None;
    }

    let (agent, _) = group.agents.first()?;
    let sample = sample_of(tracked, agent)?;
    // The server has undone a change from before the present drift.
    let is_current = sample.fingerprint == tracked.pin()?.fingerprint
        || sample.first_seen_ms >= tracked.drift_since_ms()?;
    let turns = tracked.groups().len() as Ms + SPARE_TURNS;
    let is_recent = now <= sample.first_seen_ms + turns * SAMPLE_INTERVAL_MS;
    (is_current && is_recent).then_some(&sample.fingerprint)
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
                    approved.map_or(ToolList::Pinned, |(actor, at)| {
                        ToolList::Approved(actor, at)
                    }),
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
        let formerly_ignored = BTreeMap::from_iter(
            previous
                .iter()
                .map(|(name, old)| (name.clone(), old.ignored.clone())),
        );
        let mut drifting = Vec::from_iter(lists.iter().filter_map(|(name, list)| match list {
            ToolList::Undescribed(class) => Some((name.clone(), *class)),
            ToolList::Pinned
            | ToolList::Approved(..)
            | ToolList::Ignored
            | ToolList::Behind(_)
            | ToolList::Changed(_) => None,
        }));
        for (name, class) in &drifting {
            let ignored = IgnoredParts::of(&self.sources.assignments.preferences.get(name).tools);
            if previous
                .get(name)
                .is_some_and(|old| old.class != *class || old.ignored != ignored)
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

        let mut details = self.timely_details(&requests).await;
        for (name, class) in drifting {
            let mut description = previous.remove(&name);
            let rules = self.sources.assignments.preferences.get(&name).tools;
            if let Some(detail) = details.remove(&name)
                && let Some(mut list) = self.tool_list(&name, &detail, &rules).await
            {
                let ignored = IgnoredParts::of(&rules);
                // Without an edit, the server has undone the changes that warned.
                if matches!(list, ToolList::Ignored)
                    && formerly_ignored.get(&name) == Some(&ignored)
                {
                    list = ToolList::Pinned;
                }
                description = Some(Description {
                    at: now,
                    class,
                    ignored,
                    list,
                });
            }
            if let Some(description) = description {
                lists.insert(name.clone(), description.list.clone());
                known.insert(name, description);
            }
        }
    }

    /// Returns the details of the monitors whose replicas reply in time.
    async fn timely_details(&self, requests: &[DetailRequest]) -> BTreeMap<String, MonitorDetail> {
        let details = self
            .sources
            .status
            .details_within(requests, LOOKUP_TIMEOUT)
            .await;
        let found = requests
            .iter()
            .zip(details)
            .filter_map(|(request, detail)| {
                Some((request.monitor.as_str().to_owned(), detail.ok()??))
            });
        found.collect()
    }

    /// Returns the latest serious change that agents see, or else the most severe. After an error, the next scan
    /// tries again.
    async fn tool_list(
        &self,
        name: &str,
        detail: &MonitorDetail,
        rules: &ToolRules,
    ) -> Option<ToolList> {
        let tracked = detail.contract.as_ref()?;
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
        let pin = tracked.pin().map_or("", |pin| &pin.fingerprint);
        let (mut list, mut behind_since) = (None, None);
        for group in changed {
            let sample = sample_for(tracked, &group, rules, unix_ms(telemetry::clock::wall()));
            let seen = sample.or(group.fingerprint).unwrap_or_default();
            let (id, comparison) = self
                .sources
                .contracts
                .change(name, tracked, seen)
                .await
                .ok()?;

            let would_warn = list.is_some()
                || sample.is_some()
                // The comparison has already made such a change cosmetic.
                || rules.ignore_instructions
                || comparison.as_ref().is_some_and(|found| warns(&found.drift));
            let rest = comparison.map(|found| found.unignored);
            let is_serious = rest.as_ref().is_none_or(warns);
            if is_serious && let Some(since) = detail.behind_since(&group) {
                behind_since = behind_since.max(Some(since));
            } else if is_serious || !would_warn {
                let server = |fingerprint: &str| tracked.entry(fingerprint)?.seen.server.as_ref();
                let change = ToolChange::new(id, rest.as_ref())
                    .with_versions(server(pin), server(seen))
                    .only_in(detail.only_regions_of(&group));
                return Some(ToolList::Changed(change));
            }
            // Another agent may see a list with further changes.
            list = Some(ToolList::Ignored);
        }
        behind_since.map(|since| behind(detail, since)).or(list)
    }
}

#[cfg(test)]
mod tests {
    use contract::{Known, Seen, Sighting, Standing};
    use incident::MINUTE;

    use super::*;

    fn see(tracked: &mut Standing, list: &str, minute: Ms, has_copy: bool) {
        let at_ms = minute * MINUTE;
        let known = Known {
            fingerprint: list.to_owned(),
            tools: 1,
            first_seen_ms: at_ms,
            seen: Seen::default(),
            is_sendable: true,
            held_bytes: usize::from(has_copy),
            class: None,
        };
        let sighting = Sighting {
            fingerprint: Some(list.to_owned()),
            unfit: None,
            region: "eu".to_owned(),
            credential: String::new(),
            generation: 1,
            at_ms,
            since_ms: at_ms,
            judged: None,
            is_live: true,
        };
        tracked.handle_sighting("eu-1", sighting, Some(known), at_ms);
    }

    fn sample_at<'a>(tracked: &'a Standing, rules: &ToolRules, minute: Ms) -> Option<&'a str> {
        sample_for(tracked, &tracked.groups()[0], rules, minute * MINUTE)
    }

    #[test]
    fn only_a_recent_sample_of_the_present_drift_stands_in() {
        let mut rules = ToolRules::default();
        rules.ignore_tools.push("beta_*".to_owned());
        let mut tracked = Standing::default();
        contract::set_sampled(&mut tracked, true);
        see(&mut tracked, "pin", 0, true);
        see(&mut tracked, "sample", 60, true);
        assert_eq!(sample_at(&tracked, &rules, 60), None);

        see(&mut tracked, "newest", 61, false);
        assert_eq!(sample_at(&tracked, &rules, 75), Some("sample"));
        assert_eq!(sample_at(&tracked, &rules, 76), None);
        assert_eq!(sample_at(&tracked, &ToolRules::default(), 61), None);

        see(&mut tracked, "pin", 62, true);
        see(&mut tracked, "later", 63, false);
        assert_eq!(sample_at(&tracked, &rules, 63), None);
    }
}
