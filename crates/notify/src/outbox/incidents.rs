//! Turns the changes of incidents into messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::Time;
use api_types::failures::IncidentDetail;
use api_types::incidents::{Incident, IncidentSeverity, IncidentState, MemberState};
use serde::{Deserialize, Serialize};

use super::routing::{Audience, earliest, route_incident};
use super::storage::Key;
use super::thread::{Next, Thread};
use super::view::View;
use super::{DAY, MINUTE, Ms, Outbox, duration_ms};
use crate::Change;
use crate::context::Context;
use crate::ending::Ending;

/// How long a resolved incident stays tracked. This covers the resends. It is up to a day
/// while a destination has not accepted its resolution.
const RESOLVED_RETENTION: Ms = 10 * MINUTE;

/// An incident and what each channel knows about it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tracked {
    /// The threads, by the key of their queue.
    pub(super) threads: BTreeMap<String, Thread>,
    /// The incident's `raised_at`.
    raised: Time,
    /// The first such time since the latest response or change of severity. It is no later than when
    /// it was first seen, in case the clocks differ.
    pub(super) raised_at: Ms,
    reopened: u32,
    /// When the resolution was routed.
    pub(super) closed_at: Option<Ms>,
    /// Whether members that match no route go to the fallback channels. It is `false` for an incident
    /// that was critical under release 0.10.0 or earlier, because an upgrade must not alert by itself.
    has_fallback: bool,
}

impl Tracked {
    fn with_fallback() -> Self {
        Self {
            has_fallback: true,
            ..Self::default()
        }
    }
}

/// The part of a tracked incident that is not stored.
#[derive(Debug)]
pub(super) struct Live {
    pub(super) incident: Arc<Incident>,
    pub(super) context: Context,
    /// The monitors of each timeline entry that belongs to only some members.
    pub(super) entry_audiences: BTreeMap<usize, Vec<String>>,
    timer: Option<Ms>,
    /// The channels that received every member when the incident was last evaluated.
    pub(super) whole: BTreeSet<String>,
    /// The monitors that then went to the fallback channels.
    pub(super) unmatched: BTreeSet<String>,
    /// When the incident was last resent to each channel that needs resends.
    pub(super) resent_at: BTreeMap<String, Ms>,
}

/// Stops the routing of incidents until [`resume_routing`], so that several changes apply together.
/// Queued messages are still sent.
pub fn pause_routing(outbox: &mut Outbox) {
    outbox.paused.get_or_insert_default();
}

/// Routes the incidents that have changed or become due during the pause.
pub fn resume_routing(outbox: &mut Outbox, now: Ms) {
    // A guest must find its host before that one drops its monitors.
    let mut waiting = Vec::from_iter(outbox.paused.take().unwrap_or_default());
    waiting.sort_by_key(|id| outbox.hosts.contains(id));
    for id in waiting {
        outbox.evaluate(id, now);
    }
}

/// Returns the latest revision of an incident that a message has described, if any channel has its alert.
#[must_use]
pub fn announced_revision(outbox: &Outbox, id: u64) -> Option<u64> {
    let threads = outbox.tracked.get(&id)?.threads.values();
    let open = threads.filter(|thread| thread.is_open);
    open.map(|thread| thread.revision).max()
}

impl Outbox {
    /// Returns the IDs of the open and recently resolved incidents. After a restart, pass each of
    /// them to [`Self::handle_incident`].
    #[must_use]
    pub fn tracked_incidents(&self) -> Vec<u64> {
        self.tracked.keys().copied().collect()
    }

    pub(super) fn thread(&self, id: u64, key: &str) -> Option<&Thread> {
        self.tracked.get(&id)?.threads.get(key)
    }

    pub(super) fn thread_mut(&mut self, id: u64, key: &str) -> Option<&mut Thread> {
        self.tracked.get_mut(&id)?.threads.get_mut(key)
    }

    /// Returns an incident if a channel was sent a message about it, but no resolution.
    pub(super) fn incident_open_on(&self, id: u64, channel: &str) -> Option<&Incident> {
        let thread = self.thread(id, channel)?;
        Some(&*self.live.get(&id).filter(|_| thread.is_open)?.incident)
    }

    /// Queues the messages that an incident's current state needs. Passing the same state again has
    /// no effect. `None` means that the incident no longer exists.
    pub fn handle_incident(&mut self, id: u64, incident: Option<Incident>, now: Ms) {
        self.handle_incident_detail(id, incident.map(IncidentDetail::from), now);
    }

    /// Like [`Self::handle_incident`], with the failures that messages quote. A change of these
    /// alone sends no message.
    pub fn handle_incident_detail(&mut self, id: u64, detail: Option<IncidentDetail>, now: Ms) {
        self.finish_restore(now);
        let Some(detail) = detail else {
            return self.untrack(id);
        };
        let (context, incident) = (Context::of(&detail), detail.incident);
        let resolved_at = incident.resolved_at.map_or(Ms::MAX, Time::unix_ms);
        let is_late_note =
            incident.updated_at.unix_ms().saturating_sub(resolved_at) > RESOLVED_RETENTION / 2;
        if !self.tracked.contains_key(&id) {
            if is_late_note {
                return;
            }
            self.dirty.insert(Key::Incident(id));
        }
        let previous = self.live.get(&id);
        // A further page must not postpone the escalation of one that nobody has answered.
        let is_unanswered = previous.is_some_and(|live| {
            let known = &live.incident;
            known.state == IncidentState::Open
                && !known.muted
                && known.severity == incident.severity
        });
        let was_acknowledged =
            previous.is_some_and(|live| live.incident.state == IncidentState::Acknowledged);
        let tracked = self
            .tracked
            .entry(id)
            .or_insert_with(Tracked::with_fallback);
        if was_acknowledged && incident.state == IncidentState::Open {
            tracked.raised_at = now;
            self.dirty.insert(Key::Incident(id));
        }
        if tracked.raised != incident.raised_at || tracked.reopened != incident.reopened {
            for thread in tracked.threads.values_mut() {
                thread.needs_page = true;
            }
            tracked.raised = incident.raised_at;
            if !is_unanswered {
                tracked.raised_at = incident.raised_at.unix_ms().min(now);
            }
            self.dirty.insert(Key::Incident(id));
        }
        if std::mem::replace(&mut tracked.reopened, incident.reopened) != incident.reopened {
            tracked.closed_at = None;
            tracked.has_fallback = true;
            for thread in tracked.threads.values_mut() {
                thread.is_settled = false;
            }
        }
        // A warning can stay open for months, and an outage that it turns into is a new one.
        tracked.has_fallback |= incident.severity != IncidentSeverity::Critical;
        if incident
            .members
            .iter()
            .any(|it| it.state == MemberState::Moved)
        {
            self.hosts.insert(id);
        }
        let incident = Arc::new(incident);
        let live = self.live.entry(id).or_insert_with(|| Live {
            incident: Arc::clone(&incident),
            context: Context::default(),
            entry_audiences: BTreeMap::new(),
            timer: None,
            whole: BTreeSet::new(),
            unmatched: BTreeSet::new(),
            resent_at: BTreeMap::new(),
        });
        (live.incident, live.context) = (incident, context);
        live.entry_audiences = detail.audiences;
        self.evaluate(id, now);
    }

    /// Queues the messages that are due for an incident, and sets its timer.
    pub(super) fn evaluate(&mut self, id: u64, now: Ms) {
        if let Some(waiting) = &mut self.paused {
            waiting.insert(id);
            return self.set_timer(id, None);
        }
        let (Some(before), Some(live)) = (self.tracked.get(&id), self.live.get(&id)) else {
            return;
        };
        let (mut tracked, incident) = (before.clone(), Arc::clone(&live.incident));
        let hold = self.timing.hold(tracked.raised_at, now);
        let can_escalate =
            incident.state == IncidentState::Open && !incident.muted && hold.is_none();
        let waited = can_escalate.then(|| now.saturating_sub(tracked.raised_at));
        let has_fallback = tracked.has_fallback;
        let routed = route_incident(
            &self.resources,
            &incident,
            waited,
            has_fallback,
            |channel| self.thread(id, channel).is_some_and(|it| it.is_escalated),
        );
        if let Some(live) = self.live.get_mut(&id) {
            live.unmatched = routed.unmatched;
        }
        let mut timer = routed
            .next_escalation
            .map(|after| tracked.raised_at + after)
            .or(hold);
        let is_announced = !tracked.threads.is_empty();
        let audiences = routed.audiences.iter();
        for (channel, audience) in audiences.filter(|_| tracked.closed_at.is_none()) {
            // A channel that joins after its members have recovered is owed nothing about them. An
            // alert would also let its readers silence the failures of another team.
            let view = View::new(&incident, audience, 0);
            let is_over = view.recovered_at().is_some();
            let new = || Thread::new(is_announced && is_over, self.find_host(channel, &view));
            tracked.threads.entry(channel.clone()).or_insert_with(new);
        }
        tracked
            .threads
            .retain(|channel, _| self.queues.contains_key(channel));
        for host in tracked.threads.values().filter_map(|it| it.host) {
            self.set_timer(host, Some(now));
        }
        timer = earliest(
            timer,
            self.advance_all(&incident, &mut tracked, routed.audiences, now),
        );
        if incident.is_resolved() {
            let expires_at = *tracked.closed_at.get_or_insert(now) + RESOLVED_RETENTION;
            if now >= expires_at && !self.is_unfinished(id, &tracked, now) {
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

    /// Queues the messages that are due in all threads. Returns when the next one is due.
    fn advance_all(
        &mut self,
        incident: &Incident,
        tracked: &mut Tracked,
        mut audiences: BTreeMap<String, Audience>,
        now: Ms,
    ) -> Option<Ms> {
        let (id, mut timer, mut whole) = (incident.id, None, BTreeSet::new());
        for (channel, thread) in &mut tracked.threads {
            let routed = audiences.remove(channel);
            let mut audience = routed.or_else(|| self.former_audience(channel, thread, incident));
            if audience
                .as_ref()
                .is_some_and(|it| it.members.len() == incident.members.len())
            {
                whole.insert(channel.clone());
            }
            let with_guests = self.with_guests(id, channel, &mut audience);
            let shown = with_guests.as_ref().unwrap_or(incident);
            let confined = self.without_foreign_entries(shown, audience.as_ref(), thread);
            let shown = confined.as_ref().unwrap_or(shown);
            let view = self.view(channel, shown, audience, tracked.raised_at, now);
            let is_hosted = self.is_hosted(channel, thread, &view);
            thread.is_settled |= tracked.closed_at.is_some() || is_hosted;
            if is_hosted {
                continue;
            }
            thread.host = None;
            timer = earliest(timer, self.advance(channel, thread, &view, now));
            if !thread.can_host() {
                for guest in Vec::from_iter(self.guests(id, channel).iter().map(|it| it.id)) {
                    self.set_timer(guest, Some(now));
                }
            }
        }
        self.live.get_mut(&id)?.whole = whole;
        timer
    }

    /// Queues the messages that are due in one thread. Returns when the next one is due.
    fn advance(
        &mut self,
        channel: &str,
        thread: &mut Thread,
        view: &View<'_>,
        now: Ms,
    ) -> Option<Ms> {
        // Recording a message removes its cause, so the loop ends.
        let timer = loop {
            let (change, is_page) = match thread.next(view, now) {
                Next::Page(change) => (change, true),
                // A closed thread's destination missed the whole incident, or its latest reopening.
                Next::Send(change) => (change, !thread.is_open),
                Next::Wait(until) => break until,
            };
            if is_page {
                thread.start_page(self.next_sequence(now), now);
                self.choose_digest(channel, thread, view, now);
            }

            let last = (change == Change::Resolved).then(|| view.with_known(&thread.monitors));
            let view = last.as_ref().unwrap_or(view);
            let mut content = self.content(channel, view, change, thread.is_critical(), now);
            content.context.is_quiet = thread.is_quiet_for(change, view);
            if change == Change::Updated {
                content.context.news = self.news(&content.incident, thread);
            } else if change == Change::Resolved {
                thread.ending = Ending::of(&content.incident, &content.context).stored();
            }
            if !thread.is_digested {
                self.queue_change(channel, (change, thread.page), content, now);
            } else if change != Change::Acknowledged {
                self.add_to_digest(channel, view.incident.id, thread, now);
            }
            thread.record(change, view, now);
        };
        earliest(timer, self.resend(channel, thread, view, now))
    }

    /// Repeats the current state to a service that otherwise lets the alert expire. Returns the time
    /// of the next repetition.
    fn resend(&mut self, channel: &str, thread: &Thread, view: &View<'_>, now: Ms) -> Option<Ms> {
        let resend = self.queues.get(channel)?.capabilities.resend.as_ref()?;
        let every = duration_ms(resend.every);
        let linger = duration_ms(resend.after_resolution);
        if !thread.is_open && now > thread.sent_at + linger {
            return None;
        }
        let live = self.live.get_mut(&view.incident.id)?;
        let resent_at = live.resent_at.entry(channel.to_owned()).or_default();
        let due_at = thread.sent_at.max(*resent_at) + every;
        if now < due_at {
            return Some(due_at);
        }
        *resent_at = now;
        let last = (!thread.is_open).then(|| view.with_known(&thread.monitors));
        let (change, view) = last
            .as_ref()
            .map_or((Change::Updated, view), |last| (Change::Resolved, last));
        let has_fallen = !thread.is_open && thread.ending == Ending::NotCritical;
        let content = self.content(channel, view, change, has_fallen, now);
        self.queue_resend(channel, (change, thread.page), content, now);
        Some(now + every)
    }

    /// Returns whether a channel still waits for a message about an incident.
    fn is_unfinished(&self, id: u64, tracked: &Tracked, now: Ms) -> bool {
        let is_recent = tracked.closed_at.is_some_and(|at| now < at + DAY);
        tracked.threads.iter().any(|(channel, thread)| {
            thread.awaits_digest || thread.is_open
                || !self.pending(channel, id).is_empty()
                || (is_recent && thread.may_be_held())
                // A dead letter is tried again, and may then open an alert.
                || (is_recent && !self.dead_letters(channel, id).is_empty())
        })
    }

    pub(super) fn set_timer(&mut self, id: u64, timer: Option<Ms>) {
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
        self.hosts.remove(&id);
        if self.tracked.remove(&id).is_some() {
            self.dirty.insert(Key::Incident(id));
        }
    }
}
