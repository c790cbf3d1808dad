//! Routes and the outbox.
