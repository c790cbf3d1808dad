//! Stores channels, routes, SLOs and status pages.

/// The stored resources.
#[derive(Debug, Default)]
pub(crate) struct Resources {}
