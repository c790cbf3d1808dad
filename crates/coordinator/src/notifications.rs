//! Routes events to channels and delivers them from a durable outbox.

/// Routes events to channels and delivers them from a durable outbox.
#[derive(Debug, Default)]
pub(crate) struct Notifier {}
