//! A user's tokens, and the file format in which they are stored.

use std::time::Duration;

use bytes::Bytes;
use model::report::ClientAuthentication;
use serde_json::{Value, json};
use url::Url;

use crate::assertion::Header;
use crate::client::{Client, Proof};
use crate::net::Net;
use crate::secret::Secret;
use crate::token::{Grant, Refusal, Terms, Token};
use crate::{authorizer, place};

/// An access token is renewed this long before it expires.
const EXPIRY_MARGIN: Duration = Duration::from_secs(60);

/// The tokens of one user for one MCP server, and what is needed to renew them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenSet {
    /// The canonical URL of the MCP server. The access token is sent only to this URL.
    pub url: String,
    /// The `resource` parameter of token requests, or `none` to omit it.
    pub resource: String,
    /// The authorization server that issued the tokens.
    pub issuer: String,
    /// The endpoint at which the tokens are renewed.
    pub token_endpoint: Url,
    /// The client to which the tokens were issued.
    pub client_id: String,
    /// The client's secret, if it has one.
    pub client_secret: Option<Secret>,
    /// The client authentication method.
    pub method: ClientAuthentication,
    /// When the client secret expires, in seconds since the Unix epoch, if that is known.
    pub client_secret_expires_at: Option<i64>,
    /// The scope that was requested.
    pub scope: Option<String>,
    /// The current access token.
    pub access_token: Secret,
    /// The current refresh token. Many servers replace it at each renewal.
    pub refresh_token: Option<Secret>,
    /// When the access token expires, in seconds since the Unix epoch.
    pub expires_at: Option<i64>,
}

/// The input is not a valid [`TokenSet`]. The message includes no part of the input.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the token file has no valid {0}; create it with parallax auth login URL --out FILE")]
pub struct BadTokenSet(&'static str);

impl TokenSet {
    /// Parses the output of [`Self::write`].
    ///
    /// # Errors
    /// Names the field that is missing or invalid.
    pub fn read(text: &str) -> Result<Self, BadTokenSet> {
        let json: Value = serde_json::from_str(text).map_err(|_| BadTokenSet("JSON"))?;
        let optional = |name: &str| json[name].as_str().map(str::to_owned);
        let field = |name: &'static str| optional(name).ok_or(BadTokenSet(name));
        let is_header =
            |token: &String| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let access = field("access_token")?;
        let endpoint: Option<Url> = field("token_endpoint")?.parse().ok();
        let endpoint = endpoint.filter(place::is_secure_transport);
        Ok(Self {
            url: field("url")?,
            resource: field("resource")?,
            issuer: field("issuer")?,
            token_endpoint: endpoint.ok_or(BadTokenSet("token_endpoint"))?,
            client_id: field("client_id")?,
            client_secret: optional("client_secret").map(Secret::new),
            method: field("token_endpoint_auth_method")?
                .parse()
                .map_err(|_| BadTokenSet("token_endpoint_auth_method"))?,
            client_secret_expires_at: json["client_secret_expires_at"].as_i64(),
            scope: optional("scope"),
            access_token: Some(access)
                .filter(is_header)
                .map(Secret::new)
                .ok_or(BadTokenSet("access_token"))?,
            refresh_token: optional("refresh_token").map(Secret::new),
            expires_at: json["expires_at"].as_i64(),
        })
    }

    /// Serializes the set. The result contains secrets, so store it with mode 0600.
    #[must_use]
    pub fn write(&self) -> Secret {
        Secret::new(format!("{:#}\n", self.to_json()))
    }

    pub(crate) fn to_json(&self) -> Value {
        let shown = |secret: &Option<Secret>| secret.as_ref().map(|s| s.expose().to_owned());
        json!({
            "url": self.url,
            "resource": self.resource,
            "issuer": self.issuer,
            "token_endpoint": self.token_endpoint,
            "client_id": self.client_id,
            "client_secret": shown(&self.client_secret),
            "token_endpoint_auth_method": self.method,
            "client_secret_expires_at": self.client_secret_expires_at,
            "scope": self.scope,
            "access_token": self.access_token.expose(),
            "refresh_token": shown(&self.refresh_token),
            "expires_at": self.expires_at,
        })
    }

    /// Returns `true` if the tokens belong to this target.
    #[must_use]
    pub fn is_for(&self, target: &Url) -> bool {
        self.url == place::canonical(target)
    }

    /// Returns `true` if the access token has expired or will expire within a minute.
    #[must_use]
    pub fn is_stale(&self, now: i64) -> bool {
        let skew = i64::try_from(EXPIRY_MARGIN.as_secs()).unwrap_or(0);
        self.expires_at
            .is_some_and(|end| end.saturating_sub(skew) <= now)
    }

    /// Stores a new token. The refresh token is kept unless a new one was issued (RFC 6749 §6).
    pub fn take(&mut self, token: Token, now: i64) {
        self.access_token = token.access;
        self.expires_at = token.life.map(|life| {
            let seconds = i64::try_from(life.as_secs()).unwrap_or(i64::MAX);
            now.saturating_add(seconds)
        });
        if token.refresh.is_some() {
            self.refresh_token = token.refresh;
        }
    }

    /// Renews the access token. Persist the set immediately afterwards, because the old refresh
    /// token may no longer be valid.
    ///
    /// # Errors
    /// Fails if there is no refresh token or the request fails. If the refusal carries a new
    /// refresh token, the set is updated and must be persisted too.
    pub async fn refresh(&mut self, net: &mut Net, now: i64) -> Result<(), Refusal> {
        let Some(refresh) = self.refresh_token.clone() else {
            return Err(Refusal {
                reason: model::Reason::AuthCredentialRefused,
                detail: "the access token has expired, and there is no refresh token".to_owned(),
                is_final: true,
                refresh: None,
            });
        };
        match self.exchange(&refresh, net, now).await {
            Ok(token) => {
                self.take(token, now);
                Ok(())
            }
            Err(refusal) => {
                if refusal.refresh.is_some() {
                    self.refresh_token.clone_from(&refusal.refresh);
                }
                Err(refusal)
            }
        }
    }

    /// Exchanges a refresh token for new tokens. Persist them immediately, because the old refresh
    /// token may no longer be valid.
    ///
    /// # Errors
    /// Fails if the server rejects the refresh token or does not respond.
    pub async fn exchange(
        &self,
        refresh: &Secret,
        net: &mut Net,
        now: i64,
    ) -> Result<Token, Refusal> {
        let response = self.exchange_with_body(refresh, net, now).await;
        response.map(|(token, _)| token)
    }

    pub(crate) async fn exchange_with_body(
        &self,
        refresh: &Secret,
        net: &mut Net,
        now: i64,
    ) -> Result<(Token, Bytes), Refusal> {
        // Entra ID takes a token's audience from the scope. Other servers reject a scope of which they
        // granted only a part (RFC 6749 §6).
        let is_entra = self.token_endpoint.path().ends_with("/oauth2/v2.0/token");
        let terms = Terms {
            method: self.method,
            audience: &self.issuer,
            resource: &self.resource,
            scope: if is_entra {
                self.scope.as_deref()
            } else {
                None
            },
            now,
            nonce: authorizer::nonce(),
        };
        let (endpoint, grant) = (&self.token_endpoint, Grant::Refresh(refresh));
        authorizer::request_with_body(
            net,
            endpoint,
            &self.client(),
            &grant,
            &terms,
            Header::default(),
        )
        .await
    }

    pub(crate) fn client(&self) -> Client {
        Client {
            id: self.client_id.clone(),
            proof: self
                .client_secret
                .clone()
                .map_or(Proof::Nothing, Proof::Secret),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set() -> TokenSet {
        TokenSet {
            url: "https://mcp.example.com/mcp".to_owned(),
            resource: "https://mcp.example.com".to_owned(),
            issuer: "https://as.example.com".to_owned(),
            token_endpoint: "https://as.example.com/token".parse().unwrap(),
            client_id: "c".to_owned(),
            client_secret: None,
            method: ClientAuthentication::None,
            client_secret_expires_at: Some(2_000),
            scope: Some("a b".to_owned()),
            access_token: Secret::new("hunter2"),
            refresh_token: Some(Secret::new("hunter3")),
            expires_at: Some(1_000),
        }
    }

    #[test]
    fn round_trips_and_never_shows_secrets() {
        let text = set().write();
        assert_eq!(TokenSet::read(text.expose()).unwrap(), set());
        assert!(!format!("{:?} {text:?}", set()).contains("hunter"));
        for (corrupted, field) in [
            (text.expose().replace("access_token", "x"), "access_token"),
            (text.expose().replace("hunter2", "a\\nb"), "access_token"),
            (
                text.expose()
                    .replace("https://as.example.com/t", "http://as.example.com/t"),
                "token_endpoint",
            ),
            ("hunter2".to_owned(), "JSON"),
        ] {
            let error = TokenSet::read(&corrupted).unwrap_err();
            assert_eq!(error, BadTokenSet(field));
            assert!(!error.to_string().contains("hunter"));
        }
    }

    #[test]
    fn tokens_belong_only_to_their_own_server() {
        for (url, own) in [
            ("https://mcp.example.com/mcp", true),
            ("https://mcp.example.com/mcp?x=y", true),
            ("https://mcp.example.com/other", false),
            ("http://mcp.example.com/mcp", false),
            ("https://evil.example.com/mcp", false),
        ] {
            assert_eq!(set().is_for(&url.parse().unwrap()), own, "{url}");
        }
    }

    #[test]
    fn a_token_is_stale_a_minute_early_and_the_refresh_token_is_kept() {
        assert!(!set().is_stale(939) && set().is_stale(940));
        let mut renewed = set();
        let token = |refresh: Option<&str>| Token {
            access: Secret::new("new"),
            life: Some(Duration::from_secs(600)),
            refresh: refresh.map(Secret::new),
            scope: None,
        };
        renewed.take(token(None), 2_000);
        assert_eq!(renewed.refresh_token, Some(Secret::new("hunter3")));
        assert_eq!(renewed.expires_at, Some(2_600));
        renewed.take(token(Some("rotated")), 2_000);
        assert_eq!(renewed.refresh_token, Some(Secret::new("rotated")));
    }
}
