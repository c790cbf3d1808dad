//! Runs the authorization code flow for a person who logs in to a monitor's server.

use api_types::{CLIENT_DOCUMENT_PATH, LOOPBACK_CALLBACK};
use auth::login::{self, Login, Request};
use auth::{Challenge, Home, LoginError, Net, Refusal, Remedy, UserTokens, begin_login};
use dial::Dialer;
use model::report::AuthStep;
use model::{Monitor, MonitorDefinition, Reason};
use store::{DynStore, Kind, Store as _, StoreError};
use url::Url;

use super::challenge::challenge;
use super::entry::Entry;
use super::token_source::route;

/// An access token must last this long to be used for a trial.
const MIN_VALIDITY_SECONDS: i64 = 15;

/// The dialer for logins to monitors' servers.
pub(crate) struct LoginDialer(pub(crate) Dialer);

impl std::fmt::Debug for LoginDialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LoginDialer")
    }
}

/// Reaches one server and its authorization server, under the coordinator's address policy.
pub(crate) struct LoginClient {
    dialer: Dialer,
    home: Home,
    /// Whether the login uses [`LOOPBACK_CALLBACK`].
    pub(crate) uses_loopback: bool,
}

/// The options of a login.
#[derive(Default)]
pub(crate) struct LoginPlan {
    pub(crate) request: Request,
    pub(crate) assumes_pkce: bool,
    /// The request for a server that registers no client.
    pub(crate) fallback: Option<Request>,
    /// The coordinator's client ID metadata document, for such a server.
    pub(crate) document: Option<Url>,
}

impl LoginPlan {
    /// Returns the plan that repeats a login, so that the new one gets no further rights.
    pub(crate) fn repeating(previous: &UserTokens) -> Self {
        // The coordinator's document does not allow every callback, so it is chosen again.
        let has_client = !previous.client_id.ends_with(CLIENT_DOCUMENT_PATH);
        Self {
            request: previous.request_again(has_client && previous.settings.own_callback.is_some()),
            assumes_pkce: previous.settings.assumes_pkce,
            // A login of release 0.7.0 does not show whether a user registered its client.
            fallback: has_client.then(|| previous.request_again(true)),
            document: None,
        }
    }

    /// Begins the login. Also returns whether it uses [`LOOPBACK_CALLBACK`] in place of `callback`.
    async fn begin(
        &self,
        net: &mut Net,
        challenge: &Challenge,
        callback: &str,
    ) -> Result<(Login, bool), LoginError> {
        let error =
            match begin_login(net, challenge, &self.request, callback, self.assumes_pkce).await {
                Ok(login) => return Ok((login, false)),
                Err(error) => error,
            };

        let last_step = net.exchanges().last().map(|exchange| exchange.step);
        let is_callback_refused = error.refusal.reason == Reason::AuthCredentialRefused
            && last_step == Some(AuthStep::Registration)
            && callback != LOOPBACK_CALLBACK;
        let (request, uses_loopback) = match (error.remedy, &self.fallback, &self.document) {
            (None, ..) if is_callback_refused => (self.request.clone(), true),
            (Some(Remedy::NameClient | Remedy::NameDocument), Some(fallback), _) => {
                (fallback.clone(), false)
            }
            (Some(Remedy::NameDocument), None, Some(document)) => {
                let request = Request {
                    metadata_document: Some(document.clone()),
                    ..self.request.clone()
                };
                let is_listed = callback
                    .parse::<Url>()
                    .is_ok_and(|url| url.origin() == document.origin());
                (request, !is_listed)
            }
            _ => return Err(error),
        };

        let callback = if uses_loopback {
            LOOPBACK_CALLBACK
        } else {
            callback
        };
        let login = begin_login(net, challenge, &request, callback, self.assumes_pkce).await?;
        Ok((login, uses_loopback))
    }
}

/// Returns the URL of the coordinator's client ID metadata document, which must have HTTPS.
pub(crate) fn client_document_url(base_url: &str) -> Option<Url> {
    let url: Url = format!("{base_url}{CLIENT_DOCUMENT_PATH}").parse().ok()?;
    (url.scheme() == "https").then_some(url)
}

/// Returns a monitor's latest login, as it was supplied.
pub(crate) async fn latest_login(
    store: &DynStore,
    monitor: &Monitor,
) -> Result<Option<UserTokens>, StoreError> {
    let stored = store.entry(Kind::Credential, monitor.id.as_str()).await?;
    let entry = stored.as_deref().and_then(Entry::read);
    let entry = entry.filter(|entry| entry.spec_hash == Entry::for_spec(&monitor.spec).spec_hash);

    let in_spec = || monitor.spec.authorization.as_ref()?.tokens.clone();
    let tokens = entry.and_then(|entry| entry.update.tokens).or_else(in_spec);
    Ok(tokens.and_then(|tokens| UserTokens::read(tokens.expose()).ok()))
}

impl LoginClient {
    /// Begins a login that returns to `callback`. Uses loopback if there is none, or if the server
    /// does not allow it.
    pub(crate) async fn begin(
        dialer: &LoginDialer,
        spec: &MonitorDefinition,
        plan: &LoginPlan,
        callback: Option<&str>,
    ) -> Result<(Self, Login), LoginError> {
        let (dialer, home) = route(dialer.0.clone(), spec);
        let mut net = Net::for_login(&dialer, home);
        let challenge = challenge(&mut net).await;
        let mut begun = plan
            .begin(&mut net, &challenge, callback.unwrap_or(LOOPBACK_CALLBACK))
            .await;

        if let Err(error) = &mut begun
            && let Some(last) = net.exchanges().last()
            && last.reason == Some(Reason::DnsBlockedAddr)
        {
            error.remedy = None;
            error.refusal.detail = format!(
                "the coordinator may not reach {}, which is private or lacks HTTPS; add that server's IP address to the coordinator's setting `allow`, and restart it",
                last.url
            );
        }

        let (login, has_other_callback) = begun?;
        let client = Self {
            dialer,
            // It now has the target's address, which limits where the code may be sent.
            home: net.home().clone(),
            uses_loopback: callback.is_none() || has_other_callback,
        };
        Ok((client, login))
    }

    /// Exchanges the code in a callback's query for tokens.
    pub(crate) async fn finish(&self, login: Login, query: &str) -> Result<UserTokens, String> {
        let code = login::read_callback(&login, query).map_err(|error| error.to_string())?;
        let now = telemetry::clock::wall().as_second();
        let tokens = UserTokens::obtain(login, &mut self.net(), &code, now).await;
        tokens.map_err(|refusal| refusal.detail)
    }

    /// Renews the access token if it is about to expire. No monitor may have these tokens yet.
    pub(crate) async fn keep_valid(&self, tokens: &mut UserTokens) -> Result<(), Refusal> {
        let now = telemetry::clock::wall().as_second();
        if tokens
            .expires_at
            .is_none_or(|end| end > now + MIN_VALIDITY_SECONDS)
        {
            return Ok(());
        }
        tokens.set.refresh(&mut self.net(), now).await
    }

    fn net(&self) -> Net {
        Net::for_login(&self.dialer, self.home.clone())
    }
}
