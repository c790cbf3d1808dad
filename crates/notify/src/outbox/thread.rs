//! What one channel knows about one incident, and which message it needs next.

use api_types::Time;
use api_types::incidents::{Incident, IncidentMember, IncidentState, MemberState, TimelineEvent};
use resource::IncidentSeverity;
use serde::{Deserialize, Serialize};

use super::routing::{Audience, earliest, severity};
use super::{MINUTE, Ms, unix_ms};
use crate::{Change, ChannelState};

/// How long a warning must last before it is sent.
const WARNING_DELAY: Ms = 30_000;
/// Minimum time between a message and an update that is not urgent.
const UPDATE_INTERVAL: Ms = MINUTE;
/// How long a channel's members must have recovered before it receives a resolution, while other
/// members still fail. Incidents use the same period.
const CLEAR_PERIOD: Ms = MINUTE;
/// Maximum number of member names that a thread stores for its final message.
const MAX_NAMES: usize = 100;
/// Maximum number of timeline entries in a message. The latest are included.
const MAX_TIMELINE: usize = 20;

/// The part of an incident that is routed to a channel.
#[derive(Debug)]
pub(super) struct View<'a> {
    incident: &'a Incident,
    members: Vec<&'a IncidentMember>,
    /// When the incident was opened, reopened or rose in severity.
    raised_at: Ms,
    repeat: Option<Ms>,
    is_escalated: bool,
}

fn is_ongoing(member: &IncidentMember) -> bool {
    member.state == MemberState::Failing || member.state == MemberState::Muted
}

impl<'a> View<'a> {
    pub(super) fn new(incident: &'a Incident, audience: &Audience, raised_at: Ms) -> Self {
        let members = audience.members.iter();
        Self {
            incident,
            members: members.filter_map(|at| incident.members.get(*at)).collect(),
            raised_at,
            repeat: audience.repeat,
            is_escalated: audience.is_escalated,
        }
    }

    /// Returns the view of a channel that no route selects any longer.
    pub(super) fn unrouted(incident: &'a Incident, thread: &Thread) -> Self {
        let members = incident.members.iter();
        let known = members.filter(|member| thread.monitors.contains(&member.monitor));
        Self {
            members: known.collect(),
            ..Self::new(incident, &Audience::default(), 0)
        }
    }

    fn is_whole(&self) -> bool {
        self.members.len() == self.incident.members.len()
    }

    fn severity(&self) -> IncidentSeverity {
        let whole = severity(&self.incident.severity);
        let own = self.members.iter().map(|it| severity(&it.severity)).max();
        own.filter(|_| !self.is_whole()).unwrap_or(whole).min(whole)
    }

    fn is_acknowledged(&self) -> bool {
        self.incident.state == IncidentState::Acknowledged
    }

    fn is_muted(&self) -> bool {
        let has = |state| self.members.iter().any(|member| member.state == state);
        self.incident.muted || (has(MemberState::Muted) && !has(MemberState::Failing))
    }

    /// Returns when the last member recovered or left, if all have.
    fn recovered_at(&self) -> Option<Time> {
        let is_over = !self.members.iter().any(|member| is_ongoing(member));
        let latest = self.members.iter().filter_map(|member| member.until).max();
        latest.filter(|_| is_over)
    }

    /// Returns a measure of the problem that grows when a member joins, becomes critical, fails
    /// again or is still failing after its maintenance.
    fn impact(&self, now: Ms) -> usize {
        let counts = |member: &&&IncidentMember| {
            let is_recent = |until| now < unix_ms(until) + CLEAR_PERIOD;
            member.state == MemberState::Failing
                || member.state == MemberState::Recovered && member.until.is_some_and(is_recent)
        };
        let members = self.members.iter().filter(counts);
        members
            .map(|member| 1 + usize::from(severity(&member.severity) == IncidentSeverity::Critical))
            .sum()
    }

    fn noted_at(&self) -> Option<Time> {
        let mut entries = self.incident.timeline.iter().rev();
        Some(entries.find(|entry| entry.event == TimelineEvent::Note)?.at)
    }

    /// Returns the earliest time for the first message.
    fn opens_at(&self) -> Ms {
        let is_urgent = self.severity() == IncidentSeverity::Critical || self.incident.drill;
        if is_urgent {
            0
        } else {
            self.raised_at + WARNING_DELAY
        }
    }

    /// Returns whether the problem lasted until the first message was due.
    fn was_due(&self, now: Ms) -> bool {
        let end = self.recovered_at().or(self.incident.resolved_at);
        end.map_or(now, unix_ms) >= self.opens_at()
    }

    /// Removes the members of other channels from `seen`, and everything that describes them.
    fn confine(&self, seen: &mut Incident) {
        seen.members = self.members.iter().copied().cloned().collect();
        seen.monitors = seen.members.iter().map(|it| it.monitor.clone()).collect();
        // Members are sorted by name.
        let is_own = |monitor: &String| seen.monitors.binary_search(monitor).is_ok();
        let timeline = &mut seen.timeline;
        timeline.retain(|entry| entry.monitor.as_ref().is_none_or(is_own));
        seen.evidence.take_if(|it| !is_own(&it.monitor));
        if seen.deploy.take_if(|it| !is_own(&it.monitor)).is_some() {
            seen.change.clear();
        }
        let members = || self.members.iter();
        let weight = |it: &&&IncidentMember| (is_ongoing(it), severity(&it.severity));
        let Some(lead) = members().rev().max_by_key(weight) else {
            return;
        };
        seen.since = members().map(|it| it.since).fold(lead.since, Time::min);
        seen.summary.clone_from(&lead.summary);
        seen.reason.clone_from(&lead.reason);
        seen.scope.clone_from(&lead.scope);
        seen.regions.clone_from(&lead.regions);
        if !seen.manual {
            let affected = members().filter(|it| is_ongoing(it) == is_ongoing(lead));
            seen.title = match affected.count() - 1 {
                0 => lead.title.clone(),
                1 => format!("{}, and 1 more monitor is affected", lead.title),
                more => format!("{}, and {more} more monitors are affected", lead.title),
            };
        }
    }

    /// Returns the incident as the channel sees it in a message about `change`.
    pub(super) fn render(&self, change: Change) -> Incident {
        let mut seen = self.incident.clone();
        seen.severity = self.severity().into();
        if !self.is_whole() {
            self.confine(&mut seen);
        }
        let recovered_at = self.recovered_at();
        if change == Change::Resolved && !seen.is_resolved() && recovered_at.is_some() {
            seen.state = IncidentState::Resolved.into();
            seen.resolved_at = recovered_at;
        }
        let excess = seen.timeline.len().saturating_sub(MAX_TIMELINE);
        seen.timeline.drain(..excess);
        seen.timeline_dropped += excess as u64;
        seen
    }
}

/// What a thread needs now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Send(Change),
    /// Nothing until this time, or until the incident changes.
    Wait(Option<Ms>),
}

/// The state of an incident as it was last queued for a channel.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Thread {
    /// Whether the channel has a message about the incident, but no resolution.
    pub(super) is_open: bool,
    /// Whether a closed thread needs no resolution, because it had one or was muted.
    pub(super) is_settled: bool,
    pub(super) is_escalated: bool,
    /// Whether the channel receives this incident in digests.
    pub(super) is_digested: bool,
    /// Whether the next digest must include the incident.
    pub(super) awaits_digest: bool,
    is_acknowledged: bool,
    severity: IncidentSeverity,
    noted_at: Option<Time>,
    /// The latest [`View::impact`], and whether it has grown since the latest message.
    impact: usize,
    has_grown: bool,
    monitors: Vec<String>,
    /// When the latest message was queued.
    pub(super) sent_at: Ms,
    /// When the latest message that asks for attention was queued. Reminders count from it.
    alerted_at: Ms,
    /// The service's own identifiers for the incident.
    pub(super) state: ChannelState,
}

impl Thread {
    /// Returns what the channel needs. `view` is `None` if no route selects the channel.
    pub(super) fn next(&mut self, view: Option<&View<'_>>, now: Ms) -> Next {
        let Some(view) = view else {
            return self.close();
        };
        if view.incident.is_resolved() {
            // The coordinator may have been stopped for the whole life of the incident.
            if view.was_due(now) && !self.is_settled {
                return Next::Send(Change::Resolved);
            }
            return self.close();
        }
        let impact = view.impact(now);
        self.has_grown |= std::mem::replace(&mut self.impact, impact) < impact;
        let clears_at = view.recovered_at().map(|at| unix_ms(at) + CLEAR_PERIOD);
        if clears_at.is_some_and(|at| at <= now) {
            // If no member fails, the incident is about to be resolved as a whole.
            let continues = view.incident.members.iter().any(is_ongoing);
            return if continues {
                self.close()
            } else {
                Next::Wait(None)
            };
        }
        if view.is_muted() {
            self.is_settled = !self.is_open;
            return Next::Wait(None);
        }
        let (change, at) = if self.is_open {
            self.next_update(view, clears_at.is_some())
        } else if clears_at.is_some() && (view.is_escalated || !view.was_due(now)) {
            // The problem ended before this channel was to be told.
            return Next::Wait(None);
        } else if view.is_escalated {
            (Change::Escalation, Some(view.opens_at()))
        } else {
            (Change::Opened, Some(view.opens_at()))
        };
        if at.is_some_and(|at| at <= now) {
            return Next::Send(change);
        }
        Next::Wait(earliest(at, clears_at))
    }

    fn close(&self) -> Next {
        if self.is_open {
            Next::Send(Change::Resolved)
        } else {
            Next::Wait(None)
        }
    }

    /// Returns the next message of an open thread, and when it is due.
    fn next_update(&self, view: &View<'_>, has_recovered: bool) -> (Change, Option<Ms>) {
        let (severity, is_acknowledged) = (view.severity(), view.is_acknowledged());
        // Only a rise in severity or a recurrence withdraws an acknowledgement.
        if severity > self.severity || (self.is_acknowledged && !is_acknowledged) {
            return (Change::Updated, Some(0));
        }
        if is_acknowledged && !self.is_acknowledged {
            return (Change::Acknowledged, Some(0));
        }
        if view.is_escalated && !self.is_escalated && !has_recovered {
            return (Change::Escalation, Some(0));
        }
        let has_news = !has_recovered && (severity < self.severity || self.has_grown);
        let update = has_news || view.noted_at() > self.noted_at;
        let update_at = update.then_some(self.sent_at + UPDATE_INTERVAL);
        let repeat = view.repeat.filter(|_| !is_acknowledged && !has_recovered);
        let reminder_at = repeat.map(|repeat| self.alerted_at + repeat);
        match earliest(update_at, reminder_at) {
            at if at == update_at => (Change::Updated, at),
            at => (Change::Reminder, at),
        }
    }

    /// Records that a message about `change` was queued.
    pub(super) fn record(&mut self, change: Change, view: &View<'_>, now: Ms) {
        let has_risen =
            view.severity() > self.severity || (self.is_acknowledged && !view.is_acknowledged());
        match change {
            Change::Opened | Change::Escalation | Change::Reminder => self.alerted_at = now,
            Change::Updated if has_risen => self.alerted_at = now,
            Change::Updated | Change::Acknowledged | Change::Resolved => {}
        }
        // An acknowledgement is always a message of its own, because pagers act on it.
        self.is_acknowledged =
            view.is_acknowledged() && (self.is_acknowledged || change == Change::Acknowledged);
        self.is_open = change != Change::Resolved;
        self.is_settled = !self.is_open;
        self.is_acknowledged &= self.is_open;
        self.is_escalated = self.is_open && view.is_escalated;
        self.severity = view.severity();
        self.noted_at = view.noted_at();
        self.has_grown = false;
        let members = view.members.iter().take(MAX_NAMES);
        self.monitors = members.map(|member| member.monitor.clone()).collect();
        self.sent_at = now;
    }
}
