//! Request handlers for channel tests and deliveries.
