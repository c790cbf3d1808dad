//! Derives the placement of monitors from the store, so that the new owner of a shard needs no
//! leader. The leader later corrects what the store does not show.

use std::collections::BTreeMap;

use model::MonitorId;
use store::{DynStore, Store as _, StoreError};

use super::batch::ASSIGNMENTS;
use super::restore::histories;
use super::{Members, Selector};
use crate::base::sync::yield_after_slice;
use crate::base::table::{OnCorrupt, Table};
use crate::fleet::capabilities;
use crate::fleet::connections::Fleet;
use crate::fleet::failure_domains::FailureDomains;
use crate::identity::roster::Member;
use crate::scheduling::placement::Update;

/// One row with the failure domains of each agent. Only a leader observes them.
const DOMAINS: Table<BTreeMap<String, FailureDomains>> =
    Table::named("failure-domains", OnCorrupt::Ignore);
const ROW: &str = "agents";

/// Stores the agents' failure domains. An agent that has not connected yet keeps its stored ones.
pub(super) async fn store_domains(store: &DynStore, members: &Members) -> Result<(), StoreError> {
    let merge = |stored: Option<BTreeMap<String, FailureDomains>>| {
        let mut domains = members.domains.clone();
        for (agent, stored) in stored.unwrap_or_default() {
            if let Some(known) = domains
                .get_mut(&agent)
                .filter(|it| it.network.is_none() && stored.network.is_some())
            {
                *known = stored;
            }
        }
        Some(domains)
    };
    DOMAINS.update(store, ROW, merge).await.map(drop)
}

/// The agents among which monitors are placed.
#[derive(Debug)]
pub(crate) struct StoredPlacement {
    members: Members,
}

impl StoredPlacement {
    pub(crate) async fn load(
        store: &DynStore,
        roster: Vec<Member>,
        fleet: &Fleet,
    ) -> Result<Self, StoreError> {
        let mut members = Members::of(roster, fleet);
        members
            .domains
            .extend(DOMAINS.get(store, ROW).await?.unwrap_or_default());
        members
            .capabilities
            .extend(capabilities::read(store).await?);
        Ok(Self { members })
    }

    /// Returns the spec, the history and the agents of each monitor that exists, in that order.
    pub(crate) async fn read(
        &self,
        store: &DynStore,
        ids: &[MonitorId],
    ) -> Result<Vec<[Update; 3]>, StoreError> {
        let names = Vec::from_iter(ids.iter().map(MonitorId::to_string));
        let others = async {
            let chosen = ASSIGNMENTS.get_all(store, &names).await?;
            Ok((histories(store, ids).await?, chosen))
        };
        let (monitors, (histories, chosen)) = tokio::try_join!(store.read_monitors(ids), others)?;
        let (mut pools, mut updates) = (BTreeMap::new(), Vec::with_capacity(ids.len()));
        let rows = monitors.into_iter().zip(histories).zip(chosen);
        for ((monitor, (ordinals, previous)), chosen) in rows {
            let Some(monitor) = monitor else {
                continue;
            };
            let (id, interval) = (monitor.id.clone(), monitor.spec.interval.duration());
            let definition = &monitor.spec;
            let pool = pools
                .entry(Selector::of(definition))
                .or_insert_with_key(|selector| self.members.pool(selector));
            let agents = match usize::try_from(definition.max_agents) {
                Ok(limit) if limit > 0 && !definition.is_paused() => {
                    pool.assign(id.as_str(), &chosen.unwrap_or_default(), limit)
                }
                _ => Vec::new(),
            };
            let witnesses = self.members.witnesses(&agents);
            let unjudged_steps = self
                .members
                .unjudged_steps(&Selector::of(definition), &agents);
            updates.push([
                Update::spec(monitor),
                Update::History {
                    id: id.clone(),
                    interval,
                    agents: ordinals.into_iter().map(|(agent, _)| agent).collect(),
                    previous,
                },
                Update::Agents {
                    id,
                    witnesses,
                    unjudged_steps,
                    interval,
                },
            ]);
            yield_after_slice().await;
        }
        Ok(updates)
    }
}

#[cfg(test)]
mod tests {
    use store::MemoryStore;

    use super::*;

    /// A new leader knows nothing about an agent until it has connected.
    #[tokio::test]
    async fn network_is_kept_until_another_is_observed_or_the_agent_is_gone() {
        let store = DynStore::new(MemoryStore::new(0));
        for (observed, expected) in [
            (Some(Some("192.0.2.0")), Some("192.0.2.0")),
            (Some(None), Some("192.0.2.0")),
            (Some(Some("198.51.100.0")), Some("198.51.100.0")),
            (None, None),
        ] {
            let domains = observed.map(|network| FailureDomains {
                network: network.map(str::to_owned),
                ..FailureDomains::default()
            });
            let members = Members {
                domains: domains.into_iter().map(|it| ("eu".into(), it)).collect(),
                ..Members::default()
            };
            store_domains(&store, &members).await.unwrap();
            let stored = DOMAINS.get(&store, ROW).await.unwrap().unwrap();
            assert_eq!(
                stored.get("eu").and_then(|it| it.network.as_deref()),
                expected
            );
        }
    }
}
