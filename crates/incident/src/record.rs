//! The stored form of an incident. Its header, each member and each timeline entry are separate
//! rows, so that a change rewrites only a few small ones.

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{
    IncidentDeploy, IncidentEvidence, IncidentKind, IncidentSeverity, IncidentState, TimelineEvent,
};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::engine::storms::Storm;
use crate::engine::teams::Team;
use crate::topic::{Topic, member_name};
use crate::{DEPLOY_WINDOW, Member, Ms};

/// The part of an incident that has a fixed size.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// Number of the incident.
    pub id: u64,
    /// The kind of problem.
    pub kind: IncidentKind,
    /// The current severity.
    pub severity: IncidentSeverity,
    /// When the problem began.
    pub since: Ms,
    /// When the incident was resolved.
    pub resolved_at: Option<Ms>,
    /// Whether the incident is resolved and can no longer be reopened.
    pub is_final: bool,
    pub(crate) revision: u64,
    pub(crate) opened_at: Ms,
    pub(crate) raised_at: Ms,
    pub(crate) updated_at: Ms,
    pub(crate) resolved_by: Option<String>,
    pub(crate) acknowledged: Option<(Ms, String)>,
    pub(crate) reopened: u32,
    /// The title of an incident that was created through the API.
    pub(crate) manual_title: Option<String>,
    pub(crate) is_drill: bool,
    /// The keys under which further members find the incident, and until when they may join.
    pub(crate) groups: Vec<String>,
    pub(crate) join_until: Ms,
    /// The hosting provider that all members share, if there is one.
    pub(crate) common_hosting: Option<String>,
    /// Whether the incident is an outage of `common_hosting`, which only its monitors may join.
    pub(crate) is_hosting_outage: bool,
    /// Set if the members share only their team and the time of their outages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) storm: Option<Storm>,
    /// When the incident alerts for the members that have joined since its last alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) joiner_alert_at: Option<Ms>,
    /// The channels that the members reach. `None` for a manual incident, and for one that
    /// release 0.2.0 opened.
    pub(crate) team: Option<Team>,
    /// When `team` got its first channel, if it began without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) routed_at: Option<Ms>,
    /// How far a wrong clock has moved the times back, until that is undone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rewound_by: Option<Ms>,
    /// When a member last began to fail, or got worse, at the incident's severity.
    pub(crate) failed_at: Option<Ms>,
    /// Whether only parts of servers are known to fail at this severity, such as one tool.
    #[serde(default)]
    pub(crate) is_narrow: bool,
    /// When an incident that a user resolved reopens if a member still fails.
    pub(crate) snoozed_until: Option<Ms>,
    /// When the last member of a snoozed incident recovered or left.
    pub(crate) cleared_at: Option<Ms>,
    /// The evidence for the most serious verdict, and later evidence for a lesser one.
    pub(crate) evidence: Option<IncidentEvidence>,
    pub(crate) later_evidence: Option<IncidentEvidence>,
    pub(crate) deploy: Option<IncidentDeploy>,
    pub(crate) next_entry: u64,
    pub(crate) dropped_entries: u64,
}

impl Header {
    pub(crate) const fn new(
        id: u64,
        kind: IncidentKind,
        severity: IncidentSeverity,
        now: Ms,
    ) -> Self {
        Self {
            id,
            kind,
            severity,
            since: now,
            resolved_at: None,
            is_final: false,
            revision: 0,
            opened_at: now,
            raised_at: now,
            updated_at: now,
            resolved_by: None,
            acknowledged: None,
            reopened: 0,
            manual_title: None,
            is_drill: false,
            groups: Vec::new(),
            join_until: 0,
            common_hosting: None,
            is_hosting_outage: false,
            storm: None,
            joiner_alert_at: None,
            team: None,
            routed_at: None,
            rewound_by: None,
            failed_at: None,
            is_narrow: false,
            snoozed_until: None,
            cleared_at: None,
            evidence: None,
            later_evidence: None,
            deploy: None,
            next_entry: 0,
            dropped_entries: 0,
        }
    }

    /// Returns whether the incident is open, acknowledged or resolved.
    #[must_use]
    pub const fn state(&self) -> IncidentState {
        if self.resolved_at.is_some() {
            IncidentState::Resolved
        } else if self.acknowledged.is_some() {
            IncidentState::Acknowledged
        } else {
            IncidentState::Open
        }
    }

    /// Returns when the latest failure was seen, if it is recent and its deploy may be missing.
    #[must_use]
    pub fn awaits_deploy(&self, now: Ms) -> Option<Ms> {
        let failed_at = self.latest_failure();
        let is_recent = now < failed_at + DEPLOY_WINDOW && self.resolved_at.is_none();
        let may_be_missing = self.deploy.is_none() || failed_at > self.raised_at;
        (is_recent && may_be_missing).then_some(failed_at)
    }

    /// Returns when the incident's first problem began. `since` moves on when a worse one follows.
    #[must_use]
    pub fn began_at(&self) -> Ms {
        self.since.min(self.opened_at)
    }

    /// Returns until when no route sent the incident to a channel. That is 0 if one always did or
    /// this is unknown, and [`Ms::MAX`] if none does.
    #[must_use]
    pub fn unrouted_until(&self) -> Ms {
        let is_unrouted = self.team.as_ref().is_some_and(Team::is_empty);
        self.routed_at
            .unwrap_or(if is_unrouted { Ms::MAX } else { 0 })
    }

    pub(crate) fn latest_failure(&self) -> Ms {
        self.failed_at.unwrap_or(self.opened_at)
    }

    /// Names `deploy` as the preceding change, unless it followed `failed_at` or a later one is
    /// known.
    pub(crate) fn offer_deploy(&mut self, deploy: &IncidentDeploy, failed_at: Ms) {
        let window = self.since.saturating_sub(DEPLOY_WINDOW)..=failed_at;
        let is_latest = self
            .deploy
            .as_ref()
            .is_none_or(|known| known.at < deploy.at);
        if is_latest && window.contains(&deploy.at.unix_ms()) {
            self.deploy = Some(deploy.clone());
        }
    }

    /// Makes the incident describe a failure that began at `since`.
    pub(crate) fn restart_at(&mut self, since: Ms) {
        // A burn has no episodes. Its severity and its monitors change, while the budget keeps draining.
        self.since = if matches!(self.kind, IncidentKind::Slo) {
            self.since.min(since)
        } else {
            since
        };
        self.deploy
            .take_if(|deploy| deploy.at.unix_ms() + DEPLOY_WINDOW < since);
    }

    /// Returns whether a user has acknowledged or snoozed the incident.
    pub(crate) const fn is_silenced(&self) -> bool {
        self.acknowledged.is_some() || self.resolved_at.is_some()
    }
}

/// An entry of the timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub(crate) at: Ms,
    pub(crate) event: TimelineEvent,
    pub(crate) text: String,
    pub(crate) monitor: Option<String>,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) actor: Option<String>,
    pub(crate) is_public: bool,
    /// The author's own members, if the author is restricted to some monitors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) own_members: Option<BTreeSet<String>>,
}

impl Entry {
    pub(crate) fn new(event: TimelineEvent, text: impl Into<String>, at: Ms) -> Self {
        Self {
            at,
            event,
            text: text.into(),
            monitor: None,
            verdict: None,
            actor: None,
            is_public: false,
            own_members: None,
        }
    }

    pub(crate) fn about(mut self, monitor: &str) -> Self {
        self.monitor = Some(monitor.to_owned());
        self
    }

    pub(crate) fn by(mut self, actor: &str) -> Self {
        self.actor = Some(actor.to_owned());
        self
    }
}

/// All rows of an incident.
#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    /// The header.
    pub header: Header,
    /// The members, by the name of their subject.
    pub members: BTreeMap<String, Member>,
    /// The timeline, by entry number.
    pub timeline: BTreeMap<u64, Entry>,
}

impl Record {
    /// Returns the members by the names that users see.
    pub(crate) fn named_members(&self) -> impl Iterator<Item = (&str, &Member)> {
        self.members
            .iter()
            .map(|(name, member)| (member_name(name), member))
    }

    /// Returns a monitor's row.
    pub(crate) fn member_of(&self, monitor: &str) -> Option<&Member> {
        let concern = Topic::of_first_member(self)?.concern()?;
        self.members
            .get(&Topic::Monitor(monitor, concern).subject().name)
    }

    /// Creates a record without members or timeline.
    #[must_use]
    pub const fn new(header: Header) -> Self {
        Self {
            header,
            members: BTreeMap::new(),
            timeline: BTreeMap::new(),
        }
    }
}
