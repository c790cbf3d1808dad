//! Gives the incident engine its teams, the findings of scans and the time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::incidents::IncidentSeverity;
use assessment::Concern;
use incident::{Engine, Ignorable, MINUTE, Ms, Subject, TeamRule, Topic, member_name};
use notify::{recipients, team as team_of};
use resource::{ResourceSet, Service};
use verdict::AccessHistory;

use crate::agents::AgentFaults;
use crate::detectors::Detectors;
use crate::facts::Facts;
use crate::findings::Findings;
use crate::graces::Graces;

/// If scans are further apart, the process was paused, and only [`PAUSED_SCAN`] counts as running time.
const MAX_SCAN_INTERVAL: Ms = MINUTE;
const PAUSED_SCAN: Ms = 10_000;
/// Maximum number of incidents, and of members of each, for which a scan looks for a late deploy.
const MAX_DEPLOY_LOOKUPS: usize = 20;

/// The incident engine and the rules that feed it. A method fails only if [`Facts`] does, and the
/// tracker must then be restored from the store.
#[derive(Debug, Default)]
pub struct Tracker {
    /// Takes the actions of users, and returns the writes.
    pub engine: Engine,
    /// The monitors that have been refused. The caller stores and restores them with the engine.
    pub histories: BTreeMap<String, AccessHistory>,
    /// The monitors whose history has changed or was removed. The caller takes them.
    pub changed_histories: BTreeSet<String>,
    /// The time of each monitor's transition that was applied ahead of the feed.
    pub(crate) applied_ahead: BTreeMap<String, Ms>,
    /// When a scan first found that each monitor's login had ended.
    pub(crate) ended_logins: BTreeMap<String, Ms>,
    /// The latest time that the tracker has been given.
    pub(crate) latest: Ms,
    pub(crate) scans: usize,
    pub(crate) resources: Arc<ResourceSet>,
    scanned_at: Option<Ms>,
    pub(crate) graces: Graces,
    /// The latest result of [`Self::take_graces`].
    stored_graces: Graces,
    pub(crate) agent_faults: AgentFaults,
    pub(crate) detectors: Detectors,
    /// The ignored warnings that the next scan closes.
    pub(crate) closing: BTreeMap<Subject, Ignorable>,
}

impl Tracker {
    /// Continues the stored grace periods.
    pub fn restore_graces(&mut self, graces: Graces) {
        self.stored_graces.clone_from(&graces);
        self.graces = graces;
    }

    /// Returns the grace periods to store after a scan, if they have changed.
    pub fn take_graces(&mut self) -> Option<&Graces> {
        let previous = std::mem::replace(&mut self.stored_graces, self.graces.stored(&self.engine));
        (previous != self.stored_graces).then_some(&self.stored_graces)
    }

    /// Notices a clock that was set back. Call this before any other input.
    pub fn handle_clock(&mut self, now: Ms) {
        self.engine.rewind(now);
        if std::mem::replace(&mut self.latest, now) > now {
            self.applied_ahead.retain(|_, at| *at <= now);
        }
    }

    /// Divides the monitors into teams by these routes. Call this before any observation.
    pub fn handle_resources(&mut self, resources: Arc<ResourceSet>, now: Ms) {
        if !Arc::ptr_eq(&self.resources, &resources) {
            self.resources = Arc::clone(&resources);
            let [routers, pagers] = [Service::Alertmanager, Service::PagerDuty].map(|kind| {
                let channels = resources
                    .channels
                    .values()
                    .filter(|it| it.spec.service() == kind);
                channels.map(|it| it.name.clone()).collect()
            });
            self.engine.set_storm_channels(routers, pagers);
            self.engine
                .set_warning_channels(warning_channels(Arc::clone(&resources)));
            let rule: TeamRule =
                Arc::new(move |kind, monitor, labels| team_of(&resources, kind, monitor, labels));
            self.engine.set_teams(rule, now);
        }
    }

    /// Applies a scan, and whatever else can change without a transition.
    pub async fn handle_scan<E>(
        &mut self,
        facts: &impl Facts<E>,
        mut findings: Findings,
    ) -> Result<(), E> {
        let troubled = std::mem::take(&mut findings.troubled);
        let logins = std::mem::take(&mut findings.logins);
        self.scans += 1;
        let now = facts.now();
        let previous_scan = self.scanned_at.replace(now).unwrap_or(now);
        let elapsed = match now.saturating_sub(previous_scan) {
            interval @ ..=MAX_SCAN_INTERVAL => interval,
            _ => PAUSED_SCAN,
        };
        self.graces.advance(&findings.agents, &self.engine, elapsed);

        let deleted = self
            .histories
            .extract_if(.., |name, _| facts.state(name).is_none());
        self.changed_histories.extend(deleted.map(|(name, _)| name));
        self.refresh_monitors(facts).await?;
        self.engine
            .handle_deletions(|name| facts.state(name).is_some(), now);

        self.agent_faults
            .find(&self.engine, &self.resources, &mut findings, facts.now());
        self.find_gaps(facts, &mut findings, elapsed);
        self.close_approved(&findings.inputs, facts.now());
        self.review_ignored(facts, &mut findings.inputs).await?;
        self.report(facts, findings).await?;

        self.mark_recovering(facts);
        self.find_late_deploys(facts).await?;
        self.review_access(facts, troubled, logins).await
    }

    /// Returns when [`Self::handle_timeout`] is due. Timers wait for the first scan, which may cancel
    /// those that are overdue.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Ms> {
        self.engine.poll_timeout().filter(|_| self.scans > 0)
    }

    /// Applies the changes that are due. `started_at` is the start of the coordinator.
    pub fn handle_timeout(&mut self, started_at: Ms, now: Ms) {
        self.handle_timeout_except(started_at, now, |_| false);
    }

    /// Like [`Self::handle_timeout`], without the recoveries of the monitors that may be failing again.
    pub fn handle_timeout_except(
        &mut self,
        started_at: Ms,
        now: Ms,
        may_be_failing: impl Fn(&str) -> bool,
    ) {
        self.graces
            .defer_openings(&mut self.engine, started_at, now);
        if self.poll_timeout().is_some() {
            self.engine.handle_timeout_except(now, may_be_failing);
        }
    }

    /// Marks the problems that have stopped, although their verdict waits for more successes.
    fn mark_recovering<E>(&mut self, facts: &impl Facts<E>) {
        for subject in self.engine.subjects() {
            if let Topic::Monitor(name, Concern::Verdict) = Topic::of(&subject) {
                self.engine
                    .set_recovering(&subject, facts.is_recovering(name), facts.now());
            }
        }
    }

    /// Gives open incidents the current labels and contacts of the monitors that were edited.
    async fn refresh_monitors<E>(&mut self, facts: &impl Facts<E>) -> Result<(), E> {
        let mut edited = Vec::new();
        for (id, name, known) in self.engine.generations() {
            if facts
                .state(member_name(name))
                .is_some_and(|it| it.generation != known)
            {
                edited.push((id, name.to_owned()));
            }
        }
        for (id, name) in edited {
            if let Some(monitor) = facts.monitor_info(member_name(&name)).await? {
                self.engine.handle_monitor(id, &name, monitor, facts.now());
            }
        }
        Ok(())
    }

    /// Looks again for the deploys of recent incidents, because a pipeline can report one late.
    async fn find_late_deploys<E>(&mut self, facts: &impl Facts<E>) -> Result<(), E> {
        let now = facts.now();
        let mut lookups = Vec::new();
        for record in self.engine.records() {
            if let Some(opened_at) = record.header.awaits_deploy(now) {
                let monitors = record.members.iter().filter(|(_, m)| m.monitor.is_some());
                let monitors = monitors.take(MAX_DEPLOY_LOOKUPS);
                let names: Vec<String> = monitors.map(|(name, _)| name.clone()).collect();
                lookups.push((record.header.id, opened_at, names));
            }
        }
        for (id, opened_at, names) in lookups.into_iter().rev().take(MAX_DEPLOY_LOOKUPS) {
            for name in names {
                if let Some(deploy) = facts.latest_deploy(member_name(&name), opened_at).await? {
                    self.engine.handle_deploy(id, &deploy, now);
                }
            }
        }
        Ok(())
    }
}

/// Returns the rule that lists the channels that a monitor's warnings of one kind reach. An escalation
/// is listed with its delay, because it cannot replace an earlier message to the same channel.
fn warning_channels(resources: Arc<ResourceSet>) -> TeamRule {
    Arc::new(move |kind, monitor, labels| {
        recipients(&resources, kind, monitor, labels)
            .into_iter()
            .filter(|recipient| recipient.min_severity == IncidentSeverity::Warning)
            .map(|recipient| match recipient.after {
                Some(delay) => format!("{} after {delay}", recipient.channel),
                None => recipient.channel,
            })
            .collect()
    })
}
