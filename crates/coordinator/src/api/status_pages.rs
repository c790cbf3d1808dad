//! Request handlers for the state of status pages.
