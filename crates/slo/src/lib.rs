//! Error budgets and burn-rate alerts, without IO.
//!
//! [`Criteria::count`] adds a [`Probe`] to [`Counts`], and a [`Series`] holds the counts of one SLO
//! by minute, hour and day. An [`Objective`] derives the figures, the alerts and the monthly report
//! from a series. Times are in seconds since the Unix epoch.
//!
//! A period without counted probes has no indicator. It is never reported as 100%.

mod alert;
mod budget;
mod counted_failure;
mod counts;
mod freshness;
mod pager;
mod past;
mod period;
mod probe;
mod recount;
mod recovery;
mod report;
mod series;

pub use alert::{burn_rates, firing};
pub use budget::Objective;
pub use counted_failure::CountedFailure;
pub use counts::{Counts, Witness};
pub use freshness::{Staleness, is_countable, staleness};
pub use pager::{Alerts, Burn, Evaluation};
pub use past::{Past, Terms};
pub use probe::{Criteria, Grade, Period, Probe, Timing, count, estimate, is_in_scope, mark_paged};
pub use recount::{Buckets, Recount};
pub use recovery::{Recovery, Sample};
pub use report::{InvalidMonth, Month, to_csv};
pub use series::{BucketKey, Level, Series};

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

#[cfg(test)]
mod tests;
