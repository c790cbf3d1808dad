//! Decides what a status page shows.
//!
//! The page follows from what the probes saw. Each monitor has a [`Log`] of its public states, and
//! [`Gaps`] lists the time in which the coordinator saw nothing. A [`View`] derives the components,
//! the incidents and the history from these. An internal incident contributes only what people
//! did, and the identifier under which related outages are published.
//!
//! This is the only module of the crate that may use Parallax's own types.

mod clock_steps;
mod days;
mod false_alarms;
mod gaps;
mod incidents;
mod lockouts;
mod log;
mod members;
mod timeline;
mod view;

pub use clock_steps::ClockSteps;
pub use false_alarms::failing_periods;
pub use gaps::{Gaps, Progress};
pub use incidents::{may_show, revised};
pub use log::Log;
pub use members::Members;
pub use timeline::Timeline;
pub use view::{Logs, View, region_state, served_region_state};

use verdict::Ms;

const MINUTE: Ms = 60_000;
const DAY: Ms = 24 * 60 * MINUTE;

fn time(at: Ms) -> jiff::Timestamp {
    api_types::Time::from_unix_ms(at).0
}

fn ms(at: api_types::Time) -> Ms {
    Ms::try_from(at.0.as_millisecond()).unwrap_or_default()
}

#[cfg(test)]
mod tests;
