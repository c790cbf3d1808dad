//! Request handlers for incidents.
