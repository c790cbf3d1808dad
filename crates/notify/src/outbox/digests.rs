//! Summarises a storm of incidents for the channels that people read.

use std::collections::BTreeSet;

use api_types::has_ended_without_recovery;
use resource::IncidentSeverity;

use super::deliveries::Draft;
use super::storage::Key;
use super::thread::Thread;
use super::view::View;
use super::{Ms, Outbox};
use crate::ending::Ending;
use crate::message::MAX_NAMES;
use crate::{DigestEntry, Event};

/// Maximum number of incidents that one digest names.
const MAX_DIGEST_ENTRIES: usize = 50;

impl Outbox {
    /// Decides whether a new page is left to a digest. An incident that has had a message of its
    /// own never is.
    pub(super) fn choose_digest(
        &mut self,
        channel: &str,
        thread: &mut Thread,
        view: &View<'_>,
        now: Ms,
    ) {
        let queue = self.queues.get_mut(channel);
        let Some(queue) = queue.filter(|_| thread.is_digested || !thread.is_open) else {
            return;
        };
        let is_eligible = queue.capabilities.gets_digests && !view.incident.drill;
        let is_critical =
            view.severity() == IncidentSeverity::Critical && !view.incident.is_resolved();
        // Such a page is already a summary, and a digest would delay it by up to another minute.
        let is_storm = is_critical && thread.is_open && view.members.len() > MAX_NAMES;
        thread.is_digested =
            is_eligible && !is_storm && !queue.digest.admit(queue.pacing, is_critical, now);
    }

    pub(super) fn add_to_digest(&mut self, channel: &str, id: u64, thread: &mut Thread, now: Ms) {
        if let Some(queue) = self.queues.get_mut(channel) {
            thread.awaits_digest = true;
            queue.digest.add(id, now);
        }
    }

    /// Queues the digests that are due.
    pub(super) fn send_digests(&mut self, now: Ms) {
        let queues = self.queues.iter_mut();
        let due = queues.filter_map(|(name, queue)| Some((name.clone(), queue.digest.take(now)?)));
        for (channel, ids) in due.collect::<Vec<_>>() {
            let mut incidents = Vec::new();
            let mut recovered = BTreeSet::new();
            for id in ids {
                let tracked = self.tracked.get_mut(&id);
                let thread = tracked.and_then(|it| it.threads.get_mut(&channel));
                let (Some(thread), Some(live)) = (thread, self.live.get(&id)) else {
                    continue;
                };
                self.dirty.insert(Key::Incident(id));
                if !std::mem::take(&mut thread.awaits_digest) || !thread.is_digested {
                    continue;
                }
                let mut entry = DigestEntry::of(&live.incident);
                entry.is_resolved = !thread.is_open;
                if entry.is_resolved && thread.ending != Ending::Recovered {
                    entry.title = format!(
                        "without a recovery, because {}: {}",
                        thread.ending.text(),
                        entry.title
                    );
                } else if entry.is_resolved
                    && !has_ended_without_recovery(&live.incident, &live.context.facts)
                {
                    recovered.insert(id);
                }
                incidents.push(entry);
            }
            // Open critical incidents come first, because only the first entries are shown.
            incidents.sort_by_key(|entry| (entry.is_resolved, entry.severity != "critical"));
            let (total, covers) = (incidents.len(), incidents.iter().map(|it| it.id).collect());
            incidents.truncate(MAX_DIGEST_ENTRIES);
            if total > 0 {
                let event = Event::Digest { incidents, total };
                let mut draft = Draft::new("digest", event, self.link("/incidents"), now);
                draft.covers = covers;
                draft.notification.context.recovered = Some(recovered);
                self.enqueue(&channel, draft, now);
            }
        }
    }
}
