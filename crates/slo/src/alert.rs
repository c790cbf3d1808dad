//! Burn rates, and the multi-window alerts of the Google SRE workbook.

use api_types::slos::{BurnAlert, BurnRate};

use crate::{DAY, HOUR, MINUTE, Objective, Series};

/// The name of a window and its length in seconds.
type Window = (&'static str, u64);

const M5: Window = ("5m", 5 * MINUTE);
const M30: Window = ("30m", 30 * MINUTE);
const H1: Window = ("1h", HOUR);
const H2: Window = ("2h", 2 * HOUR);
const H6: Window = ("6h", 6 * HOUR);
const D1: Window = ("1d", DAY);
const D3: Window = ("3d", 3 * DAY);

/// The threshold, the long and short windows, and whether the alert is critical.
const RULES: [(f64, Window, Window, bool); 4] = [
    (14.4, H1, M5, true),
    (6.0, H6, M30, true),
    (3.0, D1, H2, false),
    (1.0, D3, H6, false),
];

/// The share of an alert's threshold that must be reached without the bad probes of any one region
/// or provider. With a share of 0, one stray failure elsewhere would confirm a faulty agent.
const CONFIRMING_SHARE: f64 = 0.25;

/// Minimum number of bad probes in the long window. With two agents at 60 s, two failures would
/// otherwise exceed 14.4 times the budget of 99.9% over an hour.
pub(crate) const MIN_BAD_PROBES: u64 = 6;

/// Returns the burn rate over each window that an alert uses, shortest first. Outages are included.
#[must_use]
pub fn burn_rates(objective: Objective, series: &Series, now: u64) -> Vec<BurnRate> {
    let rate = |(window, length): Window| {
        let counts = series.last(length, now);
        BurnRate {
            window: window.to_owned(),
            rate: objective.burn_rate(counts.bad(), counts.total()),
        }
    };
    [M5, M30, H1, H2, H6, D1, D3].map(rate).into()
}

/// Returns the alerts whose conditions hold, the most severe first.
///
/// Both windows must exceed the threshold without outages, which have their own alerts. The long
/// window needs at least six bad probes. If its data starts late, the earlier part counts as free of
/// errors, so a new SLO alerts no sooner than an old one.
///
/// The long window must also exceed a quarter of the threshold without the bad probes of any one
/// region or provider. A monitor that has only one witness cannot meet this condition, so it causes
/// a warning instead.
#[must_use]
pub fn firing(objective: Objective, series: &Series, now: u64) -> Vec<BurnAlert> {
    let rules = firing_rules(objective, series, now).into_iter();
    rules.map(|rule| rule.alert).collect()
}

/// Returns the length of the longest window among the rules of one severity, in seconds.
pub(crate) const fn longest_window(is_critical: bool) -> u64 {
    if is_critical { H6.1 } else { D3.1 }
}

/// A rule whose conditions hold for the SLO as a whole.
#[derive(Debug)]
pub(crate) struct FiringRule {
    pub(crate) alert: BurnAlert,
    /// The lengths of the windows, in seconds.
    pub(crate) long: u64,
    pub(crate) short: u64,
    /// The number of bad probes at which the long window reaches the threshold.
    pub(crate) tolerated: f64,
}

/// Like [`firing`], with what is needed to find the monitors that cause each alert.
pub(crate) fn firing_rules(objective: Objective, series: &Series, now: u64) -> Vec<FiringRule> {
    let evaluate = |(threshold, long, short, is_critical): (f64, Window, Window, bool)| {
        let counts = series.last(long.1, now);
        let (bad, total) = counts.beside_outages();
        let long_rate = objective.burn_rate(bad, total)?;
        let (short_bad, short_total) = series.last(short.1, now).beside_outages();
        let short_rate = objective.burn_rate(short_bad, short_total)?;
        let whole_rate = long_rate * series.coverage(long.1, now);
        if bad < MIN_BAD_PROBES || whole_rate <= threshold || short_rate <= threshold {
            return None;
        }
        let confirming = series.last_by_witness(long.1, now).without_worst_domain();
        let is_confirmed = objective.burn_rate(confirming, total)? > threshold * CONFIRMING_SHARE;
        (is_confirmed || counts.has_single_witness).then(|| FiringRule {
            alert: BurnAlert {
                critical: is_critical && is_confirmed,
                threshold,
                long_window: long.0.to_owned(),
                long_rate,
                short_window: short.0.to_owned(),
                short_rate,
                single_witness: !is_confirmed,
            },
            long: long.1,
            short: short.1,
            tolerated: bad as f64 * threshold / whole_rate,
        })
    };
    let mut rules: Vec<FiringRule> = RULES.into_iter().filter_map(evaluate).collect();
    rules.sort_by_key(|rule| !rule.alert.critical);
    rules
}
