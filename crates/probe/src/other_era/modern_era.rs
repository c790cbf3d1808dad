//! Checks whether a legacy server has gained the modern era.

use std::time::Duration;

use dial::Dialer;
use mcp::Depth;
use model::report::StepReport;
use model::{Class, EraPolicy, Reason, Report, Step, Transport, is_old_revision};
use tokio_util::sync::CancellationToken;

use super::legacy_faults::is_server_error;
use super::{EraFailure, OtherEra, brief_requests, reduced};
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
        return Some((after_rejection(discover), 0));
    }
    let is_http_sse = legacy.transport == Some(Transport::HttpSse);
    if is_http_sse || legacy.protocol_version.is_some_and(is_old_revision) {
        return Some((OtherEra::Absent, 0));
    }

    let job = reduced(job, EraPolicy::Modern, time_left.min(DISCOVER_TIMEOUT));
    let modern = driver::run_check(dialer, job, Depth::Brief, cancel)
        .await?
        .report;
    Some((judge(&modern), brief_requests(&modern)))
}

/// Returns what a probe in the modern era shows about a server whose legacy era works.
pub(super) fn judge(modern: &Report) -> OtherEra {
    match (modern.era, modern.failed_step()) {
        (Some(_), _) => OtherEra::Works,
        (None, Some(discover)) => after_rejection(discover),
        (None, None) => OtherEra::Unknown,
    }
}

/// Returns what it shows that `server/discover` had no modern result.
fn after_rejection(discover: &StepReport) -> OtherEra {
    let Some(reason) = discover.reason else {
        return OtherEra::Absent;
    };
    let detail = discover.detail.as_deref().unwrap_or(reason.as_str());
    let failure = EraFailure {
        step: discover.step,
        cause: format!("{}: {detail}", discover.step),
    };

    if reason == Reason::McpVersionUnsupported {
        OtherEra::Absent
    } else if reason.is_timeout() && reason.class() != Class::Network {
        OtherEra::TimedOut(failure)
    } else if is_server_error(discover) {
        OtherEra::ServerError(failure)
    } else {
        OtherEra::Unknown
    }
}
