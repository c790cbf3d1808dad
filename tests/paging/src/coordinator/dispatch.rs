//! Stores the incident engine's changes, and makes the outbox's attempts.

use std::hash::Hash as _;
use std::time::Duration;

use api_types::failures::IncidentDetail;
use incident::Write;
use notify::outbox::Dispatch;
use notify::plain_text;
use serde_json::json;

use super::{Coordinator, Finished, resources};
use crate::destinations::Service;
use crate::truth::Truth;
use crate::{Ms, SECOND, START};

/// How long an attempt takes that gets a response, and one that gets none.
const RESPONSE_TIME: Ms = 100;
const REQUEST_TIMEOUT: Ms = 15 * SECOND;

/// Returns what the store receives for a write, which does not depend on the types in memory.
fn stored_form(write: &Write) -> String {
    let row = match write {
        Write::Header { header, is_changed } => json!([header, is_changed]),
        Write::Member(id, name, member) => json!([id, name, member]),
        Write::Entry(id, number, entry) => json!([id, number, entry]),
        Write::Track(subject, track) => json!([subject, track]),
    };
    row.to_string()
}

impl Coordinator {
    pub(super) fn route(&mut self, ids: Vec<u64>, is_grouped: bool, now: Ms) {
        let changed = Vec::from_iter(ids.into_iter().map(|id| (id, self.read(id, now))));
        let grouped_by = is_grouped.then_some(&self.resources);
        self.pager.handle_incidents(changed, grouped_by, now);
    }

    fn read(&mut self, id: u64, now: Ms) -> Option<IncidentDetail> {
        let incident = match self.tracker.engine.record(id) {
            Some(record) => Some(record.render_detail(|_| true)),
            None => self.store.record(id).map(|it| it.render_detail(|_| true)),
        };
        if let Some(IncidentDetail { incident: it, .. }) = &incident {
            self.note(now, || {
                let members = it.members.iter();
                let members = members.map(|it| format!("{} {}", it.monitor, it.state));
                let (members, raised) = (Vec::from_iter(members), it.raised_at);
                format!(
                    "  #{id} {} {} {} raised {raised} {members:?}",
                    it.kind, it.severity, it.state
                )
            });
            self.page.handle_incident(it, now);
        }
        // The oracle cannot tell a person's incident from a page about a monitor that works.
        incident.filter(|it| !it.incident.manual)
    }

    fn commit(&mut self, now: Ms) {
        for name in std::mem::take(&mut self.tracker.changed_histories) {
            self.page
                .handle_access(&name, self.tracker.histories.get(&name), now);
        }
        let (store, mut changed) = (&mut self.store, Vec::new());
        for write in self.tracker.engine.take_writes() {
            if let Some(digest) = &mut self.digest {
                (now, stored_form(&write)).hash(digest);
            }
            match write {
                Write::Header { header, is_changed } => {
                    changed.extend(is_changed.then_some(header.id));
                    store.headers.insert(header.id, *header);
                }
                Write::Member(id, name, member) => drop(store.members.insert((id, name), *member)),
                Write::Entry(id, number, Some(it)) => drop(store.entries.insert((id, number), it)),
                Write::Entry(id, number, None) => drop(store.entries.remove(&(id, number))),
                Write::Track(subject, Some(track)) => drop(store.tracks.insert(subject, track)),
                Write::Track(subject, None) => drop(store.tracks.remove(&subject)),
            }
        }
        store.last_id = self.tracker.engine.last_id();
        self.route(changed, true, now);
    }

    /// Stores all changes and makes the attempts that are due, as `notifications::dispatcher` does.
    /// Returns each attempt with its duration.
    pub(crate) fn dispatch(
        &mut self,
        truth: &Truth,
        services: &mut [Service],
        now: Ms,
    ) -> Vec<(Ms, Finished)> {
        self.apply_transitions(truth, now);
        if !std::mem::take(&mut self.has_work) {
            return Vec::new();
        }
        self.commit(now);
        self.pager.outbox.handle_timeout(now);
        let stored = self.pager.outbox.mark();
        for write in self.pager.outbox.take_writes() {
            match write.value {
                Some(value) => self.store.outbox.insert((write.table, write.key), value),
                None => self.store.outbox.remove(&(write.table, write.key)),
            };
        }
        let dispatches = self.pager.outbox.poll_dispatch(stored, now);
        self.outbox_due = self.pager.outbox.poll_timeout().max(now + 1);
        let attempt = |dispatch| self.attempt(dispatch, services, now);
        dispatches.into_iter().map(attempt).collect()
    }

    /// Records a message in the words that its channel receives.
    fn record(&mut self, dispatch: &Dispatch, now: Ms) {
        if let Some(digest) = &mut self.digest {
            plain_text(dispatch).hash(digest);
        }
        if let Some(messages) = &mut self.messages {
            let (channel, event) = (&dispatch.channel.name, dispatch.notification.event.name());
            let (second, text) = ((now - START) / SECOND, plain_text(dispatch));
            let text = text.replace('\n', " | ");
            messages.push(format!("{second} {channel} {event} {text}"));
        }
    }

    fn attempt(&mut self, dispatch: Dispatch, services: &mut [Service], now: Ms) -> (Ms, Finished) {
        self.record(&dispatch, now);

        let mut duration = RESPONSE_TIME;
        let mut post = |url: &str, body: &serde_json::Value| {
            if let Some(digest) = &mut self.digest {
                (now, url, body.to_string()).hash(digest);
            }
            let service = &mut services[resources::destination_of(url, body)];
            let response = service.post(body, now);
            if response.is_none() {
                duration = REQUEST_TIMEOUT;
            }
            self.note(now, || {
                let action = body["event_action"].as_str().unwrap_or_default();
                let key = body["dedup_key"].as_str().unwrap_or_default();
                let (place, headline) = (service.destination, dispatch.notification.headline());
                let text = dispatch.notification.text();
                let since = text.lines().find(|line| line.starts_with("Since: "));
                let since = since.unwrap_or_default();
                format!("    {place:?} {response:?} {action} {key} {headline}. {since}")
            });
            response.map(|(status, after)| (status, after.map(Duration::from_millis)))
        };
        let (spec, state) = (&dispatch.channel.spec, &dispatch.state);
        let attempt = notify::attempt(spec, &dispatch.notification, state, now, &mut post);
        (duration, Finished(dispatch, attempt))
    }
}
