//! Checks that a web application at an accepted origin can use the server from a browser.
//!
//! The check opens a session with the `Origin` header, and then sends the preflights that a browser
//! would have needed for that session. It calls no tool.

mod cors;
mod log;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use dial::Dialer;
use http::header::{
    ACCEPT, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, COOKIE, ORIGIN,
    USER_AGENT,
};
use http::{HeaderMap, HeaderValue, Method};
use mcp::{Depth, ExchangeId, Head, Request, Sequence};
use model::expect::WebOrigin;
use model::login::is_only_login;
use model::{CheckId, Era, EraPolicy, MonitorDefinition, Report, Severity, lacks_legacy_era};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use url::Url;

use crate::clock::now;
use crate::event_loop::EventLoop;
use crate::exchange::{self, EventKind, EventSink};
use crate::link::Link;
use crate::{Job, Survey, driver, late_finding, other_era};
use cors::Page;
pub(crate) use log::ExchangeLog;

const CHECK: CheckId = CheckId::OriginExpected;
/// Capacity of the event queue of a preflight.
const EVENT_QUEUE: usize = 16;
/// Each method of a session, and what a browser cannot do without it.
const METHODS: [(Method, &str); 3] = [
    (Method::POST, "use the server"),
    (Method::GET, "open the event stream"),
    (Method::DELETE, "close its session"),
];

/// The settings of a check.
#[derive(Debug, Clone)]
pub struct BrowserCheck {
    origins: Vec<WebOrigin>,
    /// Whether a finding degrades the probe. It is otherwise a note, because some applications send
    /// `Origin` from their own servers.
    pub degrades: bool,
    /// Whether the server is known to decline the legacy era.
    pub lacks_legacy_era: bool,
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrowserSupport {
    /// A browser works from every accepted origin.
    Works,
    /// The requests showed nothing, for example because of a rate limit.
    Unknown,
    /// A browser is stopped. The text gives the cause, and quotes nothing from the server.
    Blocked(String),
}

impl BrowserCheck {
    /// Returns the check of a monitor that expects another web origin than its own to be accepted.
    pub(crate) fn of(spec: &MonitorDefinition) -> Option<Self> {
        let own = spec.url.as_url().origin().ascii_serialization();
        let accepted = spec.expect.origin.accepted.iter();
        // Editors and extensions have schemes of their own, and other rules.
        let is_foreign_page = |origin: &&WebOrigin| {
            let scheme = origin.as_str().split(':').next();
            matches!(scheme, Some("http" | "https" | "null")) && origin.as_str() != own
        };
        let origins = Vec::from_iter(accepted.filter(is_foreign_page).cloned());

        let severity = spec.severities.get(&CHECK);
        (!origins.is_empty()).then(|| Self {
            origins,
            degrades: severity.is_some_and(|severity| *severity != Severity::Note),
            lacks_legacy_era: false,
        })
    }

    /// Adds the cause that stops a browser to the report of a successful probe.
    pub fn report(&self, cause: &str, report: &mut Report) {
        late_finding::add(report, CHECK, self.degrades, cause.to_owned());
    }

    /// Checks each origin until one is blocked. Returns `None` if the probe has not succeeded.
    pub(crate) async fn run(
        &self,
        dialer: &Dialer,
        job: &Job,
        probed: &Survey,
        deadline: Instant,
        cancel: &CancellationToken,
    ) -> Option<BrowserSupport> {
        let report = &probed.report;
        if report.outcome.reason().is_some() || is_only_login(report) {
            return None;
        }
        // Browsers run the TypeScript SDK, which prefers the legacy era.
        let may_have_legacy_era =
            job.plan.era == EraPolicy::Auto && !self.lacks_legacy_era && !lacks_legacy_era(report);
        let eras: &[EraPolicy] = match report.era? {
            Era::Legacy => &[EraPolicy::Legacy],
            Era::Modern if may_have_legacy_era => &[EraPolicy::Legacy, EraPolicy::Modern],
            Era::Modern => &[EraPolicy::Modern],
        };

        let mut job = job.clone();
        job.plan.known = probed.era;
        if let Some(authorizer) = job.authorizer.clone() {
            let authorizing = driver::authorize(dialer, &mut job, &authorizer, cancel);
            if Box::pin(authorizing).await.is_err() {
                return Some(BrowserSupport::Unknown);
            }
        }

        let mut overall = BrowserSupport::Works;
        for origin in &self.origins {
            let visit = Visit {
                dialer,
                job: &job,
                page: Page {
                    origin: origin.as_str(),
                    sends_cookies: job.headers.contains_key(COOKIE),
                },
                deadline,
                cancel,
            };
            match visit.check(eras).await {
                BrowserSupport::Works => {}
                BrowserSupport::Unknown => overall = BrowserSupport::Unknown,
                blocked @ BrowserSupport::Blocked(_) => return Some(blocked),
            }
        }
        Some(overall)
    }
}

/// The requests for one origin.
struct Visit<'a> {
    dialer: &'a Dialer,
    job: &'a Job,
    page: Page<'a>,
    deadline: Instant,
    cancel: &'a CancellationToken,
}

impl Visit<'_> {
    /// Checks the first era in which a session succeeds.
    async fn check(&self, eras: &[EraPolicy]) -> BrowserSupport {
        if self.page.is_mixed_content(self.job.plan.url.as_url()) {
            return self.blocked("use the server", "an https page cannot request an http URL");
        }

        for era in eras {
            let Some(mut event_loop) = self.connect() else {
                break;
            };
            let support = match self.run_session(&mut event_loop, *era).await {
                Some(log) => Some(self.judge(&event_loop.link, &log, *era).await),
                None => None,
            };
            event_loop.link.close().await;
            if let Some(support) = support {
                return support;
            }
        }
        BrowserSupport::Unknown
    }

    fn connect(&self) -> Option<EventLoop> {
        let (dialer, job) = (self.dialer, self.job);
        let endpoint = driver::endpoint(dialer, job, &job.plan.url)?;
        let link = Link::new(dialer.clone(), endpoint, job.origin, job.alpn, &job.network);

        let mut headers = job.headers.clone();
        headers.extend(self.own_headers()?);
        let https_link = driver::https_link(dialer, job);
        Some(EventLoop::new(link, https_link, headers))
    }

    /// Returns the headers that a browser adds to every request.
    fn own_headers(&self) -> Option<HeaderMap> {
        let user_agent = self.job.headers.get(USER_AGENT).cloned();
        let user_agent = user_agent.unwrap_or_else(|| self.job.contact.user_agent());
        let origin = model::header::value(self.page.origin).ok()?;
        Some(HeaderMap::from_iter([
            (USER_AGENT, user_agent),
            (ORIGIN, origin),
        ]))
    }

    /// Connects and lists the tools. Returns the exchanges, or `None` if the session fails.
    async fn run_session(&self, event_loop: &mut EventLoop, era: EraPolicy) -> Option<ExchangeLog> {
        let left = self.deadline.saturating_duration_since(now());
        if left.is_zero() || self.cancel.is_cancelled() {
            return None;
        }
        let mut plan = other_era::reduced(self.job, era, left).plan;
        plan.known = self.job.plan.known;
        plan.expect.tools.clear();
        plan.lists.clear();

        let first_id = fastrand::u32(Sequence::FIRST_IDS);
        let sequence = Sequence::with_depth(plan, Depth::Standard, first_id, now());
        let mut sequence = Box::new(sequence);
        event_loop.log = Some(ExchangeLog::default());
        event_loop.run(&mut sequence, self.cancel).await;

        let (_, outcome) = sequence.finish();
        if outcome.reason().is_some() {
            return None;
        }
        event_loop.log.take()
    }

    /// Applies a browser's rules to each method that the server has served.
    async fn judge(&self, link: &Arc<Link>, log: &ExchangeLog, era: EraPolicy) -> BrowserSupport {
        let target = self.job.plan.url.as_url().origin();
        for (method, ability) in &METHODS {
            let mut served = log.served(method);
            served.retain(|(request, _)| request.url.origin() == target);

            let mut preflights: BTreeMap<&Url, BTreeSet<String>> = BTreeMap::new();
            for (request, _) in &served {
                let headers = preflights.entry(&request.url).or_default();
                headers.extend(request.headers.iter().cloned());
                if era == EraPolicy::Modern {
                    // Every tool call has this header.
                    headers.insert("mcp-name".to_owned());
                }
            }
            // A `GET` without such headers needs no preflight.
            preflights.retain(|_, headers| !headers.is_empty());

            for (url, headers) in &preflights {
                let Some(head) = self.preflight(link, url, method, headers).await else {
                    return BrowserSupport::Unknown;
                };
                if let Some(problem) = self.page.preflight_problem(&head, method, headers) {
                    return self.blocked(ability, &problem);
                }
            }
            for (request, head) in served {
                let mut problem = self.page.response_problem(head, method);
                if era == EraPolicy::Legacy && !request.headers.contains("mcp-session-id") {
                    problem = problem.or_else(|| self.page.session_problem(head));
                }
                if let Some(problem) = problem {
                    return self.blocked(ability, &problem);
                }
            }
        }
        BrowserSupport::Works
    }

    /// Sends a preflight, which has no credential. Returns `None` if the response shows nothing.
    async fn preflight(
        &self,
        link: &Arc<Link>,
        url: &Url,
        method: &Method,
        names: &BTreeSet<String>,
    ) -> Option<Head> {
        let names = Vec::from_iter(names.iter().map(String::as_str)).join(",");
        let headers = HeaderMap::from_iter([
            (ACCEPT, HeaderValue::from_static("*/*")),
            (ACCESS_CONTROL_REQUEST_METHOD, method.as_str().parse().ok()?),
            (ACCESS_CONTROL_REQUEST_HEADERS, names.parse().ok()?),
        ]);
        let request = Request {
            method: Method::OPTIONS,
            url: url.clone(),
            headers,
            body: Vec::new(),
        };

        let (sender, mut events) = mpsc::channel(EVENT_QUEUE);
        let sink = EventSink::new(ExchangeId::BESIDE, sender);
        let own_headers = Arc::new(self.own_headers()?);
        let mut head = None;
        let exchanging = async {
            let sending = Box::pin(exchange::run(Arc::clone(link), request, own_headers, sink));
            let receiving = async {
                while let Some(event) = events.recv().await {
                    if let EventKind::Head(received) = event.kind {
                        head = Some(received);
                    }
                }
            };
            tokio::join!(sending, receiving);
        };
        let deadline = self.deadline.min(now() + self.job.plan.step_timeout);
        let bounded = tokio::time::timeout_at(deadline.into(), exchanging);
        self.cancel.run_until_cancelled(bounded).await;

        head.filter(|head| !matches!(head.status.as_u16(), 429 | 503))
    }

    fn blocked(&self, ability: &str, problem: &str) -> BrowserSupport {
        let origin = self.page.origin;
        BrowserSupport::Blocked(format!("a browser at {origin} cannot {ability}: {problem}"))
    }
}
