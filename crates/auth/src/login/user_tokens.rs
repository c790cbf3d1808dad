//! The result of a login, with the facts that the released [`TokenSet`] cannot hold.

use std::ops::Deref;

use serde_json::Value;

use super::end::LoginEnd;
use super::{Login, Request};
use crate::assertion::Header;
use crate::client::Proof;
use crate::net::Net;
use crate::secret::Secret;
use crate::token::{Grant, Refusal, Terms, Token};
use crate::token_set::{BadTokenSet, TokenSet};
use crate::{authorizer, place};

/// A token set, to which it dereferences. Its file is that of the set, with further fields.
#[derive(Debug, Clone)]
pub struct UserTokens {
    /// The tokens.
    pub set: TokenSet,
    /// When the first refresh token expires.
    pub end: Option<LoginEnd>,
    /// What the user chose.
    pub settings: LoginSettings,
}

/// The options of a login that a later login repeats.
#[derive(Debug, Clone, Default)]
pub struct LoginSettings {
    /// The callback of the user's own client. `None` if Parallax registered the client.
    pub own_callback: Option<String>,
    /// Whether the user named the issuer.
    pub is_issuer_named: bool,
    /// Whether the user accepted metadata that does not mention PKCE.
    pub assumes_pkce: bool,
}

impl Deref for UserTokens {
    type Target = TokenSet;

    fn deref(&self) -> &TokenSet {
        &self.set
    }
}

impl UserTokens {
    /// Exchanges the authorization code for tokens. `now` is in seconds since the Unix epoch.
    ///
    /// # Errors
    /// Fails if the token endpoint does not issue a token.
    pub async fn obtain(
        login: Login,
        net: &mut Net,
        code: &Secret,
        now: i64,
    ) -> Result<Self, Refusal> {
        let grant = Grant::Code {
            code,
            redirect_uri: &login.redirect_uri,
            verifier: &login.pkce.verifier,
        };
        let terms = Terms {
            method: login.method,
            audience: &login.server.issuer,
            resource: &login.resource,
            // RFC 6749 §4.1.3: the code already determines the scope.
            scope: None,
            now,
            nonce: authorizer::nonce(),
        };
        let response = authorizer::request_with_body(
            net,
            &login.endpoint,
            &login.client,
            &grant,
            &terms,
            Header::default(),
        );
        let (token, body) = response.await?;

        let mut set = TokenSet {
            url: place::canonical(net.home().target.as_url()),
            resource: login.resource,
            issuer: login.server.issuer,
            token_endpoint: login.endpoint,
            client_id: login.client.id,
            client_secret: match login.client.proof {
                Proof::Secret(secret) => Some(secret),
                Proof::Key(_) | Proof::Nothing => None,
            },
            method: login.method,
            client_secret_expires_at: login.secret_expires_at,
            scope: login.scope,
            access_token: Secret::new(""),
            refresh_token: None,
            expires_at: None,
        };
        set.take(token, now);
        Ok(Self {
            set,
            end: LoginEnd::stated(&body, now),
            settings: login.settings,
        })
    }

    /// Like [`TokenSet::exchange`], and also returns the end that the response states.
    ///
    /// # Errors
    /// Fails if the server rejects the refresh token or does not respond.
    pub async fn renew(
        &self,
        refresh: &Secret,
        net: &mut Net,
        now: i64,
    ) -> Result<(Token, Option<LoginEnd>), Refusal> {
        let (token, body) = self.set.exchange_with_body(refresh, net, now).await?;
        Ok((token, LoginEnd::stated(&body, now)))
    }

    /// Returns the request for another login with the same rights. With `reuses_client`, it has this
    /// login's client, whose secret may go only to the same issuer.
    #[must_use]
    pub fn request_again(&self, reuses_client: bool) -> Request {
        let is_issuer_fixed = reuses_client || self.settings.is_issuer_named;
        let issuer = is_issuer_fixed.then(|| self.issuer.parse().ok()).flatten();
        Request {
            client: (reuses_client && issuer.is_some()).then(|| self.set.client()),
            issuer,
            scope: self.scope.clone(),
            resource: Some(self.resource.clone()),
            ..Request::default()
        }
    }

    /// Parses the output of [`Self::write`] or of [`TokenSet::write`].
    ///
    /// # Errors
    /// Names the field that is missing or invalid.
    pub fn read(text: &str) -> Result<Self, BadTokenSet> {
        let json: Value = serde_json::from_str(text).unwrap_or_default();
        Ok(Self {
            set: TokenSet::read(text)?,
            end: LoginEnd::from_json(&json["login_end"]),
            settings: LoginSettings {
                own_callback: json["own_callback"].as_str().map(str::to_owned),
                is_issuer_named: json["is_issuer_named"] == true,
                assumes_pkce: json["assumes_pkce"] == true,
            },
        })
    }

    /// Serializes the tokens. The result contains secrets.
    #[must_use]
    pub fn write(&self) -> Secret {
        let mut json = self.set.to_json();
        json["login_end"] = self.end.map(LoginEnd::to_json).into();
        json["own_callback"] = self.settings.own_callback.clone().into();
        json["is_issuer_named"] = self.settings.is_issuer_named.into();
        json["assumes_pkce"] = self.settings.assumes_pkce.into();
        Secret::new(format!("{json:#}\n"))
    }
}
