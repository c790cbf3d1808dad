//! The timeline, state and start of an incident, for a reader who may see only some of its members.

use std::collections::BTreeMap;

use api_types::incidents::{MemberState, TimelineEntry, TimelineEvent};
use api_types::{NOTE_REVISION, Time};

use crate::audience::Addressed;
use crate::engine::notes::revision_of;
use crate::{Header, Member, Ms, Record};

/// The part of an incident that one reader sees.
pub(crate) struct Perspective<'a> {
    record: &'a Record,
    members: Vec<&'a Member>,
    entries: Vec<Addressed<'a>>,
    /// The number that each visible note has among all notes.
    note_numbers: Vec<usize>,
}

impl<'a> Perspective<'a> {
    pub(crate) fn new(record: &'a Record, is_visible: impl Fn(&str) -> bool) -> Self {
        let mut entries = record.addressed_entries();
        let notes = entries.iter().filter(|entry| entry.is_note()).zip(1..);
        let notes = notes.filter(|(note, _)| note.reaches(&is_visible));
        let note_numbers = notes.map(|(_, number)| number).collect();

        entries.retain(|entry| entry.reaches(&is_visible));
        let members = record.named_members().filter(|(name, _)| is_visible(name));
        Self {
            record,
            members: members.map(|(_, member)| member).collect(),
            entries,
            note_numbers,
        }
    }

    /// Returns the reader's `number`th note, and its number among all notes.
    pub(crate) fn note(&self, number: usize) -> Option<(&Addressed<'a>, usize)> {
        let notes = self.entries.iter().filter(|entry| entry.is_note());
        notes
            .zip(self.note_numbers.iter().copied())
            .nth(number.checked_sub(1)?)
    }

    pub(crate) fn timeline(&self) -> Vec<TimelineEntry> {
        self.entries
            .iter()
            .map(|entry| self.timeline_entry(entry))
            .collect()
    }

    /// Returns the audiences that are not all members, by position in [`Self::timeline`].
    pub(crate) fn audiences(&self) -> BTreeMap<usize, Vec<String>> {
        let audiences = self
            .entries
            .iter()
            .enumerate()
            .filter_map(|(position, entry)| {
                let names = entry.audience.as_ref()?.iter().copied();
                Some((position, names.map(str::to_owned).collect()))
            });
        audiences.collect()
    }

    fn timeline_entry(&self, addressed: &Addressed<'_>) -> TimelineEntry {
        let entry = addressed.entry;
        let renumbered = revision_of(entry).and_then(|(number, change)| {
            let number = self.note_numbers.binary_search(&number).ok()? + 1;
            Some(format!("{NOTE_REVISION}{number} {change}"))
        });
        let monitor = match addressed.audience.as_deref() {
            Some([only]) if self.members.len() > 1 => Some((*only).to_owned()),
            Some(_) | None => entry.monitor.clone(),
        };

        TimelineEntry {
            at: Time::from_unix_ms(entry.at),
            event: entry.event.into(),
            text: renumbered.unwrap_or_else(|| entry.text.clone()),
            monitor,
            verdict: entry.verdict.map(Into::into),
            actor: entry.actor.clone(),
            public: entry.is_public,
        }
    }

    fn is_whole(&self) -> bool {
        self.members.len() == self.record.members.len()
    }

    /// Returns the header with the responses that cover the reader's members, and no others.
    pub(crate) fn header(&self) -> Header {
        let mut header = self.record.header.clone();
        if self.is_whole() {
            return header;
        }

        let is_foreign = |(at, actor): &mut (Ms, String)| {
            !self.entries.iter().any(|shown| {
                let entry = shown.entry;
                (entry.event, entry.at, entry.actor.as_ref())
                    == (TimelineEvent::Acknowledged, *at, Some(&*actor))
                    && entry.own_members.is_none()
            })
        };
        header.acknowledged.take_if(is_foreign);

        let mut members = self.members.clone();
        if members.iter().any(|member| member.is_active()) {
            members.retain(|member| member.is_active());
        }
        let responses: Option<Vec<_>> = members
            .iter()
            .map(|member| member.response.as_ref())
            .collect();
        let responses = responses.unwrap_or_default();
        let Some(latest) = responses.iter().max_by_key(|response| response.at) else {
            return header;
        };

        if responses
            .iter()
            .any(|response| response.snoozed_until.is_none())
        {
            header.acknowledged = Some((latest.at, latest.actor.clone()));
        } else if header.resolved_at.is_none() {
            header.resolved_at = Some(latest.at);
            header.resolved_by = Some(latest.actor.clone());
        }
        header
    }

    /// Returns the start to show. An alert is about the latest failure, but an incident that has ended
    /// has lasted since the first.
    pub(crate) fn since(&self, header: &Header) -> Ms {
        let members = self
            .members
            .iter()
            .filter(|member| member.state != MemberState::Moved);
        let is_ended = header.resolved_at.is_some();

        let returned = members
            .clone()
            .filter(|member| is_ended && member.severity >= header.severity);
        let first_episodes = returned.filter_map(|member| member.history.first_episode());

        let since = if header.storm.is_some() && is_ended {
            members
                .map(|member| {
                    member
                        .joining
                        .map_or(member.since, |first| first.since.min(member.since))
                })
                .min()
        } else if header.storm.is_some() && !self.is_whole() {
            members.map(|member| member.since).max()
        } else if is_ended && self.record.members.len() > 1 {
            let as_severe = members.filter(|member| member.severity >= header.severity);
            as_severe.map(|member| member.since.min(header.since)).min()
        } else {
            None
        };
        first_episodes.fold(since.unwrap_or(header.since), Ms::min)
    }
}
