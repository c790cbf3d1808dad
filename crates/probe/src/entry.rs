//! The one way to run a probe.

use std::pin::Pin;
use std::time::Instant;

use dial::{Dialer, Hello, RebindingGuard};
use mcp::EraRecord;
use model::{Era, EraPolicy, Report, lacks_legacy_era};
use tokio_util::sync::CancellationToken;

use crate::browser::BrowserSupport;
use crate::client_check::ClientSupport;
use crate::clock::now;
use crate::report::Survey;
use crate::{Job, classical, http1, late_finding, login, other_era};

/// Runs one probe like [`survey`], and returns only the report and the negotiation result, which
/// is for use in an [`mcp::EraCache`].
pub async fn run(
    dialer: &Dialer,
    job: Job,
    cancel: &CancellationToken,
) -> (Report, Option<EraRecord>) {
    let Survey { report, era, .. } = survey(dialer, &job, cancel).await;
    (report, era)
}

/// Runs one probe with all checks of its job. It never returns an error; failures are part of the report.
///
/// When `cancel` fires, the probe closes its sessions on the server and ends early.
pub async fn survey(dialer: &Dialer, job: &Job, cancel: &CancellationToken) -> Survey {
    let dialer = &RebindingGuard::attach(dialer).imitating(Hello::Node);
    let deadline = now() + job.plan.total_timeout + job.plan.idle.unwrap_or_default();
    let checks_other_era = job.checks_other_era && job.plan.era == EraPolicy::Auto;
    let mut survey = match &job.clients {
        Some(check) => {
            let checked: Erased<'_> = Box::pin(check.survey(dialer, job, cancel));
            let mut survey = checked.await;
            if let Some(ClientSupport::Rejected(rejection)) = &survey.readings.clients {
                check.report(rejection, &mut survey.report);
            }
            survey
        }
        None if job.checks_other_era => survey_eras(dialer, job, cancel).await,
        None => login::survey(dialer, job, cancel).await,
    };

    survey = check_afterwards(dialer, job, deadline, survey, cancel).await;

    let report = &mut survey.report;
    let has_legacy_era =
        report.era == Some(Era::Legacy) || (checks_other_era && !lacks_legacy_era(report));
    if job.requires_first_page && has_legacy_era {
        late_finding::require_first_page(report);
    }
    if let Some(quota) = survey.readings.quota.being_used_up()
        && report.outcome.reason().is_none()
    {
        late_finding::note_quota(report, quota);
    }
    survey
}

/// Adds the checks that follow a probe's session, in the time that it has left. They are not timed.
fn check_afterwards<'a>(
    dialer: &'a Dialer,
    job: &'a Job,
    deadline: Instant,
    mut survey: Survey,
    cancel: &'a CancellationToken,
) -> Erased<'a> {
    Box::pin(async move {
        let started = now();
        if classical::applies_to(&survey.report) {
            Box::pin(classical::check(dialer, job, &mut survey, deadline, cancel)).await;
        }
        if let Some(check) = &job.browser {
            let support = Box::pin(check.run(dialer, job, &survey, deadline, cancel)).await;
            if let Some(BrowserSupport::Blocked(cause)) = &support {
                check.report(cause, &mut survey.report);
            }
            survey.readings.browser = support;
        }
        if http1::applies_to(job, &survey) {
            Box::pin(http1::check(dialer, job, &mut survey, deadline, cancel)).await;
        }
        survey.readings.untimed += now().saturating_duration_since(started);
        survey
    })
}

/// The full type of such a future would exceed the recursion limit of callers.
type Erased<'a> = Pin<Box<dyn Future<Output = Survey> + Send + 'a>>;

/// Runs a probe with the checks of its login and of the other era, but without imitating other clients.
pub(crate) fn survey_eras<'a>(
    dialer: &'a Dialer,
    job: &'a Job,
    cancel: &'a CancellationToken,
) -> Erased<'a> {
    if job.checks_other_era {
        Box::pin(other_era::survey(dialer, job.clone(), cancel))
    } else {
        Box::pin(login::survey(dialer, job, cancel))
    }
}
