//! Names the changed tools in the incidents about contracts.

use std::collections::BTreeMap;

use api_types::incidents::IncidentKind;
use incident::{Condition, MINUTE, Ms, Signal, Subject};
use model::MonitorId;
use model::contract::{ChangeClass, Drift};
use model::internal::{changed_tools, changes, class_name};

use super::Incidents;
use super::conditions::{Findings, warning};

/// How long a change that is not breaking must last to open an incident, so that a rollout can be
/// approved first.
const DRIFT_DELAY: Ms = 5 * MINUTE;
/// How long a description is used before the tool lists are compared again.
const REFRESH_INTERVAL: Ms = 20_000;
/// Maximum number of monitors that one scan describes, so that a change of thousands of servers
/// does not delay other incidents.
const MAX_LOOKUPS: usize = 32;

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
    pub(super) async fn describe_contracts(
        &self,
        findings: &mut Findings,
        known: &mut Descriptions,
    ) {
        if !findings.kinds.contains(&IncidentKind::Contract) {
            return;
        }
        let (now, mut previous) = (self.now(), std::mem::take(known));
        let mut drifting = std::mem::take(&mut findings.drifting);
        // Monitors without a description come first, and then the oldest descriptions.
        drifting.sort_by_key(|(name, _)| previous.get(name).map(|it| it.at));
        let mut lookups = 0;
        for (name, class) in drifting {
            let Some(class) = class else { continue };
            let mut description = previous.remove(&name).filter(|it| it.class == class);
            let is_due = (description.as_ref()).is_none_or(|it| it.at + REFRESH_INTERVAL <= now);
            if is_due && lookups < MAX_LOOKUPS {
                lookups += 1;
                if let Some(drift) = self.comparison(&name, class).await {
                    description = Some(Description {
                        at: now,
                        class,
                        tools: changed_tools(&drift),
                        changes: changes(&drift),
                    });
                }
            }
            if let Some(description) = description {
                let signal = Signal::Failing(drift(Some(class), Some(&description), now));
                let subject = Subject::new(IncidentKind::Contract, &*name);
                findings.signals.insert(subject, signal);
                known.insert(name, description);
            }
        }
    }

    /// Returns the changes in a tool list of this class. The alert does not depend on them, so an
    /// error is not reported.
    async fn comparison(&self, name: &str, class: ChangeClass) -> Option<Drift> {
        let id: MonitorId = name.parse().ok()?;
        let detail = self.sources.status.detail(&id, None).await.ok()??;
        let tracked = detail.contract?;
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
