//! Starts attempts and applies their results.

use std::sync::Arc;
use std::time::Duration;

use api_types::Time;
use api_types::deliveries::DeliveryState;
use resource::{ChannelSpec, Resource};

use super::deliveries::format_id;
use super::queue::version;
use super::storage::Key;
use super::{DAY, Ms, Outbox, duration_ms, unix_ms};
use crate::{Attempt, ChannelState, Event, Notification, Outcome, retry_delay};

/// One attempt to make. Pass it back to the outbox with its result.
#[derive(Debug, Clone)]
pub struct Dispatch {
    /// The channel as it is configured now.
    pub channel: Arc<Resource<ChannelSpec>>,
    /// The message.
    pub notification: Arc<Notification>,
    /// The service's identifiers for the earlier messages about the same incident.
    pub state: ChannelState,
    sequence: u64,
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
        let mut dispatches = Vec::new();
        for (name, queue) in &mut self.queues {
            let Some(channel) = self.resources.channels.get(name) else {
                continue;
            };
            while let Some(sequence) = queue.start(stored, now) {
                let Some(message) = self.messages.get_mut(&sequence) else {
                    continue;
                };
                message.may_have_arrived = true;
                let incident = self
                    .records
                    .get(&sequence)
                    .and_then(|it| it.delivery.incident);
                let thread = incident.and_then(|id| self.tracked.get(&id)?.threads.get(name));
                dispatches.push(Dispatch {
                    channel: Arc::clone(channel),
                    notification: Arc::clone(&message.notification),
                    state: thread.map(|it| it.state.clone()).unwrap_or_default(),
                    sequence,
                });
            }
        }
        dispatches
    }

    /// Applies the result of an attempt. `jitter` is a random number from 0 to 1.
    pub fn handle_attempt(&mut self, dispatch: &Dispatch, attempt: Attempt, jitter: f64, now: Ms) {
        let (name, sequence) = (&dispatch.channel.name, dispatch.sequence);
        let (Some(queue), Some(record)) =
            (self.queues.get_mut(name), self.records.get_mut(&sequence))
        else {
            return;
        };
        if !queue.in_flight.remove(&sequence) {
            return; // The channel was deleted and created again.
        }
        let Attempt { outcome, state } = attempt;
        record.delivery.attempts += 1;
        record.delivery.detail = Some(outcome.detail().to_owned());
        if let Some(id) = record.delivery.incident.filter(|_| state != dispatch.state)
            && let Some(thread) = self
                .tracked
                .get_mut(&id)
                .and_then(|it| it.threads.get_mut(name))
        {
            thread.state = state;
            self.dirty.insert(Key::Incident(id));
        }
        let latency = now.saturating_sub(unix_ms(record.delivery.created_at));
        queue
            .counters
            .record(&outcome, (!record.is_resend).then_some(latency));
        if queue.health.version == version(&dispatch.channel) {
            queue.health.record(outcome.error(), now);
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
                let pause = after.map_or(0, duration_ms).min(DAY);
                queue.paused_until = queue.paused_until.max(now + pause);
                record.failures += 1;
                let age = Duration::from_millis(now.saturating_sub(record.queued_at));
                match retry_delay(record.failures, age, after, jitter).filter(|_| !record.is_resend)
                {
                    Some(delay) => self.postpone(sequence, now + duration_ms(delay).min(DAY), now),
                    None => self.give_up(sequence, &error, now),
                }
            }
            Outcome::DeadLetter { error } => self.give_up(sequence, &error, now),
            Outcome::Disable { error } => {
                queue.health.is_disabled = true;
                queue.health.rejected.retain(|other| *other != sequence);
                queue.health.rejected.push(sequence);
                self.give_up(sequence, &error, now);
            }
        }
    }

    /// Schedules the next attempt of a delivery, unless a newer state was queued meanwhile.
    fn postpone(&mut self, sequence: u64, due_at: Ms, now: Ms) {
        if self.is_replaced(sequence, false) {
            return self.finish(sequence, DeliveryState::Superseded, now);
        }
        if let Some(record) = self.records.get_mut(&sequence)
            && let Some(queue) = self.queues.get_mut(&record.delivery.channel)
        {
            queue.schedule(&record.stream, sequence, due_at);
            record.delivery.next_attempt_at = Some(Time::from_unix_ms(due_at));
            self.dirty.insert(Key::Record(sequence));
        }
    }

    /// Returns a test message for a channel, which is sent at once even if the channel is disabled.
    /// Returns `None` if the channel does not exist.
    pub fn start_test(&mut self, name: &str, now: Ms) -> Option<Dispatch> {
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
        queue.health.is_disabled &= !outcome.is_success();
        queue.health.record(outcome.error(), now);
        self.dirty.insert(Key::Channel(name.clone()));
        if outcome.is_success() {
            self.resume(name, now);
        }
    }
}
