//! The checks that a single probe always runs, and a monitor only from time to time.

use std::time::Instant;

use model::{Allowance, Unusual};

use crate::Readings;
use crate::classical::ClassicalResult;
use crate::http1::Http1Result;

/// The settings of one check in one probe.
#[derive(Debug, Clone, Default)]
pub struct Periodic<T> {
    /// Whether the probe may report `previous` instead of running the check.
    pub may_reuse: bool,
    /// The result of the latest check.
    pub previous: T,
}

/// The settings of all such checks. By default, each runs if it applies to the server.
#[derive(Debug, Clone, Default)]
pub struct PeriodicChecks {
    /// The check of the classical certificate, if the server presents an ML-DSA certificate.
    pub classical: Periodic<ClassicalResult>,
    /// The check of what the Python client gets, if the probe's responses do not show that.
    pub http1: Periodic<Http1Result>,
    /// Whether Brotli or Zstandard worked in the previous probe. A fault of a coding lasts, so a first
    /// one counts as the server's, and only the next probe tries the other codings.
    pub trusts_new_codings: bool,
}

impl PeriodicChecks {
    /// Returns settings with which a probe only repeats the previous results.
    #[must_use]
    pub const fn postponed(mut self) -> Self {
        (self.classical.may_reuse, self.http1.may_reuse) = (true, true);
        self
    }
}

/// What one endpoint's checks have found, and when they ran.
#[derive(Debug, Default)]
pub struct PeriodicMemory {
    classical: (Allowance, ClassicalResult),
    http1: (Allowance, Http1Result),
    has_new_coding_worked: bool,
}

impl PeriodicMemory {
    /// Returns the settings for the next probe. `released_at` is when the server last got a new release.
    /// A probe that `confirms` another agent's finding does not wait for its turn.
    #[must_use]
    pub fn next(
        &self,
        released_at: Option<Instant>,
        confirms: bool,
        now: Instant,
    ) -> PeriodicChecks {
        let can_wait = |allowance: &Allowance, kind| {
            !(allowance.is_due(kind, released_at, now) || confirms && allowance.may_confirm(now))
        };
        let (classical, http1) = (&self.classical, &self.http1);
        PeriodicChecks {
            classical: Periodic {
                may_reuse: can_wait(&classical.0, Unusual::ClassicalHandshake),
                previous: classical.1.clone(),
            },
            http1: Periodic {
                may_reuse: can_wait(&http1.0, Unusual::Http1Request) && !http1.1.has_fault(),
                previous: http1.1.clone(),
            },
            trusts_new_codings: self.has_new_coding_worked && !confirms,
        }
    }

    /// Returns whether a probe has anything to record.
    #[must_use]
    pub const fn concerns(readings: &Readings) -> bool {
        readings.classical.is_some()
            || readings.http1.is_some()
            || readings.new_coding_in.is_some()
            || readings.has_new_coding_failed
    }

    /// Takes the results of the checks that a probe has run.
    pub fn record(&mut self, readings: &mut Readings, now: Instant) {
        self.has_new_coding_worked =
            readings.new_coding_in.is_some() && !readings.has_new_coding_failed;
        if let Some(result) = readings.classical.take() {
            self.classical.0.record(result.needs_recheck, now);
            self.classical.1 = result;
        }
        if let Some(result) = readings.http1.take() {
            self.http1.0.record(result.needs_recheck, now);
            self.http1.1 = result;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::time::Duration;

    use super::*;

    /// Probes every minute. Returns the minutes with a check of the certificate, and of HTTP/1.1.
    fn checks(fault: Range<u64>, release: Option<u64>, confirmation: Option<u64>) -> [Vec<u64>; 2] {
        let start = crate::clock::now();
        let at = |minute| start + Duration::from_mins(minute);
        let (mut memory, mut ran) = (PeriodicMemory::default(), [Vec::new(), Vec::new()]);
        for minute in 0..150 {
            let released_at = release.filter(|it| *it <= minute).map(at);
            let next = memory.next(released_at, confirmation == Some(minute), at(minute));
            let mut readings = Readings::default();
            if !next.classical.may_reuse {
                ran[0].push(minute);
                let result = readings.classical.insert(ClassicalResult::default());
                result.needs_recheck = fault.contains(&minute);
            }
            if !next.http1.may_reuse {
                ran[1].push(minute);
                let result = readings.http1.insert(Http1Result::default());
                result.fault = fault
                    .contains(&minute)
                    .then(|| Box::new((model::CheckId::HttpStatus, "502 Bad Gateway".to_owned())));
            }
            memory.record(&mut readings, at(minute));
        }
        ran
    }

    #[test]
    fn checks_run_first_then_hourly_after_a_release_and_to_confirm() {
        for (release, confirmation, expected) in [
            (None, None, &[0, 60, 120][..]),
            (Some(30), None, &[0, 30, 31, 32, 34, 38, 98]),
            (None, Some(30), &[0, 30, 90]),
        ] {
            assert_eq!(checks(0..0, release, confirmation), [expected; 2]);
        }
    }

    #[test]
    fn a_coding_is_suspected_only_after_a_failure_or_in_a_confirmation() {
        let (mut memory, now) = (PeriodicMemory::default(), crate::clock::now());
        assert!(!memory.next(None, false, now).trusts_new_codings);
        for has_new_coding_failed in [false, true, true, false] {
            let mut readings = Readings {
                new_coding_in: Some(model::Step::Initialize),
                has_new_coding_failed,
                ..Readings::default()
            };
            memory.record(&mut readings, now);
            let trusts =
                [false, true].map(|confirms| memory.next(None, confirms, now).trusts_new_codings);
            assert_eq!(trusts, [!has_new_coding_failed, false]);
        }
    }

    #[test]
    fn a_fault_is_followed_until_it_ends() {
        let [classical, _] = checks(30..63, None, None);
        assert_eq!(classical, [0, 60, 61, 62, 63, 123]);

        let [_, http1] = checks(30..100, None, None);
        assert_eq!(http1, Vec::from_iter([0].into_iter().chain(60..=100)));
    }
}
