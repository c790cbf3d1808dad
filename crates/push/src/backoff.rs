//! Computes retry delays.

use std::time::Duration;

use model::backoff as backoff_delay;

/// Exponential backoff with jitter.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failures: u32,
}

impl Backoff {
    const INITIAL_DELAY: Duration = Duration::from_secs(1);
    const MAX_DELAY: Duration = Duration::from_secs(60);

    /// Resets the delay after a success.
    pub(crate) const fn reset(&mut self) {
        self.failures = 0;
    }

    /// Records a failure and returns the delay before the next request.
    ///
    /// If the receiver requested a delay, that delay (at least 1 s) is used, plus up to 10% jitter.
    /// Otherwise the delay doubles up to one minute, and jitter reduces it by up to half. `random`
    /// is between 0 and 1.
    pub(crate) fn next_delay(&mut self, requested: Option<Duration>, random: f64) -> Duration {
        self.failures = self.failures.saturating_add(1);
        let doubled = backoff_delay(Self::INITIAL_DELAY, Self::MAX_DELAY, self.failures);
        let random = random.clamp(0.0, 1.0);
        match requested {
            Some(requested) => requested
                .max(Self::INITIAL_DELAY)
                .mul_f64(1.0 + random / 10.0),
            None => doubled.mul_f64(0.5 + random / 2.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_a_minute_with_jitter() {
        let mut backoff = Backoff::default();
        let delays: Vec<u64> = (0..9)
            .map(|_| backoff.next_delay(None, 1.0).as_secs())
            .collect();
        assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60, 60]);
        assert_eq!(backoff.next_delay(None, 0.0).as_secs(), 30);
        let requested = Some(Duration::from_secs(100));
        assert_eq!(
            [0.0, 1.0].map(|r| backoff.next_delay(requested, r).as_secs()),
            [100, 110]
        );
        backoff.reset();
        assert_eq!(backoff.next_delay(Some(Duration::ZERO), 0.0).as_secs(), 1);
    }
}
