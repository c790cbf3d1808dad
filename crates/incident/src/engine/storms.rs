//! Collects a team's outages in one incident when many begin together.
//!
//! The members need not share a cause, so none joins silently. The incident alerts again for them, at
//! most once in [`ALERT_INTERVAL`].

use api_types::incidents::{IncidentKind, IncidentSeverity, TimelineEvent};
use assessment::Concern;
use serde::{Deserialize, Serialize};

use super::Engine;
use super::teams::Team;
use super::timers::Timer;
use crate::topic::Topic;
use crate::{Entry, Header, MINUTE, Ms, Subject};

/// A storm begins after this many critical incidents of a team have alerted within [`WINDOW`].
const THRESHOLD: usize = 10;
/// A storm also stops accepting members when none has joined for this long.
const WINDOW: Ms = 2 * MINUTE;
/// It accepts none after this time, so that a trickle of outages cannot prolong it.
const MAX_AGE: Ms = 10 * MINUTE;
const ALERT_INTERVAL: Ms = MINUTE;
const GROUP: &str = "storm";
const KIND: IncidentKind = IncidentKind::Availability;

/// The pace of a storm incident's alerts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Storm {
    /// Unlike the incident's `raised_at`, this follows a clock that is set back.
    pub(super) alerted_at: Ms,
    /// Whether a member has begun to fail since then.
    pub(super) owes_alert: bool,
}

impl Storm {
    pub(super) const fn alerted(now: Ms) -> Self {
        Self {
            alerted_at: now,
            owes_alert: false,
        }
    }

    fn due_at(self) -> Option<Ms> {
        self.owes_alert.then_some(self.alerted_at + ALERT_INTERVAL)
    }
}

/// Which teams get storm incidents.
#[derive(Debug, Default)]
pub(super) struct StormPolicy {
    is_on: bool,
    routers: Team,
    pagers: Team,
}

impl StormPolicy {
    fn applies_to(&self, team: &Team) -> bool {
        // A router would send the storm's one alert to the owner of only one monitor.
        self.is_on && (team.is_disjoint(&self.routers) || !team.is_disjoint(&self.pagers))
    }
}

impl Engine {
    /// Names the channels that route and group alerts by their labels, and those that page for each alert.
    pub fn set_storm_channels(&mut self, routers: Team, pagers: Team) {
        (self.storms.routers, self.storms.pagers) = (routers, pagers);
    }

    /// Sets whether outages may be grouped into storm incidents. A new engine does not group them.
    pub const fn set_storm_grouping(&mut self, is_on: bool) {
        self.storms.is_on = is_on;
    }

    /// Returns the storm incident for a critical problem that would otherwise alert by itself, if its
    /// team is in a storm.
    pub(super) fn place_in_storm(
        &mut self,
        subject: &Subject,
        team: &Team,
        now: Ms,
    ) -> Option<(u64, TimelineEvent)> {
        // Findings with one symptom already share an incident, and a storm has one row for each monitor.
        if !Topic::of(subject).is(Concern::Verdict) || !self.storms.applies_to(team) {
            return None;
        }
        let latest = self
            .with_key(KIND, GROUP, team)
            .next()
            .filter(|it| now < it.join_until);
        let (id, event) = match latest {
            Some(storm) if storm.resolved_at.is_none() => (storm.id, TimelineEvent::Joined),
            // A snooze covers only the members that the incident has, and does not end the storm.
            _ if latest.is_some_and(|it| it.snoozed_until.is_some())
                || self.recent_alerts(team, now) >= THRESHOLD =>
            {
                (self.open_storm(team, now), TimelineEvent::Opened)
            }
            Some(_) | None => return None,
        };
        self.edit(id, now, |header| {
            header.join_until = (now + WINDOW).min(header.opened_at + MAX_AGE)
        });
        Some((id, event))
    }

    fn recent_alerts(&self, team: &Team, now: Ms) -> usize {
        let counts = |it: &&Header| {
            it.raised_at.abs_diff(now) < WINDOW
                && (it.kind, it.severity) == (KIND, IncidentSeverity::Critical)
                && it.team.as_ref() == Some(team)
        };
        self.records().map(|it| &it.header).filter(counts).count()
    }

    fn open_storm(&mut self, team: &Team, now: Ms) -> u64 {
        let id = self.create(KIND, IncidentSeverity::Critical, now);
        self.edit(id, now, |header| {
            header.team = Some(team.clone());
            header.storm = Some(Storm::alerted(now));
        });
        self.add_group(id, GROUP.to_owned(), now);
        let text = format!(
            "Many servers of this team are failing. Further outages join this incident, which alerts \
             again at most once a minute. To list them all: parallax incident show {id}"
        );
        self.log(id, Entry::new(TimelineEvent::Note, text, now));
        id
    }

    /// Alerts for the new failure of a storm's member, now or when the interval has passed.
    pub(super) fn announce_in_storm(&mut self, id: u64, since: Ms, now: Ms) {
        self.edit(id, now, |header| {
            header.failed_at = Some(now);
            // The alert describes the latest failure, which may have another cause.
            (header.evidence, header.later_evidence, header.deploy) = (None, None, None);
            header.since = since;
            header.storm = header.storm.map(|it| Storm {
                owes_alert: true,
                ..it
            });
        });
        self.raise_storm_if_due(id, now);
        self.schedule_storm_alert(id);
    }

    pub(super) fn schedule_storm_alert(&mut self, id: u64) {
        if let Some(due) = self.header(id).and_then(|it| it.storm?.due_at()) {
            self.timers.insert((due, Timer::Storm(id)));
        }
    }

    pub(super) fn raise_storm_if_due(&mut self, id: u64, now: Ms) {
        let due = self.header(id).and_then(|it| it.storm?.due_at());
        if due.is_none_or(|at| now < at) {
            return;
        }
        if self.incidents[&id]
            .active
            .contains_key(&IncidentSeverity::Critical)
        {
            self.raise(id, "More monitors have failed since the last alert", now);
            self.acknowledge_if_answered(id, now);
        } else {
            self.edit(id, now, |header| header.storm = Some(Storm::alerted(now)));
        }
    }
}
