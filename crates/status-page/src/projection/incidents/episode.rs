//! The periods in which a monitor's target was unavailable.

use api_types::incidents::{Incident, IncidentKind, IncidentMember, IncidentSeverity, MemberState};
use model::verdict::Verdict;
use record::{Entry, Service, Timeline};
use verdict::Ms;

use crate::projection::ms;

/// The time from a monitor's failure until it recovers or is no longer monitored.
#[derive(Debug, Clone)]
pub(super) struct Episode<'a> {
    pub(super) monitor: &'a str,
    /// The position of the component on the page.
    pub(super) component: usize,
    /// The failure that began the episode.
    pub(super) first: Entry,
    /// The changes after it. The last one ends the episode, unless it continues.
    pub(super) later: Vec<Entry>,
}

impl<'a> Episode<'a> {
    /// Returns a monitor's episodes until it left the component. `incidents` supply those from before
    /// the log began.
    pub(super) fn all(
        monitor: &'a str,
        component: usize,
        timeline: &Timeline,
        left_at: Option<Ms>,
        incidents: &[(&Incident, &IncidentMember)],
    ) -> Vec<Self> {
        let new = |first, later| Self {
            monitor,
            component,
            first,
            later,
        };
        let mut episodes = Vec::<Self>::new();
        let mut served_at = 0;
        let entries = timeline.announcements(left_at);
        let began = entries.first().map_or(Ms::MAX, |first| first.at);
        for mut entry in entries {
            if entry.service.is_serving() || entry.service == Service::Unmonitored {
                served_at = entry.at;
            }
            match episodes.last_mut().filter(|last| last.end().is_none()) {
                Some(open) => open.later.push(entry),
                None if entry.service.is_failing() => {
                    entry.from = entry.began.map_or(entry.from, |it| it.max(served_at));
                    episodes.push(new(entry, Vec::new()));
                }
                None => {}
            }
        }
        let entry = |at, service| Entry::new(at, at, service);
        for (incident, member) in incidents {
            let until = member.until.map(ms).filter(|until| *until < began);
            if let Some((until, service)) = until.zip(failure(incident, member)) {
                let end = if member.state == MemberState::Recovered {
                    Service::Up
                } else {
                    Service::Unmonitored
                };
                let first = entry(ms(member.since).min(until), service);
                episodes.push(new(first, vec![entry(until, end)]));
            }
        }
        episodes
    }

    /// Returns the entry that ended the episode.
    pub(super) fn end(&self) -> Option<Entry> {
        let ends = |it: &Entry| it.service.is_serving() || it.service == Service::Unmonitored;
        self.later.last().copied().filter(ends)
    }

    /// Returns when the episode ended, or the latest possible time.
    pub(super) fn until(&self) -> Ms {
        self.end().map_or(Ms::MAX, |end| end.at)
    }

    /// Returns whether an internal incident is about this episode.
    pub(super) fn is_in(&self, incident: &Incident, member: &IncidentMember) -> bool {
        let (from, until) = (self.first.at, self.until());
        let left_at = member.until.or(incident.resolved_at).map_or(Ms::MAX, ms);
        let (failed_at, opened_at) = (ms(member.since), ms(incident.opened_at));
        // The incident of a late outage opens after its end.
        let is_late = |end: Entry| {
            end.from == left_at
                || left_at <= opened_at && failed_at < end.from && self.first.from < left_at
        };
        let overlaps =
            failed_at.max(opened_at) <= until && from < left_at || self.end().is_some_and(is_late);
        // A lockout has no verdict of its own.
        let has_paged = is_measured(incident) && incident.severity == IncidentSeverity::Critical;
        // A member's row describes only its latest failure.
        let is_recorded = || {
            let entries = incident.timeline.iter();
            let mut own = entries.filter(|it| it.monitor.as_deref() == Some(self.monitor));
            own.any(|entry| {
                let verdict = entry.verdict.as_ref().and_then(|it| it.known());
                (from..until).contains(&ms(entry.at))
                    && (unavailable(verdict).is_some() || has_paged && verdict.is_some())
            })
        };

        overlaps && (has_paged || failure(incident, member).is_some())
            || is_measured(incident) && is_recorded()
    }

    /// Ends an episode that has no current evidence, because a person closed its incident at `at`.
    pub(super) fn close(&mut self, at: Ms) {
        let last = self.later.last().copied().unwrap_or(self.first);
        if self.end().is_none() && !last.service.is_failing() {
            let at = at.max(last.at);
            self.later.push(Entry::new(at, at, Service::Unmonitored));
        }
    }
}

/// Returns whether verdicts opened an incident.
fn is_measured(incident: &Incident) -> bool {
    incident.kind == IncidentKind::Availability && !incident.manual
}

fn unavailable(verdict: Option<&Verdict>) -> Option<Service> {
    Some(Service::of_verdict(*verdict?)).filter(|service| service.is_failing())
}

/// Returns the worst state of a member, if it was unavailable to some or all users.
fn failure(incident: &Incident, member: &IncidentMember) -> Option<Service> {
    unavailable(member.worst_verdict.as_ref()?.known()).filter(|_| is_measured(incident))
}
