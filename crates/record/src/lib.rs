//! The record of what the users of each monitored server experienced, without IO.
//!
//! Each monitor's name has a [`Log`]. Verdicts write it while results arrive in time, and [`measure`]
//! adds what only the stored probes show. [`Timeline`] is the only reader: it lays the [`Gaps`], the
//! measurements and the [`Annotations`] over a log. `docs/reference/figures.md` states the rules.

mod annotations;
mod clock_steps;
mod figures;
mod gaps;
mod lockouts;
mod log;
mod measure;
mod share;
#[cfg(test)]
mod tests;
mod timeline;

pub use annotations::{Annotations, Correction, failing_periods};
pub use assessment::Service;
pub use clock_steps::ClockSteps;
pub use figures::{Outage, Totals};
pub use gaps::{Gaps, Progress};
pub use log::{Day, DayNumber, Entry, Head, Log, Measurement, PageLog};
pub use measure::{Probe, Quorum, Sighting, measure, whole_slices};
pub use share::Share;
pub use timeline::{Context, Exclusion, Source, Span, Timeline};

use verdict::Ms;

const MINUTE: Ms = 60_000;
/// The length of a day.
pub const DAY: Ms = 24 * 60 * MINUTE;
