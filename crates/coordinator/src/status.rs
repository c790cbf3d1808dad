//! The in-memory state of every monitor, built from the evidence that agents upload.

pub(crate) mod monitor_rows;
pub(crate) mod monitor_states;
pub(crate) mod operations;
