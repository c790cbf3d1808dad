//! The one way to run a probe.

use std::pin::Pin;

use dial::Dialer;
use dial::internal::RebindingGuard;
use tokio_util::sync::CancellationToken;

use crate::client_check::ClientSupport;
use crate::job::Extras;
use crate::report::Surveyed;
use crate::{Job, late_finding, login, other_era};

/// Runs one probe with its `extras`. It never returns an error; failures are part of the report.
///
/// When `cancel` fires, the probe closes its sessions on the server and ends early.
pub async fn run(
    dialer: &Dialer,
    job: Job,
    extras: &Extras,
    cancel: &CancellationToken,
) -> Surveyed {
    let dialer = &RebindingGuard::attach(dialer);
    let mut surveyed = match &extras.clients {
        Some(check) => {
            let checked: Erased<'_> = Box::pin(check.survey(dialer, job, extras, cancel));
            let mut surveyed = checked.await;
            if let Some(ClientSupport::Rejected(rejection)) = &surveyed.readings.clients {
                check.report(rejection, &mut surveyed.survey.report);
            }
            surveyed
        }
        None if extras.checks_other_era => survey(dialer, job, extras, cancel).await,
        None => login::survey(dialer, &job, extras, cancel).await,
    };

    let report = &mut surveyed.survey.report;
    if let Some(quota) = surveyed.readings.quota.being_used_up()
        && report.outcome.reason().is_none()
    {
        late_finding::note_quota(report, quota);
    }
    surveyed
}

/// The full type of such a future would exceed the recursion limit of callers.
type Erased<'a> = Pin<Box<dyn Future<Output = Surveyed> + Send + 'a>>;

/// Runs a probe with all its `extras` except the check of real clients' requests.
pub(crate) fn survey<'a>(
    dialer: &'a Dialer,
    job: Job,
    extras: &'a Extras,
    cancel: &'a CancellationToken,
) -> Erased<'a> {
    if extras.checks_other_era {
        Box::pin(other_era::survey(dialer, job, extras, cancel))
    } else {
        Box::pin(async move { login::survey(dialer, &job, extras, cancel).await })
    }
}
