//! Builds the public status pages.

/// Builds the public status pages.
#[derive(Debug, Default)]
pub(crate) struct StatusPages {}
