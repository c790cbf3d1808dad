//! The request handlers of the web UI.
