//! Fetches a plain HTTP health endpoint concurrently with the probe, so that its status can be
//! compared with the MCP result.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dial::{Alpn, Dialer, EgressProxy, Endpoint};
use http::header::{ACCEPT, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};
use mcp::{ExchangeId, Head};
use model::expect::HealthSpec;
use model::report::HealthReport;
use model::{Checked, PathBudget, Phase, Reason, check_body, instance};
use serde_json::Value;
use tokio::sync::mpsc;

use crate::clock::now;
use crate::exchange::{self, Event, EventKind, EventSink};
use crate::job::Job;
use crate::link::Link;
use crate::network::Network;
use crate::redact;

/// Maximum number of body bytes that are read.
const MAX_BYTES: usize = 64 << 10;
/// Capacity of the event queue.
const EVENT_QUEUE: usize = 16;

/// The result of a health check.
pub(crate) struct Health {
    pub(crate) report: HealthReport,
    /// Whether the check did not pass only because an assertion exceeded a limit of the prober.
    pub(crate) is_over_limit: bool,
}

/// Runs the health check within the step timeout. Returns `None` if the job has no health check.
pub(crate) async fn check(dialer: &Dialer, job: &Job, secrets: &[String]) -> Option<Health> {
    let spec = job.health.as_ref()?;
    let mut response = HealthResponse::default();
    let timeout = job.plan.step_timeout;
    if let Some(endpoint) = EgressProxy::route(dialer, &spec.url, job.proxy.as_ref()) {
        let (endpoint, network) = route(job, spec, endpoint);
        let fetching = response.fetch(dialer, job, spec, endpoint, network);
        if tokio::time::timeout(timeout, fetching).await.is_err() {
            response.record_timeout(timeout);
        }
    }
    let mut health = response.report(job, spec);
    let report = &mut health.report;
    let texts = report.detail.iter_mut().chain(&mut report.instance);
    texts.for_each(|text| redact::text(text, secrets));
    Some(health)
}

/// Returns the endpoint and network settings for the health URL.
///
/// The SNI override only applies to the target's host, and the `Host` override only to its origin.
/// `connect_to` rules are all passed on, because each specifies what it matches.
fn route(job: &Job, spec: &HealthSpec, endpoint: Endpoint) -> (Endpoint, Network) {
    let mut network = job.network.clone();
    if spec.url.as_url().host() != job.plan.url.as_url().host() {
        network.sni = None;
    }
    if !is_same_origin(job, spec) {
        network.host = None;
    }
    let endpoint = endpoint
        .detoured(&network.connect_to)
        .named(network.sni.clone());
    (endpoint, network)
}

/// Returns `true` if the health URL has the same origin as the target.
fn is_same_origin(job: &Job, spec: &HealthSpec) -> bool {
    spec.url.as_url().origin() == job.plan.url.as_url().origin()
}

/// The response and timings received so far.
#[derive(Default)]
struct HealthResponse {
    head: Option<Head>,
    body: Vec<u8>,
    is_truncated: bool,
    spent: BTreeMap<Phase, Duration>,
    phase: Option<(Phase, Instant)>,
    fault: Option<(Reason, String)>,
}

impl HealthResponse {
    async fn fetch(
        &mut self,
        dialer: &Dialer,
        job: &Job,
        spec: &HealthSpec,
        endpoint: Endpoint,
        network: Network,
    ) {
        // Only send the user's headers, which may hold credentials, to the target's origin.
        let mut headers = if is_same_origin(job, spec) {
            job.headers.clone()
        } else {
            HeaderMap::new()
        };
        headers
            .entry(USER_AGENT)
            .or_insert_with(|| job.contact.user_agent());
        let mut request = mcp::Request {
            method: Method::GET,
            url: spec.url.as_url().clone(),
            headers: HeaderMap::new(),
            body: Vec::new(),
        };
        let json = HeaderValue::from_static("application/json, */*;q=0.5");
        request.headers.insert(ACCEPT, json);
        // Orchestrators fetch health endpoints over TCP, so never use HTTP/3 here.
        let alpn = match job.alpn {
            Alpn::Http3 => Alpn::Any,
            Alpn::Any | Alpn::Http1 => job.alpn,
        };
        let link = Link::new(dialer.clone(), endpoint, job.origin, alpn, &network);
        let (sink, mut events) = mpsc::channel(EVENT_QUEUE);
        let sink = EventSink::new(ExchangeId::BESIDE, sink);
        let task = exchange::run(Arc::new(link), request, Arc::new(headers), sink);
        let mut task = std::pin::pin!(task);
        let mut is_finished = false;
        loop {
            tokio::select! {
                biased;
                event = events.recv() => {
                    let is_over = event.is_none_or(|event| !self.record(event));
                    if is_over {
                        return;
                    }
                }
                () = &mut task, if !is_finished => is_finished = true,
            }
        }
    }

    /// Records an event. Returns `true` if more events are needed.
    fn record(&mut self, event: Event) -> bool {
        match event.kind {
            EventKind::Phase(phase) => self.enter(phase, event.at),
            EventKind::Retried => {}
            EventKind::Head(head) => {
                self.enter(Phase::Receive, event.at);
                self.head = Some(head);
            }
            EventKind::Chunk(bytes) => {
                let capacity = MAX_BYTES.saturating_sub(self.body.len());
                self.is_truncated |= bytes.len() > capacity;
                self.body
                    .extend_from_slice(&bytes[..bytes.len().min(capacity)]);
                if self.is_truncated {
                    self.stop(event.at);
                    return false;
                }
            }
            EventKind::End => {
                self.stop(event.at);
                return false;
            }
            EventKind::Failed(fault) => {
                self.stop(event.at);
                self.fault = Some((fault.reason, fault.detail));
                return false;
            }
        }
        true
    }

    fn enter(&mut self, phase: Phase, at: Instant) {
        self.stop(at);
        self.phase = Some((phase, at));
    }

    fn stop(&mut self, at: Instant) {
        if let Some((phase, since)) = self.phase.take() {
            *self.spent.entry(phase).or_default() += at.saturating_duration_since(since);
        }
    }

    fn record_timeout(&mut self, timeout: Duration) {
        let reason = match self.phase.map_or(Phase::Wait, |(phase, _)| phase) {
            Phase::Dns => Reason::DnsTimeout,
            Phase::Connect => Reason::TcpTimeout,
            Phase::Tls => Reason::TlsTimeout,
            Phase::Send | Phase::Wait => Reason::HttpTimeoutHeaders,
            Phase::Receive => Reason::HttpTimeoutBody,
        };
        self.stop(now());
        let detail = format!("no answer after {:.1} s", timeout.as_secs_f64());
        self.fault = Some((reason, detail));
    }

    fn report(self, job: &Job, spec: &HealthSpec) -> Health {
        let body = LazyCell::new(|| serde_json::from_slice::<Value>(&self.body).ok());
        let path = job
            .plan
            .instance
            .health
            .as_ref()
            .filter(|_| !self.is_truncated);
        let name = path.and_then(|path| instance::name(path, body.as_ref()?));
        let wall = job.wall.duration_since(jiff::Timestamp::UNIX_EPOCH);
        let wall = Duration::try_from(wall).ok();
        let error_head = self.head.as_ref().filter(|head| !head.is_success());
        let retry_after = error_head.and_then(|head| mcp::retry_after(head, wall));
        let status = self.head.as_ref().map(|head| head.status.as_u16());
        let (reason, checked) = match &self.fault {
            Some((reason, detail)) => (Some(*reason), Checked::Failed(detail.clone())),
            None => (None, self.evaluate(spec, status, || body.as_ref())),
        };
        let is_over_limit = matches!(checked, Checked::NotChecked(_));
        let problem = match checked {
            Checked::Passed => None,
            Checked::Failed(detail) | Checked::NotChecked(detail) => Some(detail),
        };
        let phases_us: BTreeMap<Phase, u64> = self
            .spent
            .iter()
            .map(|(phase, spent)| (*phase, u64::try_from(spent.as_micros()).unwrap_or(u64::MAX)))
            .collect();
        let report = HealthReport {
            url: spec.url.clone(),
            passed: problem.is_none(),
            http_status: status,
            reason,
            detail: problem.map(|detail| model::mask::line(&detail, 200)),
            retry_after_seconds: retry_after,
            instance: name,
            total_us: phases_us.values().sum(),
            phases_us,
        };
        Health {
            report,
            is_over_limit,
        }
    }

    fn evaluate<'a>(
        &self,
        spec: &HealthSpec,
        status: Option<u16>,
        body: impl FnOnce() -> Option<&'a Value>,
    ) -> Checked {
        let status = status.unwrap_or_default();
        let is_expected = match spec.status {
            Some(wanted) => status == wanted,
            None => (200..300).contains(&status),
        };
        if !is_expected {
            let wanted = spec.status.map_or("2xx".to_owned(), |s| s.to_string());
            return Checked::Failed(format!(
                "the health endpoint returned {status}, expected {wanted}"
            ));
        }
        if spec.assertions.is_empty() {
            return Checked::Passed;
        }
        if self.is_truncated {
            return Checked::Failed(format!("the body is larger than {MAX_BYTES} bytes"));
        }
        let Some(body) = body() else {
            let shown = model::mask::line_of_bytes(self.body.trim_ascii(), 80);
            return Checked::Failed(format!("the body is not valid JSON: {shown}"));
        };
        check_body(&spec.assertions, body, &mut PathBudget::default())
    }
}
