//! The one way to run a probe.

use std::pin::Pin;
use std::time::Instant;

use dial::{Dialer, RebindingGuard};
use model::{Era, EraPolicy, lacks_legacy_era};
use tokio_util::sync::CancellationToken;

use crate::browser::{BrowserCheck, BrowserSupport};
use crate::client_check::ClientSupport;
use crate::clock::now;
use crate::job::Extras;
use crate::report::Surveyed;
use crate::{Job, late_finding, login, other_era};

/// Runs one probe with its `extras`. It never returns an error; failures are part of the report.
///
/// When `cancel` fires, the probe closes its sessions on the server and ends early.
pub async fn run_with(
    dialer: &Dialer,
    job: Job,
    extras: &Extras,
    cancel: &CancellationToken,
) -> Surveyed {
    let dialer = &RebindingGuard::attach(dialer);
    let began = now();
    let checks_other_era = extras.checks_other_era && job.plan.era == EraPolicy::Auto;
    let browser = extras.browser.as_ref();
    let browser = browser.map(|check| (check, Box::new(job.clone())));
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

    if let Some((check, job)) = browser {
        surveyed = check_browser(check, dialer, job, began, surveyed, cancel).await;
    }

    let report = &mut surveyed.survey.report;
    let has_legacy_era =
        report.era == Some(Era::Legacy) || (checks_other_era && !lacks_legacy_era(report));
    if extras.requires_first_page && has_legacy_era {
        late_finding::require_first_page(report);
    }
    if let Some(quota) = surveyed.readings.quota.being_used_up()
        && report.outcome.reason().is_none()
    {
        late_finding::note_quota(report, quota);
    }
    surveyed
}

/// Adds the check of browsers to a probe, in the time that the probe has left.
fn check_browser<'a>(
    check: &'a BrowserCheck,
    dialer: &'a Dialer,
    job: Box<Job>,
    began: Instant,
    mut surveyed: Surveyed,
    cancel: &'a CancellationToken,
) -> Erased<'a> {
    Box::pin(async move {
        let deadline = began + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
        let started = now();
        let support = check
            .run(dialer, &job, &surveyed.survey, deadline, cancel)
            .await;

        if let Some(BrowserSupport::Blocked(cause)) = &support {
            check.report(cause, &mut surveyed.survey.report);
        }
        surveyed.readings.browser = support;
        surveyed.readings.untimed += now().saturating_duration_since(started);
        surveyed
    })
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
