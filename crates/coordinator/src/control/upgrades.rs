//! Advises which outdated agents can be upgraded at the same time. An agent is outdated if its
//! version differs from the coordinator's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schedule::Candidate;
use schedule::upgrade::{Watched, advise};
use store::{DynStore, StoreError};
use verdict::removes_vote;

use crate::fleet::connections::Fleet;
use crate::fleet::contacts::{self, Contact};
use crate::identity::roster;
use crate::scheduling::assignment::Assignments;
use crate::status::reader::StatusReader;

/// An agent that has been offline for longer is not being upgraded.
const MAX_UPGRADE_SECONDS: f64 = 600.0;

/// The outdated agents, and which of them can be taken offline now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Upgrades {
    /// The coordinator's version.
    pub(crate) version: String,
    /// Agents that run a different version.
    pub(crate) outdated: Vec<String>,
    /// The outdated agents that can be upgraded now, all at the same time.
    pub(crate) upgradable_now: Vec<String>,
    /// Number of monitors that have fewer witnesses than they need during that upgrade.
    pub(crate) weakened: usize,
}

/// Returns the coordinator's version in the format that agents report.
pub(crate) fn version() -> String {
    telemetry::build::semver(env!("CARGO_PKG_VERSION"))
}

/// Returns whether an agent with this version needs an upgrade.
pub(crate) fn is_outdated(agent_version: &str) -> bool {
    !agent_version.is_empty() && agent_version != version()
}

/// Finds the outdated agents that can be upgraded without weakening a quorum.
#[derive(Debug)]
pub(crate) struct UpgradeAdvisor {
    pub(crate) store: DynStore,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) status: StatusReader,
    pub(crate) assignments: Arc<Assignments>,
}

impl UpgradeAdvisor {
    /// Returns the latest contact with each agent, and the agents that are not worth waiting for.
    async fn contacts(
        &self,
        now: std::time::Instant,
    ) -> Result<(BTreeMap<String, Contact>, BTreeSet<String>), StoreError> {
        let mut stored = contacts::read(&self.store).await?;
        let mut gone = BTreeSet::new();
        let wall = telemetry::clock::wall().as_duration().as_secs_f64();
        for view in self.fleet.views(now) {
            // Without a report, the view has only the start of this process.
            let earlier = stored.get(&view.id).filter(|_| !view.has_reported);
            let heard_at = earlier.map_or(view.heard_at, |contact| {
                view.heard_at
                    .min(contact.heard_at + contacts::CONNECTED_LAG_SECONDS)
            });
            if wall - heard_at > MAX_UPGRADE_SECONDS {
                gone.insert(view.id.clone());
            }
            if view.has_reported {
                stored.insert(
                    view.id,
                    Contact {
                        version: view.version,
                        heard_at: view.heard_at,
                    },
                );
            }
        }
        Ok((stored, gone))
    }

    /// Returns the current upgrade advice.
    pub(crate) async fn upgrades(&self) -> Result<Upgrades, StoreError> {
        let version = version();
        let now = tokio::time::Instant::now().into_std();
        let members = roster::members(&self.store).await?;
        let members = members
            .iter()
            .filter(|member| member.revoked_at_ms.is_none());
        let candidates = members.map(|member| {
            let agent = &member.location.agent[..];
            let candidate = Candidate {
                agent,
                region: &member.location.region,
                provider: &member.location.provider,
                // An agent that is not eligible to vote can go offline without weakening a quorum.
                is_alive: self.fleet.is_alive(agent, now)
                    && !self.status.fault(agent).0.is_some_and(removes_vote),
            };
            (agent, candidate)
        });
        let candidates: BTreeMap<&str, Candidate<'_>> = candidates.collect();
        let (stored, gone) = self.contacts(now).await?;
        let is_outdated = |agent: &&str| {
            stored
                .get(*agent)
                .is_some_and(|contact| is_outdated(&contact.version))
        };
        let outdated: Vec<&str> = candidates.keys().copied().filter(is_outdated).collect();
        let mut monitors = BTreeSet::new();
        // The monitors matter only while an upgrade is in progress.
        let rows = (!outdated.is_empty()).then(|| self.status.summaries().rows());
        for row in rows.into_iter().flatten() {
            let id = row.monitor.name.parse().ok();
            let watchers = id.and_then(|id| self.assignments.watchers(&id));
            let quorum = usize::try_from(row.summary.quorum).unwrap_or(usize::MAX);
            // Most monitors have the same agents, so the set stays small.
            monitors.insert((watchers.unwrap_or_default(), quorum));
            tokio::task::coop::consume_budget().await;
        }
        let monitors = monitors.iter().map(|(watchers, quorum)| Watched {
            agents: watchers
                .iter()
                .filter(|agent| !gone.contains(&agent[..]))
                .filter_map(|agent| candidates.get(&agent[..]).copied())
                .collect(),
            quorum: *quorum,
        });
        let monitors: Vec<Watched<'_>> = monitors.collect();
        let online = Vec::from_iter(
            outdated
                .iter()
                .copied()
                .filter(|agent| self.fleet.is_connected(agent) || self.fleet.is_alive(agent, now)),
        );
        let advice = advise(&online, &monitors);
        let owned = |agents: &[&str]| agents.iter().map(|agent| (*agent).to_owned()).collect();
        Ok(Upgrades {
            outdated: owned(&outdated),
            upgradable_now: owned(&advice.now),
            weakened: advice.weakened,
            version,
        })
    }
}
