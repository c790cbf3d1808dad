//! Runs the check of the other era that follows a probe.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use dial::Dialer;
use mcp::Depth;
use model::Report;
use probe::{Job, OtherEra, Survey, check_other_era, may_be_modern_fault};
use tokio_util::sync::CancellationToken;

/// The longest time by which a check delays the report of a failure.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(2);

/// The conditions under which one probe is followed by a check.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct EraCheck {
    /// The depth of the check that is due after a success.
    pub(crate) due: Option<Depth>,
    /// A success with another [`version_of`] is checked too.
    pub(super) version: Option<u64>,
    /// Whether a failure is checked, to find out if it affects only the modern era.
    pub(super) explains_failure: bool,
}

/// Returns a hash of the version and the revision that the server reports.
pub(crate) fn version_of(report: &Report) -> u64 {
    let mut hasher = DefaultHasher::new();
    report
        .server
        .as_ref()
        .map(|it| &it.version)
        .hash(&mut hasher);
    report.protocol_version.hash(&mut hasher);
    hasher.finish()
}

impl EraCheck {
    /// Returns the state of the other era and the requests of its check, if the probe succeeded and
    /// needs one. The result for a failed probe is only added to its report.
    pub(crate) async fn run(
        self,
        dialer: &Dialer,
        job: impl FnOnce() -> Job,
        survey: &mut Survey,
        took: Duration,
        cancel: &CancellationToken,
    ) -> Option<(OtherEra, u32)> {
        let has_failed = survey.report.outcome.reason().is_some();
        let depth = if has_failed {
            (self.explains_failure && may_be_modern_fault(&survey.report))
                .then_some(Depth::Brief)?
        } else if self
            .version
            .is_some_and(|it| it != version_of(&survey.report))
        {
            Depth::Standard
        } else {
            self.due?
        };
        let mut job = Box::new(job());
        if has_failed {
            job.plan.total_timeout = job.plan.total_timeout.min(took + FAILURE_TIMEOUT);
        }
        let found = Box::pin(check_other_era(dialer, &job, survey, took, depth, cancel)).await;
        let (mut state, requests) = found.unwrap_or((OtherEra::Unknown, 0));
        if has_failed && let OtherEra::Differs(difference) = state {
            // The modern era has failed twice, and the lists only explain that failure.
            state = difference.fault;
        }
        if has_failed && matches!(state, OtherEra::Works | OtherEra::HasMoreTools(_)) {
            state.add_to(&mut survey.report, &job.plan);
        }
        (!has_failed).then_some((state, requests))
    }
}
