//! Checks what the Python client gets: HTTP/1.1, and a body without Brotli or Zstandard.
//!
//! The probe negotiates like Node.js. If that has given it HTTP/2 or one of those codings, the check
//! repeats its first request as Python sends it.

use std::net::SocketAddr;
use std::time::Instant;

use dial::{Alpn, Dialer};
use mcp::{Codings, Depth};
use model::expect::Expect;
use model::login::is_only_login;
use model::{CheckId, Class, Client, Era, EraPolicy, Outcome, Phase, Reason, Report, Step};
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::{Job, Survey, driver, late_finding, other_era, report};

/// The result of a check.
#[derive(Debug, Clone, Default)]
pub struct Http1Result {
    /// The check that is violated and the cause, from the latest attempt that had a result.
    pub(crate) fault: Option<Box<(CheckId, String)>>,
    /// Whether the check had no result, for a cause that may soon pass.
    pub(crate) needs_recheck: bool,
}

impl Http1Result {
    pub(crate) const fn has_fault(&self) -> bool {
        self.fault.is_some()
    }
}

/// What one attempt shows.
enum Attempt {
    Works,
    Fails(CheckId, String),
    /// The request was not answered within its whole timeout.
    TimedOut(String),
    /// The server limits the probe's requests.
    Limited,
    Unknown,
}

/// Returns whether a probe has succeeded, and leaves open what the Python client gets.
pub(crate) fn applies_to(job: &Job, survey: &Survey) -> bool {
    survey.report.outcome.reason().is_none()
        && (differs_from_python(survey) || job.periodic.http1.previous.has_fault())
}

fn differs_from_python(survey: &Survey) -> bool {
    let connection = survey.report.connection.as_ref();
    let version = connection.and_then(|connection| connection.http_version.as_deref());
    version == Some("2") || survey.readings.new_coding_in.is_some()
}

/// Runs the check if it is due, and adds a known fault to the report.
pub(crate) async fn check(
    dialer: &Dialer,
    job: &Job,
    survey: &mut Survey,
    deadline: Instant,
    cancel: &CancellationToken,
) {
    let mut fault = job.periodic.http1.previous.fault.clone();
    if !job.periodic.http1.may_reuse {
        let mut found = attempt(dialer, job, survey, deadline, cancel).await;
        // One failure can be chance.
        if matches!(found, Attempt::Fails(..)) && fault.is_none() {
            found = attempt(dialer, job, survey, deadline, cancel).await;
        }

        let needs_recheck = matches!(found, Attempt::Unknown);
        fault = match found {
            Attempt::Works => None,
            Attempt::Fails(id, cause) => Some(Box::new((id, cause))),
            Attempt::TimedOut(cause) => Some(Box::new((CheckId::HttpStatus, cause))),
            Attempt::Limited | Attempt::Unknown => fault,
        };
        survey.readings.http1 = Some(Http1Result {
            fault: fault.clone(),
            needs_recheck,
        });
    }

    if let Some((id, detail)) = fault.map(|fault| *fault) {
        late_finding::break_client(&mut survey.report, &job.plan, Client::Python, id, detail);
    }
}

async fn attempt(
    dialer: &Dialer,
    job: &Job,
    probed: &Survey,
    deadline: Instant,
    cancel: &CancellationToken,
) -> Attempt {
    if !differs_from_python(probed) {
        return Attempt::Works;
    } else if probed.readings.quota.being_used_up().is_some() {
        return Attempt::Limited;
    }

    let left = deadline.saturating_duration_since(now());
    let has_time = left >= job.plan.step_timeout.min(job.plan.total_timeout / 2);
    if !has_time {
        return Attempt::Unknown;
    }
    let era = match probed.report.era {
        Some(Era::Modern) => EraPolicy::Modern,
        Some(Era::Legacy) => EraPolicy::Legacy,
        None => job.plan.era,
    };
    let known = probed.era.or(job.plan.known);
    let mut job = other_era::reduced(job, era, left);
    (job.alpn, job.plan.codings) = (Alpn::Http1, Codings::Common);
    (job.plan.known, job.plan.expect) = (known, Expect::default());
    job.plan.lists.clear();

    // Many servers compress only larger responses.
    let depth = if probed.readings.new_coding_in == Some(Step::ToolsList) {
        Depth::Tools
    } else {
        Depth::FirstRequest
    };
    match request(dialer, job, &probed.report, depth, cancel).await {
        Some(report) => judge(&report, &probed.report),
        None => Attempt::Unknown,
    }
}

/// Sends the request to the probe's own address, so that another one's fault is not blamed on HTTP/1.1.
async fn request(
    dialer: &Dialer,
    mut job: Job,
    probed: &Report,
    depth: Depth,
    cancel: &CancellationToken,
) -> Option<Report> {
    if let Some(authorizer) = job.authorizer.clone() {
        let authorized = driver::authorize(dialer, &mut job, &authorizer, cancel);
        Box::pin(authorized).await.ok()?;
    }
    let mut endpoint = driver::endpoint(dialer, &job, &job.plan.url)?;
    if endpoint.proxy().is_none() {
        let address: SocketAddr = probed.connection.as_ref()?.address.parse().ok()?;
        endpoint = endpoint.pinned(address.ip());
    }
    let sequence = driver::run_sequence(dialer, &job, Some(endpoint), Some(depth), cancel).await;
    Some(report::assemble(*sequence, None).report)
}

fn judge(report: &Report, probed: &Report) -> Attempt {
    let mut checks = report.checks.iter();
    let encoding = checks.find(|check| check.id == CheckId::HttpEncoding && !check.passed);
    let failure = match report.outcome {
        Outcome::Failed(failure) => failure,
        Outcome::Inconclusive { .. } => return Attempt::Unknown,
        Outcome::Ok | Outcome::Degraded { .. } => {
            let broken = encoding.filter(|check| check.breaks(Client::Python));
            return match broken.and_then(|check| check.detail.clone()) {
                Some(detail) => Attempt::Fails(CheckId::HttpEncoding, detail),
                None => Attempt::Works,
            };
        }
    };

    let reason = failure.reason;
    let summary = crate::summary::plain_summary(report);
    let cause = format!("Python SDK clients fail over HTTP/1.1: {summary}");
    let is_challenged = report.steps.iter().any(|it| it.http_status == Some(401));
    if is_challenged && is_only_login(probed) {
        Attempt::Works
    } else if reason == Reason::RateLimited {
        Attempt::Limited
    } else if failure.phase < Phase::Tls || reason.class() == Class::Network && reason.is_timeout()
    {
        // The network treats both versions alike.
        Attempt::Unknown
    } else if reason.is_timeout() {
        Attempt::TimedOut(cause)
    } else if reason == Reason::TlsAlpn {
        let cause = "Python SDK clients fail: the server has only HTTP/2; enable HTTP/1.1";
        Attempt::Fails(CheckId::HttpStatus, cause.to_owned())
    } else if encoding.is_some() && reason == Reason::HttpProtocol {
        let cause = format!("Python SDK clients fail: {summary}");
        Attempt::Fails(CheckId::HttpEncoding, cause)
    } else {
        Attempt::Fails(CheckId::HttpStatus, cause)
    }
}
