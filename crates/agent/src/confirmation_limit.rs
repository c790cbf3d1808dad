//! Limits the rate of confirmations while the agent is short of CPU.
//!
//! In a storm, they outnumber the scheduled probes. If they delay those by a second, the agent's timeouts
//! may count for no monitor.

use std::time::{Duration, Instant};

/// The limit applies from this scheduler lag on.
const MIN_LAG: Duration = Duration::from_millis(100);
/// With [`BURST`], this rate still confirms a few outages at full speed.
const INTERVAL: Duration = Duration::from_millis(250);
const BURST: u32 = 16;

/// A token bucket (the generic cell rate algorithm).
#[derive(Debug, Default)]
pub(crate) struct ConfirmationLimit {
    full_at: Option<Instant>,
}

impl ConfirmationLimit {
    /// Returns `true`, and counts the confirmation, if one may start at this scheduler lag.
    pub(crate) fn admit(&mut self, lag: Duration, now: Instant) -> bool {
        let full_at = self.full_at.map_or(now, |at| at.max(now)) + INTERVAL;
        let has_token = full_at <= now + INTERVAL * BURST;
        if has_token {
            self.full_at = Some(full_at);
        }
        has_token || lag < MIN_LAG
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_agent_starts_a_burst_and_then_four_a_second() {
        let start = tokio::time::Instant::now().into_std();
        for (lag_ms, expected) in [(99, 1001), (100, 16 + 40)] {
            let (mut limit, lag) = (ConfirmationLimit::default(), Duration::from_millis(lag_ms));
            let requests = (0..=1000).map(|it| start + Duration::from_millis(10 * it));
            assert_eq!(
                requests.filter(|at| limit.admit(lag, *at)).count(),
                expected
            );
        }
    }
}
