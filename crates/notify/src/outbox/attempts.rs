//! Starts attempts and applies their results.

use std::sync::Arc;
use std::time::Duration;

use api_types::Time;
use api_types::deliveries::DeliveryState;
use resource::{Channel, Resource};

use super::deliveries::format_id;
use super::lifecycle::OFFER_INTERVAL;
use super::queue::version;
use super::routing::incident_channels;
use super::storage::Key;
use super::{Ms, Outbox, duration_ms};
use crate::destination::Move;
use crate::outcome::MAX_RETRY_AFTER;
use crate::{Attempt, ChannelState, Event, Notification, Outcome, retry_delay};

/// One attempt to make. Pass it back to the outbox with its result.
#[derive(Debug, Clone)]
pub struct Dispatch {
    /// The channel as it is configured now. For a resolution to a destination that the channel had
    /// before it was changed or deleted, these are the former settings.
    pub channel: Arc<Resource<Channel>>,
    /// The message.
    pub notification: Arc<Notification>,
    /// The service's identifiers for the earlier messages about the same incident.
    pub state: ChannelState,
    sequence: u64,
    /// The key of the queue.
    queue: String,
}

/// Returns whether an attempt goes to a destination that its channel no longer has.
#[must_use]
pub fn is_for_former_destination(dispatch: &Dispatch) -> bool {
    dispatch.queue != dispatch.channel.name
}

impl Outcome {
    /// Returns the result of an attempt in one line.
    #[must_use]
    pub fn detail(&self) -> &str {
        match self {
            Self::Delivered => "delivered",
            Self::Accepted => "accepted; the service does not report whether it posted the message",
            Self::Retry { error, .. } | Self::DeadLetter { error } | Self::Disable { error } => {
                error
            }
        }
    }
}

impl Outbox {
    /// Returns a mark that covers every message queued so far. Read it before saving.
    #[must_use]
    pub const fn mark(&self) -> u64 {
        self.last_sequence
    }

    /// Returns the attempts that may start now. `stored` is a [mark](Self::mark) up to which the
    /// writes have been stored.
    pub fn poll_dispatch(&mut self, stored: u64, now: Ms) -> Vec<Dispatch> {
        self.finish_restore(now);
        let mut dispatches = Vec::new();
        for (name, queue) in &mut self.queues {
            while let Some(sequence) = queue.start(stored, now) {
                let (Some(message), Some(record)) = (
                    self.messages.get_mut(&sequence),
                    self.records.get(&sequence),
                ) else {
                    continue;
                };
                message.may_have_arrived = true;
                let mut state = message.state.clone();
                let tracked = record
                    .delivery
                    .incident
                    .and_then(|id| self.tracked.get_mut(&id));
                if let Some(thread) = tracked.and_then(|it| it.threads.get_mut(name)) {
                    state.clone_from(&thread.state);
                    // After a restart, the stored message shows that its page may have arrived.
                    if !record.is_resend && !message.notification.context.is_quiet {
                        thread.state.pages.held.insert(record.page);
                    }
                }
                state.pages.current = record.page;
                state.is_quiet = message.notification.context.is_quiet;
                dispatches.push(Dispatch {
                    channel: Arc::clone(&queue.channel),
                    notification: Arc::clone(&message.notification),
                    state,
                    sequence,
                    queue: name.clone(),
                });
            }
        }
        dispatches
    }

    /// Applies the result of an attempt. `jitter` is a random number from 0 to 1.
    pub fn handle_attempt(&mut self, dispatch: &Dispatch, attempt: Attempt, jitter: f64, now: Ms) {
        let (name, sequence) = (&dispatch.queue, dispatch.sequence);
        let Some(queue) = self.queues.get_mut(name) else {
            return;
        };
        if !queue.in_flight.remove(&sequence) {
            return; // The delivery ended when its channel was changed or deleted.
        }
        let Attempt { outcome, state } = attempt;
        if !Move::between(&dispatch.channel.spec, &queue.channel.spec).is_new {
            self.remember(dispatch, &outcome, state);
        }
        let (Some(queue), Some(record)) =
            (self.queues.get_mut(name), self.records.get_mut(&sequence))
        else {
            return;
        };
        record.delivery.attempts += 1;
        record.delivery.detail = Some(outcome.detail().to_owned());
        let latency = now.saturating_sub(record.delivery.created_at.unix_ms());
        queue
            .counters
            .record(&outcome, (!record.is_resend).then_some(latency));
        if queue.health.version == version(&dispatch.channel) {
            // A rejected event is not sent again, so no later attempt would end the failure, and the
            // channel would count as unable to page. The event remains listed as a dead letter.
            let is_rejected_event = matches!(outcome, Outcome::DeadLetter { .. })
                && record.covers.is_empty()
                && !record.is_resend
                && incident_channels(&self.resources).contains_key(name);
            if !is_rejected_event {
                queue.health.record(outcome.error(), now);
            }
            queue.health.is_disabled |= matches!(outcome, Outcome::Disable { .. });
            if queue.health.is_disabled {
                queue.offer_at.get_or_insert(now + OFFER_INTERVAL);
            }
            self.dirty.insert(Key::Channel(name.clone()));
        } else if !outcome.is_success() {
            // The failure does not apply to the channel's new configuration.
            return queue.schedule(&record.stream, sequence, now);
        }
        match outcome {
            Outcome::Delivered | Outcome::Accepted => {
                self.finish(sequence, DeliveryState::Delivered, now);
            }
            Outcome::Retry { after, error } => {
                let pause = after.unwrap_or_default().min(MAX_RETRY_AFTER);
                queue.paused_until = queue.paused_until.max(now + duration_ms(pause));
                record.failures += 1;
                let age = Duration::from_millis(now.saturating_sub(record.queued_at));
                match retry_delay(record.failures, age, after, jitter).filter(|_| !record.is_resend)
                {
                    Some(delay) => self.postpone(sequence, now + duration_ms(delay), now),
                    None => self.give_up(sequence, &error, now),
                }
            }
            Outcome::DeadLetter { error } => self.give_up(sequence, &error, now),
            Outcome::Disable { error } => {
                queue
                    .health
                    .rejected
                    .retain(|other| queue.dead.contains(other));
                queue.health.rejected.push(sequence);
                self.give_up(sequence, &error, now);
            }
        }
    }

    /// Records what the destination has, or may have, after an attempt.
    fn remember(&mut self, dispatch: &Dispatch, outcome: &Outcome, mut state: ChannelState) {
        let event = &dispatch.notification.event;
        let Some((_, incident)) = event.incident() else {
            if let Some(message) = self.messages.get_mut(&dispatch.sequence) {
                message.state = state;
            }
            return;
        };
        let record = self.records.get(&dispatch.sequence);
        let is_resend = record.is_some_and(|record| record.is_resend);
        if let Some(message) = self.messages.get_mut(&dispatch.sequence) {
            message.state.mailed.clone_from(&state.mailed);
        }
        if outcome.is_success() {
            state.accept(event);
        } else if (outcome.is_retry() || state.mailed.is_some()) && !is_resend && !state.is_quiet {
            // Only a rejection shows that the message did not arrive.
            state.pages.held.insert(state.pages.current);
        }
        if let Some(thread) = self.thread_mut(incident.id, &dispatch.queue)
            && (state != dispatch.state || state != thread.state)
        {
            thread.state = state;
            self.dirty.insert(Key::Incident(incident.id));
        }
    }

    /// Schedules the next attempt of a delivery, unless a newer state was queued meanwhile.
    fn postpone(&mut self, sequence: u64, due_at: Ms, now: Ms) {
        if self.is_replaced(sequence, false) {
            return self.finish(sequence, DeliveryState::Superseded, now);
        }
        if let Some(record) = self.records.get_mut(&sequence)
            && let Some(queue) = self.queues.get_mut(record.queue())
        {
            queue.schedule(&record.stream, sequence, due_at);
            record.delivery.next_attempt_at = Some(Time::from_unix_ms(due_at));
            self.dirty.insert(Key::Record(sequence));
            let (channel, stream) = (record.queue().to_owned(), record.stream.clone());
            self.unblock(&channel, &stream, now);
        }
    }

    /// Returns a test message for a channel, which is sent at once even if the channel is disabled.
    /// Returns `None` if the channel does not exist.
    pub fn start_test(&mut self, name: &str, now: Ms) -> Option<Dispatch> {
        self.finish_restore(now);
        let channel = Arc::clone(self.resources.channels.get(name)?);
        let sequence = self.next_sequence(now);
        let event = Event::Test {
            channel: name.to_owned(),
        };
        let mut notification = Notification::new(format_id(sequence), now, event);
        notification.link = self.link("/incidents");
        Some(Dispatch {
            channel,
            notification: Arc::new(notification),
            state: ChannelState::default(),
            sequence,
            queue: name.to_owned(),
        })
    }

    /// Applies the result of a test. A success enables the channel and makes its deliveries due. A
    /// failure never disables it.
    pub fn handle_test(&mut self, dispatch: &Dispatch, outcome: &Outcome, now: Ms) {
        let name = &dispatch.channel.name;
        let queue = self.queues.get_mut(name);
        let Some(queue) = queue.filter(|it| it.health.version == version(&dispatch.channel)) else {
            return;
        };
        queue.count_request(now);
        queue.health.record(outcome.error(), now);
        self.dirty.insert(Key::Channel(name.clone()));
        if outcome.is_success() {
            self.resume(name, now);
        }
    }
}
