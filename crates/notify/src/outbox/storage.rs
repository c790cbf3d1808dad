//! The stored form of the outbox: JSON values in four tables.

use std::sync::Arc;

use api_types::Time;
use api_types::deliveries::DeliveryState;
use resource::{Resource, Spec};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::deliveries::Message;
use super::incidents::Tracked;
use super::lifecycle::OFFER_INTERVAL;
use super::moves::channel_name;
use super::queue::{Health, Queue};
use super::routing::earliest;
use super::{Ms, Outbox, duration_ms};
use crate::outcome::MAX_RETRY_AFTER;
use crate::{ChannelState, Notification};

/// A group of stored values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// Deliveries without their content, by sequence number.
    Records,
    /// The content of pending deliveries and dead letters, by sequence number.
    Messages,
    /// What each channel knows about an incident, by incident ID.
    Incidents,
    /// The health and the settings of a channel or a former destination. The settings contain
    /// secrets, so the store must encrypt this table.
    Channels,
}

impl Table {
    /// All tables, in the order in which they must be restored.
    pub const ALL: [Self; 4] = [
        Self::Records,
        Self::Messages,
        Self::Incidents,
        Self::Channels,
    ];
}

/// A value to store or delete.
pub struct Write {
    /// The table of the value.
    pub table: Table,
    /// The key within the table. Numbers are padded, so that keys sort by their bytes.
    pub key: String,
    /// The new value, or `None` to delete it.
    pub value: Option<Vec<u8>>,
}

impl std::fmt::Debug for Write {
    /// Leaves out the value, which can contain secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut output = f.debug_struct("Write");
        output
            .field("table", &self.table)
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

/// The stored part of a queue. It contains secrets, so it does not implement `Debug`.
#[derive(Serialize, Deserialize)]
struct StoredQueue {
    #[serde(flatten)]
    health: Health,
    /// The settings to which the alerts were sent. The channel may have others by the next start.
    #[serde(default)]
    spec: Option<Value>,
}

impl StoredQueue {
    fn of(queue: &Queue) -> Self {
        Self {
            health: queue.health.clone(),
            spec: Some(resource::StoredSpec::new(&Spec::Channel(queue.channel.spec.clone())).spec),
        }
    }
}

/// Identifies a stored value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Record(u64),
    Message(u64),
    Incident(u64),
    Channel(String),
}

fn write(table: Table, key: String, value: Option<&impl Serialize>) -> Write {
    // Serialization fails only for a map with non-string keys, which no stored type has.
    let value = value.map(|value| serde_json::to_vec(value).unwrap_or_default());
    Write { table, key, value }
}

impl Outbox {
    /// Returns the changes since the previous call. They must be stored in one transaction.
    pub fn take_writes(&mut self) -> Vec<Write> {
        let padded = |number: u64| format!("{number:020}");
        let keys = std::mem::take(&mut self.dirty).into_iter();
        let writes = keys.map(|key| match key {
            Key::Record(at) => write(Table::Records, padded(at), self.records.get(&at)),
            Key::Message(at) => {
                let message = self.messages.get(&at).map(|message| &*message.notification);
                write(Table::Messages, padded(at), message)
            }
            Key::Incident(id) => write(Table::Incidents, padded(id), self.tracked.get(&id)),
            Key::Channel(name) => {
                let queue = self.queues.get(&name).map(StoredQueue::of);
                write(Table::Channels, name, queue.as_ref())
            }
        });
        writes.collect()
    }

    /// Returns whether [`Self::take_writes`] would return anything.
    #[must_use]
    pub fn has_writes(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Loads a stored value. Load the tables in the order of [`Table::ALL`], each in key order.
    ///
    /// # Errors
    /// If the key or the value cannot be decoded. The other values remain usable.
    pub fn restore(
        &mut self,
        table: Table,
        key: &str,
        value: &[u8],
        now: Ms,
    ) -> Result<(), serde_json::Error> {
        self.is_restoring = true;
        let number = || key.parse::<u64>().map_err(serde::de::Error::custom);
        match table {
            Table::Records => {
                self.last_sequence = self.last_sequence.max(number()?);
                self.insert_record(number()?, serde_json::from_slice(value)?);
            }
            Table::Messages => match serde_json::from_slice(value) {
                Ok(notification) => self.restore_message(number()?, notification, now),
                Err(error) => {
                    self.finish(number()?, DeliveryState::Cancelled, now);
                    return Err(error);
                }
            },
            Table::Incidents => {
                let (id, tracked) = (number()?, serde_json::from_slice(value)?);
                self.restore_incident(id, tracked);
            }
            Table::Channels => self.restore_queue(key, serde_json::from_slice(value)?, now)?,
        }
        Ok(())
    }

    fn restore_message(&mut self, sequence: u64, notification: Notification, now: Ms) {
        if !self.records.contains_key(&sequence) {
            self.dirty.insert(Key::Message(sequence));
            return;
        }
        let message = Message {
            notification: Arc::new(notification),
            // The previous process may have been stopped during an attempt.
            may_have_arrived: true,
            state: ChannelState::default(),
        };
        self.messages.insert(sequence, message);
        if !self.requeue(sequence, now) {
            self.unqueued.push(sequence);
        }
    }

    /// Adds a restored message to its queue. Returns `false` if the queue does not exist.
    fn requeue(&mut self, sequence: u64, now: Ms) -> bool {
        let priority = self.priority(sequence);
        let record = self.records.get(&sequence);
        let Some((record, queue)) =
            record.and_then(|it| Some((it, self.queues.get_mut(it.queue())?)))
        else {
            return false;
        };
        if record.delivery.state == DeliveryState::Pending {
            let due_at = record.delivery.next_attempt_at.map_or(now, Time::unix_ms);
            // An earlier release honoured a longer `Retry-After`.
            let latest = now + duration_ms(MAX_RETRY_AFTER);
            queue.push(&record.stream, sequence, priority, due_at.min(latest));
        } else {
            queue.dead.insert(sequence);
            // Restarts in quick succession must not postpone the next offer.
            let attempted_at = record
                .delivery
                .finished_at
                .map_or(now, Time::unix_ms)
                .min(now);
            queue.offer_at = earliest(queue.offer_at, Some(attempted_at + OFFER_INTERVAL));
        }
        true
    }

    fn restore_incident(&mut self, id: u64, mut tracked: Tracked) {
        // An alert that was stored without pages has page 0.
        for state in tracked.threads.values_mut().map(|thread| &mut thread.state) {
            let lacks_pages = state.is_open && state.pages.held.is_empty();
            state
                .pages
                .held
                .extend(lacks_pages.then_some(state.pages.accepted));
        }
        // An unsent message may have been in flight. So may a dead letter that an earlier release
        // gave up after a day of timeouts.
        for (_, sequence) in self.by_incident.range((id, 0)..=(id, u64::MAX)) {
            let record = self
                .records
                .get(sequence)
                .filter(|it| it.delivery.incident.is_some());
            if let Some(record) = record
                && let Some(message) = self.messages.get(sequence)
                && !message.notification.context.is_quiet
                && (record.delivery.state == DeliveryState::Pending || record.failures > 0)
                && let Some(thread) = tracked.threads.get_mut(record.queue())
            {
                thread.state.pages.held.insert(record.page);
            }
        }
        self.tracked.insert(id, tracked);
        self.restore_priorities(id);
    }

    fn restore_queue(&mut self, key: &str, stored: StoredQueue, now: Ms) -> serde_json::Result<()> {
        let Some(spec) = stored.spec else {
            // An entry without settings belongs to the channel as it is now.
            if let Some(queue) = self.queues.get_mut(key) {
                queue.health = stored.health;
            }
            self.dirty.insert(Key::Channel(key.to_owned()));
            return Ok(());
        };
        // Settings that cannot be read are replaced or deleted, so that no secret stays behind.
        self.dirty.insert(Key::Channel(key.to_owned()));
        let (created_at_ms, generation) = stored.health.version;
        let channel = Arc::new(Resource {
            generation,
            ..Resource::new(
                channel_name(key),
                serde_json::from_value(spec)?,
                created_at_ms,
            )
        });
        self.dirty.remove(&Key::Channel(key.to_owned()));
        let queue = self
            .queues
            .entry(key.to_owned())
            .or_insert_with(|| Queue::new(&channel));
        queue.update(&channel);
        queue.health = stored.health;
        let mut unqueued = std::mem::take(&mut self.unqueued);
        unqueued.retain(|sequence| !self.requeue(*sequence, now));
        self.unqueued = unqueued;
        Ok(())
    }

    /// Applies what changed while the coordinator was stopped. It has an effect only once after
    /// values were restored.
    pub(super) fn finish_restore(&mut self, now: Ms) {
        if !std::mem::take(&mut self.is_restoring) {
            return;
        }
        for sequence in std::mem::take(&mut self.unqueued) {
            self.finish(sequence, DeliveryState::Cancelled, now);
        }
        for (id, tracked) in &self.tracked {
            for (key, _) in tracked.threads.iter().filter(|(_, it)| it.awaits_digest) {
                if let Some(queue) = self.queues.get_mut(key) {
                    queue.digest.add(*id, now);
                }
            }
        }
        self.apply_channels(now);
    }
}
