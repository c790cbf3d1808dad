//! Assembles what one message about an incident reports.

use api_types::incidents::Incident;

use super::routing::Audience;
use super::thread::Thread;
use super::view::View;
use super::{Ms, Outbox};
use crate::Change;
use crate::context::Context;
use crate::news::News;

/// A channel's copy of an incident, and the facts that go with it.
pub(super) struct Content {
    pub(super) incident: Incident,
    pub(super) context: Context,
}

impl Outbox {
    /// Returns an incident without the notes and responses that were written for none of a channel's
    /// members. Returns `None` if it has no such entries.
    pub(super) fn without_foreign_entries(
        &self,
        incident: &Incident,
        audience: Option<&Audience>,
        thread: &Thread,
    ) -> Option<Incident> {
        let live = self.live.get(&incident.id)?;
        let is_own = |name: &String| match audience {
            Some(audience) => incident
                .monitors
                .binary_search(name)
                .is_ok_and(|position| audience.members.contains(&position)),
            None => thread.monitors.contains(name),
        };
        let foreign = live
            .entry_audiences
            .iter()
            .filter(|(_, names)| !names.iter().any(is_own));
        let foreign = Vec::from_iter(
            foreign.filter_map(|(position, _)| live.incident.timeline.get(*position)),
        );
        if foreign.is_empty() {
            return None;
        }

        let mut confined = incident.clone();
        confined.timeline.retain(|entry| !foreign.contains(&entry));
        Some(confined)
    }

    /// Returns the members that a thread's messages have not named.
    pub(super) fn news(&self, incident: &Incident, thread: &Thread) -> Option<Box<News>> {
        let all = &self.live.get(&incident.id)?.context;
        News::of(incident, thread.named()?, all).map(Box::new)
    }

    /// `was_critical` is the severity in the channel's previous message.
    pub(super) fn content(
        &self,
        channel: &str,
        view: &View<'_>,
        change: Change,
        was_critical: bool,
        now: Ms,
    ) -> Content {
        let incident = view.render(change, was_critical, now);
        let own = self.live.get(&incident.id);
        let mut context = own
            .map(|live| live.context.confined_to(&incident))
            .unwrap_or_default();
        // A member that has moved is described by the incident that it has moved to.
        let guests = self.guests(incident.id, channel).into_iter();
        for live in own
            .into_iter()
            .chain(guests.filter_map(|guest| self.live.get(&guest.id)))
        {
            context.facts.extend(live.context.facts_for(&incident));
        }
        if let Some(live) = own
            && change != Change::Resolved
        {
            let monitors = incident.monitors.iter();
            let unmatched = monitors.filter(|name| live.unmatched.contains(*name));
            context.unmatched = unmatched.cloned().collect();
        }
        context.other_outages = self.other_outages(&incident);
        if change == Change::Resolved && !incident.is_resolved() {
            context.channel_ending = view.ending(was_critical);
        }
        Content { incident, context }
    }
}
