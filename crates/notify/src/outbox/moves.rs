//! Follows changes of channels, so that every alert is closed where it was opened.
//!
//! A destination that a channel no longer reaches gets a queue of its own, with the former settings
//! and a copy of each thread that it may hold. No route selects that queue, so the threads close.

use std::sync::Arc;

use api_types::deliveries::DeliveryState;
use resource::{Channel, Resource, Service};

use super::queue::Queue;
use super::storage::Key;
use super::thread::Thread;
use super::{DAY, Ms, Outbox};
use crate::destination::Move;
use crate::ending::Ending;

/// How long a former destination's resolutions wait for an attempt that was in flight, which could
/// otherwise open an alert after its resolution.
const FLIGHT_TIME: Ms = 20_000;

/// Returns the name of the channel that the queue with this key belongs to.
pub(super) fn channel_name(key: &str) -> &str {
    key.split('#').next().unwrap_or(key)
}

impl Outbox {
    /// Brings the queues into line with the channels in `resources`.
    pub(super) fn apply_channels(&mut self, now: Ms) {
        self.add_unreadable_channels();
        let resources = Arc::clone(&self.resources);
        let present = self
            .queues
            .values()
            .filter(|it| it.health.retired.is_none());
        for old in present
            .map(|it| Arc::clone(&it.channel))
            .collect::<Vec<_>>()
        {
            let Some(new) = resources.channels.get(&old.name) else {
                self.retire(&old, Ending::ChannelDeleted, now);
                self.delete_queue(&old.name, now);
                self.restart_threads(&old.name, true, now);
                continue;
            };
            let Move { is_new, former } = Move::between(&old.spec, &new.spec);
            let is_replaced = former.as_ref() == Some(&old.spec);
            if let Some(spec) = former {
                self.retire(&old.with_spec(spec), Ending::ChannelChanged, now);
            }
            if is_new {
                self.restart_threads(&old.name, is_replaced, now);
            }
            if self
                .queues
                .get_mut(&old.name)
                .is_some_and(|it| it.update(new))
            {
                self.resume(&old.name, now);
            }
        }
        for (name, channel) in &resources.channels {
            if !self.queues.contains_key(name) {
                self.queues.insert(name.clone(), Queue::new(channel));
                self.dirty.insert(Key::Channel(name.clone()));
            }
            let is_reached = |(_, it): &(&String, &Queue)| {
                it.health.retired.is_some()
                    && Move::between(&it.channel.spec, &channel.spec).is_none()
            };
            let reached = self.queues.iter().filter(is_reached);
            for former in reached.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
                self.adopt(&former, channel, now);
            }
        }
    }

    /// Lets each unreadable channel continue with its queue's copy of the settings, until it is repaired.
    fn add_unreadable_channels(&mut self) {
        self.unreadable
            .retain(|name| !self.resources.channels.contains_key(name));
        for name in &self.unreadable {
            if let Some(queue) = self.queues.get(name) {
                let channels = &mut Arc::make_mut(&mut self.resources).channels;
                channels.insert(name.clone(), Arc::clone(&queue.channel));
            }
        }
    }

    /// Creates a queue for a former destination, if it may hold an alert.
    fn retire(&mut self, former: &Resource<Channel>, reason: Ending, now: Ms) {
        let (name, sequence) = (&former.name, self.next_sequence(now));
        let (key, mut is_needed) = (format!("{name}#{sequence:x}"), false);
        for id in self.tracked_incidents() {
            let has_unsent = !self.unsent(name, id).is_empty();
            let Some(mut thread) = self.thread(id, name).filter(|it| it.may_be_held()).cloned()
            else {
                continue;
            };
            thread.needs_page |= has_unsent || !thread.is_open;
            // The destination is sent no alert merely so that it has a record of the incident.
            thread.state.is_open |= !thread.is_digested;
            (thread.is_open, thread.awaits_digest) = (true, false);
            let tracked = self.tracked.entry(id).or_default();
            tracked.threads.insert(key.clone(), thread);
            self.dirty.insert(Key::Incident(id));
            is_needed = true;
        }
        if let Some(present) = self.queues.get(name).filter(|_| is_needed) {
            let mut queue = Queue::new(&Arc::new(former.clone()));
            queue.health.retired = Some((now, reason));
            let landing = (!present.in_flight.is_empty()).then_some(now + FLIGHT_TIME);
            queue.paused_until = present.paused_until.max(landing.unwrap_or_default());
            self.queues.insert(key.clone(), queue);
            self.dirty.insert(Key::Channel(key));
        }
    }

    fn supersede_unsent(&mut self, key: &str, id: u64, now: Ms) {
        for sequence in self.unsent(key, id) {
            self.finish(sequence, DeliveryState::Superseded, now);
        }
    }

    /// Discards what a channel has been sent, so that it receives the open incidents again.
    /// `is_replaced` is `true` if its new settings reach none of the earlier readers.
    fn restart_threads(&mut self, name: &str, is_replaced: bool, now: Ms) {
        for id in self.tracked_incidents() {
            let Some(thread) = self.thread_mut(id, name) else {
                continue;
            };
            // A waiting resolution stays, unless it is only for the former destination.
            let is_still_owed = !thread.is_open && (!thread.state.is_open || !is_replaced);
            thread.restart();
            self.dirty.insert(Key::Incident(id));
            if !is_still_owed {
                self.supersede_unsent(name, id, now);
            }
        }
    }

    /// Hands the alerts of a former destination to a channel that reaches it, as after a rename or
    /// an edit that was undone. Their resolutions would otherwise close that channel's alerts.
    fn adopt(&mut self, former: &str, channel: &Resource<Channel>, now: Ms) {
        let name = &channel.name;
        for id in self.tracked_incidents() {
            let Some(tracked) = self.tracked.get_mut(&id) else {
                continue;
            };
            let is_in_use = |it: &Thread| it.is_open || it.may_be_held();
            let has_own = tracked.threads.get(name).is_some_and(is_in_use);
            // PagerDuty keeps the alerts of two channels apart.
            let is_separate = has_own && channel.spec.service() == Service::PagerDuty;
            if is_separate || !tracked.threads.contains_key(former) {
                continue;
            }
            // A closed thread must go too, because it repeats its resolution.
            if let Some(mut thread) = tracked
                .threads
                .remove(former)
                .filter(|it| !has_own && it.may_be_held())
            {
                thread.needs_page |= !thread.is_open;
                (thread.is_open, thread.awaits_digest) = (true, false);
                tracked.threads.insert(name.clone(), thread);
                self.supersede_unsent(name, id, now);
            }
            self.supersede_unsent(former, id, now);
            self.dirty.insert(Key::Incident(id));
        }
    }

    /// Deletes the settings of the former destinations that need no more messages, or that have
    /// not accepted them for a day.
    pub(super) fn drop_former_destinations(&mut self, now: Ms) {
        let is_over = |(key, queue): &(&String, &Queue)| {
            queue.health.retired.is_some_and(|(since, _)| {
                let mut threads = self.tracked.values().filter_map(|it| it.threads.get(*key));
                let is_owed = !queue.pending.is_empty() || threads.any(Thread::may_be_held);
                !is_owed || now >= since + DAY
            })
        };
        let over = self.queues.iter().filter(is_over);
        for key in over.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.delete_queue(&key, now);
        }
    }
}
