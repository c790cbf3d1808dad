//! Channels, routes, SLOs and status pages, as the API stores and returns them.
