//! Latency histograms, which agents record and the coordinator aggregates.
//!
//! An agent collects the samples of each [`Series`] in a *window*. A window closes after
//! [`MAX_AGE`] or at [`MAX_SAMPLES`], whichever comes first. A monitor's first windows close after
//! [`FIRST_AGE`]. A small window is sent as raw values and a larger one in the HdrHistogram V2
//! format. Both forms give the same aggregates.
//!
//! A dense histogram with three significant digits takes 136 KiB, so neither side holds one per
//! series. The agent holds raw samples, and the coordinator holds sparse counts:
//! - [`Fold`] gives the quantiles of the last hour.
//! - [`Buckets`] counts all samples since the series started, for the classic and [`Native`]
//!   histograms at `/metrics`.
//! - [`Rollup`] is the long-term history of one minute, hour or day: result counts by reason, and
//!   latencies to two significant digits. Rollups can be merged in any order.

mod buckets;
mod distribution;
mod fold;
mod level;
mod native;
mod packed;
mod record;
mod rollup;
mod uptime;

pub use buckets::{Buckets, fine_bounds_us, fine_rows};
pub use distribution::{Distribution, MalformedDistribution, QUANTILE_ERROR};
pub use fold::{Fold, MalformedWindow, Samples};
pub use level::{Level, cover};
pub use native::Native;
pub use record::{Closed, Latencies, Recorder, Series};
pub use rollup::{Counted, MissedReason, Rollup};
pub use uptime::uptime;

use std::time::Duration;

/// A window closes when its first sample reaches this age.
pub const MAX_AGE: Duration = Duration::from_secs(300);
/// Replaces [`MAX_AGE`] for a monitor's first windows, so that a new monitor shows data quickly.
pub(crate) const FIRST_AGE: Duration = Duration::from_secs(30);
/// A window closes when it has this many samples.
pub const MAX_SAMPLES: usize = 32;
/// A window with at most this many samples is sent as raw values, which are smaller than a
/// histogram.
pub const MAX_SPARSE: usize = 16;
/// The lowest recorded latency in microseconds. Lower values are clamped to it.
pub(crate) const LOWEST_US: u64 = 1;
/// The highest recorded latency in microseconds. Higher values are clamped to it.
pub const HIGHEST_US: u64 = 120_000_000;
/// The number of significant decimal digits in a window's histogram.
pub const DIGITS: u8 = 3;
