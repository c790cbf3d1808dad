//! Pages for a monitor that an update added to an incident, because a pager does not notify for updates.
//!
//! Such a *joiner* reaches channels only as an update. The update comes up to a minute later, and
//! notifies nobody at a pager. Storms alert for every joiner by themselves.

use api_types::incidents::{IncidentSeverity, TimelineEvent};
use assessment::Cause;
use serde::{Deserialize, Serialize};

use super::Engine;
use super::responses::Author;
use super::timers::Timer;
use crate::{Entry, Header, MINUTE, Member, Ms, Subject};

/// How long a joiner may outlast the members that paged. Those of one fault recover within this time.
const OUTLAST_DELAY: Ms = 2 * MINUTE;

/// Marks a member whose failure has had no alert of its own, and that no response covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Joiner {
    /// The incident's `raised_at` when the member joined. A later alert names the member.
    pub(super) alert: Ms,
    /// The first revision of the incident that has the failure.
    revision: u64,
}

impl Member {
    /// Returns whether the author has been told of the member's failure.
    pub(super) fn is_known_to(&self, author: Author<'_>, header: &Header) -> bool {
        let joiner = self
            .joiner
            .filter(|joiner| joiner.alert == header.raised_at);
        joiner
            .zip(author.seen_revision)
            .is_none_or(|(joiner, seen)| joiner.revision <= seen)
    }
}

impl Engine {
    /// Records that a member is new to its incident, or to the incident's severity.
    pub(super) fn record_joiner(&mut self, id: u64, subject: &Subject) {
        // An alert that is not stored yet will name the member.
        let header = self.header(id).filter(|_| !self.dirty.alerts.contains(&id));
        let joiner = header.map(|header| Joiner {
            alert: header.raised_at,
            revision: header.revision,
        });
        self.update_member(subject, |member| {
            // A warning about an agent or the mesh is the same whichever members show it.
            let is_named =
                member.monitor.is_some() && member.assessment().cause != Cause::AgentNetwork;
            member.joiner = joiner.filter(|_| is_named);
        });
    }

    /// Lets a response to the whole incident cover the joiners that its author has been told of.
    pub(super) fn cover_joiners(&mut self, id: u64, author: Author<'_>) {
        let Some(header) = self.header(id).cloned() else {
            return;
        };
        self.update_members(id, |member| {
            if member.is_known_to(author, &header) {
                member.joiner = None;
            }
        });
    }

    /// Sets or cancels the time of the alert for an incident's joiners.
    pub(super) fn plan_joiner_alert(&mut self, id: u64, now: Ms) {
        let Some(current) = self.incidents.get_mut(&id) else {
            return;
        };
        let (paged, joiners) = current.count_alerted();
        let header = &mut current.record.header;

        let due = if joiners == 0 || header.storm.is_some() {
            None
        } else if header.is_silenced() {
            Some(now)
        } else if paged == 0 && header.severity == IncidentSeverity::Critical {
            // A person may have acknowledged the page at the pager, which Parallax does not see.
            Some(header.joiner_alert_at.unwrap_or(now + OUTLAST_DELAY))
        } else {
            None
        };

        if std::mem::replace(&mut header.joiner_alert_at, due) != due {
            self.dirty.headers.entry(id).or_default();
            self.schedule_joiner_alert(id);
        }
    }

    pub(super) fn schedule_joiner_alert(&mut self, id: u64) {
        if let Some(due) = self.header(id).and_then(|header| header.joiner_alert_at) {
            self.timers.insert((due, Timer::Joiners(id)));
        }
    }

    pub(super) fn alert_for_joiners(&mut self, id: u64, fired: Ms, now: Ms) {
        let Some(record) = self.record(id) else {
            return;
        };
        let header = &record.header;
        if header.joiner_alert_at != Some(fired) {
            return;
        }

        let joiners = record.named_members().filter(|(_, member)| {
            let alert = member.joiner.map(|joiner| joiner.alert);
            member.failing_severity() >= Some(header.severity) && alert == Some(header.raised_at)
        });

        let Some((name, first)) = joiners.min_by_key(|(_, member)| member.since) else {
            return;
        };
        let (name, since) = (name.to_owned(), first.since);
        let text = if header.is_silenced() {
            "The incident alerts again, because no message had announced this failure before the response"
        } else {
            "The incident alerts again, because this failure has outlasted those that paged"
        };

        if header.resolved_at.is_none() {
            let mut entry = Entry::new(TimelineEvent::Transition, text, now);
            entry.monitor = first.monitor.as_ref().map(|_| name.clone());
            self.log(id, entry);
        }
        // This alert announces their failures, so the end of the wait for a flap must not do so again.
        self.update_members(id, |member| {
            if member.joiner.is_some() {
                member.relapse = None;
            }
        });
        self.edit(id, now, |header| {
            header.restart_at(since);
            header.deploy.take_if(|deploy| deploy.monitor != name);
        });
        self.raise(id, text, now);
    }
}
