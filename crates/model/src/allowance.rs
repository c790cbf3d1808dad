//! The budget for *unusual* requests: those that an ordinary session lacks.
//!
//! Servers count failed requests against an address, and log them. An unusual request is therefore sent
//! a few times a day, after a release, and to follow a fault that it has found.

use std::time::{Duration, Instant};

/// After a release, the delays double from this one until [`RELEASE_WINDOW`] has passed. A deploy marker
/// can precede the release.
const FIRST_DELAY: Duration = Duration::from_secs(15);
const RELEASE_WINDOW: Duration = Duration::from_mins(8);
/// A fault is checked at every chance for this long, so that a short one is not prolonged into an alert.
const CONFIRMATION: Duration = Duration::from_mins(1);
/// The longest time for which the end of a fault can go unnoticed.
const MAX_FAULT_DELAY: Duration = Duration::from_mins(5);

/// A kind of unusual request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusual {
    /// A request of a login, from a client that does not exist.
    LoginRequest,
    /// Requests with what real applications add to them.
    ClientRequests,
    /// A session without the monitor's credential.
    WithoutCredential,
    /// A request of an era that the server lacks.
    AbsentEra,
    /// A handshake without ML-DSA, which a server without a classical certificate rejects.
    ClassicalHandshake,
    /// The first request again, over HTTP/1.1.
    Http1Request,
}

impl Unusual {
    /// Returns the time between two such requests while nothing changes.
    #[must_use]
    pub const fn period(self) -> Duration {
        match self {
            Self::WithoutCredential | Self::ClassicalHandshake | Self::Http1Request => {
                Duration::from_hours(1)
            }
            Self::LoginRequest | Self::ClientRequests => Duration::from_hours(6),
            Self::AbsentEra => Duration::from_hours(24),
        }
    }
}

/// Decides when one endpoint gets its next request of one kind.
#[derive(Debug, Clone, Copy, Default)]
pub struct Allowance {
    sent_at: Option<Instant>,
    failing_since: Option<Instant>,
    held_until: Option<Instant>,
}

impl Allowance {
    /// Returns whether a request is due. `released_at` is when the server last got a new release.
    #[must_use]
    pub fn is_due(&self, kind: Unusual, released_at: Option<Instant>, now: Instant) -> bool {
        let Some(sent_at) = self.sent_at else {
            return true;
        };

        let after_release = released_at.and_then(|at| match sent_at.checked_duration_since(at) {
            None => Some(Duration::ZERO),
            Some(age) => (age < RELEASE_WINDOW).then(|| age.max(FIRST_DELAY)),
        });
        let during_fault = self.failing_since.map(|since| {
            let age = sent_at.saturating_duration_since(since);
            (age.saturating_sub(CONFIRMATION) / 4).min(MAX_FAULT_DELAY)
        });

        let delay = after_release.into_iter().chain(during_fault).min();
        !self.is_held(now) && now >= sent_at + delay.unwrap_or(kind.period())
    }

    /// Returns whether a request may confirm what another agent has found.
    #[must_use]
    pub fn may_confirm(&self, now: Instant) -> bool {
        !self.is_held(now) && self.sent_at.is_none_or(|at| now >= at + CONFIRMATION)
    }

    /// Returns whether the server's rate limit forbids a request, whatever has changed.
    #[must_use]
    pub fn is_held(&self, now: Instant) -> bool {
        self.held_until.is_some_and(|until| now < until)
    }

    /// Records a request, and whether it found a fault or had no result.
    pub fn record(&mut self, is_fault: bool, now: Instant) {
        self.sent_at = Some(now);
        self.failing_since = is_fault.then(|| self.failing_since.unwrap_or(now));
    }

    /// Sends no request until this time.
    pub const fn hold(&mut self, until: Instant) {
        self.held_until = Some(until);
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const DAY: u64 = 86_400;

    /// Offers a chance every second of a day. Returns the seconds with a request.
    #[expect(
        clippy::disallowed_methods,
        reason = "any instant works as the start time"
    )]
    fn requests(release: Option<u64>, fault: &Range<u64>, hold: u64) -> Vec<u64> {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let mut allowance = Allowance::default();

        let is_sent = |second: &u64| {
            let released_at = release.filter(|release| release <= second).map(at);
            let is_due = allowance.is_due(Unusual::LoginRequest, released_at, at(*second));
            if is_due {
                allowance.record(fault.contains(second), at(*second));
                allowance.hold(at(second + hold));
            }
            is_due
        };
        (0..DAY).filter(is_sent).collect()
    }

    #[test]
    fn a_steady_server_gets_four_a_day() {
        assert_eq!(requests(None, &(0..0), 0), [0, 21_600, 43_200, 64_800]);
    }

    #[test]
    fn a_release_is_checked_for_eight_minutes() {
        let sent = requests(Some(1000), &(0..0), 0);
        assert_eq!(
            sent[..9],
            [0, 1000, 1015, 1030, 1060, 1120, 1240, 1480, 23_080]
        );
    }

    #[test]
    fn the_end_of_a_fault_is_seen_within_five_minutes_and_a_quarter_of_its_length() {
        for length in [1, 44, 59, 300, 3600, 50_000] {
            let sent = requests(None, &(0..length), 0);
            let seen = sent.iter().find(|second| **second >= length).unwrap();
            assert!(seen - length <= (length / 4).min(300), "{length}: {seen}");
        }
        assert!(requests(None, &(0..DAY), 0).len() < 400);
    }

    #[test]
    fn a_rate_limit_outranks_a_release_and_a_fault() {
        let sent = requests(Some(10), &(0..DAY), 3600);
        assert_eq!(sent.len(), 24);
    }
}
