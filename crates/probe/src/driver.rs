//! Runs a probe: obtains its token, runs the sequence and any extra probes, and builds the report.

use std::pin::Pin;
use std::time::Duration;

use auth::Authorizer;
use dial::{Dialer, EgressProxy, Endpoint};
use http::header::{ACCEPT_ENCODING, USER_AGENT};
use mcp::{Codings, Depth, Sequence};
use model::report::AuthStep;
use model::{Reason, Report, Step, TargetUrl};
use tokio_util::sync::CancellationToken;

use crate::access::{self, Access};
use crate::clock::now;
use crate::event_loop::EventLoop;
use crate::h3::IS_BUILT as HAS_HTTP3;
use crate::job::Job;
use crate::link::Link;
use crate::observer::Facts;
use crate::report::{self, NotStarted, Probed, Survey};
use crate::{addresses, health, http3_probe, redact};

/// Timeout for the second TLS handshake, which only tests session resumption.
const RESUMPTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs the sequence of one era, with a token if the job needs one.
pub(crate) async fn survey(dialer: &Dialer, job: &Job, cancel: &CancellationToken) -> Survey {
    // The futures of optional work are boxed in this module. Every probe would otherwise allocate
    // and copy the space that they need.
    match &job.authorizer {
        None => attempt(dialer, job, Access::default(), cancel).await,
        Some(authorizer) => Box::pin(survey_with_token(dialer, job, authorizer, cancel)).await,
    }
}

async fn survey_with_token(
    dialer: &Dialer,
    original_job: &Job,
    authorizer: &Authorizer,
    cancel: &CancellationToken,
) -> Survey {
    let mut job = original_job.clone();
    let authorized = authorize(dialer, &mut job, authorizer, cancel).await;
    let access = match authorized {
        Ok(access) => access,
        Err(ended) => {
            let outage = site_outage(dialer, &job, &ended, cancel).await;
            return outage.unwrap_or_else(|| report::without_token(job, ended));
        }
    };

    let may_be_stale = access.may_be_stale;
    let survey = attempt(dialer, &job, access, cancel).await;
    if !(may_be_stale && is_token_rejected(&survey.report)) {
        return survey;
    }

    // The token may have expired early or been revoked. Retry once with a new one.
    authorizer.reject();
    let mut job = original_job.clone();
    match authorize(dialer, &mut job, authorizer, cancel).await {
        Ok(access) => attempt(dialer, &job, access, cancel).await,
        Err(ended) => report::without_token(job, ended),
    }
}

/// Returns a probe without a token if it shows that the site's host refuses all clients. Such a
/// host does not serve the OAuth metadata either, which would look like a fault in authorization.
async fn site_outage(
    dialer: &Dialer,
    job: &Job,
    ended: &NotStarted,
    cancel: &CancellationToken,
) -> Option<Survey> {
    let NotStarted::Refused(refusal, access) = ended else {
        return None;
    };
    let mut exchanges = access.auth.as_ref()?.exchanges.iter();
    let status = exchanges
        .rfind(|exchange| exchange.step == AuthStep::Challenge)?
        .http_status;
    if refusal.reason != Reason::AuthMalformed || !matches!(status, Some(402 | 403 | 429)) {
        return None;
    }

    let mut job = job.clone();
    job.plan = job.plan.for_side_session();
    job.plan.calls.clear();
    let survey = attempt(dialer, &job, Access::default(), cancel).await;
    (survey.report.outcome.reason() == Some(Reason::Client4xx)).then_some(survey)
}

pub(crate) async fn authorize(
    dialer: &Dialer,
    job: &mut Job,
    authorizer: &Authorizer,
    cancel: &CancellationToken,
) -> Result<Access, NotStarted> {
    tokio::select! {
        biased;
        () = cancel.cancelled() => Err(NotStarted::Cancelled),
        authorized = access::authorize(dialer, job, authorizer) => {
            authorized.map_err(|(refusal, access)| NotStarted::Refused(refusal, access))
        }
    }
}

/// Returns `true` if the first step was rejected because of the token and no tool was called, so
/// that the probe is safe to repeat.
fn is_token_rejected(report: &Report) -> bool {
    let reason = report.outcome.reason();
    let is_about_token = matches!(reason, Some(Reason::AuthTokenRejected | Reason::AuthScope));
    let first = report.steps.first();
    let has_called = report.steps.iter().any(|it| it.step == Step::ToolsCall);
    is_about_token && !has_called && first.is_some_and(|step| step.reason == reason)
}

/// Runs the probe and its optional extra probes, all with the job's current credential.
async fn attempt(dialer: &Dialer, job: &Job, access: Access, cancel: &CancellationToken) -> Survey {
    let (probed, comparison) = collect(dialer, job, access, cancel).await;
    report::assemble(*probed, comparison)
}

/// Like [`attempt`], but stops before the report is built.
pub(crate) async fn collect(
    dialer: &Dialer,
    job: &Job,
    access: Access,
    cancel: &CancellationToken,
) -> (Box<Probed>, Option<addresses::Comparison>) {
    let endpoint = endpoint(dialer, job, &job.plan.url);
    // A proxy resolves the name itself, so the addresses are unknown when one is used.
    let direct = endpoint.as_ref().filter(|to| to.proxy().is_none());
    let has_extra_probes = (job.network.alt_svc && HAS_HTTP3) || job.network.all_addresses;
    let direct = direct.filter(|_| has_extra_probes).cloned();
    let began = now();
    let mut probed = run_sequence(dialer, job, endpoint, None, cancel).await;
    let mut comparison = None;
    match &direct {
        Some(endpoint) if job.network.alt_svc && HAS_HTTP3 => {
            let took = now().saturating_duration_since(began);
            let http3 = http3_probe::probe(dialer, job, endpoint, &probed, took, cancel);
            probed.http3 = Box::pin(http3).await;
        }
        Some(endpoint) => {
            comparison = Some(Box::pin(addresses::probe_each(dialer, job, endpoint, cancel)).await);
        }
        None => {}
    }
    probed.access = access;
    if probed.challenges.is_some() {
        Box::pin(cancel.run_until_cancelled(access::examine(dialer, job, &mut probed))).await;
    }
    let certificate = dialer
        .certificate()
        .filter(|_| probed.facts.has_sent_certificate());
    let findings = probed.sequence.findings_mut();
    access::check(job, certificate, &mut probed.access, findings);
    (probed, comparison)
}

/// Returns the endpoint to connect to, or `None` if the URL has no host, which a valid target URL
/// always has.
pub(crate) fn endpoint(dialer: &Dialer, job: &Job, url: &TargetUrl) -> Option<Endpoint> {
    let endpoint = EgressProxy::route(dialer, url, job.proxy.as_ref())?
        .detoured(&job.network.connect_to)
        .named(job.network.sni.clone());
    Some(endpoint)
}

/// Returns the connection pool for `https` on the target's host, if the target is `http` on the
/// default port. Clients follow a redirect from one to the other.
pub(crate) fn https_link(dialer: &Dialer, job: &Job) -> Option<Link> {
    if job.plan.url.is_https() || job.plan.url.as_url().port().is_some() {
        return None;
    }
    let mut url = job.plan.url.as_url().clone();
    url.set_scheme("https").ok()?;
    let endpoint = endpoint(dialer, job, &url.as_str().parse().ok()?)?;
    let dialer = dialer.clone();
    Some(Link::new(
        dialer,
        endpoint,
        job.origin,
        job.alpn,
        &job.network,
    ))
}

/// Runs the sequence that checks the other era. Returns `None` if there is no token for it.
pub(crate) async fn run_check(
    dialer: &Dialer,
    job: Job,
    depth: Depth,
    cancel: &CancellationToken,
) -> Option<Survey> {
    let probed = collect_check(dialer, job, depth, cancel).await?;
    Some(report::assemble(*probed, None))
}

/// Like [`run_check`], but stops before the report is built.
pub(crate) async fn collect_check(
    dialer: &Dialer,
    mut job: Job,
    depth: Depth,
    cancel: &CancellationToken,
) -> Option<Box<Probed>> {
    if let Some(authorizer) = job.authorizer.clone() {
        Box::pin(authorize(dialer, &mut job, &authorizer, cancel))
            .await
            .ok()?;
    }
    let endpoint = endpoint(dialer, &job, &job.plan.url);
    let probed = run_sequence(dialer, &job, endpoint, Some(depth), cancel).await;
    Some(probed)
}

/// Runs one sequence against one endpoint. `check` is set if it checks the other era or widgets.
///
/// Erasing the future's type keeps that of a caller within the compiler's recursion limit.
pub(crate) fn run_sequence<'a>(
    dialer: &'a Dialer,
    job: &'a Job,
    endpoint: Option<Endpoint>,
    check: Option<Depth>,
    cancel: &'a CancellationToken,
) -> Pin<Box<dyn Future<Output = Box<Probed>> + Send + 'a>> {
    Box::pin(drive_sequence(dialer, job, endpoint, check, cancel))
}

async fn drive_sequence(
    dialer: &Dialer,
    job: &Job,
    endpoint: Option<Endpoint>,
    check: Option<Depth>,
    cancel: &CancellationToken,
) -> Box<Probed> {
    let started = now();
    let mut plan = job.plan.clone();
    // The dialer reports a silent egress proxy by itself, unless the timeout leaves it no time.
    let blames_proxy = job.proxy.is_some()
        || plan.step_timeout.min(plan.total_timeout) <= EgressProxy::LIVENESS_TIMEOUT;
    plan.is_proxied = blames_proxy && endpoint.as_ref().is_some_and(|to| to.proxy().is_some());
    let wall = job.wall.duration_since(jiff::Timestamp::UNIX_EPOCH);
    plan.wall = Duration::try_from(wall).ok();
    // Node.js has no HTTP/3, and such a server may have no TCP port for the check of Python's codings.
    if job.headers.contains_key(ACCEPT_ENCODING) || job.alpn == dial::Alpn::Http3 {
        plan.codings = Codings::Common;
    }
    plan.trusts_new_codings = job.periodic.trusts_new_codings && check.is_none();
    let mut secrets = redact::secrets(job);
    let mut headers = job.headers.clone();
    headers
        .entry(USER_AGENT)
        .or_insert_with(|| job.contact.user_agent());
    let depth = check.unwrap_or(Depth::Standard);
    let first_id = fastrand::u32(Sequence::FIRST_IDS);
    let mut sequence = Box::new(Sequence::with_depth(plan.clone(), depth, first_id, started));
    let mut facts = Facts::default();
    let mut elapsed = Duration::ZERO;
    let mut received_bytes = 0;
    let (mut health, mut challenges) = (None, None);
    if let Some(endpoint) = endpoint {
        let mut link = Link::new(dialer.clone(), endpoint, job.origin, job.alpn, &job.network);
        link.spreads_session = check.is_some()
            && !matches!(depth, Depth::FirstRequest | Depth::Tools | Depth::Widgets)
            && plan.era == model::EraPolicy::Legacy;
        link.spreads_stateless = depth == Depth::Shifted;
        let mut driver = EventLoop::new(link, https_link(dialer, job), headers);
        // The health check runs concurrently, so it does not use up the sequence's time.
        let health_check = async {
            job.health.as_ref()?;
            tokio::select! {
                report = Box::pin(health::check(dialer, job, &secrets)) => report,
                () = cancel.cancelled() => None,
            }
        };
        let sequence = async {
            driver.run(&mut sequence, cancel).await;
            now()
        };
        let (ended, health_report) = tokio::join!(sequence, health_check);
        health = health_report;
        elapsed = ended.saturating_duration_since(started);
        received_bytes = driver.link.meter.read();
        if job.network.tls_resumption && !cancel.is_cancelled() {
            Box::pin(driver.link.try_resumption(RESUMPTION_TIMEOUT)).await;
        }
        facts = driver.link.close().await;
        challenges = driver.challenges.take();
        secrets.extend(std::mem::take(&mut driver.cookie_secrets));
    }
    Box::new(Probed {
        plan,
        sequence,
        facts,
        received_bytes,
        health,
        http3: None,
        access: Access::default(),
        challenges,
        secrets,
        header_values: redact::header_values(&job.headers),
        wall: job.wall,
        elapsed,
    })
}
