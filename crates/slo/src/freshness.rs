//! Decides whether the figures of an SLO describe the present.

use std::fmt;

use assessment::is_counted;
use model::verdict::Verdict;

use crate::{Counts, Level, Series};

/// Refusals are compared with the counted probes in the latest minutes that have this many of both.
const LATEST_PROBES: u64 = 10;

/// Why the figures of an SLO do not describe the present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Staleness {
    /// The SLO selects no monitor whose probes can count.
    NoMonitor,
    /// The targets refuse most probes, so the counted ones are not a fair sample.
    Refused,
    /// The next counted probe is overdue.
    NoProbes,
}

impl fmt::Display for Staleness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoMonitor => {
                "the SLO has no monitor, or each one is paused, in maintenance or refused"
            }
            Self::Refused => "most of the latest probes were refused",
            Self::NoProbes => "no recent probe has been counted",
        })
    }
}

/// Returns whether the probes of a monitor in this state can count.
#[must_use]
pub const fn is_countable(verdict: Verdict, is_paused: bool) -> bool {
    !is_paused && is_counted(verdict)
}

/// Returns why the figures are out of date, or `None` if probes are being counted. `has_monitor` is
/// whether any selected monitor [is countable](is_countable).
#[must_use]
pub fn staleness(series: &Series, has_monitor: bool, now: u64) -> Option<Staleness> {
    let mut latest = Counts::default();
    for (_, counts) in series.range(Level::Minute, 0..now + 1).rev() {
        latest.add_totals(counts);
        if latest.total() + latest.excluded.blocked >= LATEST_PROBES {
            break;
        }
    }
    let mut days = series.range(Level::Day, 0..now + 1).rev();
    if !has_monitor {
        Some(Staleness::NoMonitor)
    } else if latest.excluded.blocked > 2 * latest.total() {
        // The limit is above a half, because a firewall often blocks one of two agents.
        Some(Staleness::Refused)
    } else if days.any(|(_, counts)| counts.fresh_until >= now) {
        None
    } else {
        Some(Staleness::NoProbes)
    }
}
