//! Runs the whole flow from a challenge to a token, and builds the report about it.

mod endpoint;
mod exchange;
mod pin;
mod terms;

use std::time::Duration;

use model::Reason;
use model::report::{Auth, AuthState, ClientAuthentication};
use parking_lot::Mutex;
use tokio::time::Instant;
use url::Url;

use crate::assertion::AssertionOptions;
use crate::cache::Cache;
use crate::client::{Client, Proof, choose};
use crate::discovery::{Challenge, Discovered, Discovery};
use crate::discovery_cache::{self, CachedDiscovery, DiscoveryCache};
use crate::net::{Net, Outgoing};
use crate::place;
use crate::sdk::Prediction;
use crate::token::{Grant, Refusal, Terms, Token};
pub use endpoint::TokenEndpoint;
pub(crate) use exchange::{request, request_with_body};
pub use pin::{IssuerPin, is_same_issuer, shown_issuer};
use terms::scope;
pub(crate) use terms::{advertised_scope, nonce, requested_scopes, resource};

/// Limits for a report: scopes, authorization servers, and characters in each string.
const MAX_SCOPES: usize = 32;
const MAX_SERVERS: usize = 8;
const MAX_TEXT: usize = 160;

/// A credential for the OAuth client credentials grant, with optional overrides for discovery.
#[derive(Debug, Clone)]
pub struct Credential {
    /// The client's ID and its secret or key.
    pub client: Client,
    /// The issuer that the credential belongs to. If it is set, no other issuer is contacted.
    /// Otherwise it comes from the target's metadata, and the first token pins it: see [`IssuerPin`].
    pub issuer: Option<Url>,
    /// The token endpoint. If it is set, discovery is skipped.
    pub token_url: Option<Url>,
    /// Overrides the scope that the target requests.
    pub scope: Option<String>,
    /// Overrides the `resource` from the target's metadata. The value `none` omits the parameter.
    pub resource: Option<String>,
    /// Overrides the client authentication method, which is otherwise chosen from the metadata.
    pub method: Option<ClientAuthentication>,
}

/// Obtains tokens for a credential. It caches the latest token and the discovery result.
#[derive(Debug)]
pub struct Authorizer {
    credential: Credential,
    /// The configured issuer, spelled as the operator wrote it.
    issuer: Option<String>,
    assertion: AssertionOptions,
    cache: Mutex<Cache>,
    discovery: Mutex<DiscoveryCache>,
    pin: Mutex<Option<IssuerPin>>,
    /// It outlives a probe, so that a probe with a cached token reports the same clients.
    pub(crate) prediction: Mutex<Prediction>,
}

/// The result of an attempt to obtain a token.
#[derive(Debug)]
pub struct Obtained {
    /// The token, or the reason for the failure.
    pub token: Result<Token, Refusal>,
    /// The discovery result. `None` if the token endpoint was configured or a cached result was
    /// used.
    pub discovered: Option<Discovered>,
    /// The authorization section of the probe report.
    pub auth: Auth,
}

/// The result of [`examine`].
#[derive(Debug)]
pub struct Examined {
    /// The discovery result.
    pub discovered: Discovered,
    /// The authorization section of the probe report.
    pub auth: Auth,
}

/// Checks, without a credential, whether a client could discover how to authenticate.
pub async fn examine(net: &mut Net, challenge: &Challenge) -> Examined {
    let began = Instant::now();
    let target = net.home().target.as_url().clone();
    let discovered = discover(net, Discovery::new(&target, challenge)).await;
    let state = if discovered.is_healthy() {
        AuthState::WalledHealthy
    } else {
        AuthState::WalledMalformed
    };
    let problems = [&discovered.resource_problem, &discovered.server_problem];
    let problems: Vec<&str> = problems.into_iter().flatten().map(String::as_str).collect();
    let mut auth = describe(&discovered, challenge, net, state);
    auth.detail = (!problems.is_empty()).then(|| problems.join("; "));
    auth.total_us = micros(began.elapsed());
    Examined { discovered, auth }
}

pub(crate) async fn discover(net: &mut Net, mut discovery: Discovery) -> Discovered {
    while let Some(ask) = discovery.poll_ask() {
        let answer = net.send(ask.step, Outgoing::get(&ask.url)).await;
        let problem = discovery.handle_answer(&answer);
        net.annotate_last(problem);
    }
    discovery.finish()
}

impl Authorizer {
    /// Creates an authorizer with empty caches.
    #[must_use]
    pub fn new(credential: Credential) -> Self {
        // `Url` adds a slash to `https://as.example.com`, but issuers usually have none.
        let issuer = credential.issuer.as_ref().map(Url::as_str);
        let issuer = issuer.map(|issuer| issuer.strip_suffix('/').unwrap_or(issuer).to_owned());
        Self {
            credential,
            issuer,
            assertion: AssertionOptions::default(),
            cache: Mutex::default(),
            discovery: Mutex::default(),
            pin: Mutex::default(),
            prediction: Mutex::default(),
        }
    }

    /// Keeps a trailing slash if `typed`, the text from which [`Credential::issuer`] was parsed,
    /// has one. Issuers are compared as strings (RFC 8414 §3.3), and those of Auth0 end in a slash.
    #[must_use]
    pub fn with_issuer_as_typed(mut self, typed: Option<&str>) -> Self {
        if typed.is_some_and(|typed| typed.trim_end().ends_with('/')) {
            self.issuer = self.credential.issuer.as_ref().map(Url::to_string);
        }
        self
    }

    /// Sets the optional parts of the client assertions that a private key signs.
    #[must_use]
    pub fn with_assertion(self, assertion: AssertionOptions) -> Self {
        Self { assertion, ..self }
    }

    /// Returns the credential.
    #[must_use]
    pub const fn credential(&self) -> &Credential {
        &self.credential
    }

    /// Returns the URLs that the operator configured. They are trusted as much as the target,
    /// unlike URLs that come from a server. See [`crate::Home::typed`].
    #[must_use]
    pub fn typed(&self) -> Vec<Url> {
        let credential = &self.credential;
        let typed = [&credential.issuer, &credential.token_url];
        typed.into_iter().flatten().cloned().collect()
    }

    /// Returns `true` if the target's challenge is needed, that is, if the token endpoint is
    /// neither configured nor cached.
    #[must_use]
    pub fn wants_challenge(&self) -> bool {
        self.credential.token_url.is_none() && !self.knows_the_way()
    }

    /// Returns `true` if the next token request will use a cached discovery result.
    #[must_use]
    pub fn knows_the_way(&self) -> bool {
        self.discovery
            .lock()
            .usable(Instant::now().into_std())
            .is_some()
    }

    /// Returns the cached token, if it has not expired.
    #[must_use]
    pub fn kept(&self) -> Option<Token> {
        self.cache.lock().usable(Instant::now().into_std()).cloned()
    }

    /// Discards the cached token and discovery result. Call it when the target rejects the token,
    /// because its requirements may have changed.
    pub fn reject(&self) {
        self.cache.lock().reject();
        self.discovery.lock().clear();
    }

    /// Returns the strings to redact from reports: the client secret, if it has at least four
    /// bytes.
    #[must_use]
    pub fn secrets(&self) -> Vec<String> {
        match &self.credential.client.proof {
            Proof::Secret(secret) if secret.expose().len() >= 4 => {
                vec![secret.expose().to_owned()]
            }
            Proof::Secret(_) | Proof::Key(_) | Proof::Nothing => Vec::new(),
        }
    }

    /// Requests a new token. `now` is in seconds since the Unix epoch. A cached discovery result is
    /// used until it expires, and is discarded after a failure that it may have caused.
    pub async fn obtain(&self, net: &mut Net, challenge: &Challenge, now: i64) -> Obtained {
        let began = Instant::now();
        let cached = self.discovery.lock().usable(began.into_std()).cloned();
        let is_new = cached.is_none();
        let mut entry = match cached {
            Some(entry) => {
                net.set_target_address(entry.address);
                entry
            }
            None => self.discover(net, challenge).await,
        };
        let mut result = self
            .request_token(net, &entry.discovered, &entry.challenge, now)
            .await;
        // The advertised scopes may be those of users, which a client of a named issuer cannot get.
        let is_refused = result
            .as_ref()
            .is_err_and(|refusal| refusal.reason == Reason::AuthCredentialRefused);
        if is_refused && is_new && entry.challenge != *challenge {
            entry.challenge = challenge.clone();
            result = self
                .request_token(net, &entry.discovered, challenge, now)
                .await;
        }

        let state = match result {
            Ok(_) => AuthState::Authorized,
            Err(_) => AuthState::Refused,
        };
        let mut auth = describe(&entry.discovered, &entry.challenge, net, state);
        auth.total_us = micros(began.elapsed());
        let is_discovered = is_new && self.credential.token_url.is_none();
        let discovered = is_discovered.then(|| entry.discovered.clone());
        let token = match result {
            Ok((token, method)) => {
                auth.client_authentication = Some(method);
                self.record_token_issuer(&entry.discovered);
                let now = Instant::now().into_std();
                self.cache.lock().put(token.clone(), now);
                if is_discovered {
                    self.discovery.lock().put(entry, now);
                }
                Ok(token)
            }
            Err(refusal) => {
                auth.detail = Some(refusal.detail.clone());
                if discovery_cache::may_be_outdated(refusal.reason) {
                    self.discovery.lock().clear();
                }
                Err(refusal)
            }
        };
        Obtained {
            token,
            discovered,
            auth,
        }
    }

    /// Finds the authorization server, and skips the steps that the configuration makes
    /// unnecessary.
    async fn discover(&self, net: &mut Net, challenge: &Challenge) -> CachedDiscovery {
        let target = net.home().target.as_url().clone();
        let discovery = match (&self.credential.token_url, &self.issuer) {
            (Some(_), _) => None,
            (None, Some(issuer)) => Some(Discovery::of_issuer(&target, issuer)),
            (None, None) => {
                let pinned = self.pin().map(|pin| pin.issuer);
                Some(Discovery::new(&target, challenge).pinned_to(pinned))
            }
        };
        let discovered = match discovery {
            Some(discovery) => discover(net, discovery).await,
            None => Discovered::default(),
        };
        self.record_named_issuer(&discovered);

        // A configured issuer replaces the one in the resource's metadata, but not its scopes.
        let mut challenge = challenge.clone();
        let has_scope = self.credential.scope.is_some() || challenge.scope.is_some();
        if self.issuer.is_some() && discovered.server.is_some() && !has_scope {
            challenge.scope = advertised_scope(net, &challenge).await;
        }
        CachedDiscovery {
            challenge,
            discovered,
            address: net.home().address,
        }
    }

    async fn request_token(
        &self,
        net: &mut Net,
        found: &Discovered,
        challenge: &Challenge,
        now: i64,
    ) -> Result<(Token, ClientAuthentication), Refusal> {
        self.check_pin(found)?;

        let credential = &self.credential;
        let server = found.server.as_ref().map(|(_, server)| server);
        let endpoint = match (&credential.token_url, server) {
            (Some(url), _) => url,
            (None, Some(server)) => server.token_endpoint.as_ref().ok_or_else(|| {
                malformed("the authorization server's metadata has no token_endpoint".to_owned())
            })?,
            (None, None) => {
                let missing = (Reason::AuthMalformed, "no metadata is available".to_owned());
                let (reason, message) = found.problem().unwrap_or(missing);
                return Err(Refusal {
                    reason,
                    detail: format!("no authorization server was found: {message}"),
                    is_final: false,
                    refresh: None,
                });
            }
        };
        let method = match credential.method {
            Some(method) => method,
            None => choose(&credential.client.proof, server)
                .map_err(|error| malformed(error.to_string()))?,
        };
        let configured = credential.resource.clone();
        let resource = configured.unwrap_or_else(|| resource(net, found));
        let scope = scope(credential, found, challenge);
        let terms = Terms {
            method,
            audience: self.audience(server, endpoint),
            resource: &resource,
            scope: scope.as_deref(),
            now,
            nonce: nonce(),
        };
        let result = request(
            net,
            endpoint,
            &credential.client,
            &Grant::ClientCredentials,
            &terms,
            self.assertion.header(server),
        );
        result.await.map(|token| (token, method))
    }
}

pub(crate) const fn malformed(detail: String) -> Refusal {
    Refusal {
        reason: Reason::AuthMalformed,
        detail,
        is_final: false,
        refresh: None,
    }
}

pub(crate) fn describe(
    found: &Discovered,
    challenge: &Challenge,
    net: &Net,
    state: AuthState,
) -> Auth {
    let line = |text: &str| model::text::line(text, MAX_TEXT);
    let resource = found.resource.as_ref();
    let servers = resource.map(|(_, metadata)| &metadata.authorization_servers);
    let servers = servers.into_iter().flatten().take(MAX_SERVERS);
    let scopes = requested_scopes(found, challenge).unwrap_or_default();
    Auth {
        state,
        detail: None,
        resource_metadata: resource.map(|(url, _)| place::shown(url)),
        authorization_servers: servers.map(|server| line(server)).collect(),
        issuer: found
            .server
            .as_ref()
            .map(|(_, server)| line(&server.issuer)),
        server_metadata: found.server.as_ref().map(|(url, _)| place::shown(url)),
        scopes: scopes.iter().map(|scope| line(scope)).collect(),
        client_authentication: None,
        exchanges: net.exchanges().to_vec(),
        total_us: 0,
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
