//! Checks what the Python client gets: HTTP/1.1, and a body without Brotli or Zstandard.
//!
//! The probe negotiates like Node.js. If that has given it HTTP/2 or one of those codings, the check
//! repeats its first request as Python sends it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use dial::{Alpn, Dialer};
use mcp::{Codings, Depth};
use model::expect::Expect;
use model::login::is_only_login;
use model::{CheckId, Class, Client, Era, EraPolicy, Outcome, Phase, Reason, Report, Step};
use tokio_util::sync::CancellationToken;

use crate::clock::now;
use crate::{Job, Survey, driver, late_finding, other_era, report};

/// How much longer than the whole probe a request may take while a fault is known.
const MIN_TIMEOUT: Duration = Duration::from_secs(2);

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

/// What one request shows.
enum Attempt {
    Works,
    /// It fails in a way that only Python's version or codings explain.
    Unusable(CheckId, String),
    /// It fails in a way that any further request might.
    Fails(String),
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
        let check = Check {
            dialer,
            job,
            probed: survey,
            deadline,
            cancel,
        };
        let result = check.run().await;
        fault.clone_from(&result.fault);
        survey.readings.http1 = Some(result);
    }

    if let Some((id, detail)) = fault.map(|fault| *fault) {
        late_finding::break_client(&mut survey.report, &job.plan, Client::Python, id, detail);
    }
}

struct Check<'a> {
    dialer: &'a Dialer,
    job: &'a Job,
    probed: &'a Survey,
    deadline: Instant,
    cancel: &'a CancellationToken,
}

impl Check<'_> {
    async fn run(&self) -> Http1Result {
        let known = &self.job.periodic.http1.previous.fault;
        let result = |fault, needs_recheck| Http1Result {
            fault,
            needs_recheck,
        };
        if !differs_from_python(self.probed) {
            return result(None, false);
        }

        let mut found = self.attempt(Client::Python).await;
        // The check may just be one request or one session too many for the server.
        if matches!(found, Attempt::Fails(_) | Attempt::TimedOut(_))
            && !matches!(self.attempt(Client::TypeScript).await, Attempt::Works)
        {
            return result(None, known.is_some());
        }
        // One failure can be chance.
        if matches!(found, Attempt::Fails(_) | Attempt::Unusable(..)) && known.is_none() {
            found = self.attempt(Client::Python).await;
        }

        match found {
            Attempt::Works => result(None, false),
            Attempt::Unusable(id, cause) => result(Some(Box::new((id, cause))), false),
            Attempt::TimedOut(_) if known.is_some() => result(known.clone(), false),
            Attempt::Fails(cause) | Attempt::TimedOut(cause) => {
                result(Some(Box::new((CheckId::HttpStatus, cause))), false)
            }
            Attempt::Limited => result(known.clone(), false),
            Attempt::Unknown => result(known.clone(), true),
        }
    }

    /// Returns the timeout of a request. A known hang must not make each probe miss the next one.
    fn timeout(&self) -> Duration {
        let plan = &self.job.plan;
        let whole = plan.step_timeout.min(plan.total_timeout / 3);
        if self.job.periodic.http1.previous.has_fault() {
            let usual = Duration::from_micros(self.probed.report.total_us);
            whole.min(MIN_TIMEOUT + usual)
        } else {
            whole
        }
    }

    /// Sends the request with the HTTP version and the codings of `client`.
    async fn attempt(&self, client: Client) -> Attempt {
        let Survey {
            report: probed,
            readings,
            ..
        } = self.probed;
        let left = self.deadline.saturating_duration_since(now());
        if readings.quota.being_used_up().is_some() {
            return Attempt::Limited;
        } else if client == Client::Python && left < self.timeout() {
            // A timeout would show nothing.
            return Attempt::Unknown;
        }

        let era = match probed.era {
            Some(Era::Modern) => EraPolicy::Modern,
            Some(Era::Legacy) => EraPolicy::Legacy,
            None => self.job.plan.era,
        };
        let mut job = other_era::reduced(self.job, era, left);
        job.plan.known = self.probed.era.or(self.job.plan.known);
        job.plan.step_timeout = self.timeout();
        job.plan.expect = Expect::default();
        job.plan.lists.clear();
        if client == Client::Python {
            job.alpn = Alpn::Http1;
            job.plan.codings = Codings::Common;
        }

        // Many servers compress only larger responses.
        let depth = if readings.new_coding_in == Some(Step::ToolsList) {
            Depth::Tools
        } else {
            Depth::FirstRequest
        };
        match request(self.dialer, job, probed, depth, self.cancel).await {
            Some(report) => judge(&report, probed, client),
            None => Attempt::Unknown,
        }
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

fn judge(report: &Report, probed: &Report, client: Client) -> Attempt {
    let mut checks = report.checks.iter();
    let encoding = checks.find(|check| check.id == CheckId::HttpEncoding && !check.passed);
    let failure = match report.outcome {
        Outcome::Failed(failure) => failure,
        Outcome::Inconclusive { .. } => return Attempt::Unknown,
        Outcome::Ok | Outcome::Degraded { .. } => {
            let broken = encoding.filter(|check| client == Client::Python && check.breaks(client));
            return match broken.and_then(|check| check.detail.clone()) {
                Some(detail) => Attempt::Unusable(CheckId::HttpEncoding, detail),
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
        Attempt::Unusable(CheckId::HttpStatus, cause.to_owned())
    } else if encoding.is_some() && reason == Reason::HttpProtocol {
        let cause = format!("Python SDK clients fail: {summary}");
        Attempt::Unusable(CheckId::HttpEncoding, cause)
    } else {
        Attempt::Fails(cause)
    }
}
