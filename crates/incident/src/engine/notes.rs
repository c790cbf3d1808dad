//! Adds, corrects and withdraws notes.

use api_types::NOTE_REVISION;
use api_types::incidents::TimelineEvent;

use super::Engine;
use super::actions::MAX_NOTES;
use super::responses::Author;
use crate::perspective::Perspective;
use crate::{ActionError, Entry, Ms, Note, Record};

const CORRECTED: &str = "was corrected to: ";
const WITHDRAWN: &str = "was withdrawn: ";

/// The reason why a note was not revised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevisionError {
    /// The author sees no public note with this number.
    Unknown,
    /// The note also belongs to monitors that the author may not act on.
    Shared,
}

impl Engine {
    /// Adds a note, if there is one, for the author's present members.
    ///
    /// # Errors
    /// If the incident is unknown or has too many notes.
    pub fn add_note(
        &mut self,
        id: u64,
        note: Option<Note>,
        author: Author<'_>,
        now: Ms,
    ) -> Result<(), ActionError> {
        let record = self.record(id).ok_or(ActionError::Unknown)?;
        let Some(Note { text, is_public }) = note else {
            return Ok(());
        };

        let entry = author.entry(record, TimelineEvent::Note, text, now);
        if notes_like(record, &entry) >= MAX_NOTES {
            return Err(ActionError::TooManyNotes(MAX_NOTES));
        }
        self.log(id, Entry { is_public, ..entry });
        Ok(())
    }

    /// Replaces the text of the `number`th note that the author sees, or makes the note private if `text`
    /// is `None`. A private note records the change.
    ///
    /// # Errors
    /// If that is not a public note, or the author does not cover all its monitors.
    pub fn revise_note(
        &mut self,
        id: u64,
        number: usize,
        text: Option<&str>,
        author: Author<'_>,
        now: Ms,
    ) -> Result<(), RevisionError> {
        let current = self.incidents.get_mut(&id).ok_or(RevisionError::Unknown)?;
        let (key, number) = find_revisable(&current.record, number, author)?;
        let note = current
            .record
            .timeline
            .get_mut(&key)
            .ok_or(RevisionError::Unknown)?;

        let change = match text {
            Some(text) if text == note.text => return Ok(()),
            Some(text) => {
                let old = std::mem::replace(&mut note.text, text.to_owned());
                format!("{CORRECTED}{text}\nBefore: {old}")
            }
            None => {
                note.is_public = false;
                format!("{WITHDRAWN}{}", note.text)
            }
        };
        let text = format!("{NOTE_REVISION}{number} {change}");
        let mut revision = Entry::new(TimelineEvent::Note, text, now).by(author.name);
        revision.own_members.clone_from(&note.own_members);

        // The limit on notes must not keep a mistake public.
        if notes_like(&current.record, &revision) < 2 * MAX_NOTES {
            self.log(id, revision);
        }
        self.dirty.entries.insert((id, key));
        self.edit(id, now, |_| {});
        Ok(())
    }
}

/// Counts the notes that share a limit with `note`. One key must not use up the limit of another.
fn notes_like(record: &Record, note: &Entry) -> usize {
    let notes = record
        .timeline
        .values()
        .filter(|entry| entry.event == TimelineEvent::Note);
    notes
        .filter(|entry| entry.own_members == note.own_members)
        .count()
}

/// Returns the key of the author's `number`th note, and its number among all notes.
fn find_revisable(
    record: &Record,
    number: usize,
    author: Author<'_>,
) -> Result<(u64, usize), RevisionError> {
    let seen = Perspective::new(record, |name| author.covers(name));
    let found = seen.note(number).filter(|(note, _)| note.entry.is_public);
    let (note, number) = found.ok_or(RevisionError::Unknown)?;

    let is_own = match &note.audience {
        Some(names) => names.iter().all(|name| author.covers(name)),
        None => author.covers_all(record),
    };
    is_own
        .then_some((note.key, number))
        .ok_or(RevisionError::Shared)
}

/// Returns the number of the note whose revision `entry` records, and the change. The stored form
/// links the two only through this text.
pub(crate) fn revision_of(entry: &Entry) -> Option<(usize, &str)> {
    let (number, change) = entry.text.strip_prefix(NOTE_REVISION)?.split_once(' ')?;
    let is_revision = entry.event == TimelineEvent::Note
        && !entry.is_public
        && (change.starts_with(CORRECTED) || change.starts_with(WITHDRAWN));
    is_revision.then_some((number.parse().ok()?, change))
}
