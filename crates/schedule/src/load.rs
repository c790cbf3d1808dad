//! Throttles ("thins") monitors by lengthening their intervals when their combined requests would
//! exceed the origin's cap.
//!
//! All intervals of an origin are multiplied by the same factor, which is the smallest that meets
//! the cap. A monitor whose own cap requires a longer interval keeps that one. Only scheduled
//! probes are throttled. Confirmations have a separate budget, so a cap never prevents a verdict.

use std::time::Duration;

/// Throttled intervals are rounded up to a multiple of this.
pub const STEP: Duration = Duration::from_secs(1);
/// Maximum throttled interval, chosen to fit the protocol's 32-bit millisecond field. A cap is
/// exceeded only if all monitors of the origin have this interval, which takes about a million.
pub(crate) const LONGEST: Duration = Duration::from_secs(45 * 86_400);
/// The ratio between consecutive values of [`stepped_factor`].
const FACTOR_STEP: f64 = 1.125;

/// The load that a monitor would put on its origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Demand {
    /// The configured probe interval.
    pub interval: Duration,
    /// Number of agents that probe the monitor.
    pub agents: u32,
    /// Number of requests per probe.
    pub requests: u32,
    /// The monitor's own cap, in requests per minute across all agents.
    pub cap: Option<u32>,
}

impl Demand {
    /// Returns the requests per minute across all agents at the given interval.
    #[must_use]
    pub fn per_minute(&self, interval: Duration) -> f64 {
        f64::from(self.agents) * f64::from(self.requests) * 60.0 / interval.as_secs_f64().max(0.001)
    }

    /// Returns the interval under the origin's [`factor`] and the monitor's own cap.
    #[must_use]
    pub fn throttled_interval(&self, factor: f64) -> Duration {
        let wanted = self.interval.as_secs_f64();
        round_up_to_step(self.interval, self.own_cap_interval().max(wanted * factor))
    }

    /// Returns the interval in seconds if only the monitor's own cap applied.
    fn own_cap_interval(&self) -> f64 {
        let wanted = self.interval.as_secs_f64();
        let capped = self.cap.map(|cap| {
            let needed = f64::from(self.agents) * f64::from(self.requests) * 60.0;
            needed / f64::from(cap.max(1))
        });
        capped.map_or(wanted, |capped| capped.max(wanted))
    }
}

/// Returns the smallest factor, at least 1, that meets `cap` when applied to every interval that
/// the monitor's own cap does not lengthen more. Each demand comes with its number of monitors.
#[must_use]
pub fn factor(demands: &[(Demand, u32)], cap: u32) -> f64 {
    common_factor(demands, f64::from(cap.max(1)))
}

/// Returns a factor that meets `cap` like [`factor`], but changes rarely.
///
/// The exact factor changes with every monitor, and with it the interval of every other monitor of
/// the origin. This one grows in steps of 12.5%. It stays at `current` while that meets the cap and
/// leaves at most two steps of the cap unused, so adding and deleting one monitor cannot toggle it.
#[must_use]
pub fn stepped_factor(demands: &[(Demand, u32)], cap: u32, current: f64) -> f64 {
    let exact = factor(demands, cap);
    let largest = common_factor(demands, f64::from(cap.max(1)) / FACTOR_STEP.powi(2));
    if (exact..=largest).contains(&current) {
        return current;
    }
    FACTOR_STEP.powf(exact.log(FACTOR_STEP).ceil()).max(exact)
}

/// A monitor that has reached [`LONGEST`] cannot slow down further, so the others share the rest of
/// the cap.
fn common_factor(demands: &[(Demand, u32)], cap: f64) -> f64 {
    let factor = unlimited_factor(demands, cap);
    let limit = |(demand, _): &(Demand, u32)| {
        LONGEST.as_secs_f64() / demand.interval.as_secs_f64().max(0.001)
    };
    let (mut limited, others): (Vec<_>, Vec<_>) = demands.iter().partition(|it| limit(it) < factor);
    if limited.is_empty() || others.is_empty() {
        return factor;
    }
    limited.sort_unstable();
    let load = |(demand, count): &(Demand, u32)| demand.per_minute(LONGEST) * f64::from(*count);
    let left = cap - limited.iter().map(load).sum::<f64>();
    let highest = others.iter().map(limit).fold(factor, f64::max);
    common_factor(&others, left).clamp(factor, highest)
}

/// Returns the factor that would meet `cap` if intervals had no maximum.
fn unlimited_factor(demands: &[(Demand, u32)], cap: f64) -> f64 {
    // For each demand: the factor that its own cap requires, and its unthrottled load.
    let mut own: Vec<(f64, f64)> = demands
        .iter()
        .map(|(demand, count)| {
            let stretched = demand.own_cap_interval() / demand.interval.as_secs_f64().max(0.001);
            (
                stretched,
                demand.per_minute(demand.interval) * f64::from(*count),
            )
        })
        .collect();
    // Sort by both values, because floating-point sums depend on the order of their terms.
    own.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.total_cmp(&b.1)));
    let mut capped: f64 = own.iter().map(|(stretched, load)| load / stretched).sum();
    let mut free = 0.0;
    for (index, (stretched, load)) in own.iter().enumerate() {
        // Try applying the common factor to this monitor and all before it.
        capped -= load / stretched;
        free += load;
        let next = own.get(index + 1).map_or(f64::INFINITY, |(next, _)| *next);
        let left = cap - capped.max(0.0);
        let factor = if left > 0.0 {
            free / left
        } else {
            f64::INFINITY
        };
        if factor <= next {
            return factor.max(1.0);
        }
    }
    1.0
}

/// Rounds a throttled interval up to whole steps. An unthrottled interval is returned unchanged.
fn round_up_to_step(wanted: Duration, needed: f64) -> Duration {
    let longest = LONGEST.as_secs_f64();
    // Tolerate floating-point error, which must not add a step.
    if needed <= wanted.as_secs_f64() * (1.0 + 1e-9) {
        return wanted;
    }
    let step = STEP.as_secs_f64();
    let steps = (needed.min(longest) / step * (1.0 - 1e-9)).ceil();
    Duration::from_secs_f64(steps * step)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Returns the interval for each of an origin's monitors, in order. Their combined requests per
    /// minute stay within `cap`, and each monitor stays within its own cap.
    fn thin(demands: &[Demand], cap: u32) -> Vec<Duration> {
        let counted: Vec<(Demand, u32)> = demands.iter().map(|demand| (*demand, 1)).collect();
        let factor = factor(&counted, cap);
        let demands = demands.iter();
        demands
            .map(|demand| demand.throttled_interval(factor))
            .collect()
    }

    const fn demand(seconds: u64, agents: u32, requests: u32, cap: Option<u32>) -> Demand {
        Demand {
            interval: Duration::from_secs(seconds),
            agents,
            requests,
            cap,
        }
    }

    fn throttled(demands: &[Demand], cap: u32) -> Vec<u64> {
        let intervals = thin(demands, cap).into_iter();
        intervals.map(|interval| interval.as_secs()).collect()
    }

    #[test]
    fn load_is_agents_times_requests_per_interval() {
        let one = demand(60, 10, 6, None);
        let load = one.per_minute(one.interval);
        assert!((load - 60.0).abs() < 1e-9, "{load}");
    }

    #[test]
    fn excess_load_is_throttled_evenly() {
        let (minute, slow) = (demand(60, 10, 6, None), demand(600, 10, 6, None));
        let modest = demand(60, 10, 6, Some(20));
        let low = demand(60, 10, 6, Some(60));
        let table: [(&[Demand], u32, &[u64]); 9] = [
            (&[], 600, &[]),
            (&[minute], 600, &[60]),
            (&[minute], 60, &[60]),
            (&[minute], 30, &[120]),
            // Different intervals are multiplied by the same factor.
            (&[minute, slow], 33, &[120, 1200]),
            // A monitor's own cap applies too.
            (&[modest], 600, &[180]),
            (&[low], 600, &[60]),
            // A monitor throttled by its own cap leaves more for the others: 60 / 2 + 20 = 50.
            (&[minute, modest], 50, &[120, 180]),
            // If that is not enough, the common factor applies to it too: 120 / 4 = 30.
            (&[minute, modest], 30, &[240, 240]),
        ];
        for (demands, cap, expected) in table {
            assert_eq!(throttled(demands, cap), expected, "{demands:?} at {cap}");
        }
        // Eleven monitors with 60 requests per minute each, and a cap of 600.
        assert_eq!(throttled(&[minute; 11], 600), [66; 11]);
    }

    #[test]
    fn other_monitors_make_up_for_one_at_the_longest_interval() {
        let (often, longest) = (demand(10, 10, 60, None), LONGEST.as_secs());
        // 45 days have 64,800 minutes, so this monitor uses half of a cap of 1.
        let rarely = demand(3600, 540, 60, None);
        assert_eq!(throttled(&[often, rarely], 1), [72_000, longest]);
        assert_eq!(throttled(&[often, rarely, rarely, rarely], 1), [longest; 4]);
    }

    #[test]
    fn stepped_factor_meets_the_cap_and_changes_rarely() {
        let (mut current, mut changes) = (1.0, 0);
        let growing_and_shrinking = (1..=100_000).chain((1..100_000).rev());
        for count in growing_and_shrinking {
            let demands = [(demand(60, 10, 6, None), count)];
            let (exact, next) = (
                factor(&demands, 600),
                stepped_factor(&demands, 600, current),
            );
            assert!(exact <= next && next <= exact * 1.27, "{count}: {next}");
            changes += u32::from(next.total_cmp(&current).is_ne());
            current = next;
        }
        assert!(changes < 160, "{changes}");
        assert!(current.total_cmp(&1.0).is_eq());
    }

    fn any_demand() -> impl Strategy<Value = Demand> {
        let caps = prop_oneof![Just(None), (1_u32..2000).prop_map(Some)];
        (10_u64..3600, 0_u32..64, 1_u32..60, caps)
            .prop_map(|(seconds, agents, requests, cap)| demand(seconds, agents, requests, cap))
    }

    fn load(demands: &[Demand], intervals: &[Duration]) -> f64 {
        let pairs = demands.iter().zip(intervals);
        pairs
            .map(|(demand, interval)| demand.per_minute(*interval))
            .sum()
    }

    proptest! {
        #[test]
        fn intervals_respect_all_caps_and_never_shrink(
            demands in prop::collection::vec(any_demand(), 0..20), cap in 1_u32..5000,
        ) {
            let intervals = thin(&demands, cap);
            prop_assert!(load(&demands, &intervals) <= f64::from(cap) * (1.0 + 1e-6));
            for (demand, interval) in demands.iter().zip(&intervals) {
                prop_assert!(*interval >= demand.interval);
                if let Some(own) = demand.cap {
                    prop_assert!(demand.per_minute(*interval) <= f64::from(own) * (1.0 + 1e-6));
                }
            }
        }

        /// If the origin's cap throttles any monitor, shortening every throttled interval by one
        /// step would exceed it.
        #[test]
        fn throttling_is_minimal_to_within_one_step(
            demands in prop::collection::vec(any_demand(), 1..20), cap in 1_u32..5000,
        ) {
            let intervals = thin(&demands, cap);
            let less: Vec<Duration> = demands.iter().zip(&intervals).map(|(demand, interval)| {
                if *interval == demand.interval { *interval } else { *interval - STEP }
            }).collect();
            let is_throttled = demands.iter().zip(&intervals).any(|(demand, interval)| {
                let own = demand.cap.map_or(f64::INFINITY, f64::from);
                let has_agents = demand.agents > 0;
                let is_own = demand.per_minute(interval.saturating_sub(STEP)) > own;
                has_agents && *interval > demand.interval && !is_own
            });
            if is_throttled {
                prop_assert!(load(&demands, &less) >= f64::from(cap) * (1.0 - 1e-6));
            }
        }

        #[test]
        fn order_of_monitors_is_irrelevant(
            demands in prop::collection::vec(any_demand(), 0..20), cap in 1_u32..5000, turn in 0_usize..20,
        ) {
            let mut reordered = demands.clone();
            let mut expected = thin(&demands, cap);
            let by = if demands.is_empty() { 0 } else { turn % demands.len() };
            reordered.rotate_left(by);
            expected.rotate_left(by);
            reordered.reverse();
            expected.reverse();
            prop_assert_eq!(thin(&reordered, cap), expected);
        }

        #[test]
        fn higher_cap_never_lengthens_an_interval(
            demands in prop::collection::vec(any_demand(), 0..20), cap in 1_u32..5000, more in 0_u32..5000,
        ) {
            for (low, high) in thin(&demands, cap).into_iter().zip(thin(&demands, cap + more)) {
                prop_assert!(high <= low);
            }
        }
    }
}
