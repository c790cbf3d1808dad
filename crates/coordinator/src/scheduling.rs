//! Decides which agents probe each monitor, and how often.

pub(crate) mod assignment;
pub(crate) mod backoff;
pub(crate) mod placement;
pub(crate) mod planner;
pub(crate) mod request_budget;
