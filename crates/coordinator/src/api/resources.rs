//! Request handlers for channels, routes, SLOs and status pages.
