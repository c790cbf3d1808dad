//! Checks that a new user can begin a login. It never registers a client or logs in.

mod failure;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dial::Dialer;
use model::report::{Auth, AuthState, AuthStep};
use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;

use crate::authorizer::describe;
use crate::discovery::{Ask, Challenge, Discovered, Discovery};
use crate::metadata::ServerMetadata;
use crate::net::{Answer, Fault, Home, Net, Outgoing, SharedResponses, Sharing};
use crate::place;
use crate::sdk::{Prediction, predict_for_user};
pub use failure::LoginFailure;

/// The number of redirects that are followed for one document.
const MAX_REDIRECTS: usize = 3;
/// The number of authorization endpoints that are remembered.
const MAX_ENDPOINTS: usize = 16_384;

/// What the login checks of one process remember.
#[derive(Default)]
pub struct LoginMemory {
    responses: Arc<SharedResponses>,
    /// The authorization endpoints that have answered a bare request properly.
    proven: Mutex<BTreeSet<String>>,
    unsaved: Mutex<BTreeSet<String>>,
}

impl std::fmt::Debug for LoginMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LoginMemory")
    }
}

impl LoginMemory {
    /// Creates a memory that has the endpoints that [`Self::take_proven`] once returned.
    #[must_use]
    pub fn with_proven(endpoints: BTreeSet<String>) -> Self {
        Self {
            proven: Mutex::new(endpoints),
            ..Self::default()
        }
    }

    /// Returns the authorization endpoints that have answered properly since the last call.
    pub fn take_proven(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.unsaved.lock())
    }

    fn prove(&self, endpoint: String) {
        let mut proven = self.proven.lock();
        if proven.len() < MAX_ENDPOINTS || proven.contains(&endpoint) {
            proven.insert(endpoint.clone());
            self.unsaved.lock().insert(endpoint);
        }
    }
}

/// The settings of a login check.
#[derive(Debug, Clone)]
pub struct LoginCheck {
    /// What earlier checks have found.
    pub memory: Arc<LoginMemory>,
    /// A hash of the monitor's network settings and timeouts. Checks share responses only if it is equal.
    pub settings: u64,
    /// Whether a success may rest on responses from the last 5 minutes.
    pub uses_cache: bool,
    /// The timeout of each request.
    pub request_timeout: Duration,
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
}

impl LoginCheck {
    /// Follows a 401 with these `WWW-Authenticate` values to the authorization endpoint.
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
            });
            let mut checked = self.attempt(&mut net, challenges).await;
            checked.auth.total_us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
            let is_success = checked.failure.is_none() && checked.prediction.is_clear();
            // Only a success may rest on old responses.
            if is_success || !std::mem::take(&mut accepts_old) || Instant::now() >= net.deadline {
                return checked;
            }
        }
    }

    async fn attempt(&self, net: &mut Net, challenges: &[String]) -> CheckedLogin {
        let challenge = Challenge::read(challenges);
        let discovered = discover(net, &challenge).await;
        let prediction = predict_for_user(net, challenges, &discovered).await;
        // The report has no name for the request to the endpoint, so it lists only the metadata.
        let mut auth = describe(&discovered, &challenge, net, AuthState::WalledHealthy);
        let failure = match (&discovered.server, prediction.total_failure()) {
            (None, _) if discovered.is_absent && has_default_endpoint(net).await => None,
            (None, _) => Some(LoginFailure::of_discovery(&discovered, net.responses())),
            (_, Some(total)) => Some(LoginFailure::of_metadata(total.check, total.cause.clone())),
            (Some((url, server)), None) => self.check_endpoint(net, url, server).await,
        };
        if let Some(failure) = &failure {
            (auth.state, auth.detail) = (AuthState::WalledMalformed, Some(failure.detail.clone()));
        }
        CheckedLogin {
            auth,
            discovered,
            prediction,
            failure,
        }
    }

    /// Sends one `GET` without a client's parameters. Some working endpoints answer that with any
    /// error, so a status counts only if the endpoint has answered properly before.
    async fn check_endpoint(
        &self,
        net: &mut Net,
        metadata_url: &Url,
        server: &ServerMetadata,
    ) -> Option<LoginFailure> {
        let Some(url) = &server.authorization_endpoint else {
            let detail = "the authorization server's metadata has no authorization_endpoint";
            return Some(LoginFailure::of_metadata(
                model::CheckId::AuthAs,
                detail.to_owned(),
            ));
        };
        let answer = bare_request(net, url).await;
        // An endpoint is known by its metadata, so that a mistyped URL inherits the expectation.
        let name = place::shown(metadata_url);
        let has_failed = match answer.as_ref().map(|it| it.status) {
            Ok(403 | 404 | 410 | 429 | 500..) => self.memory.proven.lock().contains(&name),
            Ok(_) => {
                self.memory.prove(name);
                false
            }
            Err(_) => true,
        };
        has_failed.then(|| LoginFailure::of_request(AuthStep::ServerMetadata, url, &answer))
    }
}

/// Returns whether the target has the endpoint that MCP 2025-03-26 assumes without metadata. Only a
/// 400 tells it from a page that answers every path.
async fn has_default_endpoint(net: &mut Net) -> bool {
    let origin = net.home().target.as_url().origin().ascii_serialization();
    let Some(url) = ServerMetadata::assumed(&origin).authorization_endpoint else {
        return false;
    };
    bare_request(net, &url)
        .await
        .is_ok_and(|it| it.status == 400)
}

async fn bare_request(net: &mut Net, url: &Url) -> Result<Answer, Fault> {
    let request = Outgoing {
        wants_body: false,
        ..Outgoing::get(url)
    };
    net.get(AuthStep::ServerMetadata, request).await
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

/// Requests a document and follows its redirects, each of which passes the address policy.
async fn fetch(net: &mut Net, Ask { step, mut url }: Ask) -> Result<Answer, Fault> {
    for _ in 0..MAX_REDIRECTS {
        let answer = net.get(step, Outgoing::get(&url)).await?;
        let location = answer
            .location
            .as_deref()
            .filter(|_| (300..400).contains(&answer.status));
        match location.and_then(|it| url.join(it).ok()) {
            Some(next) if matches!(next.scheme(), "http" | "https") => url = next,
            Some(_) | None => return Ok(answer),
        }
    }
    net.get(step, Outgoing::get(&url)).await
}
