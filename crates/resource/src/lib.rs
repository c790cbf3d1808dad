//! Channels, routes, SLOs and status pages as users configure them.
