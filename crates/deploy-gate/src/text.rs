//! Formats numbers for the explanations of a gate.

use crate::Ms;
use crate::statistics::Count;

/// Formats a duration in seconds, or from two minutes on in whole minutes, rounded up.
pub(crate) fn duration(duration: Ms) -> String {
    match duration.div_ceil(1000) {
        seconds @ ..120 => format!("{seconds}s"),
        seconds => format!("{}m", seconds.div_ceil(60)),
    }
}

/// Formats a fraction as a percentage with at most two decimals, such as `0.5%`.
pub(crate) fn percent(fraction: f64) -> String {
    format!("{}%", (fraction * 10_000.0).round() / 100.0)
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
