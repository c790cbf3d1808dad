//! The in-memory state of every monitor, built from the evidence that agents upload.

pub(crate) mod access_histories;
pub(crate) mod backlogs;
pub(crate) mod detail;
pub(crate) mod excuses;
pub(crate) mod failures;
pub(crate) mod graces;
pub(crate) mod monitor_rows;
pub(crate) mod monitor_states;
pub(crate) mod operations;
pub(crate) mod probe_facts;
pub(crate) mod quotes;
pub(crate) mod reader;
pub(crate) mod summaries;
pub(crate) mod transition_row;
mod wall_times;
