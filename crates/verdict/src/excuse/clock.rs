//! Decides whether an agent's clock explains a certificate that the agent has rejected.

use std::ops::RangeInclusive;

/// Clocks agree if they differ by at most this many seconds. That allows for a delayed heartbeat.
const TOLERANCE_SECONDS: u64 = 60;

/// Returns whether two clocks that differ by `seconds` count as showing the same time.
#[must_use]
pub const fn clocks_agree(seconds: i64) -> bool {
    seconds.unsigned_abs() <= TOLERANCE_SECONDS
}

/// What other clocks show about a probe that rejected a certificate only for its dates. Times are in
/// seconds since the Unix epoch.
#[derive(Debug, Clone)]
pub struct ClockFacts {
    /// When the certificate is valid.
    pub validity: RangeInclusive<i64>,
    /// The start of the probe by the coordinator's clock.
    pub coordinator_time: i64,
    /// The same moment by the server's recent `Date` header.
    pub server_time: Option<i64>,
    /// Whether the clock of another agent, outside the coordinator's process, agrees with the coordinator's.
    pub has_agreeing_agent: bool,
}

impl ClockFacts {
    /// Returns whether the certificate is valid by the coordinator's clock, and a third clock agrees.
    /// Otherwise the coordinator's clock may be the wrong one.
    #[must_use]
    pub fn blame_agent(&self) -> bool {
        let agrees = |time: i64| clocks_agree(time.saturating_sub(self.coordinator_time));
        let is_confirmed = self.has_agreeing_agent || self.server_time.is_some_and(agrees);
        is_confirmed && self.validity.contains(&self.coordinator_time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blames_the_agent_only_if_a_third_clock_confirms_a_valid_certificate() {
        for (coordinator_time, server_time, has_agreeing_agent, is_blamed) in [
            (5000, None, true, true),
            (5000, Some(5030), false, true),
            (5000, Some(900), true, true),
            (5000, None, false, false),
            (5000, Some(900), false, false),
            (5000, Some(i64::MIN), false, false),
            (999, Some(999), true, false),
            (9001, Some(9001), true, false),
        ] {
            let facts = ClockFacts {
                validity: 1000..=9000,
                coordinator_time,
                server_time,
                has_agreeing_agent,
            };
            assert_eq!(facts.blame_agent(), is_blamed, "{facts:?}");
        }
    }
}
