//! The result of an attempt, and when to try again.

use std::time::Duration;

use model::backoff as backoff_delay;

/// Delay after the first failure. It doubles with each further one.
const FIRST_DELAY: Duration = Duration::from_secs(5);
/// With a request's time limit, this lets a message arrive within two minutes of a receiver's return.
const MAX_DELAY: Duration = Duration::from_secs(90);
/// A notification becomes a dead letter when it has failed for this long.
const RETRY_PERIOD: Duration = Duration::from_secs(24 * 3600);
/// Limit on `Retry-After`, because the next page waits for it too.
pub(crate) const MAX_RETRY_AFTER: Duration = Duration::from_secs(120);

/// The result of one attempt. Each error is one line without secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The service took the message.
    Delivered,
    /// The service queued the message and does not report whether it is posted.
    Accepted,
    /// The attempt failed, and a later one may succeed.
    Retry {
        /// The delay that the service asked for.
        after: Option<Duration>,
        /// What failed.
        error: String,
    },
    /// The service rejected this notification.
    DeadLetter {
        /// What failed.
        error: String,
    },
    /// The service rejected the channel's address or credentials.
    Disable {
        /// What failed.
        error: String,
    },
}

impl Outcome {
    /// Returns `true` if the notification was delivered or accepted.
    #[must_use]
    pub fn is_success(&self) -> bool {
        self.error().is_none()
    }

    /// Returns what failed, if anything did.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Delivered | Self::Accepted => None,
            Self::Retry { error, .. } | Self::DeadLetter { error } | Self::Disable { error } => {
                Some(error)
            }
        }
    }

    pub(crate) fn retry(error: impl Into<String>) -> Self {
        Self::Retry {
            after: None,
            error: error.into(),
        }
    }

    pub(crate) fn dead_letter(error: impl Into<String>) -> Self {
        Self::DeadLetter {
            error: error.into(),
        }
    }

    pub(crate) fn disable(error: impl Into<String>) -> Self {
        Self::Disable {
            error: error.into(),
        }
    }

    pub(crate) const fn is_retry(&self) -> bool {
        matches!(self, Self::Retry { .. })
    }
}

/// Returns the delay before the next attempt, or `None` if the notification has failed for 24 hours.
///
/// `failures` counts the failed attempts from 1, and `age` is the time since the first one. `after`
/// is the service's `Retry-After`, which is honoured up to two minutes. `jitter` is a random number
/// from 0 to 1.
#[must_use]
pub fn retry_delay(
    failures: u32,
    age: Duration,
    after: Option<Duration>,
    jitter: f64,
) -> Option<Duration> {
    if age >= RETRY_PERIOD {
        return None;
    }
    let jitter = if jitter.is_nan() {
        0.0
    } else {
        jitter.clamp(0.0, 1.0)
    };
    // The jitter adds up to a quarter, so the longest delay starts at four fifths of the maximum.
    let doubled = backoff_delay(FIRST_DELAY, MAX_DELAY * 4 / 5, failures);
    let backoff = doubled.mul_f64(1.0 + jitter / 4.0);
    Some(backoff.max(after.unwrap_or_default().min(MAX_RETRY_AFTER)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(failures: u32, after: Option<u64>, jitter: f64) -> f64 {
        let after = after.map(Duration::from_secs);
        let delay = retry_delay(failures, Duration::ZERO, after, jitter);
        delay.unwrap().as_secs_f64()
    }

    #[test]
    fn backs_off_from_five_seconds_to_ninety_seconds() {
        let shortest = [1, 2, 3, 6, 7, u32::MAX].map(|failures| seconds(failures, None, 0.0));
        assert_eq!(shortest, [5.0, 10.0, 20.0, 72.0, 72.0, 72.0]);
        assert_eq!(seconds(1, None, 1.0), 6.25);
        assert_eq!(seconds(u32::MAX, None, 7.0), 90.0);
        assert_eq!(seconds(0, None, f64::NAN), 5.0);
    }

    #[test]
    fn honours_retry_after_up_to_two_minutes() {
        assert_eq!(seconds(1, Some(100), 0.0), 100.0);
        assert_eq!(seconds(1, Some(0), 0.0), 5.0);
        assert_eq!(seconds(1, Some(u64::MAX), 0.0), 120.0);
    }

    #[test]
    fn gives_up_after_a_day() {
        let at = |age| retry_delay(9, Duration::from_secs(age), None, 0.5);
        assert!(at(86_399).is_some());
        assert_eq!(at(86_400), None);
    }
}
