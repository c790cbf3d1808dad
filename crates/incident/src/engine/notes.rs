//! Corrects and withdraws public notes.

use api_types::incidents::TimelineEvent;
use api_types::internal::NOTE_REVISION;

use super::Engine;
use super::actions::MAX_NOTES;
use crate::{Entry, Ms};

/// Replaces the text of an incident's `number`th note, or makes the note private if `text` is `None`.
/// A private note records the change. Returns `None` if that is not a public note.
pub fn revise_note(
    engine: &mut Engine,
    id: u64,
    number: usize,
    text: Option<&str>,
    actor: &str,
    now: Ms,
) -> Option<()> {
    let entries = engine.incidents.get_mut(&id)?.record.timeline.iter_mut();
    let mut notes = entries.filter(|(_, it)| it.event == TimelineEvent::Note);
    let (key, note) = notes
        .nth(number.checked_sub(1)?)
        .filter(|(_, it)| it.is_public)?;
    let change = match text {
        Some(text) if text == note.text => return Some(()),
        Some(text) => {
            let old = std::mem::replace(&mut note.text, text.to_owned());
            format!("was corrected to: {text}\nBefore: {old}")
        }
        None => {
            note.is_public = false;
            format!("was withdrawn: {}", note.text)
        }
    };
    engine.dirty.entries.insert((id, *key));
    engine.edit(id, now, |_| {});
    // The limit on notes must not keep a mistake public.
    let current = engine.incidents.get(&id)?;
    if current.record.timeline.len() - current.events < 2 * MAX_NOTES {
        let record = format!("{NOTE_REVISION}{number} {change}");
        engine.log(id, Entry::new(TimelineEvent::Note, record, now).by(actor));
    }
    Some(())
}
