//! Checks whether a legacy server has gained the modern era.

use std::time::Duration;

use dial::Dialer;
use mcp::internal::Depth;
use model::internal::is_old_revision;
use model::{EraPolicy, Reason, Report, Step, Transport};
use tokio_util::sync::CancellationToken;

use super::{OtherEra, brief_requests, reduced};
use crate::{Job, driver};

/// How long the server gets to respond. Some legacy servers never do.
const DISCOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the state of the modern era after a `legacy` probe, and the number of requests sent.
pub(super) async fn check(
    dialer: &Dialer,
    job: &Job,
    legacy: &Report,
    time_left: Duration,
    cancel: &CancellationToken,
) -> Option<(OtherEra, u32)> {
    if let Some(discover) = legacy
        .steps
        .iter()
        .rfind(|step| step.step == Step::Discover)
    {
        return Some((after_rejection(discover.reason), 0));
    }
    let is_http_sse = legacy.transport == Some(Transport::HttpSse);
    if is_http_sse || legacy.protocol_version.is_some_and(is_old_revision) {
        return Some((OtherEra::Absent, 0));
    }

    let job = reduced(job, EraPolicy::Modern, time_left.min(DISCOVER_TIMEOUT));
    let modern = driver::run_check(dialer, job, Depth::Brief, cancel)
        .await?
        .report;
    let state = match modern.era {
        Some(_) => OtherEra::Works,
        None => after_rejection(modern.outcome.reason()),
    };
    Some((state, brief_requests(&modern)))
}

/// Returns what it shows that `server/discover` had no modern result, for this reason.
const fn after_rejection(reason: Option<Reason>) -> OtherEra {
    match reason {
        None | Some(Reason::McpVersionUnsupported) => OtherEra::Absent,
        Some(_) => OtherEra::Unknown,
    }
}
