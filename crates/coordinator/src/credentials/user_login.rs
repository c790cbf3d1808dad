//! Runs the authorization code flow for a person who logs in to a monitor's server.

use auth::login::{self, Login, Request};
use auth::{Home, Net, Refusal, TokenSet};
use dial::Dialer;
use model::report::AuthStep;
use model::{MonitorSpec, Reason};

use super::challenge::challenge;
use super::token_source::route;

/// The callback for a server that allows no other. Nothing listens there, so the person pastes its URL.
pub(crate) const LOOPBACK_CALLBACK: &str = "http://127.0.0.1:47615/callback";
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

impl LoginClient {
    /// Begins a login that returns to `callback`. Uses loopback if there is none, or if the server
    /// refuses to register it.
    pub(crate) async fn begin(
        dialer: &LoginDialer,
        spec: &MonitorSpec,
        request: &Request,
        callback: Option<&str>,
    ) -> Result<(Self, Login), Refusal> {
        let (dialer, home) = route(dialer.0.clone(), spec);
        let mut net = Net::new(&dialer, home);
        let challenge = challenge(&mut net).await;
        let mut begun = login::begin(
            &mut net,
            &challenge,
            request,
            callback.unwrap_or(LOOPBACK_CALLBACK),
        )
        .await;

        let is_callback_refused = callback.is_some()
            && begun
                .as_ref()
                .is_err_and(|refusal| refusal.reason == Reason::AuthCredentialRefused)
            && net
                .exchanges()
                .last()
                .is_some_and(|exchange| exchange.step == AuthStep::Registration);
        if is_callback_refused {
            begun = login::begin(&mut net, &challenge, request, LOOPBACK_CALLBACK).await;
        }

        if let Err(refusal) = &mut begun
            && let Some(last) = net.exchanges().last()
            && last.reason == Some(Reason::DnsBlockedAddr)
        {
            refusal.detail = format!(
                "the coordinator may not reach {}, which is private or lacks HTTPS; restart it with --allow and that server's IP address",
                last.url
            );
        }

        let client = Self {
            dialer,
            // It now has the target's address, which limits where the code may be sent.
            home: net.home().clone(),
            uses_loopback: callback.is_none() || is_callback_refused,
        };
        Ok((client, begun?))
    }

    /// Exchanges the code in a callback's query for tokens.
    pub(crate) async fn finish(&self, login: Login, query: &str) -> Result<TokenSet, String> {
        let code = login::read_callback(&login, query).map_err(|error| error.to_string())?;
        let now = telemetry::clock::wall().as_second();
        let tokens = login.finish(&mut self.net(), &code, now).await;
        tokens.map_err(|refusal| refusal.detail)
    }

    /// Renews the access token if it is about to expire. No monitor may have these tokens yet.
    pub(crate) async fn keep_valid(&self, tokens: &mut TokenSet) -> Result<(), Refusal> {
        let now = telemetry::clock::wall().as_second();
        if tokens
            .expires_at
            .is_none_or(|end| end > now + MIN_VALIDITY_SECONDS)
        {
            return Ok(());
        }
        tokens.refresh(&mut self.net(), now).await
    }

    fn net(&self) -> Net {
        Net::new(&self.dialer, self.home.clone())
    }
}
