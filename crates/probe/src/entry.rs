//! The one way to run a probe.

use dial::Dialer;
use dial::internal::RebindingGuard;
use tokio_util::sync::CancellationToken;

use crate::job::Extras;
use crate::report::Surveyed;
use crate::{Job, login, other_era};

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
    if !extras.checks_other_era {
        return login::survey(dialer, job, extras, cancel).await;
    }

    // The future's full type would exceed the recursion limit of callers.
    let both: std::pin::Pin<Box<dyn Future<Output = _> + Send>> =
        Box::pin(other_era::survey(dialer, job, extras, cancel));
    both.await
}
