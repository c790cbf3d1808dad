//! Delays between attempts to connect to a coordinator.

use std::time::Duration;

use model::backoff as backoff_delay;

/// Upper bound of the delay after the first failure.
const INITIAL_DELAY: Duration = Duration::from_millis(500);
/// Upper bound of the back-off, and of a delay that a coordinator may request.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Returns an exponential back-off with full jitter: a random delay up to a bound that doubles with
/// each failure.
pub(crate) fn reconnect_delay(failures: u32, random: f64) -> Duration {
    backoff_delay(INITIAL_DELAY, MAX_DELAY, failures).mul_f64(random.clamp(0.0, 1.0))
}

/// Returns the delay after a coordinator requested one of `ms` milliseconds. Adds up to 25% jitter,
/// so that agents do not all reconnect at once.
pub(crate) fn requested_pause(ms: u32, random: f64) -> Duration {
    let requested = Duration::from_millis(ms.into()).min(MAX_DELAY);
    requested.mul_f64(1.0 + random.clamp(0.0, 1.0) / 4.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_with_full_jitter_up_to_the_maximum() {
        assert_eq!(reconnect_delay(1, 1.0), INITIAL_DELAY);
        assert_eq!(reconnect_delay(3, 1.0), 4 * INITIAL_DELAY);
        assert_eq!(reconnect_delay(3, 0.0), Duration::ZERO);
        assert_eq!(reconnect_delay(3, 0.5), 2 * INITIAL_DELAY);
        assert_eq!(reconnect_delay(u32::MAX, 1.0), MAX_DELAY);
    }

    #[test]
    fn requested_delay_is_jittered_and_capped() {
        assert_eq!(requested_pause(0, 1.0), Duration::ZERO);
        assert_eq!(requested_pause(1000, 0.0), Duration::from_secs(1));
        assert_eq!(requested_pause(1000, 1.0), Duration::from_millis(1250));
        assert_eq!(requested_pause(u32::MAX, 0.0), MAX_DELAY);
    }
}
