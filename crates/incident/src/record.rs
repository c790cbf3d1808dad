//! The stored form of an incident. Its header, each member and each timeline entry are separate
//! rows, so that a change rewrites only a few small ones.

use std::collections::BTreeMap;

use api_types::incidents::{
    IncidentDeploy, IncidentEvidence, IncidentKind, IncidentSeverity, IncidentState, MemberState,
    TimelineEvent,
};
use model::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::{DEPLOY_WINDOW, Details, MonitorInfo, Ms};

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
    pub(crate) evidence: Option<IncidentEvidence>,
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
            evidence: None,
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

    /// Returns when the incident opened, if it is recent and no preceding deploy is known.
    #[must_use]
    pub fn awaits_deploy(&self, now: Ms) -> Option<Ms> {
        let is_recent = now < self.opened_at + DEPLOY_WINDOW && self.resolved_at.is_none();
        (is_recent && self.deploy.is_none()).then_some(self.opened_at)
    }

    /// Names `deploy` as the preceding change, unless it followed the opening or a later one is known.
    pub(crate) fn offer_deploy(&mut self, deploy: &IncidentDeploy) {
        let window = self.since.saturating_sub(DEPLOY_WINDOW)..=self.opened_at;
        let is_latest = self
            .deploy
            .as_ref()
            .is_none_or(|known| known.at < deploy.at);
        if is_latest && window.contains(&crate::render::unix_ms(deploy.at)) {
            self.deploy = Some(deploy.clone());
        }
    }

    /// Records that the incident needs new attention.
    pub(crate) fn raise(&mut self, now: Ms) {
        self.raised_at = now;
        self.acknowledged = None;
    }
}

/// A subject in an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// `None` for a part of the mesh.
    pub monitor: Option<MonitorInfo>,
    pub(crate) state: MemberState,
    pub(crate) severity: IncidentSeverity,
    /// The severity of the latest condition, to which `severity` falls at `settles_at`.
    pub(crate) observed_severity: IncidentSeverity,
    /// When a recovery or a lower severity takes effect.
    pub(crate) settles_at: Option<Ms>,
    pub(crate) verdict: Option<Verdict>,
    pub(crate) details: Details,
    /// The most serious verdict and its description.
    pub(crate) worst: (Option<Verdict>, Details),
    pub(crate) since: Ms,
    pub(crate) until: Option<Ms>,
    pub(crate) observed_at: Ms,
}

impl Member {
    pub(crate) fn new(severity: IncidentSeverity, since: Ms) -> Self {
        Self {
            monitor: None,
            state: MemberState::Failing,
            severity,
            observed_severity: severity,
            settles_at: None,
            verdict: None,
            details: Details::default(),
            worst: (None, Details::default()),
            since,
            until: None,
            observed_at: since,
        }
    }

    /// Returns whether the member keeps its incident open.
    pub(crate) const fn is_active(&self) -> bool {
        match self.state {
            MemberState::Failing | MemberState::Muted => true,
            MemberState::Recovered => self.settles_at.is_some(),
            MemberState::Paused | MemberState::Deleted | MemberState::Moved => false,
        }
    }

    pub(crate) const fn has_left(&self) -> bool {
        matches!(
            self.state,
            MemberState::Paused | MemberState::Deleted | MemberState::Moved
        )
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
        }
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
