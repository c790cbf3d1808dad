//! Renders the operator pages of the web UI.
