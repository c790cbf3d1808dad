//! Single-use login links for the web UI.
