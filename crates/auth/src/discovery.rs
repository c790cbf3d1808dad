//! A state machine that finds the authorization server for a challenge, one request at a time.

mod issuers;

use std::collections::VecDeque;
use std::time::Duration;

use model::Reason;
use model::report::AuthStep;
use url::Url;

use crate::discovery_cache::DEFAULT_LIFETIME;
use crate::metadata::{Fit, IssuerFit, ResourceMetadata, ServerMetadata};
use crate::net::{Answer, Fault};
use crate::place::{self, Origin};
use issuers::issuer_url;

/// The parameters of the Bearer challenge in a 401 or 403 response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Challenge {
    /// `resource_metadata` (RFC 9728 §5.1).
    pub resource_metadata: Option<String>,
    /// `scope` (RFC 6750 §3): authoritative for the operation.
    pub scope: Option<String>,
}

impl Challenge {
    /// Parses the Bearer challenge from the values of the `WWW-Authenticate` headers.
    #[must_use]
    pub fn read(lines: &[String]) -> Self {
        let found = model::challenge::bearer(lines.iter().map(String::as_str));
        let param = |name| Some(found.as_ref()?.param(name)?.to_owned());
        Self {
            resource_metadata: param("resource_metadata"),
            scope: param("scope"),
        }
    }
}

/// A metadata document to fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ask {
    /// The kind of document.
    pub step: AuthStep,
    /// The URL to try.
    pub url: Url,
}

/// The metadata that discovery found, and its problems.
#[derive(Debug, Clone, Default)]
pub struct Discovered {
    /// The protected resource metadata and its URL.
    pub resource: Option<(Url, ResourceMetadata)>,
    /// The authorization server metadata and its URL.
    pub server: Option<(Url, ServerMetadata)>,
    /// The issuer that the target names instead of the pinned one. `server` is then `None`.
    pub other_issuer: Option<String>,
    /// Why the resource metadata is missing or flawed.
    pub resource_problem: Option<String>,
    /// Why the server metadata is missing or flawed.
    pub server_problem: Option<String>,
    /// Whether the latest failed fetch received no response, or a 5xx response.
    pub is_down: bool,
    /// Whether no metadata is published at all: no URL returned a document, and `is_down` is
    /// `false`.
    pub is_absent: bool,
    /// How long this result may be cached: the shortest lifetime of its documents.
    pub life: Duration,
}

impl Discovered {
    /// Returns `true` if a client that follows the specification would find a token endpoint.
    #[must_use]
    pub const fn is_healthy(&self) -> bool {
        self.resource.is_some() && self.server.is_some() && self.server_problem.is_none()
    }

    /// Returns why no authorization server was found, or `None` if one was found.
    #[must_use]
    pub fn problem(&self) -> Option<(Reason, String)> {
        if self.server.is_some() {
            return None;
        }
        let reason = if self.is_down {
            Reason::AuthServerDown
        } else {
            Reason::AuthMalformed
        };
        let message = [&self.resource_problem, &self.server_problem];
        let message: Vec<&str> = message.into_iter().flatten().map(String::as_str).collect();
        Some((reason, message.join("; ")))
    }
}

#[derive(Debug)]
enum Stage {
    Resource(VecDeque<(Origin, Url)>),
    Server {
        issuer: String,
        candidates: VecDeque<Url>,
        others: VecDeque<String>,
    },
    Done,
}

/// The discovery state machine. Alternate [`Self::poll_ask`] and [`Self::handle_answer`] until
/// there is nothing left to fetch, and then call [`Self::finish`]. It makes at most 12 requests.
#[derive(Debug)]
pub struct Discovery {
    target: Url,
    /// The only issuer that may be the result.
    pinned: Option<String>,
    stage: Stage,
    pending: Option<(Option<Origin>, Url)>,
    /// The problem with the URL in the challenge. It is reported even if a well-known URL works.
    challenge_problem: Option<String>,
    /// Whether any URL returned a document, valid or not.
    has_document: bool,
    found: Discovered,
}

impl Discovery {
    /// Starts discovery for a target and the challenge that it returned.
    #[must_use]
    pub fn new(target: &Url, challenge: &Challenge) -> Self {
        let mut challenge_problem = None;
        let advertised_url = challenge.resource_metadata.as_deref().and_then(|text| {
            let url = Url::parse(text).ok();
            let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
            if url.is_none() {
                let shown = model::text::line(text, 80);
                challenge_problem =
                    Some(format!("resource_metadata=\"{shown}\" is not a valid URL"));
            }
            url
        });
        Self {
            stage: Stage::Resource(place::of_resource(target, advertised_url.as_ref()).into()),
            target: target.clone(),
            pinned: None,
            pending: None,
            found: Discovered {
                resource_problem: challenge_problem.clone(),
                life: Duration::MAX,
                ..Discovered::default()
            },
            challenge_problem,
            has_document: false,
        }
    }

    /// Starts discovery for a configured issuer. The resource metadata is not fetched.
    #[must_use]
    pub fn of_issuer(target: &Url, issuer: &str) -> Self {
        let mut discovery = Self {
            target: target.clone(),
            pinned: None,
            stage: Stage::Done,
            pending: None,
            challenge_problem: None,
            has_document: false,
            found: Discovered {
                life: Duration::MAX,
                ..Discovered::default()
            },
        };
        discovery.try_issuers(VecDeque::from([issuer.to_owned()]));
        discovery
    }

    /// Returns the next document to fetch, or `None` when discovery is finished.
    pub fn poll_ask(&mut self) -> Option<Ask> {
        match &mut self.stage {
            Stage::Resource(candidates) => {
                let (origin, url) = candidates.pop_front()?;
                self.pending = Some((Some(origin), url.clone()));
                let step = AuthStep::ResourceMetadata;
                Some(Ask { step, url })
            }
            Stage::Server { candidates, .. } => {
                let url = candidates.pop_front()?;
                self.pending = Some((None, url.clone()));
                let step = AuthStep::ServerMetadata;
                Some(Ask { step, url })
            }
            Stage::Done => None,
        }
    }

    /// Processes the response to the latest request. Returns a short description of any problem
    /// with the document.
    pub fn handle_answer(&mut self, answer: &Result<Answer, Fault>) -> Option<String> {
        let (origin, url) = self.pending.take()?;
        let body = match answer {
            Ok(answer) if answer.status == 200 => Ok(&answer.body[..]),
            Ok(answer) => Err((describe_status(answer), answer.status >= 500)),
            Err(fault) => Err((
                format!("did not respond: {}: {}", fault.reason, fault.detail),
                true,
            )),
        };
        self.has_document |= body.is_ok();
        if let Ok(answer) = answer
            && body.is_ok()
        {
            let life = answer.life.unwrap_or(DEFAULT_LIFETIME);
            self.found.life = self.found.life.min(life);
        }
        match (origin, body) {
            (Some(origin), Ok(body)) => self.resource(origin, url, body),
            (None, Ok(body)) => self.server(url, body),
            (origin, Err((problem, is_down))) => {
                if origin == Some(Origin::Challenge) {
                    self.challenge_problem = Some(format!("{} {problem}", place::shown(&url)));
                }
                self.record_miss(&url, &problem, is_down);
                None
            }
        }
    }

    /// Returns the result of discovery.
    #[must_use]
    pub fn finish(mut self) -> Discovered {
        self.found.is_absent = !self.has_document && !self.found.is_down;
        self.enforce_pin();
        self.found
    }

    fn resource(&mut self, origin: Origin, url: Url, body: &[u8]) -> Option<String> {
        let Some(metadata) = ResourceMetadata::read(body) else {
            if origin == Origin::Challenge {
                self.challenge_problem =
                    Some(format!("{} is not a JSON object", place::shown(&url)));
            }
            return self.record_miss(&url, "is not a JSON object", false);
        };
        let resource = model::text::line(&metadata.resource, 120);
        let problem = match (metadata.fit(&self.target), origin) {
            (Fit::Same, _) | (Fit::Parent, Origin::Root) => None,
            (Fit::Parent, Origin::Challenge | Origin::Path) => {
                let path = |url: &Url| url.path().trim_end_matches('/').to_owned();
                let how = match Url::parse(&metadata.resource) {
                    Ok(own) if path(&own) == path(&self.target) => {
                        "differs from this URL by a trailing slash"
                    }
                    _ => "is a parent of this URL",
                };
                let place = place::shown(&url);
                Some(format!("{place} describes {resource}, which {how}"))
            }
            (Fit::Other, _) => {
                // RFC 9728 §3.3: metadata for another resource must not be used.
                let problem = format!(
                    "{} describes \"{resource}\", not this URL",
                    place::shown(&url)
                );
                self.found.resource_problem = Some(problem.clone());
                self.found.is_down = false;
                self.stage = Stage::Done;
                return Some(problem);
            }
        };
        // A missing document at one well-known URL is not a problem if a later one has it.
        self.found.resource_problem = problem.clone().or_else(|| self.challenge_problem.take());
        let issuers = self.candidates(&metadata.authorization_servers);
        if issuers.is_empty() {
            let problem = format!("{} lists no authorization_servers", place::shown(&url));
            self.found.resource_problem = Some(problem.clone());
            self.found.is_down = false;
            self.stage = Stage::Done;
            return Some(problem);
        }
        self.found.resource = Some((url, metadata));
        self.try_issuers(issuers);
        problem
    }

    fn server(&mut self, url: Url, body: &[u8]) -> Option<String> {
        let Stage::Server { issuer, .. } = &self.stage else {
            return None;
        };
        let Some(metadata) = ServerMetadata::read(body) else {
            return self.record_miss(&url, "is not a JSON object", false);
        };
        let own = model::text::line(&metadata.issuer, 120);
        let wanted = model::text::line(issuer, 120);
        let mut problem = metadata.problem();
        match metadata.fit(issuer) {
            IssuerFit::Same => {}
            IssuerFit::Slash => {
                let detail =
                    format!("its issuer is {own}, which differs from {wanted} by a trailing slash");
                problem.get_or_insert(detail);
            }
            IssuerFit::Other => {
                // RFC 8414 §3.3: metadata for another issuer must not be used.
                let mut problem = format!("has the issuer \"{own}\", not {wanted}");
                if own.contains("{tenantid}") {
                    problem += "; it serves several tenants, so name your tenant's issuer";
                }
                // This explains more than the absence of the other well-known URLs.
                self.found.server_problem = None;
                return self.record_miss(&url, &problem, false);
            }
        }
        let problem = problem.map(|problem| format!("{}: {problem}", place::shown(&url)));
        self.found.server_problem.clone_from(&problem);
        self.found.server = Some((url, metadata));
        self.stage = Stage::Done;
        problem
    }

    /// Records that `url` has no usable document, and moves on to the next candidate.
    fn record_miss(&mut self, url: &Url, problem: &str, is_down: bool) -> Option<String> {
        let message = format!("{} {problem}", place::shown(url));
        self.found.is_down = is_down;
        match &mut self.stage {
            Stage::Resource(candidates) => {
                self.found.resource_problem.get_or_insert(message);
                if candidates.is_empty() {
                    // In MCP 2025-03-26, before RFC 9728, the server's own origin was the issuer.
                    let origin = self.target.origin().ascii_serialization();
                    self.try_issuers(VecDeque::from([origin]));
                }
            }
            Stage::Server {
                candidates, others, ..
            } => {
                self.found.server_problem.get_or_insert(message);
                if candidates.is_empty() {
                    let others = std::mem::take(others);
                    self.try_issuers(others);
                }
            }
            Stage::Done => {}
        }
        Some(problem.to_owned())
    }

    /// Starts discovery of the first valid issuer in `issuers`.
    fn try_issuers(&mut self, mut issuers: VecDeque<String>) {
        while let Some(issuer) = issuers.pop_front() {
            let Some(url) = issuer_url(&issuer) else {
                let shown = model::text::line(&issuer, 120);
                let problem = format!(
                    "the issuer \"{shown}\" must be an https URL without a query or fragment"
                );
                self.found.server_problem.get_or_insert(problem);
                self.found.is_down = false;
                continue;
            };
            self.stage = Stage::Server {
                issuer,
                candidates: place::of_server(&url).into(),
                others: issuers,
            };
            return;
        }
        self.stage = Stage::Done;
    }
}

fn describe_status(answer: &Answer) -> String {
    match answer.status {
        300..=399 => format!(
            "returned a redirect ({}), which is not followed",
            answer.status
        ),
        status => format!("returned {status}"),
    }
}

#[cfg(test)]
mod tests;
