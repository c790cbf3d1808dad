//! The uptime of a rollup, including the slots that the target caused to be skipped.

use std::time::Duration;

use model::Class;

use crate::distribution::bucket_midpoint;
use crate::{Counted, MissedReason, Rollup};

/// Like [`Rollup::uptime`], but a skipped slot counts like the probe that caused the skip: the one
/// that was still running, or the refusal that asked for a pause. `interval` and `timeout` are the
/// monitor's.
#[must_use]
pub fn uptime(rollup: &Rollup, interval: Duration, timeout: Duration) -> Option<f64> {
    let mut slots = Rollup {
        results: rollup.results.clone(),
        ..Rollup::default()
    };
    let missed = |reason| rollup.results.get(&Counted::Missed(reason)).copied();
    let overrun = missed(MissedReason::Overrun).unwrap_or(0);
    let interval_us = u64::try_from(interval.as_micros()).map_or(u64::MAX, |it| it.max(1));
    // Only successes have a stored duration, so the other overruns are those of failures.
    let steps = rollup.duration.steps();
    let by_successes = steps.map(|(step, count)| bucket_midpoint(step) / interval_us * count);
    let by_successes = by_successes.sum::<u64>().min(overrun);
    *slots.results.entry(Counted::Ok).or_default() += by_successes;
    let failures = rollup.results.iter();
    let failures = failures.filter(|(it, _)| it.is_up() == Some(false));
    let per_failure = timeout.as_secs().div_ceil(interval.as_secs().max(1));
    let limit = failures.map(|(_, count)| count).sum::<u64>() * per_failure;
    let mut add_to = |matches: fn(Counted) -> bool, count| {
        let found = slots.results.iter_mut().find(|(it, _)| matches(**it));
        if let Some((_, total)) = found {
            *total += count;
        }
    };
    let by_failures = (overrun - by_successes).min(limit);
    add_to(|it| it.is_up() == Some(false), by_failures);
    let is_refusal = |it| matches!(it, Counted::Failed(reason) if reason.class() == Class::Refused);
    add_to(is_refusal, missed(MissedReason::Held).unwrap_or(0));
    slots.uptime()
}

#[cfg(test)]
mod tests {
    use model::{Outcome, Reason};

    use super::*;

    /// Each case is 1,000 s at an interval of 10 s, of which the target serves 700 s.
    #[test]
    fn uptime_does_not_depend_on_how_long_probes_take() {
        let (overrun, held) = (MissedReason::Overrun, MissedReason::Held);
        for (successes, seconds, reason, failures, missed) in [
            (70, 1, Reason::Server5xx, 30, (overrun, 0)),
            (70, 1, Reason::TcpTimeout, 10, (overrun, 20)),
            (35, 15, Reason::Server5xx, 30, (overrun, 35)),
            (35, 15, Reason::TcpTimeout, 10, (overrun, 55)),
            (70, 1, Reason::RateLimited, 1, (held, 29)),
            (70, 1, Reason::Server5xx, 30, (MissedReason::Absent, 50)),
        ] {
            let mut rollup = Rollup::default();
            for _ in 0..successes {
                rollup.add_outcome(&Outcome::Ok, seconds * 1_000_000);
            }
            rollup.results.insert(Counted::Failed(reason), failures);
            rollup.results.insert(Counted::Missed(missed.0), missed.1);
            let found = uptime(&rollup, Duration::from_secs(10), Duration::from_secs(30));
            assert_eq!(found, Some(0.7), "{:?}", rollup.results);
        }
    }
}
