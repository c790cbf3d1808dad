//! Decides which agents probe which monitors, and when. A *slot* is a scheduled time at which one
//! agent probes one monitor. An *origin* is the scheme, host and port of a target.
//!
//! Used by the coordinator:
//!
//! - [`assign`](mod@assign): chooses the agents for a monitor.
//! - [`slot`]: computes the times of the slots.
//! - [`load`]: lengthens intervals to keep each origin within its request limit.
//! - [`peers`]: chooses which other agents each agent pings.
//! - [`upgrade`]: finds agents that can be upgraded at the same time.
//!
//! Used by the agent:
//!
//! - [`hold`]: pauses probes of origins that rate-limit.
//! - [`budget`]: counts the requests to each origin in the last minute.
//! - [`timetable`]: tracks which slots are due and which were missed.

pub mod assign;
pub mod budget;
mod gate_slots;
pub mod hold;
pub mod load;
pub mod peers;
pub mod slot;
pub mod timetable;
pub mod upgrade;

pub use assign::{Candidate, Pool, assign};
pub use budget::Budget;
pub use gate_slots::{is_extra, mark, regular_interval};
pub use hold::{Held, Holds};
pub use load::Demand;
pub use timetable::{Due, MAX_ABSENT, Missed, MissedReason, Timetable};
