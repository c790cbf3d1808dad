//! Answers questions about the past from the stored history.

pub(crate) mod past_status;
mod probe_success;
mod totals;
pub(crate) mod uptime;
