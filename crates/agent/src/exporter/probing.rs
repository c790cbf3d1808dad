//! Handles `/probe`, which runs one probe immediately.

mod request;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use dial::Dialer;
use http::{HeaderMap, StatusCode};
use mcp::Plan;
use model::{Outcome, Reason, Report};
use probe::{Job, Survey};
use tokio_util::sync::CancellationToken;

use super::page::{self, Format, Page};
use super::rate_limit::{self, Reservation};
use super::{Exporter, ProbeResult, blackbox, mcp_metrics};
use crate::metrics::ProbeCause;
use crate::origins::{Denial, Requester};
use crate::record::micros;
use request::{ProbeRequest, read};

/// Maximum number of concurrent `/probe` probes, in addition to scheduled probes and confirmations.
pub(super) const MAX_PROBES: usize = 64;
/// Upper limit on the part of a scrape that is reserved for closing the session.
const MAX_CLOSE_RESERVE: Duration = Duration::from_secs(2);
/// Maximum number of remembered eras. Clients can request any number of different targets.
pub(super) const MAX_CACHED_ERAS: usize = 1024;

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// The reason why a request has no new probe result.
enum NotRun {
    Refused(StatusCode, &'static str),
    RateLimited(Denial),
}

impl NotRun {
    const fn unavailable(message: &'static str) -> Self {
        Self::Refused(StatusCode::SERVICE_UNAVAILABLE, message)
    }
}

pub(super) async fn probe(
    State(exporter): State<Arc<Exporter>>,
    query: Result<Query<Vec<(String, String)>>, axum::extract::rejection::QueryRejection>,
    headers: HeaderMap,
) -> Response {
    let Ok(Query(query)) = query else {
        let message = "invalid query string; use NAME=VALUE pairs and percent-encode the target";
        return exporter.refuse(StatusCode::BAD_REQUEST, message);
    };
    let request = match read(&exporter, query, &headers) {
        Ok(request) => request,
        Err((status, message)) => return exporter.refuse(status, &message),
    };
    let (is_debug, format) = (request.is_debug, page::negotiate(&headers));
    let endpoint = request.endpoint();
    let cached = exporter.cache.lock().get(&endpoint, now());
    let (result, denial) = match (
        run(&exporter, request, endpoint, cached.is_some()).await,
        cached,
    ) {
        (Ok(result), _) => (result, None),
        (Err(NotRun::Refused(status, message)), _) => return exporter.refuse(status, message),
        (Err(NotRun::RateLimited(denial)), Some(cached)) => (cached, Some(denial)),
        (Err(NotRun::RateLimited(denial)), None) => {
            return rate_limit::refuse(&exporter, denial, now());
        }
    };
    if is_debug {
        return debug(&result, denial).into_response();
    }
    super::page(format, render(&result, denial, format))
}

/// Shortens the plan's timeouts to fit `time_limit`, reserving part of it for closing the session.
fn fit_timeouts(plan: &mut Plan, time_limit: Option<Duration>) {
    if let Some(time_limit) = time_limit {
        let closing = (time_limit / 5).min(MAX_CLOSE_RESERVE);
        plan.total_timeout = plan.total_timeout.min(time_limit - closing);
        let remaining = time_limit - plan.total_timeout;
        // Leave a margin so that the response is sent in time.
        plan.close_timeout = plan.close_timeout.min(remaining.mul_f64(0.9));
    }
}

/// Runs the probe in its own task, so that it can close its session even if the client disconnects.
async fn run(
    exporter: &Arc<Exporter>,
    request: ProbeRequest,
    endpoint: String,
    has_result: bool,
) -> Result<Arc<ProbeResult>, NotRun> {
    let ProbeRequest {
        target,
        variant,
        module,
        time_limit,
        ..
    } = request;
    let busy = "too many concurrent probes; scrape fewer targets at once";
    let permit = Arc::clone(&exporter.permits).try_acquire_owned();
    let permit = permit.map_err(|_| NotRun::unavailable(busy))?;
    let requester = Requester::request(&variant, &target);
    let (cost, max_rate) = module.cost;
    let reservation = Reservation::reserve(exporter, requester, cost, max_rate, has_result, now());
    let reservation = reservation.map_err(NotRun::RateLimited)?;
    let mut plan = module.plan(target);
    fit_timeouts(&mut plan, time_limit);
    let (limit, era) = (plan.total_timeout, plan.era);
    plan.known = exporter.eras.lock().start_probe(&endpoint, era, now());
    let template = &module.template;
    let mut job = Box::new(template.job(plan, &exporter.contact, telemetry::clock::wall()));
    job.periodic = exporter.periodic.lock().next(&endpoint, now());
    let cancel = exporter.stopping.child_token();
    // Cancel the probe if the scraper disconnects.
    let cancel_on_drop = cancel.clone().drop_guard();
    let task = exporter.running.spawn({
        // The future is copied several times on its way to the runtime, so its large parts are
        // boxed.
        let dialer = template.dialer(&exporter.dialer);
        let (exporter, endpoint) = (Arc::clone(exporter), endpoint.clone());
        async move {
            let _permit = permit;
            let counter = ProbeCounter::begin(&exporter);
            let (mut survey, took_us) = timed_survey(&dialer, job, &cancel).await;
            let readings = &mut survey.readings;
            exporter.periodic.lock().record(&endpoint, readings, now());
            let report = survey.report;
            counter.end(&report.outcome);
            let cache_until = reservation.settle(&report, now());
            let mut eras = exporter.eras.lock();
            eras.finish_probe(&endpoint, era, &report, survey.era, now());
            let result = ProbeResult {
                report,
                limit,
                took_us,
            };
            (Arc::new(result), cache_until)
        }
    });
    let ended = match time_limit {
        Some(time_limit) => tokio::time::timeout(time_limit, task).await,
        None => Ok(task.await),
    };
    // The probe has finished, or is closing its session under its own timeout.
    cancel_on_drop.disarm();
    let Ok(ended) = ended else {
        let message =
            "the probe did not finish cleaning up within the scrape timeout; raise scrape_timeout";
        return Err(NotRun::unavailable(message));
    };
    let (result, cache_until) = ended.map_err(|_| {
        let message = "internal error in the agent";
        NotRun::Refused(StatusCode::INTERNAL_SERVER_ERROR, message)
    })?;
    if is_cancelled(&result.report) {
        return Err(NotRun::unavailable("this agent is shutting down"));
    }
    exporter
        .cache
        .lock()
        .insert(endpoint, &result, cache_until, now());
    Ok(result)
}

/// Runs the probe, and returns its duration in microseconds without the waits that are not latency.
async fn timed_survey(dialer: &Dialer, job: Box<Job>, cancel: &CancellationToken) -> (Survey, u64) {
    let began = now();
    let survey = Box::pin(probe::survey(dialer, &job, cancel)).await;

    let took = now().saturating_duration_since(began + survey.readings.untimed);
    (survey, micros(took))
}

fn is_cancelled(report: &Report) -> bool {
    report.outcome.reason() == Some(Reason::Cancelled)
}

/// Counts a probe as finished exactly once, even if its task panics.
struct ProbeCounter<'a>(Option<&'a Exporter>);

impl<'a> ProbeCounter<'a> {
    fn begin(exporter: &'a Exporter) -> Self {
        exporter.metrics.started(ProbeCause::Request);
        Self(Some(exporter))
    }

    fn end(mut self, outcome: &Outcome) {
        if let Some(exporter) = self.0.take() {
            exporter.metrics.ended(ProbeCause::Request, Some(outcome));
        }
    }
}

impl Drop for ProbeCounter<'_> {
    fn drop(&mut self) {
        if let Some(exporter) = self.0.take() {
            exporter.metrics.ended(ProbeCause::Request, None);
        }
    }
}

fn render(result: &ProbeResult, denial: Option<Denial>, format: Format) -> Page {
    let mut page = Page::new(format);
    blackbox::write(&mut page, result);
    mcp_metrics::write(&mut page, result);
    if let Some(denial) = denial {
        rate_limit::write(&mut page, denial, now());
    }
    page
}

/// Renders the `debug=true` page in the order that `blackbox_exporter` uses: summary, metrics, then
/// the full report.
fn debug(result: &ProbeResult, denial: Option<Denial>) -> String {
    let report = serde_json::to_string_pretty(&result.report);
    let why = denial.map(|denial| rate_limit::message(denial.reason));
    let earlier = why.map_or_else(String::new, |why| format!("{why}; cached result: "));
    format!(
        "{earlier}{}\n\nMetrics that would have been returned:\n{}\n\nReport:\n{}\n",
        result.report.summary,
        render(result, denial, Format::Text).into_text(),
        report.unwrap_or_default(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_and_session_close_fit_into_the_scrape_timeout() {
        let url = "https://mcp.example.com/mcp".parse().unwrap();
        let plan = Plan::new(url, mcp::ClientInfo::parallax());
        for seconds in [0.2, 1.0, 9.5, 30.0, 31.0, 600.0] {
            let time_limit = Duration::from_secs_f64(seconds);
            let mut fitted = plan.clone();
            fit_timeouts(&mut fitted, Some(time_limit));
            assert!(
                fitted.total_timeout + fitted.close_timeout <= time_limit,
                "{seconds}: {fitted:?}"
            );
            assert!(fitted.total_timeout >= (time_limit * 4 / 5).min(plan.total_timeout));
        }
        let mut fitted = plan.clone();
        fit_timeouts(&mut fitted, None);
        assert_eq!(fitted.total_timeout, plan.total_timeout);
        assert_eq!(fitted.close_timeout, plan.close_timeout);
    }
}
