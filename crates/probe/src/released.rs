//! The released ways to run a probe, which convert the result of [`run_with`].

use dial::Dialer;
use mcp::EraRecord;
use model::Report;
use tokio_util::sync::CancellationToken;

use crate::entry::run_with;
use crate::job::Extras;
use crate::{Job, Survey};

/// Runs one probe to completion. It never returns an error; failures are part of the report.
///
/// When `cancel` fires, the probe closes its sessions on the server and ends early.
///
/// Returns the report and the negotiation result, for use in an [`mcp::EraCache`].
pub async fn run(
    dialer: &Dialer,
    job: Job,
    cancel: &CancellationToken,
) -> (Report, Option<EraRecord>) {
    let Survey { report, era, .. } = survey(dialer, job, cancel).await;
    (report, era)
}

/// Runs one probe like [`run`], and also returns the tool list.
pub async fn survey(dialer: &Dialer, job: Job, cancel: &CancellationToken) -> Survey {
    run_with(dialer, job, &Extras::default(), cancel)
        .await
        .survey
}
