//! The state of all current incidents, and the bookkeeping that every change shares.

pub(crate) mod actions;
mod attention;
mod changes;
mod corrections;
mod current;
mod endings;
mod grouping;
pub(crate) mod ignored;
mod inhibitions;
pub(crate) mod joiners;
pub(crate) mod notes;
mod observe;
mod past;
mod pending;
mod queries;
mod rechecks;
mod replacements;
pub(crate) mod responses;
mod restatements;
mod rewind;
pub(crate) mod storms;
pub(crate) mod teams;
mod timers;

use std::collections::{BTreeMap, BTreeSet};

use api_types::incidents::{IncidentKind, IncidentSeverity, TimelineEvent};
use serde::{Deserialize, Serialize};

pub use actions::{ActionError, Manual, Note};
use current::Current;
use pending::Pending;
use teams::Teams;
use timers::Timer;

use crate::audience::Joining;
use crate::{Entry, Header, Member, Ms, Observation, Record, Subject};

/// Maximum number of timeline entries, not counting notes.
pub(crate) const MAX_EVENTS: usize = 200;
/// Number of entries at the start of a timeline that are never dropped.
const FIRST_EVENTS: usize = 50;

/// The state of a failing subject that is in no incident.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Track {
    /// The problem opens an incident if it lasts until `due`.
    Pending {
        /// When the incident opens.
        due: Ms,
        /// The latest observation.
        observation: Box<Observation>,
    },
}

/// A row to store. `None` deletes it.
#[derive(Debug, Clone, PartialEq)]
pub enum Write {
    /// The header of an incident.
    Header {
        /// The header.
        header: Box<Header>,
        /// Whether clients can see a difference, so that channels may need a message.
        is_changed: bool,
    },
    /// A member, by incident and name.
    Member(u64, String, Box<Member>),
    /// A timeline entry, by incident and number.
    Entry(u64, u64, Option<Entry>),
    /// The state of a subject outside incidents.
    Track(Subject, Option<Track>),
}

/// The rows that have changed since [`Engine::take_writes`].
#[derive(Debug, Default)]
struct Dirty {
    /// For each incident, whether clients can see a difference.
    headers: BTreeMap<u64, bool>,
    /// The incidents that have opened or alerted again.
    alerts: BTreeSet<u64>,
    members: BTreeSet<(u64, String)>,
    entries: BTreeSet<(u64, u64)>,
    tracks: BTreeSet<Subject>,
    /// The incidents whose members may belong to other teams, and since when.
    teams: BTreeMap<u64, Ms>,
}

/// The incidents that are unresolved, snoozed or recently resolved, and the problems that may open one.
#[derive(Debug, Default)]
pub struct Engine {
    last_id: u64,
    incidents: BTreeMap<u64, Current>,
    /// The incident of which each subject is a member.
    memberships: BTreeMap<Subject, u64>,
    pending: BTreeMap<Subject, Pending>,
    /// The incidents that each group key of each team leads to.
    groups: BTreeSet<(IncidentKind, String, u64)>,
    teams: Teams,
    /// Like `teams`, without the routes that match only critical incidents.
    warning_channels: Teams,
    storms: storms::StormPolicy,
    /// A timer is not removed when its deadline changes. It is checked when it fires.
    timers: BTreeSet<(Ms, Timer)>,
    dirty: Dirty,
}

impl Engine {
    /// Creates an engine whose next incident has the number after `last_id`.
    #[must_use]
    pub fn new(last_id: u64) -> Self {
        Self {
            last_id,
            ..Self::default()
        }
    }

    /// Returns the number of the newest incident, which must be stored with the writes.
    #[must_use]
    pub const fn last_id(&self) -> u64 {
        self.last_id
    }

    /// Adds a stored incident. A final one can receive notes until [`Self::take_writes`].
    pub fn restore(&mut self, record: Record) {
        let (id, kind) = (record.header.id, record.header.kind);
        let entries = record.timeline.values();
        let mut current = Current {
            events: entries.filter(|e| e.event != TimelineEvent::Note).count(),
            record: Record::new(record.header),
            active: BTreeMap::new(),
            failing: 0,
            by_alert: BTreeMap::new(),
            unanswered: 0,
        };
        let header = &current.record.header;
        let is_linked = !header.is_final && header.manual_title.is_none();
        if is_linked {
            self.groups.extend(grouping::index_entries(header));
        }
        if header.is_final {
            self.dirty.headers.entry(id).or_default();
        }
        for (name, member) in &record.members {
            current.count(member, 1);
            if is_linked && !member.has_left() && !member.is_superseded {
                let subject = Subject::new(kind, name);
                self.timers.extend(Timer::of_member(&subject, member));
                self.memberships.insert(subject, id);
            }
        }
        current.record.members = record.members;
        current.record.timeline = record.timeline;
        self.incidents.insert(id, current);
        self.schedule_storm_alert(id);
        self.schedule_joiner_alert(id);
        self.schedule_end(id);
    }

    /// Returns an incident that is not final.
    #[must_use]
    pub fn record(&self, id: u64) -> Option<&Record> {
        self.incidents.get(&id).map(|current| &current.record)
    }

    /// Returns the incidents that are not final, oldest first.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.incidents.values().map(|current| &current.record)
    }

    /// Returns the subjects that are in an incident or have a problem.
    #[must_use]
    pub fn subjects(&self) -> BTreeSet<Subject> {
        let subjects = self.memberships.keys().chain(self.pending.keys());
        subjects.cloned().collect()
    }

    /// Returns the rows that have changed, to be stored atomically, and evicts final incidents.
    pub fn take_writes(&mut self) -> Vec<Write> {
        // A team would otherwise be paged for the old incident, and again for its own.
        for (id, now) in std::mem::take(&mut self.dirty.teams) {
            self.regroup(id, now);
        }
        let dirty = std::mem::take(&mut self.dirty);
        let mut writes = Vec::new();
        for (id, name) in dirty.members {
            if let Some(member) = self.record(id).and_then(|r| r.members.get(&name)) {
                writes.push(Write::Member(id, name, Box::new(member.clone())));
            }
        }
        for (id, number) in dirty.entries {
            let entry = self.record(id).and_then(|r| r.timeline.get(&number));
            writes.push(Write::Entry(id, number, entry.cloned()));
        }
        for subject in dirty.tracks {
            let track = self.pending.get(&subject).map(Pending::track);
            writes.push(Write::Track(subject, track));
        }
        for (id, is_changed) in dirty.headers {
            let Some(header) = self.record(id).map(|r| Box::new(r.header.clone())) else {
                continue;
            };
            if header.is_final {
                self.incidents.remove(&id);
            }
            writes.push(Write::Header { header, is_changed });
        }
        writes
    }

    fn header(&self, id: u64) -> Option<&Header> {
        self.record(id).map(|record| &record.header)
    }

    fn members(&self, id: u64) -> impl Iterator<Item = &Member> {
        let record = self.record(id).into_iter();
        record.flat_map(|record| record.members.values())
    }

    /// Returns a subject's incident and its row in it.
    pub(crate) fn member(&self, subject: &Subject) -> Option<(u64, &Member)> {
        let id = *self.memberships.get(subject)?;
        Some((id, self.record(id)?.members.get(&subject.name)?))
    }

    /// Starts an incident without members, and returns its number.
    fn create(&mut self, kind: IncidentKind, severity: IncidentSeverity, now: Ms) -> u64 {
        self.last_id += 1;
        self.restore(Record::new(Header::new(self.last_id, kind, severity, now)));
        self.dirty.alerts.insert(self.last_id);
        self.last_id
    }

    /// Changes a header in a way that clients can see.
    fn edit(&mut self, id: u64, now: Ms, change: impl FnOnce(&mut Header)) {
        if let Some(current) = self.incidents.get_mut(&id) {
            let header = &mut current.record.header;
            header.revision += 1;
            header.updated_at = header.updated_at.max(now);
            change(header);
            self.dirty.headers.insert(id, true);
        }
    }

    fn put_member(&mut self, id: u64, name: &str, mut member: Member) {
        let Some(current) = self.incidents.get_mut(&id) else {
            return;
        };
        let subject = Subject::new(current.record.header.kind, name);
        self.timers.extend(Timer::of_member(&subject, &member));

        member.joining = match current.record.members.get(name) {
            Some(known) => known.joining,
            None => Some(Joining {
                entry: current.record.header.next_entry,
                since: member.since,
            }),
        };
        current.count(&member, 1);
        if let Some(previous) = current.record.members.insert(name.to_owned(), member) {
            current.count(&previous, -1);
        }
        self.dirty.members.insert((id, name.to_owned()));
    }

    /// Changes the row of a subject in its incident, and returns the incident's number.
    fn update_member(
        &mut self,
        subject: &Subject,
        change: impl FnOnce(&mut Member),
    ) -> Option<u64> {
        let (id, member) = self.member(subject)?;
        let mut member = member.clone();
        change(&mut member);
        self.put_member(id, &subject.name, member);
        Some(id)
    }

    /// Like [`Self::update_member`], for a change that clients can see.
    fn revise_member(&mut self, subject: &Subject, now: Ms, change: impl FnOnce(&mut Member)) {
        if let Some(id) = self.update_member(subject, change) {
            self.edit(id, now, |_| {});
        }
    }

    /// Appends to a timeline. A full timeline keeps its start, its end and its notes.
    fn log(&mut self, id: u64, entry: Entry) {
        self.edit(id, entry.at, |header| header.next_entry += 1);
        let Some(current) = self.incidents.get_mut(&id) else {
            return;
        };
        let record = &mut current.record;
        current.events += usize::from(entry.event != TimelineEvent::Note);
        record.timeline.insert(record.header.next_entry, entry);
        self.dirty.entries.insert((id, record.header.next_entry));
        if current.events <= MAX_EVENTS {
            return;
        }
        let entries = record.timeline.iter();
        let mut events = entries.filter(|(_, entry)| entry.event != TimelineEvent::Note);
        if let Some(dropped) = events.nth(FIRST_EVENTS).map(|(number, _)| *number) {
            record.timeline.remove(&dropped);
            record.header.dropped_entries += 1;
            current.events -= 1;
            self.dirty.entries.insert((id, dropped));
        }
    }

    /// Derives an automatic incident's state and severity from its members. `resolution` is the
    /// timeline's text if none of them is active.
    fn evaluate(&mut self, id: u64, resolution: &str, now: Ms) {
        self.acknowledge_if_answered(id, now);
        self.derive_state(id, resolution, now);
        self.plan_joiner_alert(id, now);
    }

    fn derive_state(&mut self, id: u64, resolution: &str, now: Ms) {
        let Some(current) = self.incidents.get(&id) else {
            return;
        };
        let header = &current.record.header;
        let (before, is_failing) = (header.severity, current.failing > 0);
        let highest = current.highest_severity();
        if header.resolved_at.is_some() {
            match header.snoozed_until {
                Some(until) if is_failing && until <= now => {
                    self.raise(id, "The snooze has ended, and the problem continues", now);
                }
                Some(_) if highest.is_none() => {
                    self.edit(id, now, |h| {
                        (h.snoozed_until, h.cleared_at) = (None, Some(now))
                    });
                    self.schedule_end(id);
                }
                Some(_) | None => {}
            }
            return;
        }
        let Some(severity) = highest else {
            self.edit(id, now, |header| header.resolved_at = Some(now));
            self.log(id, Entry::new(TimelineEvent::Resolved, resolution, now));
            self.schedule_end(id);
            return;
        };
        // If no member is failing, the resolution is near and a lower severity would be noise.
        if severity == before || severity < before && !is_failing {
            return;
        }
        self.edit(id, now, |header| {
            header.severity = severity;
            header.is_narrow |= severity < before;
        });
        let verb = if severity > before { "rose" } else { "fell" };
        let text = format!("The severity {verb} to {severity}");
        self.log(id, Entry::new(TimelineEvent::Severity, text, now));
    }

    /// Makes a resolved incident final, which drops what it knew about its members' flaps.
    fn finalise(&mut self, id: u64) {
        let Some(current) = self.incidents.get_mut(&id) else {
            return;
        };
        let record = &mut current.record;
        let kind = record.header.kind;
        record.header.is_final = true;
        self.dirty.headers.entry(id).or_default();
        for entry in grouping::index_entries(&record.header) {
            self.groups.remove(&entry);
        }
        for name in record.members.keys() {
            let subject = Subject::new(kind, name);
            if self.memberships.get(&subject) == Some(&id) {
                self.memberships.remove(&subject);
            }
        }
    }
}
