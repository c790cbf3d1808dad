//! Burn rates, and the multi-window alerts of the Google SRE workbook.

use api_types::slos::{BurnAlert, BurnRate};

use crate::{Counts, DAY, HOUR, MINUTE, Objective, Series};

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
/// Both windows must exceed the threshold without the outages that have paged. The long window must
/// also exceed a quarter of it without the bad probes of any one region or provider. A monitor that
/// has only one witness cannot meet the second condition, so it causes a warning instead.
#[must_use]
pub fn firing(objective: Objective, series: &Series, now: u64) -> Vec<BurnAlert> {
    let rate = |bad: u64, counts: &Counts| {
        objective.burn_rate(bad, counts.total().saturating_sub(counts.paged))
    };
    let rate_without_outages =
        |counts: &Counts| rate(counts.bad().saturating_sub(counts.paged_bad), counts);
    let evaluate = |(threshold, long, short, is_critical): (f64, Window, Window, bool)| {
        let counts = series.last(long.1, now);
        let long_rate = rate_without_outages(&counts)?;
        let short_rate = rate_without_outages(&series.last(short.1, now))?;
        if long_rate <= threshold || short_rate <= threshold {
            return None;
        }
        let confirming = series.last_by_witness(long.1, now).without_worst_domain();
        let is_confirmed = rate(confirming, &counts)? > threshold * CONFIRMING_SHARE;
        (is_confirmed || counts.has_single_witness).then(|| BurnAlert {
            critical: is_critical && is_confirmed,
            threshold,
            long_window: long.0.to_owned(),
            long_rate,
            short_window: short.0.to_owned(),
            short_rate,
            single_witness: !is_confirmed,
        })
    };
    let mut alerts: Vec<BurnAlert> = RULES.into_iter().filter_map(evaluate).collect();
    alerts.sort_by_key(|alert| !alert.critical);
    alerts
}
