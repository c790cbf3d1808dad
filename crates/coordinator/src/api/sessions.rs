//! Request handlers for login links.
