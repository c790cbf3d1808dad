//! Reads what an outcome says about its target's protocol eras.

use model::Era;
use rpc::{convert, v1, working_era};
use verdict::{EraCheck, EraFinding, EraReport, ProbeResult};

/// Maximum number of checks that are read from one outcome.
const MAX_CHECKS: usize = 16;

/// Returns `None` unless the probe succeeded. Skips a check that cannot be read.
pub(super) fn of(record: &v1::ProbeOutcome, seen: &ProbeResult) -> Option<EraReport> {
    if seen.outcome.reason().is_some() {
        return None;
    }
    let read = |check: &v1::EraCheck| {
        let age = record.started_at_us.saturating_sub(check.started_at_us) / 1000;
        Some(EraCheck {
            era: check.era.parse().ok()?,
            began: seen.began.saturating_sub(age),
            finding: match check.finding() {
                v1::EraFinding::Works => EraFinding::Works,
                v1::EraFinding::Declined => EraFinding::Declined,
                v1::EraFinding::Fails => {
                    EraFinding::Fails(convert::step_from(check.failed_step).ok()?)
                }
                v1::EraFinding::Unspecified => EraFinding::Other,
            },
        })
    };
    let checks = record.era_checks.iter().take(MAX_CHECKS);
    Some(EraReport {
        own: record.era.parse().ok()?,
        faulty: working_era(record).map(Era::other),
        checks: checks.filter_map(read).collect(),
    })
}
