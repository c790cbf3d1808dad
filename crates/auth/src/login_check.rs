//! Checks that a new user can begin a login. It never registers a client or logs in.

mod budget;
mod endpoints;
mod failure;
mod remarks;
mod sample;
mod trial;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dial::Dialer;
use model::report::{Auth, AuthState, AuthStep, CheckReport};
use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;

use crate::authorizer::describe;
use crate::discovery::{Ask, Challenge, Discovered, Discovery};
use crate::metadata::{ResourceMetadata, ServerMetadata};
use crate::net::{Answer, Fault, Home, Net, Outgoing, Response, SharedResponses, Sharing};
use crate::place;
use crate::sdk::{Prediction, predict_for_user};
pub use failure::LoginFailure;
use remarks::Remarks;

/// The number of redirects that are followed for one document.
const MAX_REDIRECTS: usize = 3;
/// The number of facts that are remembered. An issuer has about twelve, and a target has one.
const MAX_FACTS: usize = 65_536;
const KEY_ONLY: &str = "no OAuth login is advertised, so only the 401 was checked";

/// What the login checks of one process remember.
#[derive(Default)]
pub struct LoginMemory {
    responses: Arc<SharedResponses>,
    /// The names of facts: how well an endpoint has responded, or that a target has had OAuth.
    proven: Mutex<BTreeSet<String>>,
    unsaved: Mutex<BTreeSet<String>>,
    /// The endpoints whose last conclusive response was a failure.
    failing: Mutex<BTreeSet<String>>,
    /// The time since which each token endpoint has returned only 429.
    limited: Mutex<BTreeMap<String, Instant>>,
    trials: budget::Trials,
    /// When the well-known URLs of each target were last searched for OAuth that its 401 does not name.
    searched_at: Mutex<BTreeMap<String, Instant>>,
    /// What degraded the last check of each target.
    findings: Mutex<BTreeMap<String, Vec<CheckReport>>>,
}

impl std::fmt::Debug for LoginMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LoginMemory")
    }
}

impl LoginMemory {
    /// Creates a memory that has the facts that [`Self::take_proven`] once returned.
    #[must_use]
    pub fn with_proven(facts: BTreeSet<String>) -> Self {
        Self {
            proven: Mutex::new(facts),
            ..Self::default()
        }
    }

    /// Returns the facts that have been observed since the last call.
    pub fn take_proven(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.unsaved.lock())
    }

    /// Returns what degraded the last check of a target, for a probe that must skip its own.
    #[must_use]
    pub fn last_findings(&self, target: &str) -> Vec<CheckReport> {
        self.findings
            .lock()
            .get(target)
            .cloned()
            .unwrap_or_default()
    }

    /// Stores the result of [`Self::last_findings`].
    pub fn keep_findings(&self, target: &str, findings: Vec<CheckReport>) {
        let mut all = self.findings.lock();
        all.remove(target);
        if !findings.is_empty() && all.len() < MAX_FACTS {
            all.insert(target.to_owned(), findings);
        }
    }

    fn has(&self, fact: &str) -> bool {
        self.proven.lock().contains(fact)
    }

    fn prove(&self, fact: String) {
        let mut proven = self.proven.lock();
        if proven.len() < MAX_FACTS || proven.contains(&fact) {
            proven.insert(fact.clone());
            self.unsaved.lock().insert(fact);
        }
    }
}

/// The settings of a login check.
#[derive(Debug, Clone)]
pub struct LoginCheck {
    /// What earlier checks have found.
    pub memory: Arc<LoginMemory>,
    /// Whether the memory outlasts one command, as that of an agent does.
    pub has_history: bool,
    /// When the server last got a new release, if that is known.
    pub released_at: Option<std::time::Instant>,
    /// A hash of the monitor's network settings and timeouts. Checks share responses only if it is equal.
    pub settings: u64,
    /// Whether a success may rest on responses from the last 40 s.
    pub uses_cache: bool,
    /// The timeout of each request.
    pub request_timeout: Duration,
    /// Whether to accept changes that may be intended, such as the removal of client registration.
    pub accepts_changes: bool,
    /// Whether the registration endpoint gets trials, which a lax server could turn into clients.
    pub tries_registration: bool,
    /// The tool of the monitor's first call, if that call may be repeated without a credential.
    pub repeatable_tool: Option<String>,
}

/// The result of a login check.
#[derive(Debug)]
pub struct CheckedLogin {
    /// The report's `auth` section.
    pub auth: Auth,
    /// The metadata and its flaws.
    pub discovered: Discovered,
    /// The SDK clients that cannot sign in.
    pub prediction: Prediction,
    /// Why no client can begin a login, or why that could not be checked.
    pub failure: Option<LoginFailure>,
    /// Whether the server has a login, and nothing suggests that it fails for every user.
    pub works: bool,
    /// An endpoint that seems broken, without proof that every login fails.
    pub warning: Option<String>,
    /// A rate limit that is used up, or nearly so.
    pub limit: Option<String>,
}

impl LoginCheck {
    /// Follows a 401 with these `WWW-Authenticate` values to the issuer's endpoints.
    pub async fn run(
        &self,
        dialer: &Dialer,
        home: Home,
        challenges: &[String],
        timeout: Duration,
    ) -> CheckedLogin {
        let (began, mut accepts_old) = (Instant::now(), self.uses_cache);
        loop {
            let mut net = Net::new(dialer, home.clone());
            (net.deadline, net.request_timeout) = (began + timeout, self.request_timeout);
            net.sharing = Some(Sharing {
                responses: Arc::clone(&self.memory.responses),
                settings: self.settings,
                began,
                accepts_old,
                is_urgent: self.is_urgent(),
            });
            let mut checked = self.attempt(&mut net, challenges).await;
            checked.auth.total_us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
            let is_success = checked.auth.state == AuthState::WalledHealthy;
            // Only a success may rest on old responses.
            if is_success || !std::mem::take(&mut accepts_old) || Instant::now() >= net.deadline {
                return checked;
            }
        }
    }

    /// Returns whether this is an agent's check for a confirmation, a gate or a person.
    const fn is_urgent(&self) -> bool {
        self.has_history && !self.uses_cache
    }

    async fn attempt(&self, net: &mut Net, challenges: &[String]) -> CheckedLogin {
        let challenge = Challenge::read(challenges);
        let mut discovered = discover(net, &challenge).await;
        let prediction = predict_for_user(net, challenges, &discovered).await;
        // The report has no name for the request to the endpoint, so it lists only the metadata.
        let mut auth = describe(&discovered, &challenge, net, AuthState::WalledHealthy);
        auth.issuer = auth
            .issuer
            .or_else(|| auth.authorization_servers.first().cloned());
        let target = place::shown(net.home().target.as_url());
        let (oauth, key_only) = (oauth_fact(&target), format!("{target} has only a key"));
        let had_oauth = !self.accepts_changes && self.memory.has(&oauth);
        let (mut is_key_only, metadata) = (false, net.responses().len());
        let result = match (&discovered.server, prediction.total_failure()) {
            (None, _) if discovered.is_absent && has_default_endpoint(net).await => {
                Ok(Remarks::default())
            }
            (None, _)
                if !had_oauth
                    && lacks_oauth(
                        &challenge,
                        &net.responses()[..metadata],
                        self.memory.has(&key_only),
                    ) =>
            {
                is_key_only = true;
                Ok(Remarks {
                    note: Some(KEY_ONLY.to_owned()),
                    ..Remarks::default()
                })
            }
            (None, _) => Err(LoginFailure::of_discovery(&discovered, net.responses())),
            (_, Some(total)) => Err(LoginFailure::of_metadata(total.check, total.cause.clone())),
            (Some((url, server)), None) => self.check_endpoints(net, url, server).await,
        };
        if is_key_only {
            discovered = Discovered::default();
            self.memory.prove(key_only);
        } else if result.is_ok() || auth.issuer.is_some() {
            self.memory.prove(oauth);
        }
        let failure = result.as_ref().err().cloned();
        let Remarks {
            warning,
            note,
            limit,
            is_suspect,
        } = result.unwrap_or_default();
        let problem = failure
            .as_ref()
            .map(|it| it.detail.clone())
            .or_else(|| warning.clone());
        let problem = problem.or_else(|| prediction.first_failure().map(|it| it.cause.clone()));
        if problem.is_some() {
            auth.state = AuthState::WalledMalformed;
        }
        auth.detail = problem.or(note);
        CheckedLogin {
            auth,
            discovered,
            prediction,
            works: failure.is_none() && !is_key_only && !is_suspect,
            failure,
            warning,
            limit: limit.or_else(|| remarks::scarce_limit(net.responses())),
        }
    }
}

/// Returns the stored name of the fact that a target has had OAuth.
fn oauth_fact(target: &str) -> String {
    format!("{target} has OAuth")
}

/// Returns whether neither the challenge nor any well-known URL suggests OAuth. An error leaves that open,
/// unless the server is known to have lacked it.
fn lacks_oauth(challenge: &Challenge, responses: &[Response], has_lacked: bool) -> bool {
    let is_absent = |answer: &Answer| {
        (has_lacked || !matches!(answer.status, 429 | 500..))
            && ResourceMetadata::read(&answer.body)
                .is_none_or(|it| it.resource.is_empty() && it.authorization_servers.is_empty())
            && ServerMetadata::read(&answer.body).is_none_or(|it| it.issuer.is_empty())
    };
    *challenge == Challenge::default()
        && responses
            .iter()
            .all(|it| it.answer.as_ref().map_or(has_lacked, is_absent))
}

/// Returns whether the target has the endpoint that MCP 2025-03-26 assumes without metadata. Only a
/// 400 tells it from a page that answers every path.
async fn has_default_endpoint(net: &mut Net) -> bool {
    let origin = net.home().target.as_url().origin().ascii_serialization();
    let Some(url) = ServerMetadata::assumed(&origin).authorization_endpoint else {
        return false;
    };
    let answer = net
        .get(AuthStep::ServerMetadata, Outgoing::get(&url).for_status())
        .await;
    answer.is_ok_and(|answer| answer.status == 400)
}

/// Finds the authorization server as tolerantly as any client does.
async fn discover(net: &mut Net, challenge: &Challenge) -> Discovered {
    let mut discovery = Discovery::new(net.home().target.as_url(), challenge);
    while let Some(ask) = discovery.poll_ask() {
        let answer = fetch(net, ask).await;
        net.annotate_last(discovery.handle_answer(&answer));
    }
    let mut found = discovery.finish();
    // Some clients accept metadata that names another issuer. The prediction reports the others.
    let documents = net
        .responses()
        .iter()
        .filter(|it| it.step == AuthStep::ServerMetadata);
    let mut documents = documents.filter_map(|it| {
        let answer = it.answer.as_ref().ok().filter(|it| it.status == 200)?;
        Some((it.url.clone(), ServerMetadata::read(&answer.body)?))
    });
    found.server = found
        .server
        .or_else(|| documents.find(|it| it.1.token_endpoint.is_some()));
    found
}

/// Returns the URL to which the response from `url` redirects.
fn redirect(url: &Url, answer: &Answer) -> Option<Url> {
    let next = url.join(answer.location.as_deref()?).ok()?;
    ((300..400).contains(&answer.status) && matches!(next.scheme(), "http" | "https"))
        .then_some(next)
}

/// Requests a document and follows its redirects, each of which passes the address policy.
async fn fetch(net: &mut Net, Ask { step, mut url }: Ask) -> Result<Answer, Fault> {
    for _ in 0..MAX_REDIRECTS {
        let answer = net.get(step, Outgoing::get(&url)).await?;
        match redirect(&url, &answer) {
            Some(next) => url = next,
            None => return Ok(answer),
        }
    }
    net.get(step, Outgoing::get(&url)).await
}
