//! The stored form of the outbox: JSON values in four tables.

use std::sync::Arc;

use api_types::deliveries::DeliveryState;
use serde::Serialize;

use super::deliveries::Message;
use super::incidents::Tracked;
use super::{Ms, Outbox, unix_ms};

/// A group of stored values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// Deliveries without their content, by sequence number.
    Records,
    /// The content of pending deliveries and dead letters, by sequence number.
    Messages,
    /// What each channel knows about an incident, by incident ID.
    Incidents,
    /// The health of a channel, by name.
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
#[derive(Debug)]
pub struct Write {
    /// The table of the value.
    pub table: Table,
    /// The key within the table. Numbers are padded, so that keys sort by their bytes.
    pub key: String,
    /// The new value, or `None` to delete it.
    pub value: Option<Vec<u8>>,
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
                let notification = self.messages.get(&at).map(|it| &*it.notification);
                write(Table::Messages, padded(at), notification)
            }
            Key::Incident(id) => write(Table::Incidents, padded(id), self.tracked.get(&id)),
            Key::Channel(name) => {
                let health = self.queues.get(&name).map(|queue| &queue.health);
                write(Table::Channels, name, health)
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
                let (id, tracked): (u64, Tracked) = (number()?, serde_json::from_slice(value)?);
                for (name, thread) in &tracked.threads {
                    if let Some(queue) = self.queues.get_mut(name).filter(|_| thread.awaits_digest)
                    {
                        queue.digest.add(id, now);
                    }
                }
                self.tracked.insert(id, tracked);
            }
            Table::Channels => match (self.queues.get_mut(key), self.resources.channels.get(key)) {
                (Some(queue), Some(channel)) => {
                    queue.health = serde_json::from_slice(value)?;
                    if queue.update(channel) {
                        self.resume(key, now);
                    }
                }
                (None, _) | (_, None) => drop(self.dirty.insert(Key::Channel(key.to_owned()))),
            },
        }
        Ok(())
    }

    fn restore_message(&mut self, sequence: u64, notification: crate::Notification, now: Ms) {
        let Some(record) = self.records.get(&sequence) else {
            self.dirty.insert(Key::Message(sequence));
            return;
        };
        let Some(queue) = self.queues.get_mut(&record.delivery.channel) else {
            return self.finish(sequence, DeliveryState::Cancelled, now);
        };
        if record.delivery.state == DeliveryState::Pending {
            let due_at = record.delivery.next_attempt_at.map_or(now, unix_ms);
            queue.push(&record.stream, sequence, due_at);
        } else {
            queue.dead.insert(sequence);
        }
        let message = Message {
            notification: Arc::new(notification),
            // The previous process may have been stopped during an attempt.
            may_have_arrived: true,
        };
        self.messages.insert(sequence, message);
    }
}
