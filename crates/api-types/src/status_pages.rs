//! The state of a public status page, as operators see it.
