//! Channels, routes, SLOs and status pages as configuration.
