//! Decides without any history whether a failing legacy era is one that the server offers.

use dial::Dialer;
use mcp::LISTS_BOTH_ERAS;
use model::{CheckId, Era, Report, Severity, Step};
use tokio_util::sync::CancellationToken;

use super::{EraFailure, OtherEra, follow_up_era, has_succeeded};
use crate::Job;

/// Returns whether a modern server lists the legacy era in `server/discover`.
pub(super) fn lists_legacy_era(report: &Report) -> bool {
    let discover = report.steps.iter().rfind(|it| it.step == Step::Discover);
    discover.is_some_and(|step| step.detail.as_deref() == Some(LISTS_BOTH_ERAS))
}

/// Makes `era.answered` fail the `modern` probe if the legacy era gets a server error or no answer,
/// although the server lists that era or has accepted its handshake. A severity that the user has
/// set stays. Returns the state of the legacy era, which a longer wait can change.
pub(super) async fn require(
    dialer: &Dialer,
    job: &mut Job,
    modern: &Report,
    mut legacy: OtherEra,
    cancel: &CancellationToken,
) -> OtherEra {
    let is_advertised = |failure: &EraFailure| {
        lists_legacy_era(modern) || !matches!(failure.step, Step::Initialize | Step::Stream)
    };
    let is_required = modern.era == Some(Era::Modern)
        && has_succeeded(modern)
        && !job.plan.severities.contains_key(&CheckId::EraAnswered);
    if !is_required || !legacy.failure().is_some_and(is_advertised) {
        return legacy;
    }

    if matches!(legacy, OtherEra::TimedOut(_)) {
        legacy = follow_up_era(dialer, job, Era::Legacy, cancel).await;
    }
    if legacy.failure().is_some() {
        let severities = &mut job.plan.severities;
        severities.insert(CheckId::EraAnswered, Severity::Fail);
    }
    legacy
}
