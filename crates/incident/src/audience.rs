//! Decides which monitors a user's note or response belongs to.
//!
//! An entry's *audience* is the incident's members at the time of writing. For an author who is
//! restricted to some monitors, it is only that author's own members.

use std::cell::OnceCell;

use api_types::incidents::{MemberState, TimelineEvent};
use serde::{Deserialize, Serialize};

use crate::engine::notes::revision_of;
use crate::{Entry, Member, Ms, Record};

/// How a member first entered its incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Joining {
    /// The number of the latest timeline entry at that time. Unlike a time, it has no ties.
    pub(crate) entry: u64,
    /// The start of the member's first failure.
    pub(crate) since: Ms,
}

/// A timeline entry with its audience.
pub(crate) struct Addressed<'a> {
    pub(crate) key: u64,
    pub(crate) entry: &'a Entry,
    /// The sorted monitors, or `None` for all members.
    pub(crate) audience: Option<Vec<&'a str>>,
}

impl Addressed<'_> {
    pub(crate) fn is_note(&self) -> bool {
        self.entry.event == TimelineEvent::Note
    }

    /// Returns whether a reader of the selected monitors may see the entry.
    pub(crate) fn reaches(&self, is_visible: impl Fn(&str) -> bool) -> bool {
        let has_reader = |names: &Vec<&str>| names.iter().any(|name| is_visible(name));
        self.entry.monitor.as_deref().is_none_or(&is_visible)
            && self.audience.as_ref().is_none_or(has_reader)
    }
}

impl Record {
    /// Returns the timeline with the audience of each entry.
    pub(crate) fn addressed_entries(&self) -> Vec<Addressed<'_>> {
        let joinings = OnceCell::new();
        let mut entries = Vec::<Addressed<'_>>::new();
        for (&key, entry) in &self.timeline {
            let revised = revision_of(entry).and_then(|(number, _)| {
                let mut notes = entries.iter().filter(|earlier| earlier.is_note());
                notes.nth(number.checked_sub(1)?)
            });
            let mut audience = if entry.actor.is_none() || entry.monitor.is_some() {
                None
            } else if let Some(own) = &entry.own_members {
                Some(own.iter().map(String::as_str).collect())
            } else if let Some(note) = revised {
                // The record of a revision quotes the note.
                note.audience.clone()
            } else {
                Some(members_at(
                    joinings.get_or_init(|| self.joinings()),
                    key,
                    entry.at,
                ))
            };

            audience.take_if(|names| names.len() == self.members.len());
            entries.push(Addressed {
                key,
                entry,
                audience,
            });
        }
        entries
    }

    /// Returns each member with the number of the last entry that was written without it.
    fn joinings(&self) -> Vec<(&str, &Member, u64)> {
        let joinings = self.named_members().map(|(name, member)| {
            let entry = member.joining.map_or(u64::MAX, |joining| joining.entry);
            (name, member, entry)
        });
        joinings.collect()
    }
}

/// Returns the members that had joined before the entry `key`, and had not moved away by `at`.
fn members_at<'a>(joinings: &[(&'a str, &Member, u64)], key: u64, at: Ms) -> Vec<&'a str> {
    let had_moved = |member: &Member| member.state == MemberState::Moved && member.until < Some(at);
    let mut joined = Vec::from_iter(joinings.iter().filter(|(.., entry)| *entry < key));

    // A note in an incident that every member has left can only be about those members.
    if !joined.iter().all(|(_, member, _)| had_moved(member)) {
        joined.retain(|(_, member, _)| !had_moved(member));
    }
    joined.into_iter().map(|(name, ..)| *name).collect()
}
