//! Turns the changes of incidents into messages and digests.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_types::Time;
use api_types::incidents::{Incident, IncidentState};
use serde::{Deserialize, Serialize};

use super::deliveries::Draft;
use super::routing::{earliest, route_incident};
use super::storage::Key;
use super::thread::{Next, Thread, View};
use super::{MINUTE, Ms, Outbox, duration_ms, unix_ms};
use crate::{Change, DigestEntry, Event};

/// How long a resolved incident stays tracked. This covers its reopening and the resends.
const RESOLVED_RETENTION: Ms = 10 * MINUTE;
/// Maximum number of incidents that one digest names.
const MAX_DIGEST_ENTRIES: usize = 50;

/// An incident and what each channel knows about it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tracked {
    pub(super) threads: BTreeMap<String, Thread>,
    /// The incident's `raised_at`.
    raised: Time,
    /// The same time, but no later than when it was first seen, in case the clocks differ.
    raised_at: Ms,
    reopened: u32,
    /// When the resolution was routed.
    closed_at: Option<Ms>,
}

/// The part of a tracked incident that is not stored.
#[derive(Debug)]
pub(super) struct Live {
    incident: Arc<Incident>,
    timer: Option<Ms>,
    /// When the incident was last resent to each channel that needs resends.
    resent_at: BTreeMap<String, Ms>,
}

impl Outbox {
    /// Returns the IDs of the open and recently resolved incidents. After a restart, pass each of
    /// them to [`Self::handle_incident`].
    #[must_use]
    pub fn tracked_incidents(&self) -> Vec<u64> {
        self.tracked.keys().copied().collect()
    }

    /// Queues the messages that an incident's current state needs. Passing the same state again has
    /// no effect. `None` means that the incident no longer exists.
    pub fn handle_incident(&mut self, id: u64, incident: Option<Incident>, now: Ms) {
        let Some(incident) = incident else {
            return self.untrack(id);
        };
        let resolved_at = incident.resolved_at.map_or(Ms::MAX, unix_ms);
        let is_late_note =
            unix_ms(incident.updated_at).saturating_sub(resolved_at) > RESOLVED_RETENTION / 2;
        if !self.tracked.contains_key(&id) {
            if is_late_note {
                return;
            }
            self.dirty.insert(Key::Incident(id));
        }
        let tracked = self.tracked.entry(id).or_default();
        if tracked.raised != incident.raised_at || tracked.reopened != incident.reopened {
            tracked.raised = incident.raised_at;
            tracked.raised_at = unix_ms(incident.raised_at).min(now);
            self.dirty.insert(Key::Incident(id));
        }
        if std::mem::replace(&mut tracked.reopened, incident.reopened) != incident.reopened {
            tracked.closed_at = None;
            for thread in tracked.threads.values_mut() {
                thread.is_settled = false;
            }
        }
        let incident = Arc::new(incident);
        let live = self.live.entry(id).or_insert_with(|| Live {
            incident: Arc::clone(&incident),
            timer: None,
            resent_at: BTreeMap::new(),
        });
        live.incident = incident;
        self.evaluate(id, now);
    }

    /// Queues the messages that are due for an incident, and sets its timer.
    pub(super) fn evaluate(&mut self, id: u64, now: Ms) {
        let (Some(before), Some(live)) = (self.tracked.get(&id), self.live.get(&id)) else {
            return;
        };
        let (mut tracked, incident) = (before.clone(), Arc::clone(&live.incident));
        let can_escalate = incident.state == IncidentState::Open && !incident.muted;
        let waited = can_escalate.then(|| now.saturating_sub(tracked.raised_at));
        let mut routed = route_incident(&self.resources, &incident, waited, |channel| {
            tracked
                .threads
                .get(channel)
                .is_some_and(|it| it.is_escalated)
        });
        let mut timer = routed
            .next_escalation
            .map(|after| tracked.raised_at + after);
        for channel in routed
            .audiences
            .keys()
            .filter(|_| tracked.closed_at.is_none())
        {
            tracked.threads.entry(channel.clone()).or_default();
        }
        tracked
            .threads
            .retain(|channel, _| self.queues.contains_key(channel));
        for (channel, thread) in &mut tracked.threads {
            let audience = routed.audiences.remove(channel);
            let view = audience.map(|mut audience| {
                let gets_reminders = self
                    .queues
                    .get(channel)
                    .map(|it| it.capabilities.gets_reminders);
                audience.repeat = audience.repeat.filter(|_| gets_reminders == Some(true));
                View::new(&incident, &audience, tracked.raised_at)
            });
            thread.is_settled |= tracked.closed_at.is_some();
            timer = earliest(timer, self.advance(channel, thread, &incident, view, now));
        }
        if incident.is_resolved() {
            let expires_at = *tracked.closed_at.get_or_insert(now) + RESOLVED_RETENTION;
            if now >= expires_at && !self.is_unfinished(id, &tracked) {
                return self.untrack(id);
            }
            timer = earliest(timer, Some(expires_at.max(now + MINUTE)));
        }
        if self.tracked.get(&id) != Some(&tracked) {
            self.tracked.insert(id, tracked);
            self.dirty.insert(Key::Incident(id));
        }
        self.set_timer(id, timer);
    }

    /// Queues the messages that are due in one thread. Returns when the next one is due.
    fn advance(
        &mut self,
        channel: &str,
        thread: &mut Thread,
        incident: &Incident,
        view: Option<View<'_>>,
        now: Ms,
    ) -> Option<Ms> {
        let is_routed = view.is_some();
        let view = view.unwrap_or_else(|| View::unrouted(incident, thread));
        // Recording a message removes its cause, so the loop ends.
        let timer = loop {
            let change = match thread.next(is_routed.then_some(&view), now) {
                Next::Send(change) => change,
                Next::Wait(until) => break until,
            };
            if !self.defer_to_digest(channel, incident, thread, change, now) {
                self.queue_change(channel, change, view.render(change), now);
            }
            thread.record(change, &view, now);
        };
        earliest(timer, self.resend(channel, thread, incident.id, &view, now))
    }

    /// Returns `true` if a change is left to a digest instead of being a message of its own.
    fn defer_to_digest(
        &mut self,
        channel: &str,
        incident: &Incident,
        thread: &mut Thread,
        change: Change,
        now: Ms,
    ) -> bool {
        let Some(queue) = self.queues.get_mut(channel) else {
            return false;
        };
        if !thread.is_open {
            let is_eligible = queue.capabilities.gets_digests && !incident.drill;
            thread.is_digested = is_eligible && !queue.digest.admit(now);
        }
        if thread.is_digested && change != Change::Acknowledged {
            thread.awaits_digest = true;
            queue.digest.add(incident.id, now);
        }
        thread.is_digested
    }

    /// Repeats the current state to a service that otherwise lets the alert expire. Returns the time
    /// of the next repetition.
    fn resend(
        &mut self,
        channel: &str,
        thread: &Thread,
        id: u64,
        view: &View<'_>,
        now: Ms,
    ) -> Option<Ms> {
        let resend = self.queues.get(channel)?.capabilities.resend.as_ref()?;
        let (every, linger) = (
            duration_ms(resend.every),
            duration_ms(resend.after_resolution),
        );
        if !thread.is_open && now > thread.sent_at + linger {
            return None;
        }
        let resent_at = self.live.get_mut(&id)?.resent_at.entry(channel.to_owned());
        let resent_at = resent_at.or_default();
        let due_at = thread.sent_at.max(*resent_at) + every;
        if now < due_at {
            return Some(due_at);
        }
        *resent_at = now;
        let change = if thread.is_open {
            Change::Updated
        } else {
            Change::Resolved
        };
        self.queue_resend(channel, change, view.render(change), now);
        Some(now + every)
    }

    /// Returns whether a channel still waits for a message about an incident.
    fn is_unfinished(&self, id: u64, tracked: &Tracked) -> bool {
        let mut threads = tracked.threads.iter();
        threads.any(|(channel, thread)| thread.awaits_digest || self.has_pending(channel, id))
    }

    fn set_timer(&mut self, id: u64, timer: Option<Ms>) {
        let Some(live) = self.live.get_mut(&id) else {
            return;
        };
        if let Some(previous) = std::mem::replace(&mut live.timer, timer) {
            self.timers.remove(&(previous, id));
        }
        self.timers.extend(timer.map(|at| (at, id)));
    }

    fn untrack(&mut self, id: u64) {
        self.set_timer(id, None);
        self.live.remove(&id);
        if self.tracked.remove(&id).is_some() {
            self.dirty.insert(Key::Incident(id));
        }
    }

    /// Queues the digests that are due.
    pub(super) fn send_digests(&mut self, now: Ms) {
        let queues = self.queues.iter_mut();
        let due = queues.filter_map(|(name, queue)| Some((name.clone(), queue.digest.take(now)?)));
        for (channel, ids) in due.collect::<Vec<_>>() {
            let mut incidents = Vec::new();
            for id in ids {
                let tracked = self.tracked.get_mut(&id);
                let thread = tracked.and_then(|it| it.threads.get_mut(&channel));
                let (Some(thread), Some(live)) = (thread, self.live.get(&id)) else {
                    continue;
                };
                thread.awaits_digest = false;
                self.dirty.insert(Key::Incident(id));
                let mut entry = DigestEntry::of(&live.incident);
                entry.is_resolved = !thread.is_open;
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
                self.enqueue(&channel, draft, now);
            }
        }
    }
}
