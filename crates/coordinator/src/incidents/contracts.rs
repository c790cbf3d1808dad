//! Names the changed tools in the incidents about contracts.

use std::collections::BTreeMap;
use std::time::Duration;

use alerting::internal::warning;
use api_types::incidents::IncidentKind;
use incident::{Condition, MINUTE, Ms, Signal, Subject};
use model::contract::{ChangeClass, Drift};
use model::internal::{changed_tools, changes, class_name};

use super::Incidents;
use super::conditions::Scan;
use crate::status::detail::DetailRequest;

/// How long a change that is not breaking must last to open an incident, so that a rollout can be
/// approved first.
const DRIFT_DELAY: Ms = 5 * MINUTE;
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
    class: ChangeClass,
    tools: Option<String>,
    changes: String,
}

/// The description of each monitor whose tools have changed.
pub(super) type Descriptions = BTreeMap<String, Description>;

/// Returns the problem of a monitor whose most severe change has this class.
pub(super) fn drift(class: Option<ChangeClass>, known: Option<&Description>, now: Ms) -> Condition {
    let change = match class {
        Some(ChangeClass::Additive) => "an additive change".to_owned(),
        Some(class) => format!("a {} change", class_name(class)),
        None => "a change".to_owned(),
    };
    let tools = known.and_then(|it| it.tools.as_deref());
    let headline = format!("has {change} to {}", tools.unwrap_or("its tool list"));
    let summary = known.map_or("The tool list differs from the pinned one", |it| {
        &it.changes
    });
    let is_breaking = class == Some(ChangeClass::Breaking);
    Condition {
        delay: if is_breaking { 0 } else { DRIFT_DELAY },
        ..warning("contract_drift", headline, summary.to_owned(), now)
    }
}

impl Incidents {
    /// Adds the tools and their changes to the findings about contracts.
    pub(super) async fn describe_contracts(&self, scan: &mut Scan, known: &mut Descriptions) {
        if !scan.findings.kinds.contains(&IncidentKind::Contract) {
            return;
        }
        let (now, mut previous) = (self.now(), std::mem::take(known));
        let mut drifting = std::mem::take(&mut scan.drifting);
        // Monitors without a description come first, and then the oldest descriptions.
        drifting.sort_by_key(|(name, _)| previous.get(name).map(|it| it.at));
        let due = drifting.iter().filter(|(name, class)| {
            let description = previous.get(name).filter(|it| Some(it.class) == *class);
            class.is_some() && description.is_none_or(|it| it.at + REFRESH_INTERVAL <= now)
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
            let Some(class) = class else { continue };
            let mut description = previous.remove(&name).filter(|it| it.class == class);
            if let Some(tracked) = contracts.remove(&name)
                && let Some(drift) = self.comparison(&name, &tracked, class).await
            {
                description = Some(Description {
                    at: now,
                    class,
                    tools: changed_tools(&drift),
                    changes: changes(&drift),
                });
            }
            if let Some(description) = description {
                let signal = Signal::Failing(drift(Some(class), Some(&description), now));
                let subject = Subject::new(IncidentKind::Contract, &*name);
                scan.findings.signals.insert(subject, signal);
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

    /// Returns the changes in a tool list of this class. The alert does not depend on them, so an
    /// error is not reported.
    async fn comparison(
        &self,
        name: &str,
        tracked: &contract::Standing,
        class: ChangeClass,
    ) -> Option<Drift> {
        let groups = tracked.groups();
        let changed = groups.iter().filter(|group| group.class == Some(class));
        let is_stored = |it: &&str| tracked.entry(it).is_some_and(|known| known.held_bytes > 0);
        let seen = changed.filter_map(|it| it.fingerprint).find(is_stored)?;
        let pin = Some(tracked.pin()?.fingerprint.as_str()).filter(is_stored)?;
        self.sources.contracts.compare(name, pin, seen).await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_breaking_change_opens_an_incident_at_once() {
        for class in ChangeClass::ALL.iter().copied().map(Some).chain([None]) {
            let is_prompt = drift(class, None, 0).delay == 0;
            assert_eq!(is_prompt, class == Some(ChangeClass::Breaking), "{class:?}");
        }
    }
}
