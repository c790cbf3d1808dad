//! Computes and formats durations in the same way in every program.

use std::time::Duration;

/// Returns an exponential back-off without jitter: `first` after one failure, and twice as much after
/// each further one, up to `max`.
#[must_use]
pub fn backoff(first: Duration, max: Duration, failures: u32) -> Duration {
    let doubled = first.saturating_mul(1 << failures.saturating_sub(1).min(16));
    doubled.min(max)
}

/// Formats seconds with at most two units, as in `41 s`, `3 min 12 s` or `2 h 5 min`.
#[must_use]
pub fn long_duration(seconds: i64) -> String {
    format(seconds, [" s", " min", " h", " d"])
}

/// Like [`long_duration`], for tables: `41s`, `3m 12s` or `2h 5m`.
#[must_use]
pub fn short_duration(seconds: i64) -> String {
    format(seconds, ["s", "m", "h", "d"])
}

fn format(seconds: i64, [s, min, h, d]: [&str; 4]) -> String {
    let (large, unit, small, small_unit) = match seconds.max(0) {
        seconds @ ..60 => (seconds, s, 0, ""),
        seconds @ ..3600 => (seconds / 60, min, seconds % 60, s),
        seconds @ ..86_400 => (seconds / 3600, h, seconds / 60 % 60, min),
        seconds => (seconds / 86_400, d, seconds / 3600 % 24, h),
    };
    match small {
        0 => format!("{large}{unit}"),
        _ => format!("{large}{unit} {small}{small_unit}"),
    }
}
