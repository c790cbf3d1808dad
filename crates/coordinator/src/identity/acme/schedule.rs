//! Decides when to renew one name's certificate, when to retry and when to warn. Times are Unix seconds.

use std::ops::Range;
use std::time::Duration;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
/// The first delay after a failure, and the factor by which it grows in the first hour.
const BACKOFF: i64 = 5;
/// Let's Encrypt allows this many failed validations of a name in an hour.
const FAILURES_PER_HOUR: u32 = 5;
/// The limit on `Retry-After`. The longest rate limits of Let's Encrypt last a week.
pub(super) const MAX_RETRY_AFTER: i64 = 7 * DAY;

/// The CA's renewal information for a certificate (ARI, RFC 9773).
pub(super) struct Suggestion {
    pub(super) window: Range<i64>,
    /// Selects the time in the window. It is constant for a certificate, so that neither another
    /// check nor a restart moves that time.
    pub(super) seed: u64,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// `None` without a certificate.
    validity: Option<Range<i64>>,
    /// The time of renewal that follows from the CA's renewal information.
    suggested_at: Option<i64>,
    /// No suggestion applies before this time.
    earliest: i64,
    /// When to request the renewal information again.
    check_at: i64,
    /// Number of early repeats of that request since the last long wait.
    check_retries: u32,
    /// Number of consecutive attempts that failed.
    failures: u32,
    /// The end of the delay after the last failure.
    retry_at: i64,
}

impl Schedule {
    pub(super) fn set_certificate(&mut self, validity: Range<i64>) {
        // A CA that keeps suggesting early renewals must not cause a loop of orders.
        let tenth = (validity.end - validity.start) / 10;
        let is_early = self
            .validity
            .as_ref()
            .is_some_and(|old| validity.start < old.start + 2 * tenth);
        self.earliest = if is_early { validity.start + tenth } else { 0 };
        self.validity = Some(validity);
        self.suggested_at = None;
        self.check_at = 0;
    }

    pub(super) fn expires_at(&self) -> Option<i64> {
        self.validity.as_ref().map(|validity| validity.end)
    }

    fn due_at(&self) -> i64 {
        let Some(Range { start, end }) = self.validity else {
            return 0;
        };
        let lifetime = end - start;
        match self.suggested_at {
            // A late suggestion must leave time for retries.
            Some(at) => at.max(self.earliest).min(end - lifetime / 10),
            // These two rules are from the integration guide of Let's Encrypt.
            None if lifetime < 10 * DAY => end - lifetime / 2,
            None => end - lifetime / 3,
        }
    }

    pub(super) fn is_due(&self, now: i64) -> bool {
        now >= self.due_at()
    }

    /// Returns whether to request renewal information. An expired certificate has none.
    pub(super) fn is_check_due(&self, now: i64) -> bool {
        now >= self.check_at && self.expires_at().is_some_and(|end| now < end)
    }

    /// Records a request for renewal information. Without a valid window, the former one applies.
    pub(super) fn record_check(
        &mut self,
        now: i64,
        suggestion: Option<Suggestion>,
        retry_after: Option<i64>,
    ) {
        self.check_retries = 0;
        let delay = retry_after.unwrap_or(6 * HOUR);
        let Some(Suggestion { window, seed }) = suggestion.filter(|it| !it.window.is_empty())
        else {
            self.check_at = now + delay.max(6 * HOUR);
            return;
        };
        let offset = seed % window.end.abs_diff(window.start);
        self.suggested_at = Some(window.start + offset.cast_signed());
        self.check_at = now + delay.clamp(60, 12 * HOUR);
    }

    /// Records a request for renewal information that failed. It is repeated after 1, 4 and 16 minutes.
    pub(super) fn record_failed_check(&mut self, now: i64, retry_after: Option<i64>) {
        if self.check_retries == 3 {
            return self.record_check(now, None, retry_after);
        }
        self.check_at = now + (60 * 4_i64.pow(self.check_retries)).max(retry_after.unwrap_or(0));
        self.check_retries += 1;
    }

    /// Returns how long a renewal may fail without a warning. It is shorter for short-lived certificates.
    fn grace(&self) -> i64 {
        self.validity
            .as_ref()
            .map_or(HOUR, |it| ((it.end - it.start) / 30).clamp(BACKOFF, HOUR))
    }

    fn backoff(&self, now: i64) -> i64 {
        let limit = match self.expires_at() {
            None => DAY,
            // Only storing the certificate failed, so a retry does not involve the CA.
            Some(_) if !self.is_due(now) => self.grace(),
            // Attempts are most frequent around the expiry.
            Some(end) => ((end - now).abs() / 4).clamp(self.grace(), DAY),
        };
        let early = self.failures.min(FAILURES_PER_HOUR);
        let doubling = 2_i64.saturating_pow(self.failures - early);
        BACKOFF.pow(early).saturating_mul(doubling).min(limit)
    }

    pub(super) fn record_success(&mut self) {
        self.failures = 0;
        self.retry_at = 0;
    }

    /// Records a failed attempt, after which the CA asked for a pause of `retry_after` seconds.
    /// Returns whether to warn.
    pub(super) fn record_failure(&mut self, now: i64, retry_after: Option<i64>) -> bool {
        let pause = retry_after.unwrap_or(0).min(MAX_RETRY_AFTER);
        self.failures += 1;
        self.retry_at = now + self.backoff(now).max(pause);
        // The grace period follows from the certificate, so restarts do not extend it.
        let is_in_grace = (self.due_at()..self.due_at() + self.grace()).contains(&now);
        pause > self.grace() || (self.failures >= 3 && !is_in_grace)
    }

    /// Returns the seconds until the next attempt is allowed.
    pub(super) fn retry_in(&self, now: i64) -> i64 {
        (self.retry_at - now).max(0)
    }

    /// Returns how long to wait for the next step. Waits are short, because the wall clock can jump.
    pub(super) fn delay(&self, now: i64) -> Duration {
        let next = if self.failures == 0 {
            self.due_at()
        } else {
            self.retry_at
        };
        Duration::from_secs((next - now).clamp(1, 60).unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lasting(days: i64) -> Schedule {
        let mut schedule = Schedule::default();
        schedule.set_certificate(0..days * DAY);
        schedule
    }

    /// Fails every attempt in `period`. Returns the time of each attempt, and whether it warns.
    fn fail(
        mut schedule: Schedule,
        period: Range<i64>,
        retry_after: Option<i64>,
    ) -> Vec<(i64, bool)> {
        let mut attempts = Vec::new();
        let mut now = period.start;
        while now < period.end {
            if schedule.retry_in(now) == 0 && schedule.is_due(now) {
                attempts.push((now, schedule.record_failure(now, retry_after)));
            }
            now += schedule.delay(now).as_secs().cast_signed();
        }
        attempts
    }

    #[test]
    fn renews_with_a_third_left_or_at_half_life_below_ten_days() {
        for (days, hours) in [(90, 60 * 24), (10, 160), (9, 108), (6, 72)] {
            assert_eq!(fail(lasting(days), 0..days * DAY, None)[0].0, hours * HOUR);
        }
    }

    #[test]
    fn a_renewal_fails_at_most_five_times_in_an_hour_and_then_warns() {
        let attempts = fail(lasting(90), 0..100 * DAY, None);
        assert!(attempts.windows(6).all(|six| six[5].0 - six[0].0 > HOUR));
        assert!(
            attempts
                .iter()
                .all(|(at, warns)| *warns == (*at >= 60 * DAY + HOUR))
        );
    }

    #[test]
    fn a_missing_or_overdue_certificate_warns_30_s_after_a_start() {
        for schedule in [Schedule::default(), lasting(90)] {
            let attempts = fail(schedule, 61 * DAY..62 * DAY, None);
            assert_eq!(
                attempts[1..3],
                [(61 * DAY + 5, false), (61 * DAY + 30, true)]
            );
        }
    }

    #[test]
    fn retries_become_daily_and_avoid_the_pause_of_lets_encrypt_for_two_years() {
        for schedule in [Schedule::default(), lasting(6), lasting(90)] {
            let attempts = fail(schedule, 0..730 * DAY, None);
            assert!(attempts.len() < 1152);
            assert!(
                attempts[100..]
                    .windows(2)
                    .all(|two| two[1].0 - two[0].0 == DAY)
            );
        }
    }

    #[test]
    fn a_failing_renewal_is_retried_in_the_last_hour_before_expiry() {
        for days in [1, 6, 45, 90] {
            let attempts = fail(lasting(days), 0..days * DAY, None);
            assert!(attempts.last().unwrap().0 >= days * DAY - HOUR);
        }
    }

    #[test]
    fn retry_after_lengthens_the_delay_up_to_a_week_and_a_long_one_warns_at_once() {
        for (asked, delay, warns) in [
            (0, 5, false),
            (600, 600, false),
            (DAY, DAY, true),
            (i64::MAX, 7 * DAY, true),
        ] {
            let attempts = fail(lasting(90), 0..70 * DAY, Some(asked));
            assert_eq!(attempts[0], (60 * DAY, warns));
            assert_eq!(attempts[1].0, 60 * DAY + delay);
        }
    }

    #[test]
    fn a_valid_suggested_window_sets_the_time_until_the_next_certificate() {
        for (start, end, due) in [
            (1, 3, 2),
            (70, 72, 71),
            (95, 97, 81),
            (5, 5, 60),
            (5, 4, 60),
        ] {
            let mut schedule = lasting(90);
            let suggestion = Suggestion {
                window: start * DAY..end * DAY,
                seed: 3 * 86_400,
            };
            schedule.record_check(4 * DAY, Some(suggestion), None);
            schedule.record_check(5 * DAY, None, None);
            assert_eq!(schedule.due_at(), due * DAY);
            schedule.set_certificate(5 * DAY..95 * DAY);
            assert_eq!(schedule.due_at(), 65 * DAY);
            assert!(schedule.is_check_due(5 * DAY));
        }
    }

    #[test]
    fn checks_follow_retry_after_within_limits_and_stop_at_expiry() {
        for (succeeds, asked, next) in [
            (true, Some(0), 60),
            (true, Some(HOUR), HOUR),
            (true, Some(DAY), 12 * HOUR),
            (false, None, 6 * HOUR),
            (false, Some(DAY), DAY),
        ] {
            let mut schedule = lasting(90);
            schedule.record_check(
                0,
                succeeds.then_some(Suggestion {
                    window: 0..1,
                    seed: 0,
                }),
                asked,
            );
            assert!(!schedule.is_check_due(next - 1) && schedule.is_check_due(next));
            assert!(!schedule.is_check_due(90 * DAY));
        }
    }

    #[test]
    fn a_second_early_renewal_waits_for_a_tenth_of_the_lifetime() {
        let mut schedule = Schedule::default();
        for (start, expected) in [(0, 60), (60, 60 + 9 * DAY)] {
            schedule.set_certificate(start..start + 90 * DAY);
            let window = start + 60..start + 120;
            schedule.record_check(start, Some(Suggestion { window, seed: 0 }), None);
            assert_eq!(schedule.due_at(), expected);
        }
    }

    #[test]
    fn a_failed_check_is_repeated_three_times() {
        let mut schedule = lasting(90);
        for delay in [60, 240, 960, 6 * HOUR, 60] {
            schedule.record_failed_check(DAY, None);
            assert!(!schedule.is_check_due(DAY + delay - 1) && schedule.is_check_due(DAY + delay));
        }
    }
}
