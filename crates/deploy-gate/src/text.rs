//! Formats numbers and versions for the explanations of a gate.

use crate::Ms;
use crate::statistics::Count;

const MAX_VERSION_CHARS: usize = 64;

/// Formats a duration as `45s`, `5m` or `6m05s`, rounded up to a second.
pub(crate) fn duration(duration: Ms) -> String {
    let seconds = duration.div_ceil(1000);
    match (seconds / 60, seconds % 60) {
        (0, seconds) => format!("{seconds}s"),
        (minutes, 0) => format!("{minutes}m"),
        (minutes, seconds) => format!("{minutes}m{seconds:02}s"),
    }
}

/// Formats a fraction as a percentage with at most two decimals, such as `0.5%`.
pub(crate) fn percent(fraction: f64) -> String {
    format!("{}%", (fraction * 10_000.0).round() / 100.0)
}

/// Escapes and shortens a version, which may come from the target.
pub(crate) fn version(version: &str) -> String {
    model::text::line(version, MAX_VERSION_CHARS)
}

/// Returns a phrase such as `16 of 152 probes failed (10.5%, acceptable 1%)`.
pub(crate) fn share(count: Count, symptom: &str, acceptable: f64) -> String {
    format!(
        "{} of {} probes {symptom} ({:.1}%, acceptable {})",
        count.bad,
        count.probes,
        count.share() * 100.0,
        percent(acceptable)
    )
}
